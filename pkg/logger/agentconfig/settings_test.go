/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agentconfig_test

import (
	"slices"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/logger/agentconfig"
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
		{name: "malformed YAML", yaml: "mode: [", wantErr: true},
		{name: "unknown mode", yaml: "mode: both", wantErr: true},
		{name: "reserved attribute name", yaml: "metadata: {id: x}", wantErr: true},
		{name: "credential header", yaml: "headers: {user: Authorization}", wantErr: true},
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
