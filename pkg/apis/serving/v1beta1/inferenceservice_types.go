/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package v1beta1

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"knative.dev/pkg/apis"
	duckv1 "knative.dev/pkg/apis/duck/v1"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
)

// InferenceService runs a model on Knative Serving. If it has a logger, each request and response is sent to a sink as
// a CloudEvent.
//
// +kubebuilder:validation:XValidation:rule="self.metadata.name.matches('^[a-z]([-a-z0-9]{0,36}[a-z0-9])?$')",message="metadata.name must be at most 38 characters a-z, 0-9 or -, start with a letter and not end with -, so that derived names are valid DNS labels"
// +genclient
// +genreconciler
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
// +kubebuilder:object:root=true
// +kubebuilder:resource:path=inferenceservices,singular=inferenceservice,categories={all,knative,kubeflow}
// +kubebuilder:subresource:status
// +kubebuilder:printcolumn:name="URL",type=string,JSONPath=`.status.url`
// +kubebuilder:printcolumn:name="Ready",type=string,JSONPath=`.status.conditions[?(@.type=='Ready')].status`
// +kubebuilder:printcolumn:name="Prev",type=integer,JSONPath=`.status.components.predictor.traffic[?(@.tag=='prev')].percent`
// +kubebuilder:printcolumn:name="Latest",type=integer,JSONPath=`.status.components.predictor.traffic[?(@.latestRevision==true)].percent`
// +kubebuilder:printcolumn:name="Logger",type=string,JSONPath=`.status.conditions[?(@.type=='LoggerReady')].status`
// +kubebuilder:printcolumn:name="Reason",type=string,JSONPath=`.status.conditions[?(@.type=='Ready')].reason`
// +kubebuilder:printcolumn:name="PrevRolledoutRevision",type=string,priority=1,JSONPath=`.status.components.predictor.traffic[?(@.tag=='prev')].revisionName`
// +kubebuilder:printcolumn:name="LatestReadyRevision",type=string,priority=1,JSONPath=`.status.components.predictor.latestReadyRevision`
// +kubebuilder:printcolumn:name="Attributes",type=string,priority=1,JSONPath=`.status.logger.attributes`
// +kubebuilder:printcolumn:name="Sink",type=string,priority=1,JSONPath=`.status.logger.sink.url`
// +kubebuilder:printcolumn:name="Age",type=date,JSONPath=`.metadata.creationTimestamp`
type InferenceService struct {
	metav1.TypeMeta `json:",inline"`
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// Spec is the desired state.
	// +optional
	Spec InferenceServiceSpec `json:"spec,omitempty"`
	// Status is the most recently observed state. It is set by the controller.
	// ---
	// The default marks the object as not yet reconciled. Flux would consider an object without a status ready.
	// +optional
	// +kubebuilder:default={observedGeneration: 0}
	Status InferenceServiceStatus `json:"status,omitempty"`
}

// InferenceServiceList is a list of InferenceServices.
//
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type InferenceServiceList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata"`

	Items []InferenceService `json:"items"`
}

// InferenceServiceSpec is the desired state of an InferenceService.
type InferenceServiceSpec struct {
	// Predictor configures the model server's pod, autoscaling and logger. Required.
	Predictor PredictorSpec `json:"predictor"`
	// Transformer configures an optional component in front of the predictor that pre-processes requests and
	// post-processes responses. Its container receives the predictor's address in the PREDICTOR_HOST environment
	// variable and, as in KServe, the arguments --model_name, --predictor_host and --http_port. It has the same fields
	// as the predictor, including its own logger.
	// +optional
	Transformer *PredictorSpec `json:"transformer,omitempty"`
	// Explainer configures an optional component that explains predictions. It receives the predictor's address in the
	// same way as the transformer, and has the same fields as the predictor.
	// +optional
	Explainer *PredictorSpec `json:"explainer,omitempty"`
}

