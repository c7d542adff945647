/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package v1beta1

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"knative.dev/pkg/apis"
	duckv1 "knative.dev/pkg/apis/duck/v1"
	"knative.dev/pkg/tracker"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
)

// LoggerBinding enables payload logging for Knative Services in its namespace, whether they are managed by a user, a
// GitOps tool or KServe. It injects a sidecar that sends each request and response to a sink as a CloudEvent. With
// effect: Amend, it only adds restrictions and attributes to the logger that applies.
//
// +genclient
// +genreconciler
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
// +kubebuilder:object:root=true
// +kubebuilder:resource:path=loggerbindings,singular=loggerbinding,shortName=lb,categories={all,knative,bindings,sources}
// +kubebuilder:subresource:status
// +kubebuilder:printcolumn:name="Ready",type=string,JSONPath=`.status.conditions[?(@.type=='Ready')].status`
// +kubebuilder:printcolumn:name="Reason",type=string,JSONPath=`.status.conditions[?(@.type=='Ready')].reason`
// +kubebuilder:printcolumn:name="Bound",type=integer,JSONPath=`.status.bound`
// +kubebuilder:printcolumn:name="Waiting",type=integer,JSONPath=`.status.waiting`
// +kubebuilder:printcolumn:name="NotBound",type=integer,JSONPath=`.status.notBound`
// +kubebuilder:printcolumn:name="Sink",type=string,priority=1,JSONPath=`.status.sink.url`
// +kubebuilder:printcolumn:name="NewRevisions",type=string,priority=1,JSONPath=`.status.newRevisions`
// +kubebuilder:printcolumn:name="Age",type=date,JSONPath=`.metadata.creationTimestamp`
type LoggerBinding struct {
	metav1.TypeMeta `json:",inline"`
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// Spec is the desired state.
	Spec LoggerBindingSpec `json:"spec"`
	// Status is the most recently observed state. It is set by the controller.
	// ---
	// The default marks the object as not yet reconciled. Flux would consider an object without a status ready.
	// +optional
	// +kubebuilder:default={observedGeneration: 0, bound: 0, waiting: 0, notBound: 0}
	Status LoggerBindingStatus `json:"status,omitempty"`
}

// LoggerBindingList is a list of LoggerBindings.
//
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type LoggerBindingList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata"`

	Items []LoggerBinding `json:"items"`
}

// LoggerBindingSpec is the desired state of a LoggerBinding.
//
// +kubebuilder:validation:XValidation:rule="has(self.subject.name) != has(self.subject.selector)",message="subject must have either the name of a Knative Service or a selector, but not both"
// +kubebuilder:validation:XValidation:rule="has(self.subject.apiVersion) && self.subject.apiVersion == 'serving.knative.dev/v1' && has(self.subject.kind) && self.subject.kind == 'Service'",message="subject must be a Knative Service: set apiVersion to serving.knative.dev/v1 and kind to Service"
type LoggerBindingSpec struct {
	// Subject selects Knative Services in the binding's namespace, by name or by label selector. The namespace must
	// have the label bindings.sidenote.dev/include=true. If several bindings that log select the same Knative Service,
	// only one applies: a ClusterLoggerBinding comes first, then a subject by name before a selector, and then the
	// binding whose name sorts first. A binding whose logger has payload: None or redact, and no field but restrictions,
	// comes last. The restrictions (payload: None, payloadOptOutHeader and redact) of all of them hold, except those of a
	// LoggerBinding against a ClusterLoggerBinding that names its sink or whose default sink is outside the namespace. A
	// binding that amends also selects Sidenote's InferenceServices, by their own name or labels. Required.
	Subject tracker.Reference `json:"subject"`

	CommonSpec `json:",inline"`
}

