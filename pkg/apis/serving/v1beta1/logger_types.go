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

	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/loggerspec"
)

// LoggerSpec selects the events, their attributes and their sink.
type LoggerSpec struct {
	loggerspec.EventSpec `json:",inline"`

	// Sink receives the events: an addressable object such as a Broker or a
	// Knative Service (ref), or a URI. Default: the default-sink of the ConfigMap
	// config-logger, which is the Broker "default" of the namespace. Must not be
	// combined with url.
	// +optional
	Sink *duckv1.Destination `json:"sink,omitempty"`
	// URL is the address that receives the events, as in KFServing. It is short
	// for a sink with a uri. Must not be combined with sink.
	// +optional
	URL *apis.URL `json:"url,omitempty"`
	// Delivery sets retries, backoff, timeout and the dead letter sink. Its field
	// format is not supported. Default: 10 retries, the first after 200 ms, each after
	// twice the time. Then the event is lost and counted.
	// +optional
	Delivery *eventingduckv1.DeliverySpec `json:"delivery,omitempty"`

	// Spool adds a volume on which the agent keeps events while the sink is slow
	// or unavailable. Default: none. When the agent's memory for events is full, they
	// go without their bodies, and then they are lost and counted.
	// +optional
	Spool *SpoolSpec `json:"spool,omitempty"`

	// Resources sets requests and limits of the agent's container: cpu, memory
	// and ephemeral-storage. Each quantity replaces that of the ConfigMap
	// config-agent. Events may hold a quarter of the memory limit. Default: the
	// settings of config-agent.
	// +optional
	Resources *corev1.ResourceRequirements `json:"resources,omitempty"`
}

// SpoolSpec describes the spool's volume. It is an emptyDir, which survives a
// crash of the agent and is deleted with the pod. A full spool drops the oldest events.
type SpoolSpec struct {
	// SizeLimit is the size of the volume, from 16Mi to 1Ti. The spool uses three
	// quarters of it, because the kubelet evicts a pod whose volume exceeds its
	// limit. Required.
	// +optional
	SizeLimit *resource.Quantity `json:"sizeLimit,omitempty"`
}

// LoggerStatus shows what running agents do.
type LoggerStatus struct {
	// Mode shows which sides of an exchange are sent: all, request or response.
	// +kubebuilder:validation:Enum=all;request;response
	Mode agentconfig.Mode `json:"mode"`
	// Sink is the address that receives the events: the last one that the sink had, if it
	// has none now. Without it no event is sent.
	// +optional
	Sink *duckv1.Addressable `json:"sink,omitempty"`
	// DeadLetterSink is the address that receives the events that the sink doesn't
	// accept. Absent if there is none.
	// +optional
	DeadLetterSink *duckv1.Addressable `json:"deadLetterSink,omitempty"`
	// Attributes lists the names of the metadata attributes that each event
	// carries.
	// +optional
	// +listType=atomic
	Attributes []string `json:"attributes,omitempty"`
	// HeaderAttributes lists the names of the metadata attributes that the events of
	// an exchange carry if the request has their headers.
	// +optional
	// +listType=atomic
	HeaderAttributes []string `json:"headerAttributes,omitempty"`
	// AgentImage is the image of the agent's container in the running template.
	// +optional
	AgentImage string `json:"agentImage,omitempty"`
	// AgentPlace says whether the agent has a container of its own or runs in Knative's queue-proxy, and why. Absent
	// if Knative Serving doesn't run Sidenote's queue-proxy: then all agents have a container.
	// +optional
	AgentPlace string `json:"agentPlace,omitempty"`
}
