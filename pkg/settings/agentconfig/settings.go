/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agentconfig

import "time"

// Settings control which events an agent creates and where it delivers them. They are the resolved form, which has one
// place for each setting: Document is their encoding, and State has what a running agent adds. All fields are optional,
// and none contains a secret.
type Settings struct {
	// TemplateID identifies a Revision's template: in the arguments the agent's own, and in dynamic settings the current
	// one of the Knative Service. Metadata applies only to that template. Only the control plane sets the field.
	TemplateID string
	// Metadata maps the names of user-defined extension attributes to their fixed values.
	Metadata map[string]string
	// Listing says what the logger lists for Metadata. It is set only where a logger is resolved.
	Listing Listing `json:"-"`
	// Older determines the metadata of the other Revisions. If it is nil, Metadata applies to all.
	Older *Older
	// Annotations is the content of the "annotations" attribute in the kserve profile. It defaults to Metadata. It is
	// set only when the agent is started with KServe's arguments, because only those carry the original annotation
	// keys.
	Annotations map[string]string
	// Attributes take their values from each exchange. An earlier one has precedence towards the size limit. Copies of
	// the settings share the slice.
	Attributes []MappedAttribute
	// KServeHeaders lists request headers that the kserve profile copies into the "metadata" attribute, in addition to
	// Attributes. It is set only from KServe's command-line arguments, which can list a header without naming an attribute.
	KServeHeaders []string
	// LogsAllResponses makes the kserve profile send responses of any status. It is set only from KServe's arguments.
	LogsAllResponses bool
	// DeniedValues are regular expressions. An attribute from Metadata or Attributes is dropped if its value
	// matches one of them. Defaults to metadata.DefaultDeniedValues.
	DeniedValues []string
	// DeniedHeaders are the session headers of coding agents that must not become attributes.
	DeniedHeaders []string

	// Service is the CloudEvents "source" attribute. Defaults to "sidenote-agent".
	Service string
	// InferenceService, Namespace and Component identify the model in the events.
	InferenceService, Namespace, Component string

	// Sink receives the events. If it has no URL, the sink from the agent's arguments is used.
	Sink Destination
	// Off disables logging. The agent still proxies requests.
	Off bool
	// SinkRefused means that Off is set because the sink is forbidden or would form a loop. After its final report, the
	// agent then sends no more reports to its previous sink, which may be the refused one.
	SinkRefused bool
	// Paths selects the requests to log. By default, all are logged except health checks, probes, and the routes
	// that payload.Routes lists.
	Paths PathFilter
	// Mode selects whether requests, responses or both are logged. Defaults to ModeAll.
	Mode Mode
	// ProbePath is the path of the readiness probe, copied from Config. Dynamic settings cannot change it.
	ProbePath string
	// Payload selects whether events include bodies. Defaults to PayloadAll.
	Payload Payload
	// OptOutHeaders names request headers. A request that carries one, with any value, is logged as with PayloadNone.
	OptOutHeaders []string
	// Redact lists what is replaced in bodies, and in the attributes that come from them.
	Redact RedactSources
	// MaxPayloadBytes is the maximum size of a body in an event. Defaults to FallbackPayloadBytes.
	MaxPayloadBytes int64
	// AllowsLargeBodies is set along with that default. A large body, which exceeds MaxPayloadBytes but not
	// MaxLargeBodyBytes, then stays whole unless the sink refuses it or memory is short.
	AllowsLargeBodies bool
	// Sampling logs only a fraction of the exchanges.
	Sampling Sampling
	// UsageEvents adds a usage event for each exchange, whatever Mode and Sampling select.
	UsageEvents bool
	// Streams selects how a streaming response is logged. Defaults to StreamMerged.
	Streams Streams
	// Profile selects the event format. Defaults to ProfileSidenote.
	Profile Profile
	// Delivery configures retries and the dead letter sink.
	Delivery Delivery
}