// CommonSpec holds the spec fields that LoggerBinding and ClusterLoggerBinding have in common.
type CommonSpec struct {
	// Effect is Log or Amend. A binding that logs injects the sidecar, and replaces the logger of a binding with a lower
	// precedence. A binding that amends never starts logging and creates no Revision: it adds its restrictions and
	// attributes to whichever logger applies, also that of a Sidenote InferenceService. Its logger can have only
	// payload: None, payloadOptOutHeader, redact, metadata and metadataAnnotations. Without effect, a
	// ClusterLoggerBinding amends if its logger has payload: None or redact and no field but restrictions, and every
	// other binding logs. An update that changes the effect must set this field.
	// +optional
	Effect Effect `json:"effect,omitempty"`
	// Logger configures which events are sent, their attributes and their sink. It has the same fields as the logger of
	// a Sidenote InferenceService. Annotations are read from the Knative Service. If KServe manages the Knative
	// Service, they are read from its template, where KServe copies the annotations of its InferenceService. Required.
	Logger *v1beta1.LoggerSpec `json:"logger"`
	// Rollout controls when the sidecar is injected into existing Knative Services. OnNextChange waits for the next
	// change to the template, which creates a Revision anyway. Now creates new Revisions, a few at a time, and waits
	// for them to become ready; status.newRevisions previews which Knative Services are affected. Switching back to
	// OnNextChange pauses the rollout. The same applies to replacing a sidecar that lacks the current root key, the
	// token for the sink or the mount of the key for pseudonyms. Always does what Now does, and also replaces a sidecar
	// whose image is outdated, as after an upgrade of Sidenote. A Knative Service that KServe owns always waits for its
	// next change. A binding that amends cannot have this field. Defaults to OnNextChange.
	// +optional
	Rollout Rollout `json:"rollout,omitempty"`
}

// Effect says what a binding does to the Knative Services that it selects.
//
// +kubebuilder:validation:Enum=Log;Amend
type Effect string

const (
	// EffectLog logs the Knative Services, unless another binding takes precedence.
	EffectLog Effect = "Log"
	// EffectAmend adds restrictions and attributes to the logger that applies, if there is one.
	EffectAmend Effect = "Amend"
)

// Rollout is the strategy for injecting the sidecar into existing Knative Services.
//
// +kubebuilder:validation:Enum=OnNextChange;Now;Always
type Rollout string

const (
	// RolloutOnNextChange injects the sidecar the next time that the user changes the template.
	RolloutOnNextChange Rollout = "OnNextChange"
	// RolloutNow injects the sidecar without waiting for a change, a few Knative Services at a time.
	RolloutNow Rollout = "Now"
	// RolloutAlways is like RolloutNow, and also replaces a sidecar whose image is outdated.
	RolloutAlways Rollout = "Always"
)

// ClusterLoggerBinding enables payload logging for Knative Services across namespaces. It is the cluster-scoped
// counterpart of LoggerBinding. Unless it amends or only restricts, it takes precedence over any LoggerBinding that
// selects the same Knative Service.
//
// +genclient
// +genclient:nonNamespaced
// +genreconciler
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
// +kubebuilder:object:root=true
// +kubebuilder:resource:path=clusterloggerbindings,singular=clusterloggerbinding,scope=Cluster,shortName=clb
// +kubebuilder:subresource:status
// +kubebuilder:printcolumn:name="Ready",type=string,JSONPath=`.status.conditions[?(@.type=='Ready')].status`
// +kubebuilder:printcolumn:name="Reason",type=string,JSONPath=`.status.conditions[?(@.type=='Ready')].reason`
// +kubebuilder:printcolumn:name="Bound",type=integer,JSONPath=`.status.bound`
// +kubebuilder:printcolumn:name="Waiting",type=integer,JSONPath=`.status.waiting`
// +kubebuilder:printcolumn:name="NotBound",type=integer,JSONPath=`.status.notBound`
// +kubebuilder:printcolumn:name="NewRevisions",type=string,priority=1,JSONPath=`.status.newRevisions`
// +kubebuilder:printcolumn:name="Age",type=date,JSONPath=`.metadata.creationTimestamp`
type ClusterLoggerBinding struct {
	metav1.TypeMeta `json:",inline"`
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// Spec is the desired state.
	Spec ClusterLoggerBindingSpec `json:"spec"`
	// Status is the most recently observed state. It is set by the controller.
	// ---
	// The default marks the object as not yet reconciled. Flux would consider an object without a status ready.
	// +optional
	// +kubebuilder:default={observedGeneration: 0, bound: 0, waiting: 0, notBound: 0}
	Status LoggerBindingStatus `json:"status,omitempty"`
}

