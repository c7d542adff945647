/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agentconfig

import (
	"cmp"
	"iter"
	"slices"
	"strings"
)

// Restrictions keep bodies, or parts of them, in the pod. They add up: data leaves only if every source lets it. The
// zero value forbids nothing. Values share their slices, so they must not be modified.
type Restrictions struct {
	// OmitsBodies stands for "payload: None".
	OmitsBodies bool
	// OptOutHeaders are the case-insensitive names of the request headers that omit the bodies of an exchange.
	OptOutHeaders []string
	Redact        RedactSources
}

// RestrictionField names the field of a logger that sets a restriction.
type RestrictionField string

// The values of RestrictionField.
const (
	FieldPayload      RestrictionField = "payload: None"
	FieldOptOutHeader RestrictionField = "payloadOptOutHeader"
	FieldRedact       RestrictionField = "redact"
)

// NewRestrictions returns the restrictions of one source, such as a logger, from the values of its fields.
func NewRestrictions(payload Payload, optOutHeader string, redact Redact) Restrictions {
	restrictions := Restrictions{OmitsBodies: cmp.Or(payload, PayloadAll) != PayloadAll}
	if optOutHeader != "" {
		restrictions.OptOutHeaders = []string{optOutHeader}
	}
	if !redact.IsZero() {
		restrictions.Redact = RedactSources{redact.resolveAliases()}
	}
	return restrictions
}

// IsZero reports whether nothing is forbidden.
func (r Restrictions) IsZero() bool {
	return Restrictions{}.Covers(r)
}

// Union returns the restrictions that forbid whatever r or other forbids. Those of r come first.
func (r Restrictions) Union(other Restrictions) Restrictions {
	r.OmitsBodies = r.OmitsBodies || other.OmitsBodies
	for _, header := range other.OptOutHeaders {
		if !r.hasOptOutHeader(header) {
			r.OptOutHeaders = append(slices.Clip(r.OptOutHeaders), header)
		}
	}
	for _, source := range other.Redact {
		if !r.Redact.covers(source) {
			r.Redact = append(slices.Clip(r.Redact), source)
		}
	}
	return r
}

// Covers reports whether r keeps everything in the pod that other does.
func (r Restrictions) Covers(other Restrictions) bool {
	if r.OmitsBodies {
		return all(other.Redact, r.Redact.coversPseudonyms) // They also apply to headers.
	}
	return !other.OmitsBodies && all(other.OptOutHeaders, r.hasOptOutHeader) && all(other.Redact, r.Redact.covers)
}

// ByField yields each field that is set, with the part of r that it sets.
func (r Restrictions) ByField() iter.Seq2[RestrictionField, Restrictions] {
	return func(yield func(RestrictionField, Restrictions) bool) {
		for _, part := range []struct {
			field RestrictionField
			value Restrictions
		}{
			{FieldPayload, Restrictions{OmitsBodies: r.OmitsBodies}},
			{FieldOptOutHeader, Restrictions{OptOutHeaders: r.OptOutHeaders}},
			{FieldRedact, Restrictions{Redact: r.Redact}},
		} {
			if !part.value.IsZero() && !yield(part.field, part.value) {
				return
			}
		}
	}
}

func (r Restrictions) hasOptOutHeader(header string) bool {
	return slices.ContainsFunc(r.OptOutHeaders, func(other string) bool { return strings.EqualFold(other, header) })
}

// Restrictions returns the restrictions among the settings.
func (s Settings) Restrictions() Restrictions {
	restrictions := Restrictions{OmitsBodies: cmp.Or(s.Payload, PayloadAll) != PayloadAll, OptOutHeaders: s.OptOutHeaders}
	for _, source := range s.Redact {
		restrictions.Redact = append(restrictions.Redact, source.resolveAliases())
	}
	return restrictions
}

// Restrict adds restrictions to those that the settings have. If their rules together are too large, it omits the
// bodies instead, and returns the error of [RedactSources.CheckLimits]. The settings are usable in both cases.
func (s *Settings) Restrict(added Restrictions) (err error) {
	restrictions := s.Restrictions().Union(added)
	if err = restrictions.Redact.CheckLimits(); err != nil {
		restrictions.Redact = restrictions.Redact.matchAll()
	}
	if added.OmitsBodies || err != nil {
		s.Payload = PayloadNone
	}
	s.OptOutHeaders, s.Redact = restrictions.OptOutHeaders, restrictions.Redact.compact()
	return err
}

func all[T any](items []T, isMet func(T) bool) bool {
	return !slices.ContainsFunc(items, func(item T) bool { return !isMet(item) })
}
