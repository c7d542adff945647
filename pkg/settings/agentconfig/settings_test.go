/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agentconfig_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

func TestParseSettings(t *testing.T) {
	tests := []struct {
		name        string
		yaml        string
		wantErr     bool
		wantVersion string
	}{
		{name: "empty", yaml: ""},
		{name: "unknown field", yaml: "futureField: {a: 1}\nmode: request"},
		{name: "numeric metadata value", yaml: "metadata: {version: 1.10}", wantVersion: "1.10"},
		{name: "unknown payload", yaml: "payload: Headers"},
		{name: "sampled bodies and usage events", yaml: "{sampling: {percent: 5, of: Bodies}, usageEvents: true}"},
		{name: "their defaults in the kserve profile", yaml: "{sampling: {percent: 5, of: Exchanges}, profile: kserve}"},
		{name: "malformed YAML", yaml: "mode: [", wantErr: true},
		{name: "unknown mode", yaml: "mode: both", wantErr: true},
		{name: "reserved attribute name", yaml: "metadata: {id: x}", wantErr: true},
		{name: "credential header", yaml: "headers: {user: Authorization}", wantErr: true},
		{name: "field with an index", yaml: "fields: {a: 'b[0]'}", wantErr: true},
		{name: "field without requests", yaml: "{fields: {a: b}, mode: response}", wantErr: true},
		{name: "field and header", yaml: "{fields: {a: b}, headers: {a: X-A}}", wantErr: true},
		{name: "sampling by a field", yaml: "{fields: {sessionid: b}, sampling: {percent: 1, by: sessionid}}", wantErr: true},
		{name: "sink without scheme", yaml: "sink: {url: broker}", wantErr: true},
		{
			name:    "dead letter sink with credentials",
			yaml:    "delivery: {deadLetterSink: {url: 'http://a:b@c'}}",
			wantErr: true,
		},
		{name: "path with query", yaml: "paths: ['/a?b']", wantErr: true},
		{name: "denied value pattern that matches everything", yaml: "deniedValues: ['']", wantErr: true},
		{name: "sampling above 100 percent", yaml: "sampling: {percent: 101}", wantErr: true},
		{name: "sampling key without a percentage", yaml: "sampling: {by: sessionid}", wantErr: true},
		{name: "sampling key without a header", yaml: "sampling: {percent: 1, by: userid}", wantErr: true},
		{name: "opt-out header with a value", yaml: "payloadOptOutHeader: 'X-Log: no'", wantErr: true},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			settings, err := agentconfig.ParseSettings([]byte(test.yaml))
			if (err != nil) != test.wantErr {
				t.Errorf("ParseSettings() error = %v, want error: %t", err, test.wantErr)
			}
			if got := settings.Metadata["version"]; got != test.wantVersion {
				t.Errorf("got metadata.version %q, want %q", got, test.wantVersion)
			}
		})
	}
}

func TestQuotedPercentage(t *testing.T) {
	settings, err := agentconfig.ParseSettings([]byte(`sampling: {percent: "0.5"}`))
	if err != nil || settings.Sampling.Percent != 0.5 {
		t.Errorf("got %v percent and the error %v, want 0.5", settings.Sampling.Percent, err)
	}
}