// ClusterLoggerBindingList is a list of ClusterLoggerBindings.
//
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type ClusterLoggerBindingList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata"`

	Items []ClusterLoggerBinding `json:"items"`
}

// ClusterLoggerBindingSpec is the desired state of a ClusterLoggerBinding. A sink reference without a namespace is
// resolved in the namespace of each Knative Service.
type ClusterLoggerBindingSpec struct {
	// NamespaceSelector selects namespaces by label. Only namespaces with the label bindings.sidenote.dev/include=true
	// are considered, except that a binding that amends holds for Sidenote's InferenceServices in the others too.
	// Defaults to all namespaces.
	// +optional
	NamespaceSelector *metav1.LabelSelector `json:"namespaceSelector,omitempty"`
	// Selector selects Knative Services by label. Defaults to all Knative Services in the selected namespaces.
	// +optional
	Selector *metav1.LabelSelector `json:"selector,omitempty"`

	CommonSpec `json:",inline"`
}

// LoggerBindingStatus is the observed state of a LoggerBinding or a ClusterLoggerBinding.
type LoggerBindingStatus struct {
	duckv1.Status `json:",inline"`

	// Bound is the number of selected Knative Services that are running with the sidecar. For a binding that amends, it is
	// the number that it amends, and those that are not logged are neither counted nor listed.
	Bound int32 `json:"bound"`
	// Waiting is the number of selected Knative Services that need a new Revision to get the sidecar, or to apply a
	// change to the sidecar's resources or spool. With rollout: Always, it also counts those with an outdated sidecar. It
	// includes those that are RollingOut.
	Waiting int32 `json:"waiting"`
	// NotBound is the number of selected Knative Services that the binding cannot be applied to.
	NotBound int32 `json:"notBound"`
	// NewRevisions lists the names of up to 100 Knative Services that get a new Revision if rollout is Now. Use it to
	// preview a rollout. With rollout: Always, it also lists those whose outdated sidecar will be replaced.
	// +optional
	// +listType=atomic
	NewRevisions []string `json:"newRevisions,omitempty"`
	// Subjects lists the state of the selected Knative Services, sorted by name. It is limited to 100 entries and 256
	// KiB. If not all fit, those with problems are listed first, then those that a team restricts, and then those in a
	// state other than Bound.
	// +optional
	// +listType=atomic
	Subjects []SubjectStatus `json:"subjects,omitempty"`
	// OmittedProblemTypes lists the problem types of the Knative Services that were truncated from status.subjects. An
	// outdated sidecar image does not count, because it needs no action.
	// +optional
	// +listType=atomic
	OmittedProblemTypes []apis.ConditionType `json:"omittedProblemTypes,omitempty"`
	// Problems lists what is wrong with the binding as a whole, such as a sink that all subjects share.
	// +optional
	// +listType=atomic
	Problems []v1beta1.ProblemStatus `json:"problems,omitempty"`
	// Sink is the resolved address of the sink, or its last known address if it cannot currently be resolved. It is not
	// set if the sink is resolved per namespace.
	// +optional
	Sink *duckv1.Addressable `json:"sink,omitempty"`
	// SinkURI is the URL of sink, under the name that Knative's Source duck type requires.
	// +optional
	SinkURI *apis.URL `json:"sinkUri,omitempty"`
	// DeadLetterSink is the resolved address of the dead letter sink, which receives the events that could not be
	// delivered.
	// +optional
	DeadLetterSink *duckv1.Addressable `json:"deadLetterSink,omitempty"`
	// NeedsTokens is true if the sink is resolved per namespace and any resolved sink requires an OIDC token.
	// +optional
	NeedsTokens bool `json:"needsTokens,omitempty"`
}

