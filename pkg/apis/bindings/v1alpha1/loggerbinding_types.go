/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package v1alpha1

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"knative.dev/pkg/apis"
	duckv1 "knative.dev/pkg/apis/duck/v1"
	"knative.dev/pkg/tracker"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
)

// LoggerBinding adds the agent to Knative Services that somebody else keeps: a user, a GitOps tool or KServe.
// The agent sends each request and response as a CloudEvent.
//
// +genclient
// +genreconciler
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
// +kubebuilder:object:root=true
// +kubebuilder:resource:path=loggerbindings,singular=loggerbinding,shortName=lb,categories={all,knative,bindings}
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

	// Spec is the desired state. Its owner writes it.
	Spec LoggerBindingSpec `json:"spec"`
	// Status is the observed state. The controller writes it.
	// ---
	// Its default says that the controller hasn't seen the object yet. Flux takes an object without a status
	// for ready.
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
// +kubebuilder:validation:XValidation:rule="has(self.subject.name) != has(self.subject.selector)",message="subject: write either the name of a Knative Service or a selector of its labels"
// +kubebuilder:validation:XValidation:rule="has(self.subject.apiVersion) && self.subject.apiVersion == 'serving.knative.dev/v1' && has(self.subject.kind) && self.subject.kind == 'Service'",message="subject: only Knative Services can be bound: write apiVersion: serving.knative.dev/v1 and kind: Service"
type LoggerBindingSpec struct {
	// Subject selects Knative Services of the binding's namespace, by name or by selector. apiVersion is
	// serving.knative.dev/v1 and kind is Service. The namespace needs the label bindings.sidenote.dev/include
	// with the value true. Only one binding binds a Knative Service: a ClusterLoggerBinding comes before a
	// LoggerBinding, and then the oldest one comes first. Required.
	Subject tracker.Reference `json:"subject"`

	Binding `json:",inline"`
}

// Binding is what every kind of binding specifies.
type Binding struct {
	// Logger selects the events, their attributes and their sink, as in an InferenceService. Its annotations are
	// those of the Knative Service; on a Knative Service of KServe those of the template, to which KServe copies
	// the annotations of its InferenceService. Required.
	Logger *v1beta1.LoggerSpec `json:"logger"`
	// Rollout selects when a Knative Service without the agent gets it. OnNextChange waits for the next change of
	// its template, which creates a Revision anyway. Now creates a Revision of a few Knative Services at a time,
	// and waits until they are ready; status.newRevisions says of which. OnNextChange pauses that. Default:
	// OnNextChange.
	// +optional
	Rollout Rollout `json:"rollout,omitempty"`
}

// Rollout selects when a Knative Service gets the agent.
//
// +kubebuilder:validation:Enum=OnNextChange;Now
type Rollout string

const (
	// RolloutOnNextChange changes a template together with its owner's next change.
	RolloutOnNextChange Rollout = "OnNextChange"
	// RolloutNow changes templates at once, a few Knative Services at a time.
	RolloutNow Rollout = "Now"
)

// ClusterLoggerBinding adds the agent to the Knative Services of many namespaces. It comes before the LoggerBindings of
// these.
//
// +genclient
// +genclient:nonNamespaced
// +genreconciler
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
// +kubebuilder:object:root=true
// +kubebuilder:resource:path=clusterloggerbindings,singular=clusterloggerbinding,scope=Cluster,shortName=clb,categories={all,knative,bindings}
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

	// Spec is the desired state. Its owner writes it.
	Spec ClusterLoggerBindingSpec `json:"spec"`
	// Status is the observed state. The controller writes it.
	// ---
	// Its default says that the controller hasn't seen the object yet. Flux takes an object without a status
	// for ready.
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

// ClusterLoggerBindingSpec is the desired state of a ClusterLoggerBinding. A sink without a namespace is one of
// the Knative Service's own.
type ClusterLoggerBindingSpec struct {
	// NamespaceSelector selects namespaces by their labels, of those that have the label
	// bindings.sidenote.dev/include with the value true. Default: all of them.
	// +optional
	NamespaceSelector *metav1.LabelSelector `json:"namespaceSelector,omitempty"`
	// Selector selects Knative Services by their labels. Default: all of the namespaces.
	// +optional
	Selector *metav1.LabelSelector `json:"selector,omitempty"`

	Binding `json:",inline"`
}

