/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package loggerspec

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/metadata"
)

// Policy are those of a cluster for every logger.
type Policy struct {
	DeniedAnnotations metadata.Denylist
	DeniedValues      metadata.DeniedValues
	// Payload is PayloadNone if no event may carry a body.
	Payload agentconfig.Payload
	// DefaultMaxPayloadBytes holds for a logger that has none of its own.
	DefaultMaxPayloadBytes int64
	// PayloadBytesLimit is what the agent's memory takes. Zero means any.
	PayloadBytesLimit int64
}

// DefaultPolicy returns the rules of a cluster whose administrator has changed nothing.
func DefaultPolicy() Policy {
	return Policy{
		DeniedAnnotations: metadata.DefaultDenylist(), DeniedValues: metadata.DefaultDeniedValues(),
		Payload: agentconfig.PayloadAll, DefaultMaxPayloadBytes: agentconfig.DefaultMaxPayloadBytes,
	}
}

// Problem is something that the owner of a logger should know. It never has a value, which may be a secret.
type Problem struct {
	// Fields are the paths of what is wrong in the object. The last one is in the logger.
	Fields []string
	Reason Reason
	// Message says what is wrong, and Remedy what to do. Remedy may be empty.
	Message, Remedy string
	// Blocking says that admission refuses the object.
	Blocking bool
}

func (p Problem) String() string {
	if p.Remedy == "" {
		return p.Message
	}
	return p.Message + ": " + p.Remedy
}

// Reason says in one word what follows from a problem.
type Reason string

// The reasons.
const (
	// AttributeMissing: events go without an attribute.
	AttributeMissing Reason = "AttributeMissing"
	// Ignored: agents don't follow a field, and follow the others.
	Ignored Reason = "Ignored"
	// Invalid: agents follow no field, and keep what they have.
	Invalid Reason = "Invalid"
	// SinkUnusable: no event can go to a sink.
	SinkUnusable Reason = "SinkUnusable"
)

// Resolve returns what agents follow, apart from where they are and the addresses of their sinks, and each thing that the
// owner should know. Object has the annotations and labels that the logger reads. The settings are nil if a field has no
// meaning: to guess one could send what the owner excludes.
func Resolve(l Spec, object metadata.Object, rules Policy) (*agentconfig.Settings, []Problem) {
	r := &resolution{Spec: l, object: object, rules: rules, settings: &agentconfig.Settings{
		Mode: l.Mode, Paths: l.Paths, Payload: l.Payload, Streams: l.Streams, Profile: l.Profile, MaxPayloadBytes: rules.DefaultMaxPayloadBytes,
	}}
	if rules.Payload == agentconfig.PayloadNone {
		r.settings.Payload = agentconfig.PayloadNone
	}
	if most := rules.PayloadBytesLimit; l.MaxPayloadBytes != nil {
		r.settings.MaxPayloadBytes = *l.MaxPayloadBytes
		if most > 0 && *l.MaxPayloadBytes > most {
			r.settings.MaxPayloadBytes = most
			r.refuse(Ignored, fmt.Sprintf("the agent's memory takes bodies of %d bytes", most),
				fmt.Sprintf("write at most that, or a higher memory limit in %s.resources.limits.memory", l.FieldPath), "maxPayloadBytes")
		}
	}
	if l.Sampling != nil {
		var isPercent bool
		if r.settings.Sampling.Percent, isPercent = percentOf(l.Sampling.Percent); !isPercent {
			r.invalid("sampling.percent", "it is no percentage", "write a decimal number above 0 and up to 100, with at most four digits after the point, such as 0.5")
		}
	}
	if err := r.settings.Paths.Validate(); err != nil {
		r.invalid("paths", err.Error(), "")
	}
	r.checkSinks()
	r.setDelivery()
	r.setMetadata()
	isInvalid := func(p Problem) bool { return p.Reason == Invalid }
	if err := r.settings.Validate(); err != nil && !slices.ContainsFunc(r.problems, isInvalid) {
		r.invalid("", err.Error(), "")
	}
	if slices.ContainsFunc(r.problems, isInvalid) {
		return nil, r.problems
	}
	return r.settings, r.problems
}

// resolution is one call of Resolve.
type resolution struct {
	Spec
	object metadata.Object
	rules  Policy

	settings *agentconfig.Settings
	problems []Problem
}

// refuse adds a problem of fields of the logger for which admission refuses the object.
func (r *resolution) refuse(reason Reason, message, remedy string, fields ...string) {
	for i := range fields {
		fields[i] = r.at(fields[i])
	}
	r.problems = append(r.problems, Problem{Fields: fields, Reason: reason, Message: message, Remedy: remedy, Blocking: true})
}

// invalid refuses a field without which the others can't be followed.
func (r *resolution) invalid(field, message, remedy string) {
	r.refuse(Invalid, message, remedy, field)
}

// at returns the path of a field of the logger.
func (r *resolution) at(field string) string {
	return strings.Trim(r.FieldPath+"."+field, ".")
}

var percent = regexp.MustCompile(`^[0-9]{1,3}(\.[0-9]{1,4})?$`)

func percentOf(text string) (number float64, isPercent bool) {
	number, err := strconv.ParseFloat(text, 64)
	return number, err == nil && percent.MatchString(text) && number > 0 && number <= 100
}
