/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agentconfig

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/sidenote-dev/sidenote/pkg/metadata"
	"github.com/sidenote-dev/sidenote/pkg/wildcard"
)

// Settings is the document that the controller serves for each Knative Service, in YAML. Every field is
// optional, and none is a secret.
type Settings struct {
	// Revision is the one that Metadata is for: the latest one. Pods of other Revisions keep what they had.
	// Empty means every Revision.
	Revision string `yaml:"revision,omitempty"`
	// Metadata has the value of each attribute that the owner chose.
	Metadata map[string]string `yaml:"metadata,omitempty"`
	// Annotations are what the profile kserve has under this name. Default: Metadata. Only KServe's arguments
	// have the annotations' own keys.
	Annotations map[string]string `yaml:"-"`
	// Headers names the request's header that gives the value of an attribute.
	Headers map[string]string `yaml:"headers,omitempty"`
	// DeniedValues are regular expressions. A value of Metadata or of a header that matches one becomes no
	// attribute.
	// Default: those of metadata.DefaultDeniedValues.
	DeniedValues []string `yaml:"deniedValues,omitempty"`

	// Service is the source of the events. Default: sidenote-agent.
	Service string `yaml:"service,omitempty"`
	// InferenceService, Namespace and Component say which model it is.
	InferenceService string `yaml:"inferenceService,omitempty"`
	Namespace        string `yaml:"namespace,omitempty"`
	Component        string `yaml:"component,omitempty"`

	// Sink receives the events. Without a URL it is that of the arguments.
	Sink Destination `yaml:"sink,omitempty"`
	// Off says that no events are sent.
	Off bool `yaml:"off,omitempty"`
	// Mode selects a side of the exchange. Default: all.
	Mode Mode `yaml:"mode,omitempty"`
	// Paths selects requests. Default: all but probes.
	Paths PathFilter `yaml:"paths,omitempty"`
	// Payload says whether events have bodies. Default: All.
	Payload Payload `yaml:"payload,omitempty"`
	// MaxPayloadBytes is the largest body that an event has. Default: 716800.
	MaxPayloadBytes int64    `yaml:"maxPayloadBytes,omitempty"`
	Sampling        Sampling `yaml:"sampling,omitempty"`
	// Streams selects the data of a response that is a stream. Default: frames.
	Streams Streams `yaml:"streams,omitempty"`
	// Profile selects the form of the events. Default: sidenote.
	Profile  Profile  `yaml:"profile,omitempty"`
	Delivery Delivery `yaml:"delivery,omitempty"`
}

// Destination is a receiver of events.
type Destination struct {
	// URL is an absolute http or https URL, or Stdout.
	URL string `yaml:"url,omitempty"`
	// CACerts are certificates in PEM that are trusted beside those of the system.
	CACerts string `yaml:"caCerts,omitempty"`
	// SkipVerify takes any certificate. Only KServe sets it.
	SkipVerify bool `yaml:"skipVerify,omitempty"`
	// Audience is that of the token which the receiver asks for.
	Audience string `yaml:"audience,omitempty"`
}

// Sampling selects exchanges by chance. The zero value selects all.
type Sampling struct {
	// Percent is the share of the exchanges that give events, above 0 and up to 100.
	Percent float64 `yaml:"percent,omitempty"`
}

// Delivery says how often and how long an event is tried, as DeliverySpec of Knative Eventing does.
// Durations are written as 200ms or 1m30s.
type Delivery struct {
	// Retry is the number of attempts after the first. Nil: as many as there is time for.
	Retry *int `yaml:"retry,omitempty"`
	// BackoffPolicy is linear or exponential. Default: exponential.
	BackoffPolicy BackoffPolicy `yaml:"backoffPolicy,omitempty"`
	// BackoffDelay is the wait before the first retry. Nil: 200ms.
	BackoffDelay *time.Duration `yaml:"backoffDelay,omitempty"`
	// Timeout is that of one attempt. Zero: the agent's default.
	Timeout time.Duration `yaml:"timeout,omitempty"`
	// RetryAfterMax bounds what the sink asks for by Retry-After. Nil: the agent's default. Zero:
	// Retry-After is ignored.
	RetryAfterMax *time.Duration `yaml:"retryAfterMax,omitempty"`
	// DeadLetterSink receives the events that the sink never takes.
	DeadLetterSink *Destination `yaml:"deadLetterSink,omitempty"`
}

type (
	// Mode selects sides of an exchange, as in KServe. A failure belongs to the side of the response.
	Mode string
	// Payload says whether events have bodies. Every value but PayloadAll means PayloadNone.
	Payload string
	// Streams selects the data of a response that is a stream: the frames as the model sent them, or the
	// one answer that they make together.
	Streams string
	// Profile selects the types, ids and attributes of events. That of KServe is for subscribers of its
	// logger.
	Profile string
	// BackoffPolicy says how the wait before a retry grows, as in Knative Eventing.
	BackoffPolicy string
)