// Sampling selects a share of the exchanges. The zero value selects all of them.
type Sampling struct {
	// Percent is the percentage of exchanges to log, greater than 0 and at most 100.
	Percent float64 `yaml:"percent,omitempty"`
	// By names an attribute. Exchanges with the same value are sampled together, and those without one at random. See
	// Settings.SamplingSources for the valid names.
	By string `yaml:"by,omitempty"`
	// Of selects what is sampled. Empty means SampleExchanges.
	Of SamplingUnit `yaml:"of,omitempty"`
	// Always lists CloudEvents SQL expressions. An exchange whose response or failure event matches any of them is logged
	// as if it had been sampled.
	Always []string `yaml:"always,omitempty"`
}

// SamplingUnit selects what an exchange loses if it is not sampled.
type SamplingUnit string

const (
	// SampleExchanges sends no events for such an exchange.
	SampleExchanges SamplingUnit = "Exchanges"
	// SampleBodies sends its events without their bodies.
	SampleBodies SamplingUnit = "Bodies"
)

// Delivery is the retry and dead letter policy. It mirrors Knative Eventing's DeliverySpec, except that durations use
// Go syntax, such as "200ms" or "1m30s".
type Delivery struct {
	// Retry is the maximum number of retries after the first attempt. If nil, there is no limit. With a dead letter sink
	// it is then 10, and an outage uses up no retries.
	Retry *int `yaml:"retry,omitempty"`
	// BackoffPolicy defaults to BackoffExponential.
	BackoffPolicy BackoffPolicy `yaml:"backoffPolicy,omitempty"`
	// BackoffDelay is the delay before the first retry. Defaults to 200ms.
	BackoffDelay *time.Duration `yaml:"backoffDelay,omitempty"`
	// Timeout is the timeout of a single attempt. Zero selects the agent's default.
	Timeout time.Duration `yaml:"timeout,omitempty"`
	// RetryAfterMax caps the delay that a sink can request with a Retry-After header. Nil selects the agent's default,
	// and zero ignores the header.
	RetryAfterMax *time.Duration `yaml:"retryAfterMax,omitempty"`
	// DeadLetterSink receives the events that could not be delivered to the sink.
	DeadLetterSink *Destination `yaml:"deadLetterSink,omitempty"`
	// MaxInFlight is the maximum number of attempts in flight, up to MaxInFlightLimit. Zero leaves it to the agent.
	MaxInFlight int `yaml:"maxInFlight,omitempty"`
}

// MaxInFlightLimit is the largest Delivery.MaxInFlight. An agent never has more attempts in flight.
const MaxInFlightLimit = 1024

// Mode selects which side of an exchange is logged, like the mode of KServe's logger. A failure event counts as a
// response.
type Mode string

// Valid values of Mode.
const (
	ModeAll      Mode = "all"
	ModeRequest  Mode = "request"
	ModeResponse Mode = "response"
)

// Payload selects whether events include bodies. Unknown values are treated as PayloadNone.
type Payload string

// Known values of Payload.
const (
	PayloadAll  Payload = "All"
	PayloadNone Payload = "None"
	// PayloadUnconfirmed replaces the PayloadAll of an agent's arguments until its controller has answered. Only
	// SettingsStore sets it.
	PayloadUnconfirmed Payload = "Unconfirmed"
)

// Streams selects how the body of a streaming response is logged.
type Streams string

const (
	// StreamFrames logs the frames as the model server sent them. If they are too large, it falls back to StreamMerged.
	StreamFrames Streams = "frames"
	// StreamMerged merges the frames into a single response. A stream that fails or cannot be merged keeps its frames.
	StreamMerged Streams = "merged"
)

// Profile selects the types, IDs and attributes of the events.
type Profile string

const (
	// ProfileSidenote is Sidenote's own event format.
	ProfileSidenote Profile = "sidenote"
	// ProfileKServe is compatible with existing subscribers of KServe's logger.
	ProfileKServe Profile = "kserve"
)

// BackoffPolicy selects how the delay between retries grows, as in Knative Eventing.
type BackoffPolicy string

// Valid values of BackoffPolicy.
const (
	BackoffLinear      BackoffPolicy = "linear"
	BackoffExponential BackoffPolicy = "exponential"
)

// LargestBody returns the size of the largest body that an event may have.
func (s *Settings) LargestBody() int64 {
	if s.AllowsLargeBodies && s.Payload == PayloadAll {
		return MaxLargeBodyBytes
	}
	return s.MaxPayloadBytes
}