// PredictorSpec configures a predictor, transformer or explainer. It extends a PodSpec with Knative Serving settings
// and a logger. Only the PodSpec fields that Knative Serving supports can be used.
type PredictorSpec struct {
	corev1.PodSpec `json:",inline"`

	// MinReplicas is the minimum number of pods. With 0, the component scales to zero when idle. Defaults to Knative's
	// min-scale.
	// +optional
	// +kubebuilder:validation:Minimum=0
	MinReplicas *int32 `json:"minReplicas,omitempty"`
	// MaxReplicas is the maximum number of pods. 0 means no limit. Defaults to Knative's max-scale.
	// +optional
	// +kubebuilder:validation:Minimum=0
	MaxReplicas *int32 `json:"maxReplicas,omitempty"`
	// ScaleTarget is the autoscaler's target value of scaleMetric per pod: concurrent requests, requests per second, a
	// percentage of the CPU request, or MiB of memory. Must be at least 1. Defaults to Knative's
	// container-concurrency-target-default or requests-per-second-target-default.
	// +optional
	// +kubebuilder:validation:Minimum=1
	ScaleTarget *int32 `json:"scaleTarget,omitempty"`
	// ScaleMetric is the metric that Knative's autoscaler uses: concurrency, rps, cpu or memory. cpu and memory require
	// the annotation autoscaling.knative.dev/class: hpa.autoscaling.knative.dev. Defaults to concurrency.
	// +optional
	ScaleMetric ScaleMetric `json:"scaleMetric,omitempty"`
	// ContainerConcurrency is the maximum number of concurrent requests per pod. Additional requests are queued. 0
	// means no limit. Defaults to Knative's container-concurrency.
	// +optional
	ContainerConcurrency *int64 `json:"containerConcurrency,omitempty"`
	// Timeout is the maximum duration of a request in seconds. It is also the pod's termination grace period. Defaults
	// to Knative's revision-timeout-seconds.
	// +optional
	Timeout *int64 `json:"timeout,omitempty"`
	// ResponseStartTimeoutSeconds is the maximum time in seconds to wait for the model to start responding. Must not
	// exceed timeout. Defaults to Knative's revision-response-start-timeout-seconds.
	// +optional
	ResponseStartTimeoutSeconds *int64 `json:"responseStartTimeoutSeconds,omitempty"`
	// IdleTimeoutSeconds is the maximum time in seconds that a request may stay open without transferring any data.
	// Must not exceed timeout. Defaults to Knative's revision-idle-timeout-seconds.
	// +optional
	IdleTimeoutSeconds *int64 `json:"idleTimeoutSeconds,omitempty"`
	// CanaryTrafficPercent is the percentage of traffic, from 0 to 100, that is routed to the latest Revision. The rest
	// goes to the last fully rolled out Revision, which is tagged "prev". If the latest Revision is itself fully rolled
	// out, the rest goes to the one before it, so setting 0 rolls back. If there is no earlier Revision, the latest one
	// receives all traffic. Changing this field does not create a Revision. Defaults to 100.
	// +optional
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=100
	CanaryTrafficPercent *int64 `json:"canaryTrafficPercent,omitempty"`

	// Logger enables payload logging. A sidecar sends requests and responses as CloudEvents, and this field selects which
	// events are sent, their attributes and their sink. If it is not set, no sidecar is injected and nothing is logged.
	// +optional
	Logger *LoggerSpec `json:"logger,omitempty"`
}

// ScaleMetric is a metric that Knative's autoscaler can scale on.
//
// +kubebuilder:validation:Enum=concurrency;rps;cpu;memory
type ScaleMetric string

// InferenceServiceStatus is the observed state of an InferenceService.
type InferenceServiceStatus struct {
	duckv1.Status `json:",inline"`

	// URL is the URL for clients. It points to the transformer if there is one, and to the predictor otherwise.
	// +optional
	URL *apis.URL `json:"url,omitempty"`
	// Address is the cluster-local counterpart of url.
	// +optional
	Address *duckv1.Addressable `json:"address,omitempty"`
	// Components holds the status of each component's Knative Service, keyed by predictor, transformer or explainer.
	// +optional
	Components map[ComponentType]ComponentStatus `json:"components,omitempty"`
	// Logger reports the effective settings of the predictor's logger. It is not set if the predictor has no sidecar.
	// +optional
	Logger *LoggerStatus `json:"logger,omitempty"`
}

// ComponentStatus is the observed state of a component's Knative Service.
type ComponentStatus struct {
	// ServiceName is the name of the Knative Service. It is also the source attribute of the component's events.
	ServiceName string `json:"serviceName"`
	// ServiceGeneration is the generation of the Knative Service when the controller last updated or verified it. A
	// different current generation means that another client has modified the Knative Service.
	// +optional
	ServiceGeneration int64 `json:"serviceGeneration,omitempty"`
	// URL is the URL of the Knative Service.
	// +optional
	URL *apis.URL `json:"url,omitempty"`
	// LatestCreatedRevision is the name of the most recently created Revision.
	// +optional
	LatestCreatedRevision string `json:"latestCreatedRevision,omitempty"`
	// LatestReadyRevision is the name of the Revision that most recently became ready.
	// +optional
	LatestReadyRevision string `json:"latestReadyRevision,omitempty"`
	// LatestRolledoutRevision is the name of the Revision that most recently received 100% of the traffic. During a
	// canary rollout, it receives the traffic that the canary does not.
	// +optional
	LatestRolledoutRevision string `json:"latestRolledoutRevision,omitempty"`
	// PreviousRolledoutRevision is the name of the Revision that received 100% of the traffic before
	// latestRolledoutRevision.
	// +optional
	PreviousRolledoutRevision string `json:"previousRolledoutRevision,omitempty"`
	// Traffic is the traffic split between Revisions, as reported by Knative Serving.
	// +optional
	// +listType=atomic
	Traffic []servingv1.TrafficTarget `json:"traffic,omitempty"`
	// Logger reports the effective settings of the transformer's or explainer's logger. For the predictor, see
	// status.logger.
	// +optional
	Logger *LoggerStatus `json:"logger,omitempty"`
}

// GetGroupVersionKind implements kmeta.OwnerRefable.
func (*InferenceService) GetGroupVersionKind() schema.GroupVersionKind {
	return SchemeGroupVersion.WithKind("InferenceService")
}

// GetStatus implements duckv1.KRShaped.
func (is *InferenceService) GetStatus() *duckv1.Status {
	return &is.Status.Status
}

// GetConditionSet implements duckv1.KRShaped. It returns the conditions that determine Ready.
func (is *InferenceService) GetConditionSet() apis.ConditionSet {
	return newConditionSet(is.Spec.Components())
}

// ServiceName returns the name of a component's Knative Service, which is also the source attribute of its events.
func (is *InferenceService) ServiceName(component ComponentType) string {
	return is.Name + "-" + string(component) + "-default"
}
