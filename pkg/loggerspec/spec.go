/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package loggerspec says what a logger means. Admission, conditions, sidenote dev and the agent in the place of KServe's
// follow from Resolve, so they can't disagree. The package is pure.
package loggerspec

import "github.com/sidenote-dev/sidenote/pkg/agentconfig"

// Spec is what an owner writes about events. A cluster's API has more: the resources of an agent's container.
type Spec struct {
	// FieldPath is that of the logger in its object, such as spec.predictor.logger.
	FieldPath string `json:"-"`

	EventSpec `json:",inline"`
	Sink      *Destination `json:"sink"`
	URL       *string      `json:"url"`
	Delivery  *Delivery    `json:"delivery"`
}

// EventSpec selects exchanges, and says what their events carry. It is a part of the API.
//
// +k8s:deepcopy-gen=true
type EventSpec struct {
	// Mode selects which sides of an exchange are sent: all, request or response. A
	// failure belongs to the side of the response. Default: all.
	// +optional
	// +kubebuilder:validation:Enum=all;request;response
	Mode agentconfig.Mode `json:"mode,omitempty"`
	// Profile selects the types, ids and attributes of the events: sidenote, or
	// kserve, which subscribers of KServe's logger understand. Default: sidenote.
	// +optional
	// +kubebuilder:validation:Enum=sidenote;kserve
	Profile agentconfig.Profile `json:"profile,omitempty"`
	// MetadataAnnotations lists keys of annotations of the InferenceService, or of
	// the bound Knative Service. Each event carries the value of each as an
	// attribute. The attribute's name is the part of the key after the last slash,
	// in lower case, without characters other than a-z and 0-9; it must match
	// ^[a-z][a-z0-9]{0,19}$. A key may be a pattern such as example.com/*, for all keys
	// with that prefix. A changed value reaches running agents in about ten seconds. At most 32 attributes together
	// with metadata, 1 KiB in one value, 4 KiB in all. Default: none.
	// +optional
	// +listType=atomic
	MetadataAnnotations []string `json:"metadataAnnotations,omitempty"`
	// Metadata lists attributes, each with the source of its value: an annotation, a
	// label, a header of the request, or a fixed value. Default: none.
	// +optional
	// +listType=atomic
	Metadata []MetadataSource `json:"metadata,omitempty"`
	// Paths lists patterns that select the inference requests by path. * matches
	// any characters, slashes included. A pattern with a leading ! excludes paths.
	// Examples: /v1/models/*:predict, !/internal/*. At most 32 patterns of 256
	// bytes each. Default, also with exclusions only: every path, except health
	// probes, requests for metadata and metrics scrapes.
	// +optional
	// +listType=atomic
	Paths []string `json:"paths,omitempty"`
	// Payload says whether events carry the bodies of requests and responses: All, or
	// None, which sends everything else. If the ConfigMap config-logger says None, no
	// logger can loosen it. Default: All.
	// +optional
	// +kubebuilder:validation:Enum=All;None
	Payload agentconfig.Payload `json:"payload,omitempty"`
	// MaxPayloadBytes is the largest body in bytes that an event carries. With a larger
	// one the event has no data, and the attribute omitted. From 1 to 16777216, and at
	// most an eighth of the agent's memory limit. Default: max-payload-bytes of the
	// ConfigMap config-agent, which is 716800.
	// +optional
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=16777216
	MaxPayloadBytes *int64 `json:"maxPayloadBytes,omitempty"`
	// Streams selects the data of a response that is a stream: frames, the frames as the
	// model sent them, or merged, the merged response of the OpenAI and Anthropic APIs.
	// Default: frames.
	// +optional
	// +kubebuilder:validation:Enum=frames;merged
	Streams agentconfig.Streams `json:"streams,omitempty"`
	// Sampling sends the events of some exchanges only, and of the others every failure.
	// Default: all exchanges.
	// +optional
	Sampling *Sampling `json:"sampling,omitempty"`
}

// Sampling selects exchanges by chance. Each event has the attribute sampledrate,
// which says how many exchanges it stands for.
//
// +k8s:deepcopy-gen=true
type Sampling struct {
	// Percent is the share of the exchanges that are sent: a decimal number above 0
	// and up to 100, with at most four digits after the point, such as "1" or "0.5".
	// Required.
	// +kubebuilder:validation:Pattern=`^[0-9]{1,3}(\.[0-9]{1,4})?$`
	Percent string `json:"percent"`
}

// MetadataSource names an attribute and the source of its value: exactly one of
// annotation, label, header and value.
//
// +k8s:deepcopy-gen=true
type MetadataSource struct {
	// Attribute is the name of the CloudEvents attribute. It must match
	// ^[a-z][a-z0-9]{0,19}$. Names that CloudEvents, Knative or the event itself
	// uses are refused. Required.
	Attribute string `json:"attribute"`
	// Annotation is the key of an annotation of the InferenceService, or of the
	// bound Knative Service.
	// +optional
	Annotation string `json:"annotation,omitempty"`
	// Label is the key of a label of the InferenceService, or of the bound Knative
	// Service.
	// +optional
	Label string `json:"label,omitempty"`
	// Header is the name of a header of the client's request. Case doesn't matter.
	// Both events of an exchange carry its value, if the request has the header.
	// Header values may have the bytes that the other attributes leave of 4 KiB.
	// Headers that carry credentials are refused: Authorization,
	// Proxy-Authorization, Cookie, Set-Cookie, and those that the cluster's deny list
	// matches.
	// +optional
	Header string `json:"header,omitempty"`
	// Value is a fixed value: text of one line of at most 1 KiB.
	// +optional
	Value string `json:"value,omitempty"`
}

// Destination is a Destination of Knative: an object, a URI, or both.
type Destination struct {
	Ref *ObjectReference `json:"ref"`
	URI string           `json:"uri"`
}

// ObjectReference names an object.
type ObjectReference struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
	Name       string `json:"name"`
	Namespace  string `json:"namespace"`
}

// Delivery is a DeliverySpec of Knative Eventing.
type Delivery struct {
	DeadLetterSink *Destination `json:"deadLetterSink"`
	Retry          *int32       `json:"retry"`
	BackoffPolicy  *string      `json:"backoffPolicy"`
	BackoffDelay   *string      `json:"backoffDelay"`
	Timeout        *string      `json:"timeout"`
	RetryAfterMax  *string      `json:"retryAfterMax"`
	Format         *string      `json:"format"`
}
