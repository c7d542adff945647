/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agentconfig_test

import (
	"errors"
	"flag"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

func TestArgsRoundTrip(t *testing.T) {
	want := agentconfig.Default()
	want.Target.Host = "127.0.0.1:8000"
	want.AdminPort = 0
	want.SettingsURL = "http://settings/shop/churn"
	want.SettingsRoot = "cm9vdA=="
	want.SpoolBytes = 1 << 30
	want.Settings = agentconfig.Settings{
		TemplateID:   "2f1c",
		Metadata:     map[string]string{"team": "a=b, \"c\"", "region": "東京 50%"},
		Attributes:   []agentconfig.MappedAttribute{{Name: "tenant", Header: "X-Tenant"}},
		DeniedValues: []string{"^secret"},
		Service:      "/apis/serving.knative.dev/v1/namespaces/shop/services/churn",
		Sink: agentconfig.Destination{
			URL:      "https://broker/shop/default?x=1",
			Audience: "a",
		},
		Paths:    []string{"/v1/models/*:predict", "!/internal/*"},
		Payload:  agentconfig.PayloadNone,
		Sampling: agentconfig.Sampling{Percent: 0.5},
		Delivery: agentconfig.Delivery{
			Retry:          new(3),
			BackoffDelay:   new(200 * time.Millisecond),
			Timeout:        90 * time.Second,
			DeadLetterSink: &agentconfig.Destination{URL: "http://dead-letters"},
		},
	}

	got, errs := agentconfig.Parse(want.Args())
	if len(errs) > 0 {
		t.Errorf("Parse() errors = %v, want none", errs)
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("Parse() = %+v\nwant %+v", got, want)
	}
}

func TestArgsOmitsDefaults(t *testing.T) {
	if got := agentconfig.Default().Args(); len(got) > 0 {
		t.Errorf("Default().Args() = %q, want none", got)
	}
}

func TestFlagSet(t *testing.T) {
	flags := agentconfig.FlagSet()
	if got, want := flags.Lookup("target").DefValue, "http://127.0.0.1:8080"; got != want {
		t.Errorf("default of --target = %q, want %q", got, want)
	}
	flags.VisitAll(func(f *flag.Flag) {
		if !strings.HasSuffix(f.Usage, ".") {
			t.Errorf("usage of --%s = %q, want a sentence", f.Name, f.Usage)
		}
	})
}

// An invalid argument is reported without its value and does not affect the other arguments.
func TestParseInvalidArgument(t *testing.T) {
	tests := []struct {
		arg     string
		wantErr string
	}{
		{arg: "--target=ftp://secret", wantErr: "--target"},
		{arg: "--port=70000", wantErr: "--port"},
		{arg: "--admin-port=x", wantErr: "--admin-port"},
		{arg: "--log-level=loud", wantErr: "--log-level"},
		{arg: "--sink=http://host?a=secret b", wantErr: "--sink"},
		{arg: "--sink=http://user:secret@host", wantErr: "--sink"},
		{arg: "--metadata=secret", wantErr: "--metadata"},
		{arg: "--metadata=id=secret", wantErr: "--metadata"},
		{arg: "--settings=secret", wantErr: "--settings"},
		{arg: "--settings={metadata: {team: [secret]}}", wantErr: "--settings"},
		{arg: "--unknown=secret", wantErr: "--unknown"},
		{arg: "http://host/secret", wantErr: "without a flag"},
		{arg: "positional.txt", wantErr: "positional.txt"},
	}
	for _, test := range tests {
		t.Run(test.arg, func(t *testing.T) {
			config, errs := agentconfig.Parse([]string{test.arg, "--metadata", "team=x", "--listen", "::1"})
			if len(errs) == 0 || !strings.Contains(errs[0].Error(), test.wantErr) {
				t.Fatalf("got errors %v, want the first to mention %s", errs, test.wantErr)
			}
			if message := errors.Join(errs...).Error(); strings.Contains(message, "secret") {
				t.Errorf("error %q contains the value of the argument", message)
			}

			if config.Settings.Metadata["team"] != "x" || config.Listen != "::1" {
				t.Errorf("got config %+v, want the valid --metadata and --listen applied", config)
			}
			if config.Port != agentconfig.DefaultPort || config.Target.Host != "127.0.0.1:8080" {
				t.Errorf("got config %+v, want the default port and target", config)
			}

			wantPayloadNone := strings.HasPrefix(test.arg, "--settings")
			if got := config.Settings.Payload == agentconfig.PayloadNone; got != wantPayloadNone {
				t.Errorf("got payload %q, want None only for an invalid --settings", config.Settings.Payload)
			}
		})
	}
}

// The controller reads the arguments of old Revisions, which can have a name that has been reserved since.
func TestInvalidSettingsKeepTheTemplateID(t *testing.T) {
	config, errs := agentconfig.Parse([]string{"--settings={templateID: a1, headers: {mcpsessionid: Mcp-Session-Id}}"})
	if len(errs) != 1 || config.Settings.TemplateID != "a1" {
		t.Errorf("got the ID %q and the errors %v, want a1 and one error", config.Settings.TemplateID, errs)
	}
}
