/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agentconfig_test

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

func TestOlderAgentsGetAnUnknownPayload(t *testing.T) {
	rules := agentconfig.RedactSources{{Fields: []string{"salary"}}}
	for _, test := range []struct {
		settings         agentconfig.Settings
		encoded, decoded agentconfig.Payload
	}{
		{agentconfig.Settings{Redact: rules}, "Restricted", "All"},
		{agentconfig.Settings{Redact: rules, Payload: "All"}, "Restricted", "All"},
		{agentconfig.Settings{OptOutHeaders: []string{"X-A", "X-B"}}, "Restricted", "All"},
		{agentconfig.Settings{Redact: rules, Payload: "None"}, "None", "None"},
		{agentconfig.Settings{OptOutHeaders: []string{"X-Private"}, Payload: "All"}, "All", "All"},
		{agentconfig.Settings{Payload: "Restricted"}, "Restricted", "Restricted"},
	} {
		encoded := test.settings.Marshal()
		decoded, err := agentconfig.ParseSettings(encoded)
		if err != nil || !strings.Contains(string(encoded), "payload: "+string(test.encoded)) || decoded.Payload != test.decoded {
			t.Errorf("got %q, which decodes to %q (%v), want %q and %q", encoded, decoded.Payload, err, test.encoded, test.decoded)
		}
	}
}

// The list of unknown fields is capped, and is sorted by name, so others can crowd out the rule.
func TestUnknownRuleOmitsBodies(t *testing.T) {
	config := agentconfig.Config{SettingsURL: "http://controller/models/iris"}
	for _, otherCount := range []int{0, 7, 8, 80} {
		var others strings.Builder
		for i := range otherCount {
			fmt.Fprintf(&others, "a%d: 1\n", i)
		}
		for fields, want := range map[string]agentconfig.Payload{
			"payload: Restricted\nredact: {fields: [a], columns: [b]}":      "Restricted",
			"payload: All\nredact: {columns: [b]}":                          "Restricted",
			"redact: {fields: [a], columns: [b]}":                           "Restricted",
			"payload: None\nredact: {columns: [b]}":                         "None",
			"payload: Restricted\nredact: {fields: [a]}":                    "All",
			"payload: Restricted\nredact: {fields: [a]}\nredact.columns: 1": "All",
			"payload: All\ndelivery: {redact: 1}":                           "All",
		} {
			store, _ := agentconfig.NewSettingsStore(config, "models/iris")
			isApplied, _ := store.Update([]byte(others.String() + fields))
			if got := store.Current().Payload; !isApplied || got != want {
				t.Errorf("%q after %d unknown fields: got the payload %q, want %q", fields, otherCount, got, want)
			}
		}
	}
}

// A served sidecar omits bodies if redact has a field that it lacks, and no binding's status would say so. These are
// the fields of 0.3, and pseudonyms, for which the reason PseudonymKeyMissing names every such sidecar.
func TestOldestServedSidecarKnowsEveryEncodedRule(t *testing.T) {
	settings := agentconfig.Settings{Redact: agentconfig.RedactSources{{}}}
	for _, value := range reflect.ValueOf(&settings.Redact[0]).Elem().Fields() {
		value.Set(reflect.ValueOf([]string{"a"}))
	}
	var encoded struct{ Redact map[string]any }
	if err := yaml.Unmarshal(settings.Marshal(), &encoded); err != nil {
		t.Fatal(err)
	}
	want := []string{"fields", "patterns", "pseudonyms", "values"}
	if got := slices.Sorted(maps.Keys(encoded.Redact)); !slices.Equal(got, want) {
		t.Errorf("got the fields %q in redact: let AgentCurrent name the sidecars that omit bodies for a new one", got)
	}
}

func TestParseRedact(t *testing.T) {
	for rules, want := range map[string]string{
		"":                                   "",
		"{fields: [salary]}":                 "salary",
		"fields:\n- salary\nvalues: [email]": "salary",
	} {
		if got, err := agentconfig.ParseRedact([]byte(rules)); err != nil || strings.Join(got.Fields, ",") != want {
			t.Errorf("%q: got %v and %v, want the field %q", rules, got, err, want)
		}
	}
	for _, rules := range []string{"salary", "[salary]", "{field: [salary]}", "{values: [mail]}", "{patterns: ['A=(']}"} {
		if _, err := agentconfig.ParseRedact([]byte(rules)); err == nil {
			t.Errorf("%q: got no error", rules)
		}
	}
}
