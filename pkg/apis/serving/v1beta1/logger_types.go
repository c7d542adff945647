/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package v1beta1

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	eventingduckv1 "knative.dev/eventing/pkg/apis/duck/v1"
	"knative.dev/pkg/apis"
	duckv1 "knative.dev/pkg/apis/duck/v1"

	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
)

// LoggerSpec configures payload logging: which events are sent, their attributes and their sink.
type LoggerSpec struct {
	loggerspec.EventSpec `json:",inline"`

	// Sink is the destination of the events: a reference to an Addressable, such as a Broker or a Knative Service, or a
	// URI. Mutually exclusive with url. Defaults to default-sink in the config-logger ConfigMap, which is initially the
	// Broker named "default" in the same namespace.
	// +optional
	Sink *duckv1.Destination `json:"sink,omitempty"`
	// URL is shorthand for sink.uri, compatible with KFServing. Mutually exclusive with sink.
	// +optional
	URL *apis.URL `json:"url,omitempty"`
	// Delivery configures retries, backoff, the request timeout and the dead letter sink. By default, an event is
	// retried with exponential backoff starting at 200 ms, for as long as the buffer has room. The format field is not
	// supported.
	// +optional
	Delivery *DeliverySpec `json:"delivery,omitempty"`

	// Spool adds a volume where the sidecar buffers events while the sink is slow or unavailable. By default, events are
	// buffered only in memory. When that memory is nearly full, new exchanges are shed and counted as lost.
	// +optional
	Spool *SpoolSpec `json:"spool,omitempty"`

	// Resources sets the sidecar container's requests and limits for cpu, memory and ephemeral-storage. Each quantity
	// overrides the corresponding default in the config-agent ConfigMap. Buffered events can use up to a quarter of the
	// memory limit.
	// +optional
	Resources *corev1.ResourceRequirements `json:"resources,omitempty"`
}

// DeliverySpec extends the delivery options of Knative Eventing.
type DeliverySpec struct {
	eventingduckv1.DeliverySpec `json:",inline"`

	// MaxInFlight is the maximum number of delivery attempts that each sidecar has in flight, from 1 to 1024. Set it if
	// a slow sink gets duplicates. By default, the sidecar sends more events at once as its backlog grows.
	// +optional
	MaxInFlight *int32 `json:"maxInFlight,omitempty"`
}

// SpoolSpec configures the spool, the sidecar's on-disk event buffer. Its emptyDir volume survives a crash of the
// sidecar, but is deleted with the pod. When the spool is nearly full, new exchanges are shed.
type SpoolSpec struct {
	// SizeLimit is the size of the volume, from 16Mi to 1Ti. The spool uses at most three quarters of it, because the
	// kubelet evicts a pod that exceeds the limit. Required.
	// +optional
	SizeLimit *resource.Quantity `json:"sizeLimit,omitempty"`
}

// LoggerStatus reports the effective settings of a logger's sidecars.
type LoggerStatus struct {
	// Mode reports whether requests, responses or both are logged: request, response or all.
	// +kubebuilder:validation:Enum=all;request;response
	Mode agentconfig.Mode `json:"mode"`
	// Sink is the resolved address of the sink, or its last known address if it cannot currently be resolved. No events
	// are sent while it is not set.
	// +optional
	Sink *duckv1.Addressable `json:"sink,omitempty"`
	// DeadLetterSink is the resolved address of the dead letter sink, if there is one. It receives the events that
	// could not be delivered.
	// +optional
	DeadLetterSink *duckv1.Addressable `json:"deadLetterSink,omitempty"`
	// Attributes lists the names of the metadata attributes that are added to every event.
	// +optional
	// +listType=atomic
	Attributes []string `json:"attributes,omitempty"`
	// RequestAttributes lists the names of the metadata attributes that are read from a header, a field or baggage, if
	// an exchange has it. Fields are not read if payload is None.
	// +optional
	// +listType=atomic
	RequestAttributes []string `json:"requestAttributes,omitempty"`
	// Restrictions lists the restrictions that bindings add to the logger, such as "redact in
	// ClusterLoggerBinding privacy".
	// +optional
	// +listType=atomic
	Restrictions []string `json:"restrictions,omitempty"`
	// AgentImage is the image of the sidecar container in the current template.
	// +optional
	AgentImage string `json:"agentImage,omitempty"`
	// AgentPlace describes whether the sidecar runs in its own container or inside queue-proxy, and why. It is set only
	// if Knative Serving uses Sidenote's queue-proxy. Otherwise, the sidecar always runs in its own container.
	// +optional
	AgentPlace string `json:"agentPlace,omitempty"`
	// Problems lists what is wrong with this component's logger.
	// +optional
	// +listType=atomic
	Problems []ProblemStatus `json:"problems,omitempty"`
}

// ProblemStatus is one cause of a false condition. A list holds up to 8 problems of each type, and then one with the
// reason TooManyProblems.
type ProblemStatus struct {
	// Type is the condition that the problem makes false.
	Type apis.ConditionType `json:"type"`
	// Reason is the machine-readable cause, in CamelCase.
	Reason string `json:"reason"`
	// Message is a human-readable description of the cause. It is truncated after 1,000 bytes.
	Message string `json:"message"`
	// Remedy says what to do, if that is known. It is truncated after 1,000 bytes.
	// +optional
	Remedy string `json:"remedy,omitempty"`
}
