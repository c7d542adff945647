/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agentconfig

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