func TestMistakesAreNamed(t *testing.T) {
	tests := []struct{ yaml, want string }{
		{"logger: {payload: secret}", `"logger" (write its fields at the top level`},
		{"payloadOptoutHeader: secret", `"payloadOptoutHeader" (write payloadOptOutHeader)`},
		{"url: http://secret", `"url" (write sink: {url: URL})`},
		{"metadataAnnotations: [secret]", `"metadataAnnotations" (write the values`},
		{"paylod:", `"paylod" (see https://`},
		{"'-': secret", `unknown field "-"`},
		{"<<: {Mode: secret}", `"Mode" (write mode)`},
		{"sampling: {rate: secret}", `"sampling.rate" (write a map with any of always, by, of, percent)`},
		{"delivery: {deadLetterSink: {URL: secret}}", `"delivery.deadLetterSink.URL" (write url)`},
		{"sink: {url:http://user:secret@host}", `unknown field "sink.url:"`},
		{"mode: secret\nPayload: None", `"Payload" (write payload)`},
		{"metadata: [{attribute: a, value: secret}]", "metadata: must be a map of attributes, as in metadata: {"},
		{"sink: http://secret", "sink: must be a map with any of"},
		{"paths: /secret", "paths: must be a list"},
		{"payload: [secret]", "payload: must be a string"},
		{"off: secret", "off: must be true or false"},
		{"delivery: {retry: secret}", "delivery.retry: must be an integer"},
		{"delivery: {maxInFlight: -1}", "delivery.maxInFlight: must be between 1 and 1024"},
		{"delivery: {maxInFlight: 1025}", "to let the sidecar choose, remove the field"},
		{"delivery: {backoffDelay: PT1S}", "delivery.backoffDelay: must be a duration, such as 200ms"},
		{"usageEvents: secret", "usageEvents: must be true or false"},
		{"usageEvents: true\nprofile: kserve", "usageEvents: the profile kserve has no usage events"},
		{"sampling: {percent: 5, of: secret}", `sampling.of: must be one of ["Exchanges" "Bodies"]`},
		{"sampling: {of: Bodies}", "sampling.percent: must be set together with sampling.of"},
		{"sampling: {percent: 5, of: Bodies}\nprofile: kserve", "sampling.of: the profile kserve cannot"},
		{"sampling: {percent: secret}", "sampling.percent: must be a number"},
		{"sampling: {percent: 'NaN'}", "sampling.percent: must be a number"},
		{"sampling: {percent: 0}", "sampling.percent: must be a number greater than 0"},
	}
	for _, test := range tests {
		t.Run(test.yaml, func(t *testing.T) {
			config, errs := agentconfig.Parse([]string{"--settings=service: chat\n" + test.yaml})
			message := fmt.Sprint(errors.Join(errs...))
			if !strings.Contains(message, test.want) || strings.Contains(message, "secret") {
				t.Errorf("got the error %s, want one with %s and without the value", message, test.want)
			}
			if got := config.SettingsFor(nil); got.Service != "chat" || got.Payload != agentconfig.PayloadNone {
				t.Errorf("got the service %q and the payload %q, want chat and None", got.Service, got.Payload)
			}
		})
	}
}

func TestPathFilter(t *testing.T) {
	const (
		predict     = "/v1/models/churn:predict"
		internal    = "/internal/v1/a"
		root        = "/"
		withNewline = "/v1/models/a\nb:predict"
	)
	allPaths := []string{predict, internal, root, withNewline}

	tests := []struct {
		name   string
		filter agentconfig.PathFilter
		want   []string
	}{
		{name: "empty", want: allPaths},
		{name: "include", filter: []string{"/v1/models/*:predict"}, want: []string{predict, withNewline}},
		{name: "exclude", filter: []string{"!/internal/*"}, want: []string{predict, root, withNewline}},
		{name: "exclude overrides include", filter: []string{"*", "!*:predict"}, want: []string{internal, root}},
		{name: "dot is literal", filter: []string{"/v1/models/churn.predict"}},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			if err := test.filter.Validate(); err != nil {
				t.Errorf("Validate() = %v, want nil", err)
			}
			var got []string
			for _, path := range allPaths {
				if selected, _ := test.filter.Match(path); selected {
					got = append(got, path)
				}
			}
			if !slices.Equal(got, test.want) {
				t.Errorf("got selected paths %q, want %q", got, test.want)
			}
		})
	}
}

func TestTextAfterSettingsIsAnError(t *testing.T) {
	for settingsYAML, wantErr := range map[string]bool{
		"{service: chat}, payload: None":    true,
		"{service: chat}\npayload: None":    true,
		"  service: chat\npayload: None":    true,
		"service: chat\n---\npayload: None": true,
		"---\nservice: chat\n---\n# end":    false,
	} {
		config, errs := agentconfig.Parse([]string{"--settings=" + settingsYAML})
		omitsBodies := config.SettingsFor(nil).Payload == agentconfig.PayloadNone
		if hasErr := len(errs) > 0; hasErr != wantErr || omitsBodies != wantErr {
			t.Errorf("%q: got the errors %v, and omits bodies: %t; want both: %t", settingsYAML, errs, omitsBodies, wantErr)
		}
	}
}
