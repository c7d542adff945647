/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package selection

import (
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
)

// Restriction is a field of a logger that keeps data in the pod. Exactly one of OmitsBodies, OptOutHeader and Redact is
// set.
type Restriction struct {
	// Source names the object that has the field, as in "LoggerBinding payloads".
	Source string

	OmitsBodies  bool
	OptOutHeader string
	Redact       agentconfig.Redact
}

// Field returns "payload: None", "payloadOptOutHeader" or "redact".
func (r Restriction) Field() string {
	switch {
	case r.OmitsBodies:
		return "payload: None"
	case r.OptOutHeader != "":
		return "payloadOptOutHeader"
	default:
		return "redact"
	}
}

// String returns the field and its source, as in "redact in ClusterLoggerBinding privacy".
func (r Restriction) String() string {
	return r.Field() + " in " + r.Source
}

// Restrictions add up: data leaves the pod only if all of them let it.
type Restrictions []Restriction

// NewRestrictions returns the restrictions among the fields of a logger.
func NewRestrictions(source string, events loggerspec.EventSpec) (restrictions Restrictions) {
	if events.Payload == agentconfig.PayloadNone {
		restrictions = append(restrictions, Restriction{Source: source, OmitsBodies: true})
	}
	if header := events.PayloadOptOutHeader; header != "" {
		restrictions = append(restrictions, Restriction{Source: source, OptOutHeader: header})
	}
	if rules := events.Redact.Rules(); !rules.IsZero() {
		restrictions = append(restrictions, Restriction{Source: source, Redact: rules})
	}
	return restrictions
}

// Apply returns a logger's fields with the restrictions added.
func (rs Restrictions) Apply(events loggerspec.EventSpec) loggerspec.EventSpec {
	for _, r := range rs {
		switch {
		case r.OmitsBodies:
			events.Payload = agentconfig.PayloadNone
		case r.OptOutHeader == "":
			events.Redact = new(loggerspec.Redact(events.Redact.Rules().Union(r.Redact)))
		case events.PayloadOptOutHeader == "":
			events.PayloadOptOutHeader = r.OptOutHeader
		case !hasOptOutHeader(events, r.OptOutHeader):
			events.MoreOptOutHeaders = append(slices.Clip(events.MoreOptOutHeaders), r.OptOutHeader)
		}
	}
	return events
}

// NotMetBy returns the restrictions that forbid something that held allows.
func (rs Restrictions) NotMetBy(held Restrictions) Restrictions {
	events := held.Apply(loggerspec.EventSpec{})
	return rs.filter(func(r Restriction) bool {
		switch {
		case events.Payload == agentconfig.PayloadNone:
			return false
		case r.OptOutHeader != "":
			return !hasOptOutHeader(events, r.OptOutHeader)
		default:
			return r.OmitsBodies || !events.Redact.Rules().Covers(r.Redact)
		}
	})
}

// From returns the restrictions with the given source.
func (rs Restrictions) From(source string) Restrictions {
	return rs.filter(func(r Restriction) bool { return r.Source == source })
}

// NotFrom returns the restrictions with any other source than the given one.
func (rs Restrictions) NotFrom(source string) Restrictions {
	return rs.filter(func(r Restriction) bool { return r.Source != source })
}

// Strings returns the result of String for each restriction.
func (rs Restrictions) Strings() (descriptions []string) {
	for _, r := range rs {
		descriptions = append(descriptions, r.String())
	}
	return descriptions
}

// Fields returns the fields as a phrase, such as "payload: None and redact".
func (rs Restrictions) Fields() string {
	var fields []string
	for _, r := range rs {
		fields = append(fields, r.Field())
	}
	return strings.Join(fields, " and ")
}

func (rs Restrictions) filter(keep func(Restriction) bool) (kept Restrictions) {
	for _, r := range rs {
		if keep(r) {
			kept = append(kept, r)
		}
	}
	return kept
}

func hasOptOutHeader(events loggerspec.EventSpec, header string) bool {
	isSame := func(other string) bool { return strings.EqualFold(other, header) }
	return isSame(events.PayloadOptOutHeader) || slices.ContainsFunc(events.MoreOptOutHeaders, isSame)
}
