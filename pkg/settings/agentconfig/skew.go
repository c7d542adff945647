/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agentconfig

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// SettingsVersion identifies the fields that an agent of this release knows. A Revision records it, because the
// controller cannot ask a sidecar. Raise it for a new field whose absence would change what users rely on, and add the
// field to Settings.FieldsNewerThan.
const SettingsVersion = 3

// PseudonymsVersion is the first SettingsVersion with redact.pseudonyms. An earlier agent omits bodies at that rule.
const PseudonymsVersion = 2

// FieldsNewerThan returns the names of the fields in use that an agent with that SettingsVersion ignores.
func (s Settings) FieldsNewerThan(version int) (fields []string) {
	if version < 1 && s.Sampling.Of == SampleBodies {
		fields = append(fields, "sampling.of")
	}
	if version < 1 && s.UsageEvents {
		fields = append(fields, "usageEvents")
	}
	if version < 1 && s.Delivery.MaxInFlight > 0 {
		fields = append(fields, "delivery.maxInFlight")
	}
	if version < 2 && len(s.Sources) > 0 {
		fields = append(fields, "attributes from the response, from baggage or with a scale")
	}
	if version < 3 && len(s.extendedSources()) > 0 {
		fields = append(fields, "attributes whose path has *, / or a space, or that count tokens")
	}
	if version < 3 && s.pseudonymizesExtendedField() {
		fields = append(fields, "their pseudonyms, so they omit all bodies")
	}
	return fields
}

// Marshal encodes the settings as YAML that the sidecars of 0.3 and later apply safely. Each step names the last release
// that needs it, and can go once the controller no longer serves that release.
func (s Settings) Marshal() []byte {
	s.Headers, s.Fields, s.Sources = maps.Clone(s.Headers), maps.Clone(s.Fields), maps.Clone(s.Sources)
	s.setRedact(s.Restrictions().Redact) // Up to 0.3.
	// Up to 0.4: without this value, a sidecar skips a kind of rule that it does not know, and still sends the bodies.
	if s.hasRestrictedBodies() {
		s.Payload = PayloadRestricted
	}
	// Up to 0.4: a sidecar that knows no pseudonyms omits bodies, but would still send Headers. It ignores Sources.
	for _, name := range s.Redact.Pseudonymized() {
		if header, exists := s.Headers[name]; exists {
			put(&s.Sources, name, metadata.Source{Header: header})
			delete(s.Headers, name)
		}
	}
	// Up to 0.5: a sidecar must not see the sources that it cannot read, or send their fields without pseudonyms.
	if s.Payload == PayloadRestricted && s.pseudonymizesExtendedField() {
		s.Payload = PayloadExtended
	}
	for _, attribute := range s.extendedSources() {
		s.RemoveSource(attribute.Name)
		put(&s.ExtendedSources, attribute.Name, attribute.Source)
	}
	// Up to 0.4: a sidecar ignores Sources, and would reject all settings for sampling by an unknown attribute.
	if _, isSource := s.Sources[s.Sampling.By]; isSource {
		s.Sampling.By, s.SamplingBySource = "", s.Sampling.By
	}
	settingsYAML, _ := yaml.Marshal(s) // Cannot fail: all fields have plain data types.
	return settingsYAML
}

// decodeMovedFields takes back what Marshal has put into ExtendedSources and SamplingBySource.
func (s *Settings) decodeMovedFields() {
	if s.Payload == PayloadExtended {
		s.Payload = PayloadRestricted
	}
	for name, source := range s.ExtendedSources {
		s.AddSource(name, source)
	}
	s.ExtendedSources = nil
	s.Sampling.By, s.SamplingBySource = cmp.Or(s.SamplingBySource, s.Sampling.By), ""
}

// setRedact keeps exceptions out of Redact. A sidecar of 0.3 would omit all bodies for that unknown field, whereas it
// ignores RedactSources.
func (s *Settings) setRedact(sources RedactSources) {
	s.Redact, s.RedactSources = sources.withoutExceptions(), nil
	if sources.HasExceptions() {
		s.RedactSources = sources
	}
}

// hasRestrictedBodies reports whether bodies are sent under rules, or with several opt-out headers.
func (s Settings) hasRestrictedBodies() bool {
	return s.allowsBodies() && (!s.Redact.IsZero() || len(s.MoreOptOutHeaders) > 0)
}

// PayloadExtended stands for PayloadRestricted in encoded settings if a field of ExtendedSources gets a pseudonym. A
// sidecar that ignores the source would leave that field in the body, so it must send no bodies.
const PayloadExtended Payload = "RestrictedExtended"

// extendedSources returns the MappedAttributes that a sidecar of 0.5 must not see. It rejects all settings for a path
// with a newer character, and can send a count of tokens that is no number.
func (s Settings) extendedSources() []MappedAttribute {
	return slices.DeleteFunc(s.MappedAttributes(), func(a MappedAttribute) bool {
		// That sidecar also rejects all settings if it lacks the attribute of sampling.by.
		return !strings.ContainsAny(a.Path(), "*/ ") && (!a.CountsTokens() || a.Name == s.Sampling.By)
	})
}

// pseudonymizesExtendedField reports whether a sidecar that ignores ExtendedSources cannot apply redact.pseudonyms.
func (s Settings) pseudonymizesExtendedField() bool {
	return slices.ContainsFunc(s.extendedSources(), func(a MappedAttribute) bool {
		return a.Path() != "" && slices.Contains(s.Redact.Pseudonymized(), a.Name)
	})
}
