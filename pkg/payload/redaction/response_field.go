/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package redaction

import (
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/tokens"
)

// ResponseField is [Redactor.Field] for an attribute from a response, which [payload.Summarize] has made of a field.
// The rules judge that field, because they can depend on its lines and elements. field is empty if it is unknown.
func (r *Redactor) ResponseField(path, value, field string) string {
	if !payload.HasWildcard(path) && payload.OneLine(field) == value {
		return payload.OneLine(r.Field(path, field))
	}
	redacted := r.Field(path, value)
	isListCovered := payload.HasWildcard(path) && (redacted != value || r.coversList(path, field))
	if isListCovered || r.mayCoverPart(path, redacted, field) {
		return payload.Mask
	}
	return redacted
}

// coversList reports whether redaction changes any of the values at a path with wildcards.
func (r *Redactor) coversList(path, list string) bool {
	// Redaction removes log probabilities, because they spell the text.
	if r.HasRules() && tokens.IsLogProbability(path) {
		return true
	}
	before, after := enclose(path)
	document := before + list + after
	return list != "" && r.Text(document) != document
}

// mayCoverPart reports whether a rule might apply to a value if its spaces stand for line breaks, or separate elements.
// It is false if field is known, because the rules have judged that.
func (r *Redactor) mayCoverPart(path, value, field string) bool {
	if !r.HasRules() || !strings.Contains(value, " ") {
		return false
	}
	if summary, _ := payload.Summarize(path, field); summary == value {
		return false
	}
	isCovered := func(part string) bool { return r.Field(path, part) != part }
	parts := append(strings.Fields(value), strings.ReplaceAll(value, " ", "\n"))
	return r.matcher.names.occurIn(value) || slices.ContainsFunc(parts, isCovered)
}

// ResponseField is [Pseudonymizer.Attribute] for an attribute from a response, as in [Redactor.ResponseField]. It gives
// the pseudonym that the field gets in the body.
func (p *Pseudonymizer) ResponseField(name, path, value, field string) string {
	if payload.OneLine(field) != value {
		field = value
	}
	return payload.OneLine(p.Attribute(name, path, field))
}

// Covers reports whether the attribute with a name, or any field at its path, gets a pseudonym.
func (p *Pseudonymizer) Covers(name, path string) bool {
	return slices.Contains(p.attributes, name) || p.overlaps(path)
}

// overlaps reports whether a path can select a field that gets a pseudonym.
func (p *Pseudonymizer) overlaps(path string) bool {
	if !strings.ContainsAny(path, payload.Wildcard+"0123456789") {
		return false
	}
	steps := strings.Split(path, ".")
	isSameStep := func(a, b string) bool {
		return a == b || (payload.IsIndex(a) && payload.IsIndex(b) && payload.HasWildcard(a+b))
	}
	for other, field := range p.fields {
		// A named field that is an object or a list is masked with all that it contains.
		depth := 1 + strings.Count(other, ".")
		isCandidate := depth <= len(steps) && (field.kind == plainField || field.kind == userField)
		if isCandidate && slices.EqualFunc(steps[:depth], strings.Split(other, "."), isSameStep) {
			return true
		}
	}
	return false
}
