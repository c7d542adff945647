/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agentconfig

import (
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/internal/fixable"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// Validate returns all reasons why an agent would reject the settings, joined into one error, or nil.
func (s Settings) Validate() error {
	errs := []error{
		validateEnum("mode", s.Mode, ModeAll, ModeRequest, ModeResponse),
		validateEnum("streams", s.Streams, StreamFrames, StreamMerged),
		validateEnum("profile", s.Profile, ProfileSidenote, ProfileKServe),
		validateEnum("sampling.of", s.Sampling.Of, SampleExchanges, SampleBodies),
		validateEnum("delivery.backoffPolicy", s.Delivery.BackoffPolicy, BackoffLinear, BackoffExponential),
	}
	if err := s.Sink.validateURL(); err != nil {
		errs = append(errs, fmt.Errorf("sink.url: %w", err))
	}

	attributes := make(metadata.Set)
	for name, value := range s.Metadata {
		errs = append(errs, attributes.Add(name, value))
	}
	errs = append(errs, s.validateAttributes())

	if deadLetterSink := s.Delivery.DeadLetterSink; deadLetterSink != nil {
		if err := deadLetterSink.validateURL(); err != nil {
			errs = append(errs, fmt.Errorf("delivery.deadLetterSink.url: %w", err))
		}
	}
	if s.Delivery.MaxInFlight < 0 || s.Delivery.MaxInFlight > MaxInFlightLimit {
		errs = append(errs, fixable.Errorf("delivery.maxInFlight: must be between 1 and %d", MaxInFlightLimit).
			WithRemedy("to let the sidecar choose, remove the field"))
	}
	for _, header := range s.OptOutHeaders {
		if err := metadata.ValidateHeader(header); err != nil {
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
	if s.Sampling.Of != "" && s.Sampling.Percent == 0 {
		errs = append(errs, errors.New("sampling.percent: must be set together with sampling.of"))
	}
	for field, err := range s.ProfileConflicts() {
		errs = append(errs, fmt.Errorf("%s: %w", field, err))
	}
	for field, err := range s.ConditionErrors() {
		errs = append(errs, fmt.Errorf("%s: %w", field, err))
	}
	if _, err := s.SamplingSources(); err != nil {
		errs = append(errs, fmt.Errorf("sampling.by: %w", err))
	}
	errs = append(errs, s.Paths.Validate(), s.validateRedact())
	if _, err := metadata.ParseDeniedValues(s.DeniedValues); err != nil {
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// ProfileConflicts yields each field whose events the profile cannot express, with the reason.
func (s Settings) ProfileConflicts() iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		if s.Profile != ProfileKServe {
			return
		}
		if s.Sampling.Of == SampleBodies && !yield("sampling.of", errKServeSampledBodies) {
			return
		}
		if s.UsageEvents {
			yield("usageEvents", errKServeUsageEvents)
		}
	}
}

var (
	errKServeSampledBodies = fixable.Errorf("the profile kserve cannot sample only the bodies").
				WithRemedy("use the profile sidenote, or set sampling.of to Exchanges")
	errKServeUsageEvents = fixable.Errorf("the profile kserve has no usage events").
				WithRemedy("use the profile sidenote, or remove usageEvents")
)

// ValidateSource returns an error if a source is invalid, or if the settings never read it.
func (s Settings) ValidateSource(source metadata.Source) error {
	switch {
	case source.Field != "" && s.Mode == ModeResponse:
		return fixable.Errorf("the mode response does not read requests").
			WithRemedy("use the mode all, or take the attribute from a header")
	case source.IsResponse() && s.Mode == ModeRequest && !s.UsageEvents:
		return fixable.Errorf("the mode request does not read responses").WithRemedy("use the mode all or response")
	}
	return source.Validate()
}

func (s Settings) validateAttributes() error {
	var errs []error
	attributes, names := s.Attributes, make(map[string]bool)
	for _, attribute := range attributes {
		errs = append(errs, metadata.ValidateName(attribute.Name))
		if names[attribute.Name] {
			errs = append(errs, fixable.Errorf("attribute %q has several sources", attribute.Name).
				WithRemedy("keep it in only one of headers, fields and sources"))
		} else if err := s.ValidateSource(attribute.Source); err != nil {
			errs = append(errs, fmt.Errorf("attribute %q: %w", attribute.Name, err))
		}
		names[attribute.Name] = true
	}
	if len(attributes) > metadata.MaxAttributes {
		errs = append(errs, fmt.Errorf("headers, fields and sources: must have at most %d attributes", metadata.MaxAttributes))
	}
	return errors.Join(errs...)
}

// validateEnum checks that value is empty or one of the allowed values.
func validateEnum[V ~string](field string, value V, allowed ...V) error {
	if value == "" || slices.Contains(allowed, value) {
		return nil
	}
	return fmt.Errorf("%s: must be one of %q", field, allowed)
}
