/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package selection

import (
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// Restriction is one field of a logger that keeps data in the pod.
type Restriction struct {
	// Source names the object that has the field, as in "LoggerBinding payloads".
	Source string
	Field  agentconfig.RestrictionField
	// Value is what the field forbids.
	Value agentconfig.Restrictions
}

// String returns the field and its source, as in "redact in ClusterLoggerBinding privacy". Statuses have this form.
func (r Restriction) String() string {
	return string(r.Field) + " in " + r.Source
}

// ParseRestriction reverses String. The text does not say which rules or which header a field has, so Value is zero
// except for "payload: None".
func ParseRestriction(text string) Restriction {
	field, source, _ := strings.Cut(text, " in ")
	restriction := Restriction{Source: source, Field: agentconfig.RestrictionField(field)}
	restriction.Value.OmitsBodies = restriction.Field == agentconfig.FieldPayload
	return restriction
}

// Restrictions lists restrictions with their sources.
type Restrictions []Restriction

// NewRestrictions lists the restrictions of one source.
func NewRestrictions(source string, value agentconfig.Restrictions) (restrictions Restrictions) {
	for field, part := range value.ByField() {
		restrictions = append(restrictions, Restriction{Source: source, Field: field, Value: part})
	}
	return restrictions
}

// Union returns what the restrictions forbid together.
func (rs Restrictions) Union() (union agentconfig.Restrictions) {
	for _, r := range rs {
		union = union.Union(r.Value)
	}
	return union
}

// NotMetBy returns the restrictions that forbid something that held allows.
func (rs Restrictions) NotMetBy(held Restrictions) Restrictions {
	union := held.Union()
	return rs.filter(func(r Restriction) bool { return !union.Covers(r.Value) })
}

// CheckLimitsFor returns an error if the rules exceed a limit together, and some of them are from the given source.
// Bindings have no age, so each of those sources takes the sum past the limit.
func (rs Restrictions) CheckLimitsFor(source string) error {
	if err := rs.Union().Redact.CheckLimits(); rs.From(source).Union().Redact.CountsTowards(err) {
		return err
	}
	return nil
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
		fields = append(fields, string(r.Field))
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
