/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agentconfig_test

import (
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

func TestOlderAgentsGetAnUnknownPayload(t *testing.T) {
	rules := agentconfig.Redact{Fields: []string{"salary"}}
	for _, test := range []struct {
		settings         agentconfig.Settings
		encoded, decoded agentconfig.Payload
	}{
		{agentconfig.Settings{Redact: rules}, "Restricted", "All"},
		{agentconfig.Settings{Redact: rules, Payload: "All"}, "Restricted", "All"},
		{agentconfig.Settings{MoreOptOutHeaders: []string{"X-Private"}}, "Restricted", "All"},
		{agentconfig.Settings{Redact: rules, Payload: "None"}, "None", "None"},
		{agentconfig.Settings{PayloadOptOutHeader: "X-Private", Payload: "All"}, "All", "All"},
		{agentconfig.Settings{Payload: "Restricted"}, "Restricted", "Restricted"},
	} {
		encoded := test.settings.Marshal()
		decoded, err := agentconfig.ParseSettings(encoded)
		if err != nil || !strings.Contains(string(encoded), "payload: "+string(test.encoded)) || decoded.Payload != test.decoded {
			t.Errorf("got %q, which decodes to %q (%v), want %q and %q", encoded, decoded.Payload, err, test.encoded, test.decoded)
		}
	}

	newer, _ := agentconfig.ParseSettings([]byte("{payload: Restricted, redact: {fields: [a], columns: [b]}}"))
	if newer.Payload == agentconfig.PayloadAll {
		t.Error("got bodies despite an unknown kind of rule")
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
