/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package triggerfilter

import (
	"net/url"
	"slices"
	"strings"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	"github.com/cloudevents/sdk-go/v2/types"
)

// Match is the result of a filter for a set of events. The values are ordered from Never to Always.
type Match int

// The values of Match. Never and Always are certain, but Depends is conservative. For example, the filter statuscode =
// 200 AND statuscode = 500 yields Depends if statuscode varies, although no event can match it.
const (
	Never Match = iota
	Depends
	Always
)

// Events describes a set of events by their attributes. Any other attribute is absent, unless a Broker adds it.
type Events struct {
	// Fixed holds the attributes that have the same value in every event. It must have type and source.
	Fixed map[string]string
	// Varying names the attributes whose value or presence is unknown.
	Varying []string
}

func (e Events) varies(name string) bool {
	if name == "datamediatype" {
		name = "datacontenttype"
	}
	return slices.Contains(e.Varying, name) || strings.HasPrefix(name, "knative")
}

// sample returns the event that has only the fixed attributes.
func (e Events) sample() cloudevents.Event {
	eventContext := &cloudevents.EventContextV1{Extensions: make(map[string]any)}
	for name, value := range e.Fixed {
		switch name {
		case "type":
			eventContext.Type = value
		case "source":
			// Store the source as Opaque, so that url.URL prints it unchanged.
			eventContext.Source = types.URIRef{URL: url.URL{Opaque: value}}
		default:
			eventContext.Extensions[name] = value
		}
	}
	return cloudevents.Event{Context: eventContext}
}

// Value returns the value that an attribute has in every event. It is empty if the events lack the attribute. The
// attribute must not be one that varies.
func (e Events) Value(name string) string {
	return attributeValue(e.sample(), name)
}

// Explanation is a Match with the attributes that decide it.
type Explanation struct {
	Match Match
	// Attributes are the sorted names of the attributes that decide the match. They vary if the match is Depends,
	// and are fixed or absent otherwise. For team = 'ads' AND statuscode >= 500, they are team if the events have
	// another team (Never), and statuscode if they have this one (Depends).
	Attributes []string
}

// Explain reports whether the filter matches all, none or some of a set of events, and which attributes decide that.
func (f *Filter) Explain(events Events) Explanation {
	explanation := f.root.explain(events)
	sample := events.sample()
	if explanation.Match == Always && !f.Matches(&sample) {
		// An expression that panics never matches, even inside a "not" filter.
		explanation.Match = Never
	}

	names := slices.Compact(slices.Sorted(slices.Values(explanation.Attributes)))
	explanation.Attributes = slices.DeleteFunc(names, func(name string) bool {
		return events.varies(name) != (explanation.Match == Depends)
	})
	return explanation
}

// explainAll is the three-valued AND.
func explainAll(operands []Explanation) Explanation {
	match := Always
	for _, operand := range operands {
		match = min(match, operand.Match)
	}
	return decidedBy(match, operands)
}

// explainAny is the three-valued OR.
func explainAny(operands []Explanation) Explanation {
	match := Never
	for _, operand := range operands {
		match = max(match, operand.Match)
	}
	return decidedBy(match, operands)
}

// decidedBy returns an Explanation for match. It lists the attributes of each operand whose own result equals match.
func decidedBy(match Match, operands []Explanation) Explanation {
	explanation := Explanation{Match: match}
	for _, operand := range operands {
		if operand.Match == match {
			explanation.Attributes = append(explanation.Attributes, operand.Attributes...)
		}
	}
	return explanation
}

// negate is the three-valued NOT.
func (e Explanation) negate() Explanation {
	return Explanation{Match: Always - e.Match, Attributes: e.Attributes}
}

func certainMatch(matches bool) Match {
	if matches {
		return Always
	}
	return Never
}
