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

// Verdict is the result of a filter for a set of events. The values are ordered from Never to Always.
type Verdict int

// The values of Verdict. Never and Always are certain. Depends also stands for a contradiction or a tautology among
// varying attributes, which is not detected.
const (
	Never Verdict = iota
	Depends
	Always
)

// Events describes a set of events. They have no attributes other than these, and those that a Broker adds.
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
			// url.URL prints an opaque reference unchanged.
			eventContext.Source = types.URIRef{URL: url.URL{Opaque: value}}
		default:
			eventContext.Extensions[name] = value
		}
	}
	return cloudevents.Event{Context: eventContext}
}

// Operator is the kind of a Condition.
type Operator string

// The values of Operator. A CESQL comparison of an attribute with a string is Exact.
const (
	Exact  Operator = "exact"
	Prefix Operator = "prefix"
	Suffix Operator = "suffix"
	CESQL  Operator = "cesql"
)

// Condition is one comparison in a filter.
type Condition struct {
	// Attribute is the name of the attribute. It is empty for a CESQL expression that has none.
	Attribute string
	Operator  Operator
	// Wanted is the value to compare with, or the text of a CESQL expression.
	Wanted string
	// IsNegated is true if the filter wants the comparison to be false.
	IsNegated bool
	// Varies is true if the attribute is one of Events.Varying.
	Varies bool
	// Actual is the attribute's value. It is empty if the events lack the attribute, or if it varies.
	Actual string
}

// Explanation is a Verdict with its reasons.
type Explanation struct {
	Verdict Verdict
	// Conditions are those that decide the verdict: for Never those that fail, and for Depends those on varying
	// attributes.
	Conditions []Condition
}

// Explain reports whether the filter matches all, none or some of a set of events, and why.
func (f *Filter) Explain(events Events) Explanation {
	explanation := f.root.explain(events)
	sample := events.sample()
	if explanation.Verdict == Always && !f.Matches(&sample) {
		// An expression panics, which "not" does not turn into a match.
		explanation.Verdict = Never
	}
	return explanation
}

// explainAll is the three-valued AND.
func explainAll(operands []Explanation) Explanation {
	verdict := Always
	for _, operand := range operands {
		verdict = min(verdict, operand.Verdict)
	}
	return decidedBy(verdict, operands)
}

// explainAny is the three-valued OR.
func explainAny(operands []Explanation) Explanation {
	verdict := Never
	for _, operand := range operands {
		verdict = max(verdict, operand.Verdict)
	}
	return decidedBy(verdict, operands)
}

// decidedBy returns a verdict with the conditions of the operands that share it.
func decidedBy(verdict Verdict, operands []Explanation) Explanation {
	explanation := Explanation{Verdict: verdict}
	for _, operand := range operands {
		if operand.Verdict == verdict {
			explanation.Conditions = append(explanation.Conditions, operand.Conditions...)
		}
	}
	return explanation
}

// negate is the three-valued NOT.
func (e Explanation) negate() Explanation {
	negated := Explanation{Verdict: Always - e.Verdict, Conditions: slices.Clone(e.Conditions)}
	for i := range negated.Conditions {
		negated.Conditions[i].IsNegated = !negated.Conditions[i].IsNegated
	}
	return negated
}

func verdictFor(matches bool) Verdict {
	if matches {
		return Always
	}
	return Never
}