// SubjectState describes whether a binding has been applied to a Knative Service.
type SubjectState string

// The states of a subject.
const (
	// SubjectBound means that the Knative Service is running with the sidecar.
	SubjectBound SubjectState = "Bound"
	// SubjectRollingOut means that the Knative Service is part of a rollout, and no Revision with the desired sidecar
	// is ready yet.
	SubjectRollingOut SubjectState = "RollingOut"
	// SubjectWaiting means that the Knative Service needs a new Revision to get the sidecar, or to apply a change to it.
	// The message explains when that happens.
	SubjectWaiting SubjectState = "Waiting"
	// SubjectNotBound means that the binding cannot be applied. The message has the cause and the remedy.
	SubjectNotBound SubjectState = "NotBound"
)

// SubjectStatus is the state of one Knative Service that a binding selects.
type SubjectStatus struct {
	// Namespace is the namespace of the Knative Service. It is set only for a ClusterLoggerBinding.
	// +optional
	Namespace string `json:"namespace,omitempty"`
	// Name is the name of the Knative Service.
	Name string `json:"name"`
	// State is one of Bound, RollingOut, Waiting and NotBound.
	State SubjectState `json:"state"`
	// Message explains why the state is not Bound and how to fix it. For a bound Knative Service in a cluster that uses
	// Sidenote's queue-proxy, it describes where the sidecar runs. It also names the restrictions of other bindings.
	// +optional
	Message string `json:"message,omitempty"`
	// Restrictions lists the restrictions that other bindings add for this Knative Service, such as "redact in
	// ClusterLoggerBinding privacy".
	// +optional
	// +listType=atomic
	Restrictions []string `json:"restrictions,omitempty"`
	// Problems lists what is wrong with the logging of this Knative Service, in addition to status.problems.
	// +optional
	// +listType=atomic
	Problems []v1beta1.ProblemStatus `json:"problems,omitempty"`
}

// GetGroupVersionKind implements kmeta.OwnerRefable.
func (*LoggerBinding) GetGroupVersionKind() schema.GroupVersionKind {
	return SchemeGroupVersion.WithKind("LoggerBinding")
}

// SetDefaults implements apis.Defaultable. It does nothing: the logger is defaulted when it is read.
func (*LoggerBinding) SetDefaults(context.Context) {}

// GetStatus implements duckv1.KRShaped.
func (b *LoggerBinding) GetStatus() *duckv1.Status { return &b.Status.Status }

// GetConditionSet implements duckv1.KRShaped. It returns the conditions that determine Ready.
func (*LoggerBinding) GetConditionSet() apis.ConditionSet { return conditionSet }

// GetGroupVersionKind implements kmeta.OwnerRefable.
func (*ClusterLoggerBinding) GetGroupVersionKind() schema.GroupVersionKind {
	return SchemeGroupVersion.WithKind("ClusterLoggerBinding")
}

// SetDefaults implements apis.Defaultable. It does nothing: the logger is defaulted when it is read.
func (*ClusterLoggerBinding) SetDefaults(context.Context) {}

// GetStatus implements duckv1.KRShaped.
func (b *ClusterLoggerBinding) GetStatus() *duckv1.Status { return &b.Status.Status }

// GetConditionSet implements duckv1.KRShaped. It returns the conditions that determine Ready.
func (*ClusterLoggerBinding) GetConditionSet() apis.ConditionSet { return conditionSet }
