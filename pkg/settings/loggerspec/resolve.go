/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package loggerspec

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/internal/fixable"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// Policy holds what applies to a logger from outside: the cluster's defaults and limits, and the restrictions of others.
type Policy struct {
	// DeniedAnnotations matches the annotation keys, label keys, header names and fields that must not become attributes.
	DeniedAnnotations metadata.Denylist
	// DeniedValues matches the values that must not become attributes.
	DeniedValues metadata.DeniedValues
	// Restrictions add to the logger's own.
	Restrictions agentconfig.Restrictions
	// Amendments add attributes to the logger's own.
	Amendments Amendments
	// DefaultMaxPayloadBytes applies to loggers that do not set maxPayloadBytes. Zero leaves it to each sidecar,
	// whose version knows what it can do.
	DefaultMaxPayloadBytes int64
	// PayloadBytesLimit is the largest maxPayloadBytes that the agent's memory limit allows. Zero means no limit.
	PayloadBytesLimit int64
}

// DefaultPolicy returns the policy of a cluster with the default configuration.
func DefaultPolicy() Policy {
	return Policy{
		DeniedAnnotations: metadata.DefaultDenylist(),
		DeniedValues:      metadata.DefaultDeniedValues(),
	}
}

// Problem is a validation error or a warning about a logger. It never contains the value of an attribute, which
// could be a secret.
type Problem struct {
	// Fields are the paths of the offending fields in the object. The last path is always within the logger.
	Fields []string
	// Reason classifies the effect on the agents.
	Reason Reason
	// Message describes what is wrong.
	Message string
	// Remedy describes how to fix it. It may be empty.
	Remedy string
	// Blocking is true if admission must reject the object, and false for a warning.
	Blocking bool
	// Amendment is the Source of the Amendment that has the problem. It is empty for the logger itself.
	Amendment string
}

// Unwrap returns the message and the remedy.
func (p Problem) Unwrap() error { return fixable.Error{Message: p.Message, Remedy: p.Remedy} }

// String returns the message, followed by the remedy if there is one.
func (p Problem) String() string { return p.Unwrap().Error() }

// Error returns the same text as String.
func (p Problem) Error() string { return p.String() }

// Reason classifies a Problem by its effect on the agents.
type Reason string

const (
	// AttributeMissing means that events are sent without one of the configured attributes.
	AttributeMissing Reason = "AttributeMissing"
	// Ignored means that agents do not apply one field as written, but apply all the others.
	Ignored Reason = "Ignored"
	// Invalid means that agents apply no field and keep their previous settings.
	Invalid Reason = "Invalid"
	// PatternsTooLarge means that agents send no bodies, because the rules of all sources exceed a limit.
	PatternsTooLarge Reason = "PatternsTooLarge"
	// UnknownAttribute means that agents apply every field, but a condition names an attribute that it will not find.
	// No status reports it, because another binding may add the attribute to some models.
	UnknownAttribute Reason = "UnknownAttribute"
	// SinkUnusable means that events cannot be delivered to the sink or the dead-letter sink.
	SinkUnusable Reason = "SinkUnusable"
)

// Resolve validates a logger and translates it into agent settings. object supplies the annotations and labels that
// the logger refers to. The caller fills in the identity of the service and the resolved sink URLs.
//
// The settings are nil if any problem has the reason Invalid, because guessing the meaning of an invalid field could
// log data that the user meant to exclude.
func Resolve(spec Spec, object metadata.Object, policy Policy) (*agentconfig.Settings, []Problem) {
	r := &resolver{
		spec:   spec,
		object: object,
		policy: policy,
		settings: &agentconfig.Settings{
			Mode:    spec.Mode,
			Paths:   spec.Paths,
			Payload: spec.Payload,
			Streams: spec.Streams,
			Profile: spec.Profile,

			UsageEvents: spec.UsageEvents,
		},
	}

	r.resolveRestrictions()
	r.resolveMaxPayloadBytes()
	r.validatePaths()
	r.validateSinks()
	r.resolveDelivery()
	r.resolveMetadata()
	r.resolveSampling() // Needs the attributes from headers and fields.
	r.checkConditions()
	r.checkPseudonyms()
	for field, err := range r.settings.ProfileConflicts() {
		r.rejectError(Invalid, err, field)
	}
	if r.hasInvalidField() {
		return nil, r.problems
	}

	// The agent's own validation covers the remaining fields, such as the enums.
	if err := r.settings.Validate(); err != nil {
		r.rejectError(Invalid, err, "")
		return nil, r.problems
	}
	r.settings.DeniedValues = deniedValuePatterns(policy.DeniedValues) // Validate would compile them again.
	return r.settings, r.problems
}

// resolver holds the inputs and the accumulated results of one call to Resolve.
type resolver struct {
	spec   Spec
	object metadata.Object
	policy Policy

	settings *agentconfig.Settings
	problems []Problem
}