// LoggerBindingStatus is the observed state of a binding.
type LoggerBindingStatus struct {
	duckv1.Status `json:",inline"`

	// Bound is the number of selected Knative Services that serve with the agent.
	Bound int32 `json:"bound"`
	// Waiting is the number of selected Knative Services that get the agent, or another one that the logger asks
	// for, with their next Revision.
	Waiting int32 `json:"waiting"`
	// NotBound is the number of selected Knative Services that don't follow the binding.
	NotBound int32 `json:"notBound"`
	// NewRevisions names the Knative Services of which rollout: Now creates a Revision. At most 100.
	// +optional
	// +listType=atomic
	NewRevisions []string `json:"newRevisions,omitempty"`
	// Subjects says of selected Knative Services how far they follow, in the order of their names. At most 100;
	// those that aren't bound come first if there are more.
	// +optional
	// +listType=atomic
	Subjects []SubjectStatus `json:"subjects,omitempty"`
	// Sink is the address that receives the events: the last one that the sink had, if it has none now. Absent if
	// each namespace has its own.
	// +optional
	Sink *duckv1.Addressable `json:"sink,omitempty"`
	// DeadLetterSink is the address that receives the events that the sink doesn't accept.
	// +optional
	DeadLetterSink *duckv1.Addressable `json:"deadLetterSink,omitempty"`
	// NeedsTokens is true if each namespace has its own sink, and these ask for a token.
	// +optional
	NeedsTokens bool `json:"needsTokens,omitempty"`
}

// SubjectState says how far a Knative Service follows a binding.
type SubjectState string

// The states of a subject.
const (
	// SubjectBound: the Knative Service serves with the agent.
	SubjectBound SubjectState = "Bound"
	// SubjectRollingOut: rollout: Now gives it the agent, or has done so, and it doesn't serve with the agent yet.
	SubjectRollingOut SubjectState = "RollingOut"
	// SubjectWaiting: it gets the agent later. The message says when.
	SubjectWaiting SubjectState = "Waiting"
	// SubjectNotBound: it doesn't follow the binding. The message says why, and what to do.
	SubjectNotBound SubjectState = "NotBound"
)

// SubjectStatus is the state of one Knative Service.
type SubjectStatus struct {
	// Namespace is that of the Knative Service. Absent for a LoggerBinding, which has the same.
	// +optional
	Namespace string `json:"namespace,omitempty"`
	// Name is the name of the Knative Service.
	Name string `json:"name"`
	// State is Bound, RollingOut, Waiting or NotBound.
	State SubjectState `json:"state"`
	// Message says why the state isn't Bound, and what to do; or, in a cluster with Sidenote's queue-proxy, where
	// the agent runs.
	// +optional
	Message string `json:"message,omitempty"`
}

// GetGroupVersionKind returns the type's group, version and kind.
func (*LoggerBinding) GetGroupVersionKind() schema.GroupVersionKind {
	return SchemeGroupVersion.WithKind("LoggerBinding")
}

// SetDefaults implements apis.Defaultable. Whoever reads the logger sets its defaults.
func (*LoggerBinding) SetDefaults(context.Context) {}

// GetStatus returns the part of the status that all Knative types share.
func (b *LoggerBinding) GetStatus() *duckv1.Status { return &b.Status.Status }

// GetConditionSet returns the conditions that Ready derives from.
func (*LoggerBinding) GetConditionSet() apis.ConditionSet { return conditionSet }

// GetGroupVersionKind returns the type's group, version and kind.
func (*ClusterLoggerBinding) GetGroupVersionKind() schema.GroupVersionKind {
	return SchemeGroupVersion.WithKind("ClusterLoggerBinding")
}

// SetDefaults implements apis.Defaultable, as that of a LoggerBinding.
func (*ClusterLoggerBinding) SetDefaults(context.Context) {}

// GetStatus returns the part of the status that all Knative types share.
func (b *ClusterLoggerBinding) GetStatus() *duckv1.Status { return &b.Status.Status }

// GetConditionSet returns the conditions that Ready derives from.
func (*ClusterLoggerBinding) GetConditionSet() apis.ConditionSet { return conditionSet }
