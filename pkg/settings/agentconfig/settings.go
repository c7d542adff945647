/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agentconfig

import (
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// Settings control which events an agent creates and where it delivers them. The settings server serves them as YAML
// for each Knative Service, and the --settings flag accepts the same format. All fields are optional, and none
// contains a secret.
//
// The tag url says whether the URL of KServe's logger may set a field. It is "no" for the fields that identify the
// model and its sink, or protect secrets.
type Settings struct {
	// TemplateID identifies a Revision's template: in the arguments the agent's own, and in dynamic settings the current
	// one of the Knative Service. Metadata applies only to that template. Only the control plane sets the field.
	TemplateID string `yaml:"templateID,omitempty" url:"no"`
	// Metadata maps the names of user-defined extension attributes to their values.
	Metadata map[string]string `yaml:"metadata,omitempty" url:"yes"`
	// Listing says what the logger lists for Metadata. It is set only where a logger is resolved.
	Listing Listing `json:"-" yaml:"-"`
	// Older determines the metadata of the other Revisions. If it is nil, Metadata applies to all.
	Older *Older `yaml:"older,omitempty" url:"no"`
	// Annotations is the content of the "annotations" attribute in the kserve profile. It defaults to Metadata. It is
	// set only when the agent is started with KServe's arguments, because only those carry the original annotation
	// keys.
	Annotations map[string]string `yaml:"-"`
	// Headers maps the name of an extension attribute to the request header that provides its value.
	Headers map[string]string `yaml:"headers,omitempty" url:"yes"`
	// Fields maps the name of an extension attribute to the field of a JSON request that provides its value, as a dotted
	// path such as metadata.feature. A field is a part of the body, so these attributes are sent only with PayloadAll.
	Fields map[string]string `yaml:"fields,omitempty" url:"yes"`
	// Sources maps the name of an extension attribute to any source. Headers and Fields are short forms of it.
	Sources map[string]metadata.Source `yaml:"sources,omitempty" url:"yes"`
	// ExtendedSources has those of Fields and Sources in encoded settings that earlier sidecars must ignore.
	ExtendedSources map[string]metadata.Source `yaml:"extendedSources,omitempty" url:"no"`
	// ReservedAttributes names the MappedAttributes for which the others leave metadata.ReservedBytes free. Only
	// the control plane sets the field.
	ReservedAttributes []string `yaml:"reservedAttributes,omitempty" url:"no"`
	// KServeHeaders lists request headers that the kserve profile copies into the "metadata" attribute, in addition to
	// Headers. It is set only from KServe's command-line arguments, which can list a header without naming an attribute.
	KServeHeaders []string `yaml:"-"`
	// LogsAllResponses makes the kserve profile send responses of any status. It is set only from KServe's arguments.
	LogsAllResponses bool `yaml:"-"`
	// DeniedValues are regular expressions. An attribute from Metadata or MappedAttributes is dropped if its value
	// matches one of them. Defaults to metadata.DefaultDeniedValues.
	DeniedValues []string `yaml:"deniedValues,omitempty" url:"no"`
	// DeniedHeaders are the session headers of coding agents that must not become attributes.
	DeniedHeaders []string `yaml:"deniedHeaders,omitempty" url:"no"`

	// Service is the CloudEvents "source" attribute. Defaults to "sidenote-agent".
	Service string `yaml:"service,omitempty" url:"no"`
	// InferenceService, Namespace and Component identify the model in the events.
	InferenceService string `yaml:"inferenceService,omitempty" url:"no"`
	Namespace        string `yaml:"namespace,omitempty" url:"no"`
	Component        string `yaml:"component,omitempty" url:"no"`

	// Sink receives the events. If it has no URL, the sink from the agent's arguments is used.
	Sink Destination `yaml:"sink,omitempty" url:"no"`
	// Off disables logging. The agent still proxies requests.
	Off bool `yaml:"off,omitempty" url:"yes"`
	// SinkRefused means that Off is set because the sink is forbidden or would form a loop. After its final report, the
	// agent then sends no more reports to its previous sink, which may be the refused one.
	SinkRefused bool `yaml:"sinkRefused,omitempty" url:"no"`
	// Mode selects whether requests, responses or both are logged. Defaults to ModeAll.
	Mode Mode `yaml:"mode,omitempty" url:"yes"`
	// Paths selects the requests to log. By default, all are logged except health checks, probes, and the routes
	// that payload.Routes lists.
	Paths PathFilter `yaml:"paths,omitempty" url:"yes"`
	// ProbePath is the path of the readiness probe, copied from Config. Dynamic settings cannot change it.
	ProbePath string `yaml:"-"`
	// Payload selects whether events include bodies. Defaults to PayloadAll.
	Payload Payload `yaml:"payload,omitempty" url:"yes"`
	// PayloadOptOutHeader names a request header. A request that carries it, with any value, is logged as with
	// PayloadNone.
	PayloadOptOutHeader string `yaml:"payloadOptOutHeader,omitempty" url:"yes"`
	// MoreOptOutHeaders are the opt-out headers of further bindings. Only the control plane sets the field. Use
	// OptOutHeaders to read both.
	MoreOptOutHeaders []string `yaml:"moreOptOutHeaders,omitempty" url:"no"`
	// Redact lists what is replaced in bodies, and in the attributes that come from them. It has the rules of all sources.
	Redact Redact `yaml:"redact,omitempty" url:"yes"`
	// RedactSources repeats those rules by their source, if any source has exceptions. Restrictions reads both.
	RedactSources RedactSources `yaml:"redactSources,omitempty" url:"no"`
	// MaxPayloadBytes is the maximum size of a body in an event. Defaults to FallbackPayloadBytes.
	MaxPayloadBytes int64 `yaml:"maxPayloadBytes,omitempty" url:"yes"`
	// AllowsLargeBodies is set along with that default. A large body, which exceeds MaxPayloadBytes but not
	// MaxLargeBodyBytes, then stays whole unless the sink refuses it or memory is short.
	AllowsLargeBodies bool `yaml:"-"`
	// Sampling logs only a fraction of the exchanges.
	Sampling Sampling `yaml:"sampling,omitempty" url:"yes"`
	// SamplingBySource stands for Sampling.By in encoded settings if that names one of Sources.
	SamplingBySource string `yaml:"samplingBySource,omitempty" url:"no"`
	// UsageEvents adds a usage event for each exchange, whatever Mode and Sampling select.
	UsageEvents bool `yaml:"usageEvents,omitempty" url:"yes"`
	// Streams selects how a streaming response is logged. Defaults to StreamMerged.
	Streams Streams `yaml:"streams,omitempty" url:"yes"`
	// Profile selects the event format. Defaults to ProfileSidenote.
	Profile Profile `yaml:"profile,omitempty" url:"yes"`
	// Delivery configures retries and the dead letter sink.
	Delivery Delivery `yaml:"delivery,omitempty" url:"yes"`

	// IsUnconfirmed is true for the arguments of an agent whose controller has not answered yet.
	IsUnconfirmed bool `yaml:"-"`

	// UnknownFields holds a message with a suggested fix for each unknown field, up to maxUnknownFields.
	UnknownFields []string `yaml:"-"`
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
	// PayloadRestricted stands for PayloadAll in encoded settings that have rules or several opt-out headers. An agent
	// that does not know all of these keeps the value and sends no bodies, so nothing forbidden leaves its pod.
	PayloadRestricted Payload = "Restricted"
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

// OptOutHeaders returns the names of all request headers with which a caller can opt out of the logging of bodies.
func (s Settings) OptOutHeaders() []string {
	if s.PayloadOptOutHeader == "" {
		return s.MoreOptOutHeaders
	}
	return slices.Concat([]string{s.PayloadOptOutHeader}, s.MoreOptOutHeaders)
}

func (s Settings) allowsBodies() bool {
	return s.Payload == "" || s.Payload == PayloadAll || s.Payload == PayloadRestricted
}

// LargestBody returns the size of the largest body that an event may have.
func (s *Settings) LargestBody() int64 {
	if s.AllowsLargeBodies && s.Payload == PayloadAll {
		return MaxLargeBodyBytes
	}
	return s.MaxPayloadBytes
}