// resolveRestrictions adds the policy's restrictions to the logger's own.
func (r *resolver) resolveRestrictions() {
	own := r.spec.Restrictions()
	r.settings.OptOutHeaders, r.settings.Redact = own.OptOutHeaders, own.Redact
	if err := r.settings.Restrict(r.policy.Restrictions); err != nil {
		field := "redact"
		if errors.Is(err, agentconfig.ErrPatternLimit) {
			field = "redact.patterns"
		}
		r.rejectError(PatternsTooLarge, err, field)
		// The rules of others must not keep a model from being deployed.
		if own.Redact.CountsTowards(err) {
			return
		}
		r.problems[len(r.problems)-1].Blocking = false
	}
	if err := r.spec.Redact.Rules().Validate(); err != nil {
		r.rejectError(Invalid, err, "redact")
	}
	for _, header := range r.settings.OptOutHeaders {
		if err := metadata.ValidateHeader(header); err != nil {
			r.rejectError(Invalid, err, "payloadOptOutHeader")
		}
	}
}

// checkPseudonyms warns of a name that replaces nothing, because a typo would leave the IDs in the clear. It spares the
// rules of others, which may name attributes that only some loggers have.
func (r *resolver) checkPseudonyms() {
	for _, name := range r.spec.Redact.Rules().Pseudonyms {
		if !r.settings.CanPseudonymize(name) {
			problem := UnusedPseudonym(name)
			problem.Fields = []string{r.fieldPath("redact.pseudonyms")}
			r.problems = append(r.problems, problem)
		}
	}
}

// UnusedPseudonym returns the warning about a name in redact.pseudonyms that replaces nothing.
func UnusedPseudonym(name string) Problem {
	return Problem{
		Reason:  Ignored,
		Message: fmt.Sprintf("redact.pseudonyms: %q is not an attribute from a request, so nothing is replaced", name),
		Remedy:  "name userid, sessionid, or an attribute that metadata takes from a header, baggage or a field",
	}
}

func (r *resolver) resolveMaxPayloadBytes() {
	limit := r.policy.PayloadBytesLimit
	switch {
	case r.spec.MaxPayloadBytes == nil:
		r.settings.MaxPayloadBytes = r.policy.DefaultMaxPayloadBytes
	case limit > 0 && *r.spec.MaxPayloadBytes > limit:
		r.settings.MaxPayloadBytes = limit
		message := fmt.Sprintf("maxPayloadBytes exceeds the %d bytes that the sidecar's memory limit allows", limit)
		remedy := fmt.Sprintf("lower it, or raise %s.resources.limits.memory", r.spec.FieldPath)
		r.reject(Ignored, message, remedy, "maxPayloadBytes")
	default:
		r.settings.MaxPayloadBytes = *r.spec.MaxPayloadBytes
	}
}

// percentPattern is the same pattern as in the CRD schema of Sampling.Percent.
var percentPattern = regexp.MustCompile(`^[0-9]{1,3}(\.[0-9]{1,4})?$`)

func (r *resolver) resolveSampling() {
	sampling := r.spec.Sampling
	if sampling == nil {
		return
	}

	percent, err := strconv.ParseFloat(sampling.Percent, 64)
	isWellFormed := err == nil && percentPattern.MatchString(sampling.Percent)
	if !isWellFormed || percent <= 0 || percent > 100 {
		r.rejectInvalid("sampling.percent", "invalid sampling percentage",
			"must be a decimal number greater than 0 and at most 100, with up to four decimal places, such as 0.5")
		return
	}

	r.settings.Sampling = agentconfig.Sampling{Percent: percent, By: sampling.By, Always: sampling.Always}
	// The default has one form, so that equal settings compare equal.
	if sampling.Of != agentconfig.SampleExchanges {
		r.settings.Sampling.Of = sampling.Of
	}
	if _, err := r.settings.SamplingSources(); err != nil {
		// The cluster may have denied the header since admission. With Invalid, the agents would keep logging it.
		r.reject(Ignored, fmt.Sprintf("cannot sample by %q: %v", sampling.By, err), "", "sampling.by")
		r.settings.Sampling.By = ""
	}
}

func (r *resolver) validatePaths() {
	if err := r.settings.Paths.Validate(); err != nil {
		r.rejectError(Invalid, err, "paths")
	}
}

// reject records a blocking problem. The fields are relative to the logger.
func (r *resolver) reject(reason Reason, message, remedy string, fields ...string) {
	problem := Problem{Reason: reason, Message: message, Remedy: remedy, Blocking: true}
	for _, field := range fields {
		problem.Fields = append(problem.Fields, r.fieldPath(field))
	}
	r.problems = append(r.problems, problem)
}

// rejectError is like reject, with the message and the remedy of an error.
func (r *resolver) rejectError(reason Reason, err error, field string) {
	problem := fixable.From(err)
	r.reject(reason, problem.Message, problem.Remedy, field)
}

// rejectInvalid records a blocking problem that invalidates the whole logger.
func (r *resolver) rejectInvalid(field, message, remedy string) {
	r.reject(Invalid, message, remedy, field)
}

func (r *resolver) hasInvalidField() bool {
	return slices.ContainsFunc(r.problems, func(p Problem) bool { return p.Reason == Invalid })
}

// fieldPath returns the full path of a logger field, or the path of the logger itself if field is empty.
func (r *resolver) fieldPath(field string) string {
	return strings.Trim(r.spec.FieldPath+"."+field, ".")
}
