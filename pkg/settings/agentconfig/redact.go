/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agentconfig

import (
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/payload/redaction"
)

// Redact lists what the agent replaces in bodies before they leave the pod. The zero value lists nothing.
type Redact struct {
	// Fields are the names of fields, columns and tensors whose values are replaced.
	Fields []string `yaml:"fields,omitempty"`
	// Values are the kinds of values that are found in text, such as email.
	Values []string `yaml:"values,omitempty"`
	// Patterns are regular expressions whose matches are replaced, each as NAME=REGEXP.
	Patterns []string `yaml:"patterns,omitempty"`
}

// IsZero reports whether there is no rule.
func (r Redact) IsZero() bool {
	return len(r.Fields)+len(r.Values)+len(r.Patterns) == 0
}

// Compile returns the Redactor for the rules, or an error that names the invalid one.
func (r Redact) Compile() (*redaction.Redactor, error) {
	labels := redaction.Labels{Fields: "redact.fields", Values: "redact.values", Patterns: "redact.patterns"}
	return redaction.New(labels, redaction.Rules{Fields: r.Fields, Values: r.Values, Patterns: r.Patterns})
}

// Union returns the rules of r, followed by those that only other has.
func (r Redact) Union(other Redact) Redact {
	return Redact{
		Fields:   union(r.Fields, other.Fields),
		Values:   union(r.Values, other.Values),
		Patterns: union(r.Patterns, other.Patterns),
	}
}

// Covers reports whether r has every rule of other.
func (r Redact) Covers(other Redact) bool {
	return containsAll(r.Fields, other.Fields) && containsAll(r.Values, other.Values) &&
		containsAll(r.Patterns, other.Patterns)
}

func union(first, second []string) []string {
	result := slices.Clone(first)
	for _, rule := range second {
		if !slices.Contains(result, rule) {
			result = append(result, rule)
		}
	}
	return result
}

func containsAll(rules, wanted []string) bool {
	return !slices.ContainsFunc(wanted, func(rule string) bool { return !slices.Contains(rules, rule) })
}
