/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agentconfig

import (
	"maps"
	"slices"
	"strings"
)

// PayloadExtended stands for PayloadRestricted in encoded settings if a field of ExtendedSources gets a pseudonym. A
// sidecar that ignores the source would leave that field in the body, so it must send no bodies.
const PayloadExtended Payload = "RestrictedExtended"

// extendedSources returns the RequestAttributes that a sidecar of 0.5 must not see. It rejects all settings for a path
// with a newer character, and can send a count of tokens that is no number.
func (s Settings) extendedSources() []RequestAttribute {
	return slices.DeleteFunc(s.RequestAttributes(), func(a RequestAttribute) bool {
		// That sidecar also rejects all settings if it lacks the attribute of sampling.by.
		return !strings.ContainsAny(a.Path(), "*/ ") && (!a.CountsTokens() || a.Name == s.Sampling.By)
	})
}

// pseudonymizesExtendedField reports whether a sidecar that ignores ExtendedSources cannot apply redact.pseudonyms.
func (s Settings) pseudonymizesExtendedField() bool {
	return slices.ContainsFunc(s.extendedSources(), func(a RequestAttribute) bool {
		return a.Path() != "" && slices.Contains(s.Redact.Pseudonymized(), a.Name)
	})
}

// encodeExtendedSources moves the sources to ExtendedSources that belong there.
func (s *Settings) encodeExtendedSources() {
	if s.Payload == PayloadRestricted && s.pseudonymizesExtendedField() {
		s.Payload = PayloadExtended
	}
	s.Headers, s.Fields, s.Sources = maps.Clone(s.Headers), maps.Clone(s.Fields), maps.Clone(s.Sources)
	for _, attribute := range s.extendedSources() {
		s.RemoveSource(attribute.Name)
		put(&s.ExtendedSources, attribute.Name, attribute.Source)
	}
}

// decodeExtendedSources is the inverse of encodeExtendedSources.
func (s *Settings) decodeExtendedSources() {
	if s.Payload == PayloadExtended {
		s.Payload = PayloadRestricted
	}
	for name, source := range s.ExtendedSources {
		s.AddSource(name, source)
	}
	s.ExtendedSources = nil
}