// The values of Settings.
const (
	ModeAll      Mode = "all"
	ModeRequest  Mode = "request"
	ModeResponse Mode = "response"

	PayloadAll  Payload = "All"
	PayloadNone Payload = "None"

	StreamFrames Streams = "frames"
	StreamMerged Streams = "merged"

	ProfileSidenote Profile = "sidenote"
	ProfileKServe   Profile = "kserve"

	BackoffLinear      BackoffPolicy = "linear"
	BackoffExponential BackoffPolicy = "exponential"

	// Stdout is the URL of a sink that prints one line of JSON for each event.
	Stdout = "stdout"
)

// ParseSettings reads a document and validates it. It ignores fields that it doesn't know. Errors have no
// values of the document.
func ParseSettings(document []byte) (Settings, error) {
	var s Settings
	if err := yaml.Unmarshal(document, &s); err != nil {
		// The decoder's own message may quote the document.
		return Settings{}, errors.New("it is not the YAML of Sidenote's settings: see pkg/agentconfig/settings.go")
	}
	return s, s.Validate()
}

// Marshal returns the document.
func (s Settings) Marshal() []byte {
	document, _ := yaml.Marshal(s) // They are texts, numbers and lists.
	return document
}

// Validate says why an agent wouldn't take the document.
func (s Settings) Validate() error {
	errs := []error{
		oneOf("mode", s.Mode, ModeAll, ModeRequest, ModeResponse),
		oneOf("streams", s.Streams, StreamFrames, StreamMerged),
		oneOf("profile", s.Profile, ProfileSidenote, ProfileKServe),
		oneOf("delivery.backoffPolicy", s.Delivery.BackoffPolicy, BackoffLinear, BackoffExponential),
		s.Sink.validate("sink"),
	}
	attributes := make(metadata.Set)
	for name, value := range s.Metadata {
		errs = append(errs, attributes.Add(name, value))
	}
	for name, header := range s.Headers {
		errs = append(errs, metadata.ValidateName(name), metadata.ValidateHeader(header))
	}
	if letters := s.Delivery.DeadLetterSink; letters != nil {
		errs = append(errs, letters.validate("delivery.deadLetterSink"))
	}
	if s.MaxPayloadBytes < 0 || s.Sampling.Percent < 0 || s.Sampling.Percent > 100 {
		errs = append(errs, errors.New("write maxPayloadBytes above 0, and sampling.percent above 0 and up to 100"))
	}
	_, deniedError := metadata.ParseDeniedValues(s.DeniedValues)
	return errors.Join(append(errs, s.Paths.Validate(), deniedError)...)
}

// oneOf takes a value that is empty or one of values.
func oneOf[V ~string](field string, value V, values ...V) error {
	if value == "" || slices.Contains(values, value) {
		return nil
	}
	return fmt.Errorf("%s: write one of %q", field, values)
}

func (d Destination) validate(field string) error {
	if d.URL == "" || d.URL == Stdout {
		return nil
	}
	if _, err := ParseURL(d.URL); err != nil {
		return fmt.Errorf("%s.url: %w", field, err)
	}
	return nil
}

// ParseURL reads the URL of a receiver. Its errors don't quote it: a query may be a secret.
func ParseURL(text string) (*url.URL, error) {
	parsed, err := url.Parse(text)
	if err != nil || parsed.Scheme != "http" && parsed.Scheme != "https" || parsed.Host == "" || parsed.User != nil || parsed.Fragment != "" || strings.Contains(parsed.RawQuery, " ") {
		return nil, errors.New("write an absolute http or https URL without credentials, a fragment or a space")
	}
	return parsed, nil
}

// PathFilter selects requests by patterns such as "/v1/models/*:predict". Each * stands for any characters, slashes included.
// A leading ! excludes paths. Without a pattern that includes paths, all are selected that none excludes.
type PathFilter []string

// Validate says which pattern can match no path.
func (p PathFilter) Validate() error {
	for i, pattern := range p {
		path := strings.TrimPrefix(pattern, "!")
		if !strings.HasPrefix(path, "/") && !strings.HasPrefix(path, "*") || strings.ContainsAny(path, "?#%") {
			return fmt.Errorf("paths: pattern %d: write a path without a query or %%, such as /v1/models/*:predict", i+1)
		}
	}
	return nil
}

// Match reports whether a path is selected, which is without percent-encoding. Named says that a pattern
// asks for it, so that it is selected even if it looks like a probe.
func (p PathFilter) Match(path string) (selected, named bool) {
	includesSome := false
	for _, pattern := range p {
		pattern, excludes := strings.CutPrefix(pattern, "!")
		matches := wildcard.Match(pattern, path)
		if excludes && matches {
			return false, false
		}
		includesSome, named = includesSome || !excludes, named || matches
	}
	return named || !includesSome, named
}
