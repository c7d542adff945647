/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agentconfig

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/sidenote-dev/sidenote/pkg/internal/fixable"
)

// SettingsVersion identifies the fields that an agent of this release knows. A Revision records it, because the
// controller cannot ask a sidecar. Raise it for a new field whose absence would change what users rely on, and add the
// field to Settings.FieldsNewerThan.
const SettingsVersion = 4

// KnowsPseudonyms reports whether an agent with that SettingsVersion knows redact.pseudonyms. Any other omits bodies at
// that rule.
func KnowsPseudonyms(version int) bool { return version >= 2 }

// IgnoresPseudonymizedField reports whether an agent with that SettingsVersion ignores an attribute whose field needs a
// pseudonym, and so omits all bodies.
func (s Settings) IgnoresPseudonymizedField(version int) bool {
	return version < 3 && s.pseudonymizesExtendedField()
}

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
	if version < 2 && len(s.document(nil).Sources) > 0 {
		fields = append(fields, "attributes from the response, from baggage or with a scale")
	}
	if version < 3 && len(s.extendedSources()) > 0 {
		fields = append(fields, "attributes whose path has *, / or a space, or that count tokens")
	}
	if s.IgnoresPseudonymizedField(version) {
		fields = append(fields, "their pseudonyms, so they omit all bodies")
	}
	if version < 4 && len(s.Sampling.Always) > 0 {
		fields = append(fields, "sampling.always")
	}
	return fields
}

// Marshal encodes the settings as YAML that the sidecars of 0.3 and later apply safely. Each step names the last release
// that needs it, and can go once the controller no longer serves that release.
func (s Settings) Marshal() []byte {
	// Up to 0.4: a sidecar that knows no pseudonyms omits bodies, but would still send Headers. It ignores Sources.
	d := s.document(slices.DeleteFunc(slices.Clone(s.Redact.Pseudonymized()), func(name string) bool {
		source, _ := s.Source(name)
		return source.Header == ""
	}))
	d.setRedact(s.Restrictions().Redact) // Up to 0.3.
	// Up to 0.4: without this value, a sidecar skips a kind of rule that it does not know, and still sends the bodies.
	if d.hasRestrictedBodies() {
		d.Payload = payloadRestricted
	}
	// Up to 0.5: a sidecar must not see the sources that it cannot read, or send their fields without pseudonyms.
	if d.Payload == payloadRestricted && s.pseudonymizesExtendedField() {
		d.Payload = payloadExtended
	}
	for _, attribute := range s.extendedSources() {
		delete(d.Fields, attribute.Name)
		delete(d.Sources, attribute.Name)
		put(&d.ExtendedSources, attribute.Name, attribute.Source)
	}
	// Up to 0.4: a sidecar ignores Sources, and would reject all settings for sampling by an unknown attribute.
	if _, isSource := d.Sources[d.Sampling.By]; isSource {
		d.Sampling.By, d.SamplingBySource = "", d.Sampling.By
	}
	settingsYAML, _ := yaml.Marshal(d) // Cannot fail: all fields have plain data types.
	return settingsYAML
}

// undoSkew takes back what Marshal has moved. Unless the decoder has understood every rule, bodies stay in the pod.
func (d *Document) undoSkew(hasUnknownRule, isComplete bool) {
	if d.Payload == payloadExtended || (hasUnknownRule && d.allowsBodies()) {
		d.Payload = payloadRestricted
	}
	if isComplete && !hasUnknownRule && d.Payload == payloadRestricted && d.hasRestrictedBodies() {
		d.Payload = PayloadAll
	}
	for name, source := range d.ExtendedSources {
		d.addSource(name, source)
	}
	d.Sampling.By = cmp.Or(d.SamplingBySource, d.Sampling.By)
}

// setRedact keeps exceptions out of Redact. A sidecar of 0.3 would omit all bodies for that unknown field, whereas it
// ignores RedactSources.
func (d *Document) setRedact(sources RedactSources) {
	d.Redact, d.RedactSources = sources.Merged(), nil
	if sources.HasExceptions() {
		d.RedactSources = sources
	}
}

// validateRedact checks what Settings.Validate cannot see of the two fields.
func (d *Document) validateRedact() error {
	switch {
	case len(d.RedactSources) > 0 && !reflect.DeepEqual(d.Redact, d.RedactSources.Merged()):
		return fixable.Errorf("redactSources: must have the same rules as redact").
			WithRemedy("remove it, and list exceptions in redact.keep")
	case len(d.Redact.Keep) > 0:
		return d.Redact.Validate()
	}
	return nil
}

func (d *Document) allowsBodies() bool {
	return d.Payload == "" || d.Payload == PayloadAll || d.Payload == payloadRestricted
}

// hasRestrictedBodies reports whether bodies are sent under rules, or with several opt-out headers.
func (d *Document) hasRestrictedBodies() bool {
	return d.allowsBodies() && (!d.Redact.IsZero() || len(d.MoreOptOutHeaders) > 0)
}

const (
	// payloadRestricted stands for PayloadAll in encoded settings that have rules or several opt-out headers. An agent
	// that does not know all of these keeps the value and sends no bodies, so nothing forbidden leaves its pod.
	payloadRestricted Payload = "Restricted"
	// payloadExtended stands for payloadRestricted if a field of ExtendedSources gets a pseudonym. A sidecar that ignores
	// the source would leave that field in the body, so it must send no bodies.
	payloadExtended Payload = "RestrictedExtended"
)

// LacksRules reports whether an agent with this effective value omits bodies because it does not know all of its rules.
func (p Payload) LacksRules() bool { return p == payloadRestricted || p == payloadExtended }

// extendedSources returns the Attributes that a sidecar of 0.5 must not see. It rejects all settings for a path
// with a newer character, and can send a count of tokens that is no number.
func (s Settings) extendedSources() []MappedAttribute {
	return slices.DeleteFunc(slices.Clone(s.Attributes), func(a MappedAttribute) bool {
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
