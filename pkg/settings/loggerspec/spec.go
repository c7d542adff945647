/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package loggerspec defines the logger field of Sidenote's APIs and translates it into sidecar settings.
//
// Admission, status conditions, sidenote dev and the sidecar's KServe-compatible mode all interpret a logger through
// Resolve, so they cannot disagree about it. The package does no I/O and no logging.
package loggerspec

import (
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// Spec is the part of a logger that does not depend on Kubernetes or Knative types. The cluster API has additional
// fields, such as the resources of the sidecar container.
type Spec struct {
	// FieldPath is the path of the logger within its object, such as "spec.predictor.logger". It prefixes the field
	// paths in each Problem.
	FieldPath string `json:"-"`

	EventSpec `json:",inline"`

	// Sink is the destination of the events. It is mutually exclusive with URL.
	Sink *Destination `json:"sink"`
	// URL is the destination of the events as an absolute http or https URL.
	URL *string `json:"url"`
	// Delivery configures retries, timeouts and the dead-letter sink.
	Delivery *Delivery `json:"delivery"`
}

// EventSpec selects which exchanges are logged and what their events contain. An
// exchange is one HTTP request with its response.
//
// +k8s:deepcopy-gen=true
type EventSpec struct {
	// Mode selects what is logged: all (requests and responses), request or
	// response. Failure events count as responses. Default: all.
	// +optional
	// +kubebuilder:validation:Enum=all;request;response
	Mode agentconfig.Mode `json:"mode,omitempty"`
	// Profile selects the event format (types, IDs and attributes): sidenote, or
	// kserve for compatibility with consumers of KServe's logger. Default: sidenote.
	// +optional
	// +kubebuilder:validation:Enum=sidenote;kserve
	Profile agentconfig.Profile `json:"profile,omitempty"`
	// MetadataAnnotations lists annotation keys of the InferenceService or the bound
	// Knative Service. Each annotation is added to every event as a CloudEvents
	// attribute. The attribute name is the part of the key after the last slash,
	// lowercased and stripped of characters other than a-z and 0-9; it must match
	// ^[a-z][a-z0-9]{0,19}$. A pattern such as example.com/* selects all keys with
	// that prefix. Running sidecars pick up a changed value without a restart.
	// Limits, shared with metadata: 32 attributes, 1 KiB per value, 4 KiB in total.
	// Default: none.
	// +optional
	// +listType=atomic
	MetadataAnnotations []string `json:"metadataAnnotations,omitempty"`
	// Metadata lists CloudEvents attributes to add to the events. Each value comes
	// from an annotation or a label of the model or its namespace, a header or a field
	// of the request or the response, baggage or a literal. Default: none.
	// +optional
	// +listType=atomic
	Metadata []MetadataSource `json:"metadata,omitempty"`
	// Paths lists patterns that select the requests to log by URL path. * matches any
	// characters, including slashes. A leading ! excludes the matching paths.
	// Examples: /v1/models/*:predict, !/internal/*. At most 32 patterns of 256 bytes
	// each. If the list is empty or has only exclusions, it starts from the default:
	// every path except health probes, metadata requests and metrics scrapes.
	// +optional
	// +listType=atomic
	Paths []string `json:"paths,omitempty"`
	// Payload controls whether events include request and response bodies: All, or
	// None to send events without bodies. If the ConfigMap config-logger sets None,
	// a logger cannot override it. Default: All.
	// +optional
	// +kubebuilder:validation:Enum=All;None
	Payload agentconfig.Payload `json:"payload,omitempty"`
	// PayloadOptOutHeader is the case-insensitive name of a request header, such as
	// X-No-Log. A request that carries it, with any value, is logged as if payload
	// were None. Default: callers cannot opt out.
	// +optional
	PayloadOptOutHeader string `json:"payloadOptOutHeader,omitempty"`
	// Redact lists what the sidecar replaces in bodies, and in the attributes that
	// come from them, before they leave the pod. A body that cannot be checked is
	// omitted. The rules add to those in the ConfigMap config-logger and in other
	// bindings. Default: only known credentials are masked.
	// +optional
	Redact *Redact `json:"redact,omitempty"`
	// MaxPayloadBytes is the maximum size of a body in an event, in bytes. A larger body is sent without its embedded
	// media, an LLM's log probabilities and a chat's older messages, or not at all, and the attribute "omitted" says
	// which. Must be between 1 and 16777216, and at most one eighth of the sidecar's memory limit.
	// Default: max-payload-bytes in the ConfigMap config-agent. Without either, a large body is sent whole, and is
	// shortened if the sink rejects it. See docs/reference/bodies.md for the sizes.
	// +optional
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=16777216
	MaxPayloadBytes *int64 `json:"maxPayloadBytes,omitempty"`
	// Streams controls how an LLM's streamed response is logged: merged combines the
	// frames into a single response, and frames keeps them as the model sent them if
	// they fit maxPayloadBytes. A stream that fails or cannot be merged keeps its
	// frames. Default: merged.
	// +optional
	// +kubebuilder:validation:Enum=frames;merged
	Streams agentconfig.Streams `json:"streams,omitempty"`
	// Sampling logs only a percentage of the exchanges (request/response pairs), or of
	// their bodies. Failures bypass sampling, except streams that clients stop. Default: every exchange is logged.
	// +optional
	Sampling *Sampling `json:"sampling,omitempty"`
	// UsageEvents adds one event of the type usage for each exchange, for billing. It has
	// the attributes and token counts, and no body. Neither mode nor sampling applies
	// to it. A Trigger that does not filter by type gets these events too. It cannot be
	// used with the profile kserve. Default: false.
	// +optional
	UsageEvents bool `json:"usageEvents,omitempty"`
}

// Restrictions returns the restrictions among the fields.
func (s EventSpec) Restrictions() agentconfig.Restrictions {
	return agentconfig.NewRestrictions(s.Payload, s.PayloadOptOutHeader, s.Redact.Rules())
}

// WithoutRestrictions returns the other fields. "payload: All" is one of them.
func (s EventSpec) WithoutRestrictions() EventSpec {
	if s.Payload == agentconfig.PayloadNone {
		s.Payload = ""
	}
	s.PayloadOptOutHeader, s.Redact = "", nil
	return s
}

// Redact lists the rules by which the sidecar replaces sensitive values.
//
// +k8s:deepcopy-gen=true
type Redact struct {
	// Fields lists the names of fields, columns and tensors whose values become ***,
	// such as salary. In text, the value after NAME: or NAME= is replaced.
	// +optional
	// +listType=atomic
	Fields []string `json:"fields,omitempty"`
	// Values lists the kinds of personal data and secrets to replace in text, such as
	// email.
	// +optional
	// +listType=atomic
	Values []string `json:"values,omitempty"`
	// Patterns lists regular expressions in RE2 syntax, each as NAME=REGEXP. A match
	// becomes <NAME>.
	// +optional
	// +listType=atomic
	Patterns []string `json:"patterns,omitempty"`
	// Keep lists exact values that this logger's values and patterns leave alone, such
	// as a support address. The rules of other bindings and of the ConfigMap
	// config-logger still replace them.
	// +optional
	// +listType=atomic
	Keep []string `json:"keep,omitempty"`
	// Pseudonyms lists attributes that come from a request, such as userid and sessionid.
	// Keyed pseudonyms replace their values, and their fields in bodies. The key is the
	// entry "key" of the Secret sidenote-pseudonyms in the model's namespace, which is
	// mounted with the next Revision. Without a key, the attributes are dropped.
	// +optional
	// +listType=atomic
	Pseudonyms []string `json:"pseudonyms,omitempty"`
}

// Rules returns the rules as the agent takes them. r may be nil.
func (r *Redact) Rules() agentconfig.Redact {
	if r == nil {
		return agentconfig.Redact{}
	}
	return agentconfig.Redact(*r)
}

// Sampling logs a sample of the exchanges, or of their bodies.
//
// +k8s:deepcopy-gen=true
type Sampling struct {
	// Percent is the percentage of exchanges to log: a decimal number greater than 0
	// and at most 100, with up to four decimal places, such as "1" or "0.5". Required.
	// +kubebuilder:validation:Pattern=`^[0-9]{1,3}(\.[0-9]{1,4})?$`
	Percent string `json:"percent"`
	// By names an attribute that comes from a request header, such as sessionid, requestid or an entry of metadata.
	// Requests with the same value are sampled together, by all pods and services. A client that chooses the value can
	// evade logging. If by is not set, or a request has no value, sampling is random.
	// +optional
	By string `json:"by,omitempty"`
	// Of selects what is sampled. With Exchanges, only the sampled exchanges have events, and the attribute "sampledrate"
	// is the number of exchanges that each represents. With Bodies, every exchange has its events, and only the sampled
	// ones have bodies. Bodies cannot be used with the profile kserve. Default: Exchanges.
	// +optional
	// +kubebuilder:validation:Enum=Exchanges;Bodies
	Of agentconfig.SamplingUnit `json:"of,omitempty"`
	// Always lists up to 16 conditions in CloudEvents SQL, of up to 1 KiB each, such as "durationms > 10000". An exchange
	// whose response or failure event matches any of them is logged as if it had been sampled. A condition that fails,
	// as on a missing attribute, does not match. It cannot be used with the mode request or the profile kserve.
	// +optional
	// +listType=atomic
	Always []string `json:"always,omitempty"`
}

// MetadataSource defines one event attribute and the source of its value. Exactly
// one of annotation, label, namespaceAnnotation, namespaceLabel, header, field,
// baggage, responseHeader, responseField and value must be set.
//
// +k8s:deepcopy-gen=true
type MetadataSource struct {
	// Attribute is the name of the CloudEvents attribute. It must match
	// ^[a-z][a-z0-9]{0,19}$ and must not be reserved by CloudEvents, Knative or
	// Sidenote. Required.
	Attribute string `json:"attribute"`
	// Annotation is the key of an annotation on the InferenceService or the bound
	// Knative Service.
	// +optional
	Annotation string `json:"annotation,omitempty"`
	// Label is the key of a label on the InferenceService or the bound Knative
	// Service.
	// +optional
	Label string `json:"label,omitempty"`
	// NamespaceAnnotation is the key of an annotation on the model's namespace. A
	// changed value reaches every Revision.
	// +optional
	NamespaceAnnotation string `json:"namespaceAnnotation,omitempty"`
	// NamespaceLabel is the key of a label on the model's namespace. A changed value
	// reaches every Revision.
	// +optional
	NamespaceLabel string `json:"namespaceLabel,omitempty"`

	metadata.Source `json:",inline"`

	// Value is a literal value: a single line of at most 1 KiB.
	// +optional
	Value string `json:"value,omitempty"`
}

// Destination mirrors Knative's duckv1.Destination: an object reference, a URI, or a reference with a URI that is
// relative to the object's address.
type Destination struct {
	Ref *ObjectReference `json:"ref"`
	URI string           `json:"uri"`
}

// ObjectReference identifies a Kubernetes object.
type ObjectReference struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
	Name       string `json:"name"`
	Namespace  string `json:"namespace"`
}

// Delivery mirrors Knative Eventing's DeliverySpec, and adds MaxInFlight. Durations are in ISO 8601 format.
type Delivery struct {
	DeadLetterSink *Destination `json:"deadLetterSink"`
	Retry          *int32       `json:"retry"`
	BackoffPolicy  *string      `json:"backoffPolicy"`
	BackoffDelay   *string      `json:"backoffDelay"`
	Timeout        *string      `json:"timeout"`
	RetryAfterMax  *string      `json:"retryAfterMax"`
	Format         *string      `json:"format"`
	MaxInFlight    *int32       `json:"maxInFlight"`
}
