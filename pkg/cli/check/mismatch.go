/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
)

// maxQuotedRunes is how much of a filter or of an attribute's value a message shows.
const maxQuotedRunes = 200

// describeMismatch is the result for a Trigger that receives nothing. isRequired is true if the user expects a match.
func describeMismatch(s *Snapshot, m *Model, match *triggerMatch, isRequired bool) Result {
	name := s.qualify(match.Namespace, match.Name)
	switch {
	case isRequired:
		return failMismatch(s, m, match)
	case len(s.Models) > maxDetailedModels:
		return infof("Trigger %s does not match: it has the filter %s", name, match.formatFilter())
	default:
		return infof("Trigger %s does not match: it has %s", name, match.describeDifference())
	}
}

// failMismatch is the failure for a Trigger that should receive the model's events, and does not.
func failMismatch(s *Snapshot, m *Model, match *triggerMatch) Result {
	name := s.qualify(match.Namespace, match.Name)
	return failuref("Trigger %s has %s", name, match.describeDifference()).about(name).
		withRemedy("Change the filter, or the attributes that the model gets from %s:\nkubectl -n %s edit trigger %s",
			m.Logger, match.Namespace, match.Name)
}

// describeDifference returns the filter beside the attributes that fail it:
//
//	the filter [{"exact":{"team":"ads"}}], but team is "risk"
func (t *triggerMatch) describeDifference() string {
	// A filter for responses also fails requests, which is intended.
	sets := t.setsOfWantedTypes()
	if len(sets) == 0 {
		sets = t.sets
	}

	var names []string
	for _, set := range sets {
		names = append(names, set.explanation.Attributes...)
	}
	slices.Sort(names)

	var differences []string
	for _, name := range slices.Compact(names) {
		differences = append(differences, t.describeAttribute(name, sets))
	}
	if len(differences) == 0 {
		return "the filter " + t.formatFilter() + ", which no event passes"
	}
	return "the filter " + t.formatFilter() + ", but " + strings.Join(differences, ", and ")
}

// describeAttribute says which values an attribute has in some of the Trigger's sets, as in `team is "risk"`.
func (t *triggerMatch) describeAttribute(name string, sets []filteredSet) string {
	var values, kinds []string
	for _, set := range sets {
		if !slices.Contains(set.explanation.Attributes, name) {
			continue
		}
		kinds = append(kinds, set.kind)
		if value := set.Value(name); value != "" {
			values = append(values, strconv.Quote(truncate(value, maxQuotedRunes)))
		}
	}

	switch {
	case len(values) > 0:
		return name + " is " + joinWords(slices.Compact(values), "or")
	case len(kinds) < len(t.sets):
		return joinWords(kinds, "and") + " events have no " + name
	default:
		return "the events have no " + name
	}
}

// formatFilter returns the filter that applies, spec.filters or else spec.filter, as one line of JSON.
func (t *Trigger) formatFilter() string {
	var filter any = t.Spec.Filter
	if len(t.Spec.Filters) > 0 {
		// The API server writes the operator > as \u003e, which decoding undoes.
		encoded, _ := json.Marshal(t.Spec.Filters) // They were decoded from JSON.
		var decoded any
		_ = json.Unmarshal(encoded, &decoded)
		filter = decoded
	}

	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(filter)
	return truncate(strings.TrimSpace(text.String()), maxQuotedRunes)
}
