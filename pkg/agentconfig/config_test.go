/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agentconfig_test

import (
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
)

func TestWhatTheControllerWritesTheAgentReads(t *testing.T) {
	given := agentconfig.Default()
	given.Target.Host = "127.0.0.1:8000"
	given.AdminPort = 0
	given.SettingsURL = "http://settings/shop/churn"
	given.SpoolBytes = 1 << 30
	given.Settings = agentconfig.Settings{
		Revision:     "churn-00002",
		Metadata:     map[string]string{"team": "a=b, \"c\"", "region": "東京 50%"},
		Headers:      map[string]string{"tenant": "X-Tenant"},
		DeniedValues: []string{"^secret"},
		Service:      "/apis/serving.knative.dev/v1/namespaces/shop/services/churn",
		Sink:         agentconfig.Destination{URL: "https://broker/shop/default?x=1", CACerts: "-----BEGIN\nx\n", Audience: "a"},
		Paths:        []string{"/v1/models/*:predict", "!/internal/*"},
		Payload:      agentconfig.PayloadNone,
		Sampling:     agentconfig.Sampling{Percent: 0.5},
		Delivery: agentconfig.Delivery{
			Retry: new(3), BackoffDelay: new(200 * time.Millisecond), Timeout: 90 * time.Second,
			DeadLetterSink: &agentconfig.Destination{URL: "http://letters"},
		},
	}
	read, problems := agentconfig.Parse(given.Args())
	if len(problems) > 0 || !reflect.DeepEqual(read, given) {
		t.Errorf("problems %v; read\n%+v, want\n%+v", problems, read, given)
	}
	standard := agentconfig.Default()
	if none := standard.Args(); len(none) > 0 {
		t.Errorf("defaults are written: %q", none)
	}
}

func TestAnInvalidArgumentChangesNothingElse(t *testing.T) {
	for argument, names := range map[string]string{
		"--target=ftp://secret":                   "--target",
		"--port=70000":                            "--port",
		"--admin-port=x":                          "--admin-port",
		"--log-level=loud":                        "--log-level",
		"--sink=http://host?a=secret b":           "--sink",
		"--sink=http://user:secret@host":          "--sink",
		"--metadata=secret":                       "--metadata",
		"--metadata=id=secret":                    "--metadata",
		"--settings=secret":                       "--settings",
		"--settings={metadata: {team: [secret]}}": "--settings",
		"--unknown=secret":                        "--unknown",
		"secret.txt":                              "secret.txt",
	} {
		config, problems := agentconfig.Parse([]string{argument, "--metadata", "team=x", "--listen", "::1"})
		if len(problems) == 0 || !strings.Contains(problems[0].Error(), names) {
			t.Errorf("%s: problems %v", argument, problems)
		}
		if text := errors.Join(problems...).Error(); strings.Contains(text, "secret") && names != "secret.txt" {
			t.Errorf("%s: the problem quotes the value: %s", argument, text)
		}
		if config.Settings.Metadata["team"] != "x" || config.Listen != "::1" || config.Port != agentconfig.DefaultPort || config.Target.Host != "127.0.0.1:8080" {
			t.Errorf("%s: read %+v", argument, config)
		}
		if invalid := strings.HasPrefix(argument, "--settings"); invalid != (config.Settings.Payload == agentconfig.PayloadNone) {
			t.Errorf("%s: payload %q", argument, config.Settings.Payload)
		}
	}
}

func TestADocument(t *testing.T) {
	for _, test := range []struct {
		name, document string
		valid          bool
	}{
		{"empty", "", true},
		{"a field of a later version", "later: {a: 1}\nmode: request", true},
		{"a number as a value", "metadata: {version: 1.10}", true},
		{"an unknown payload", "payload: Headers", true},
		{"no YAML", "mode: [", false},
		{"an unknown mode", "mode: both", false},
		{"a reserved attribute", "metadata: {id: x}", false},
		{"a header with credentials", "headers: {user: Authorization}", false},
		{"a sink without a scheme", "sink: {url: broker}", false},
		{"a dead letter sink with credentials", "delivery: {deadLetterSink: {url: 'http://a:b@c'}}", false},
		{"a path with a query", "paths: ['/a?b']", false},
		{"a pattern of denied values that matches everything", "deniedValues: ['']", false},
		{"too much sampling", "sampling: {percent: 101}", false},
	} {
		settings, err := agentconfig.ParseSettings([]byte(test.document))
		if (err == nil) != test.valid {
			t.Errorf("%s: %v", test.name, err)
		}
		if test.name == "a number as a value" && settings.Metadata["version"] != "1.10" {
			t.Errorf("version is %q", settings.Metadata["version"])
		}
	}
}

func TestPaths(t *testing.T) {
	paths := []string{"/v1/models/churn:predict", "/internal/v1/a", "/", "/v1/models/a\nb:predict"}
	for _, test := range []struct {
		patterns []string
		want     string
	}{
		{nil, "yyyy"},
		{[]string{"/v1/models/*:predict"}, "ynny"},
		{[]string{"!/internal/*"}, "ynyy"},
		{[]string{"*", "!*:predict"}, "nyyn"},
		{[]string{"/v1/models/churn.predict"}, "nnnn"},
	} {
		selection := agentconfig.PathFilter(test.patterns)
		got := ""
		for _, path := range paths {
			selected, _ := selection.Match(path)
			got += map[bool]string{true: "y", false: "n"}[selected]
		}
		if err := selection.Validate(); err != nil || got != test.want {
			t.Errorf("%q selects %s, want %s (%v)", test.patterns, got, test.want, err)
		}
	}
}
