/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agentconfig

import (
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/sidenote-dev/sidenote/pkg/internal/fixable"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
	"github.com/sidenote-dev/sidenote/pkg/settings/wildcard"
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
	// KServeHeaders lists request headers that the kserve profile copies into the "metadata" attribute, in addition to
	// Headers. It is set only from KServe's command-line arguments, which can list a header without naming an attribute.
	KServeHeaders []string `yaml:"-"`
	// DeniedValues are regular expressions. An attribute from Metadata, Headers or Fields is dropped if its value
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
	// Redact lists what is replaced in bodies, and in the attributes that come from them.
	Redact Redact `yaml:"redact,omitempty" url:"yes"`
	// MaxPayloadBytes is the maximum size of a body in an event. Defaults to FallbackPayloadBytes.
	MaxPayloadBytes int64 `yaml:"maxPayloadBytes,omitempty" url:"yes"`
	// OffersLargeBodies is set along with that default. A large body, which exceeds MaxPayloadBytes but not
	// MaxOfferedBytes, then stays whole unless the sink refuses it or memory is short.
	OffersLargeBodies bool `yaml:"-"`
	// Sampling logs only a fraction of the exchanges.
	Sampling Sampling `yaml:"sampling,omitempty" url:"yes"`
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

// Stdout is the special Destination URL that prints each event to standard output as one line of JSON.
const Stdout = "stdout"

// Unresolved is the special Destination URL of a sink without an address, such as a Broker that does not exist yet.
// The agent buffers events as in any outage, until later settings name the address.
const Unresolved = "unresolved"

// Destination is a sink or dead letter sink.
type Destination struct {
	// URL is an absolute http or https URL, Stdout or Unresolved.
	URL string `yaml:"url,omitempty"`
	// CACerts are PEM-encoded CA certificates to trust in addition to the system roots.
	CACerts string `yaml:"caCerts,omitempty"`
	// SkipVerify disables TLS certificate verification. Only KServe's arguments set it.
	SkipVerify bool `yaml:"skipVerify,omitempty"`
	// Audience is the OIDC audience of the token that the sink requires.
	Audience string `yaml:"audience,omitempty"`
}

// Sampling selects a share of the exchanges. The zero value selects all of them.
type Sampling struct {
	// Percent is the percentage of exchanges to log, greater than 0 and at most 100.
	Percent float64 `yaml:"percent,omitempty"`
	// By names an attribute. Exchanges with the same value are sampled together, and those without one at random. See
	// Settings.SamplingHeaders for the valid names.
	By string `yaml:"by,omitempty"`
}

// Delivery is the retry and dead letter policy. It mirrors Knative Eventing's DeliverySpec, except that durations use
// Go syntax, such as "200ms" or "1m30s".
type Delivery struct {
	// Retry is the maximum number of retries after the first attempt. If nil, it is 10, and a failure counts only if the
	// sink has accepted another event since the previous one, so an outage uses up no retries.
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
}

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
	// PayloadRestricted stands for PayloadAll in encoded settings that have NeedsRedactingAgent. An older agent ignores
	// the fields that it does not know, but takes this value for PayloadNone, so nothing forbidden leaves its pod.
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

// NeedsRedactingAgent reports whether bodies are sent under a restriction that agents without redaction do not know.
func (s Settings) NeedsRedactingAgent() bool {
	hasBodies := s.Payload == "" || s.Payload == PayloadAll || s.Payload == PayloadRestricted
	return hasBodies && (!s.Redact.IsZero() || len(s.MoreOptOutHeaders) > 0)
}

// Marshal encodes the settings as YAML.
func (s Settings) Marshal() []byte {
	if s.NeedsRedactingAgent() {
		s.Payload = PayloadRestricted
	}
	settingsYAML, _ := yaml.Marshal(s) // Cannot fail: all fields have plain data types.
	return settingsYAML
}

// Validate returns all reasons why an agent would reject the settings, joined into one error, or nil.
func (s Settings) Validate() error {
	errs := []error{
		validateEnum("mode", s.Mode, ModeAll, ModeRequest, ModeResponse),
		validateEnum("streams", s.Streams, StreamFrames, StreamMerged),
		validateEnum("profile", s.Profile, ProfileSidenote, ProfileKServe),
		validateEnum("delivery.backoffPolicy", s.Delivery.BackoffPolicy, BackoffLinear, BackoffExponential),
	}
	if err := s.Sink.validateURL(); err != nil {
		errs = append(errs, fmt.Errorf("sink.url: %w", err))
	}

	attributes := make(metadata.Set)
	for name, value := range s.Metadata {
		errs = append(errs, attributes.Add(name, value))
	}
	errs = append(errs, s.validateRequestAttributes())

	if deadLetterSink := s.Delivery.DeadLetterSink; deadLetterSink != nil {
		if err := deadLetterSink.validateURL(); err != nil {
			errs = append(errs, fmt.Errorf("delivery.deadLetterSink.url: %w", err))
		}
	}
	if s.PayloadOptOutHeader != "" {
		if err := metadata.ValidateHeader(s.PayloadOptOutHeader); err != nil {
			errs = append(errs, fmt.Errorf("payloadOptOutHeader: %w", err))
		}
	}
	if s.MaxPayloadBytes < 0 {
		errs = append(errs, errors.New("maxPayloadBytes: must be greater than 0"))
	}
	if s.Sampling.Percent < 0 || s.Sampling.Percent > 100 {
		errs = append(errs, errors.New("sampling.percent: must be greater than 0 and at most 100"))
	}
	if s.Sampling.By != "" && s.Sampling.Percent == 0 {
		errs = append(errs, errors.New("sampling.percent: must be set together with sampling.by"))
	}
	if _, err := s.SamplingHeaders(); err != nil {
		errs = append(errs, fmt.Errorf("sampling.by: %w", err))
	}
	errs = append(errs, s.Paths.Validate())
	if _, err := s.Redact.Compile(); err != nil {
		errs = append(errs, err)
	}
	if _, err := metadata.ParseDeniedValues(s.DeniedValues); err != nil {
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// ErrFieldWithoutRequest means that an attribute comes from a field of the request, which ModeResponse does not read.
var ErrFieldWithoutRequest = fixable.Errorf("the mode response does not read requests").
	WithRemedy("use the mode all, or take the attribute from a header")

// RequestAttribute is an attribute whose value comes from each request. Either Header or Field is set.
type RequestAttribute struct {
	Name, Header, Field string
}

// RequestAttributes returns Headers and then Fields as one list, each sorted by name.
func (s Settings) RequestAttributes() []RequestAttribute {
	var attributes []RequestAttribute
	for _, name := range slices.Sorted(maps.Keys(s.Headers)) {
		attributes = append(attributes, RequestAttribute{Name: name, Header: s.Headers[name]})
	}
	for _, name := range slices.Sorted(maps.Keys(s.Fields)) {
		attributes = append(attributes, RequestAttribute{Name: name, Field: s.Fields[name]})
	}
	return attributes
}

// Sends reports whether events can carry an attribute. A field needs bodies, and a client cannot override Metadata.
func (s Settings) Sends(attribute RequestAttribute) bool {
	_, isFixed := s.Metadata[attribute.Name]
	hasBodies := s.Payload == "" || s.Payload == PayloadAll
	return !isFixed && (attribute.Field == "" || hasBodies)
}

// RequestAttributeNames returns the names of the request attributes that events can carry.
func (s Settings) RequestAttributeNames() []string {
	var names []string
	for _, attribute := range s.RequestAttributes() {
		if s.Sends(attribute) {
			names = append(names, attribute.Name)
		}
	}
	return names
}

func (s Settings) validateRequestAttributes() error {
	var errs []error
	attributes := s.RequestAttributes()
	for _, attribute := range attributes {
		errs = append(errs, metadata.ValidateName(attribute.Name))
		switch _, isHeader := s.Headers[attribute.Name]; {
		case isHeader && attribute.Field != "":
			errs = append(errs,
				fixable.Errorf("fields: attribute %q is also in headers", attribute.Name).WithRemedy("remove one of the two"))
		case isHeader:
			errs = append(errs, metadata.ValidateHeader(attribute.Header))
		case s.Mode == ModeResponse:
			return fmt.Errorf("fields: %w", ErrFieldWithoutRequest)
		default:
			errs = append(errs, metadata.ValidateField(attribute.Field))
		}
	}
	if len(attributes) > metadata.MaxAttributes {
		errs = append(errs, fmt.Errorf("headers and fields: must have at most %d attributes", metadata.MaxAttributes))
	}
	return errors.Join(errs...)
}

// SamplingHeaders returns the request headers that can provide the value of Sampling.By, in order of precedence, or nil
// if By is empty. It returns an error if no header provides the attribute.
//
// The result does not depend on Payload, Profile or the deny lists, which can keep the attribute out of events. The
// sidecars along a request's path must make the same sampling decision, even if they differ in those settings.
func (s Settings) SamplingHeaders() ([]string, error) {
	attribute := s.Sampling.By
	if attribute == "" {
		return nil, nil
	}

	headers := metadata.BuiltInHeaders(attribute)
	if header, isMapped := s.Headers[attribute]; isMapped {
		headers = []string{header}
	}
	_, isFixed := s.Metadata[attribute]
	_, isField := s.Fields[attribute]
	if isFixed || isField || len(headers) == 0 {
		return nil, errors.New("the attribute must come from a request header, because a request is sampled on arrival: " +
			"map a header to it, or use sessionid, threadid, requestid, clientrequestid or traceparent")
	}
	return headers, nil
}

// validateEnum checks that value is empty or one of the allowed values.
func validateEnum[V ~string](field string, value V, allowed ...V) error {
	if value == "" || slices.Contains(allowed, value) {
		return nil
	}
	return fmt.Errorf("%s: must be one of %q", field, allowed)
}

func (d Destination) validateURL() error {
	if d.URL == "" || d.URL == Stdout || d.URL == Unresolved {
		return nil
	}
	_, err := ParseURL(d.URL)
	return err
}

var errMissingURL = fixable.Errorf("url: must be set together with the other fields").
	WithRemedy("add the URL here, even if --sink has it too")

// DiscardUnusableSinkFields removes the fields of the sink and the dead letter sink that cannot have an effect, and
// returns an error for each: all fields of a sink without a URL, and CACerts without a certificate. It is for
// hand-written settings. The controller checks its own before it serves them.
func (s *Settings) DiscardUnusableSinkFields() error {
	err := s.Sink.discardUnusableFields("sink")
	if deadLetterSink := s.Delivery.DeadLetterSink; deadLetterSink != nil {
		err = errors.Join(err, deadLetterSink.discardUnusableFields("delivery.deadLetterSink"))
		if deadLetterSink.URL == "" {
			s.Delivery.DeadLetterSink = nil
		}
	}
	return err
}

func (d *Destination) discardUnusableFields(path string) error {
	switch {
	case d.URL == "" && *d != Destination{}:
		*d = Destination{}
		return fmt.Errorf("%s.%w", path, errMissingURL)
	case d.CACerts != "" && !x509.NewCertPool().AppendCertsFromPEM([]byte(d.CACerts)):
		d.CACerts = ""
		return fixable.Errorf("%s.caCerts: must contain a PEM-encoded certificate", path).
			WithRemedy("write the certificate itself, not a path or base64, and keep its line breaks with YAML's |")
	default:
		return nil
	}
}

// ParseURL parses and validates the URL of a sink. The error does not include the URL, because its query string may
// contain a secret.
func ParseURL(rawURL string) (*url.URL, error) {
	sinkURL, err := url.Parse(rawURL)
	if err != nil || !isValidSinkURL(sinkURL) {
		return nil, errors.New(
			"URL must be absolute, use http or https, and contain no credentials, fragment or spaces")
	}
	return sinkURL, nil
}

func isValidSinkURL(u *url.URL) bool {
	isHTTP := u.Scheme == "http" || u.Scheme == "https"
	return isHTTP && u.Host != "" && u.User == nil && u.Fragment == "" && !strings.Contains(u.RawQuery, " ")
}

// PathFilter selects requests by path, with patterns such as "/v1/models/*:predict". A "*" matches any sequence of
// characters, including slashes. A pattern that starts with "!" excludes the matching paths. If there are no include
// patterns, every path that is not excluded is selected.
type PathFilter []string

// Validate returns an error for the first pattern that can never match a path.
func (f PathFilter) Validate() error {
	for i, pattern := range f {
		pattern = strings.TrimPrefix(pattern, "!")
		hasValidPrefix := strings.HasPrefix(pattern, "/") || strings.HasPrefix(pattern, "*")
		if !hasValidPrefix || strings.ContainsAny(pattern, "?#%") {
			return fmt.Errorf("paths: pattern %d: must start with / or * and must not contain ?, # or %%, "+
				"for example /v1/models/*:predict", i+1)
		}
	}
	return nil
}

// Match reports whether the filter selects a percent-decoded path. explicit is true if an include pattern matches the
// path, in which case the request is logged even if the path looks like a health check.
func (f PathFilter) Match(path string) (selected, explicit bool) {
	hasIncludes := false
	for _, pattern := range f {
		pattern, isExclude := strings.CutPrefix(pattern, "!")
		if !isExclude {
			hasIncludes = true
		}
		if !wildcard.Match(pattern, path) {
			continue
		}
		if isExclude {
			return false, false
		}
		explicit = true
	}
	return explicit || !hasIncludes, explicit
}

// LargestBody returns the size of the largest body that an event may have.
func (s *Settings) LargestBody() int64 {
	if s.OffersLargeBodies && s.Payload == PayloadAll {
		return MaxOfferedBytes
	}
	return s.MaxPayloadBytes
}
