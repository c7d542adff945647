/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agentconfig_test

import (
	"fmt"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// Each case is a sequence of updates in a pod of Revision my-model-00001, whose arguments set the
// metadata attribute modelversion to 1.
func TestSettingsStoreUpdate(t *testing.T) {
	const (
		initialSink = "http://initial"
		updatedSink = "http://updated"
	)
	type result struct {
		changed      bool
		failed       bool
		off          bool
		modelVersion string
		sink         string
	}
	type update struct {
		yaml string
		want result
	}
	tests := map[string][]update{
		"settings for all Revisions": {{
			yaml: "metadata: {modelversion: 3}\nsink: {url: 'http://updated'}",
			want: result{changed: true, modelVersion: "3", sink: updatedSink},
		}},
		// During a canary rollout, events must never carry the version of the other Revision.
		"metadata is scoped to its Revision": {{
			yaml: "templateID: t2\nmetadata: {modelversion: 2}\nolder: {attributes: [modelversion]}",
			want: result{changed: true, modelVersion: "1", sink: initialSink},
		}, {
			yaml: "templateID: t1\nmetadata: {modelversion: 1b}\nolder: {}",
			want: result{changed: true, modelVersion: "1b", sink: initialSink},
		}, {
			yaml: "templateID: t2\nolder: {metadata: {t1: {modelversion: 1c}}}",
			want: result{changed: true, modelVersion: "1c", sink: initialSink},
		}, {
			yaml: "templateID: t2\nolder: {attributes: [modelversion]}",
			want: result{changed: true, modelVersion: "1", sink: initialSink},
		}, {
			yaml: "templateID: t2\nolder: {}",
			want: result{changed: true, sink: initialSink},
		}},
		"invalid settings keep the last valid ones": {{
			yaml: "sink: {url: 'http://updated'}",
			want: result{changed: true, modelVersion: "1", sink: updatedSink},
		}, {
			yaml: "mode: [",
			want: result{failed: true, modelVersion: "1", sink: updatedSink},
		}, {
			yaml: "mode: [", // The error is returned only once.
			want: result{modelVersion: "1", sink: updatedSink},
		}, {
			yaml: "{}",
			want: result{changed: true, modelVersion: "1", sink: initialSink},
		}},
		"only explicit settings restore the defaults": {
			{yaml: "sink: {url: 'http://updated'}", want: result{changed: true, modelVersion: "1", sink: updatedSink}},
			{yaml: "", want: result{failed: true, modelVersion: "1", sink: updatedSink}},
			{yaml: "# A comment\n", want: result{failed: true, modelVersion: "1", sink: updatedSink}},
			{yaml: "---\nnull", want: result{failed: true, modelVersion: "1", sink: updatedSink}},
			{yaml: `{"status":"ok"}`, want: result{failed: true, modelVersion: "1", sink: updatedSink}},
			{yaml: "payload:", want: result{failed: true, modelVersion: "1", sink: updatedSink}},
			{
				yaml: "payload: All\nfuture: 1",
				want: result{changed: true, failed: true, modelVersion: "1", sink: initialSink},
			},
		},
		"unchanged settings": {{
			yaml: "payload: None",
			want: result{changed: true, modelVersion: "1", sink: initialSink},
		}, {
			yaml: "payload: None",
			want: result{modelVersion: "1", sink: initialSink},
		}},
		"turned off and on again": {{
			yaml: "templateID: t1\noff: true\nolder: {}",
			want: result{changed: true, off: true, sink: initialSink},
		}, {
			yaml: "templateID: t2",
			want: result{changed: true, modelVersion: "1", sink: initialSink},
		}},
	}
	for name, updates := range tests {
		t.Run(name, func(t *testing.T) {
			config, _ := agentconfig.Parse([]string{
				"--metadata=modelversion=1",
				"--sink=" + initialSink,
				"--settings-url=http://settings/shop/my-model",
				"--settings={component: predictor, templateID: t1}",
			})
			store, err := agentconfig.NewSettingsStore(config, "shop/my-model")
			if err != nil {
				t.Fatal(err)
			}

			for i, update := range updates {
				changed, err := store.Update([]byte(update.yaml))
				settings := store.Current()
				got := result{
					changed:      changed,
					failed:       err != nil,
					off:          settings.Off,
					modelVersion: settings.Metadata["modelversion"],
					sink:         settings.Sink.URL,
				}
				if got != update.want {
					t.Errorf("update %d: got %+v (error: %v), want %+v", i+1, got, err, update.want)
				}
				if settings.Component != "predictor" {
					t.Errorf("update %d: got component %q, want predictor", i+1, settings.Component)
				}
			}
		})
	}
}

// An agent whose container was copied to another Knative Service must not send events.
func TestSettingsStoreChecksService(t *testing.T) {
	tests := []struct {
		name        string
		settingsURL string
		service     string
		wantErr     bool
	}{
		{name: "same service", settingsURL: "http://settings/shop/my-model", service: "shop/my-model"},
		{name: "unknown namespace", settingsURL: "http://settings/shop/my-model", service: "my-model"},
		{name: "copied template", settingsURL: "http://settings/shop/my-model", service: "shop/copy", wantErr: true},
		{name: "generated name", settingsURL: "http://settings/shop/", service: "shop/my-model-x7k2p"},
		{name: "standalone Configuration", settingsURL: "http://settings/shop/", service: "shop/", wantErr: true},
		{name: "no settings URL"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			config, _ := agentconfig.Parse([]string{"--sink=http://sink", "--settings-url=" + test.settingsURL})
			store, err := agentconfig.NewSettingsStore(config, test.service)
			if (err != nil) != test.wantErr {
				t.Errorf("NewSettingsStore() error = %v, want error: %t", err, test.wantErr)
			}
			// Logging must be off whenever NewSettingsStore returns an error.
			wantOff := test.wantErr
			if got := store.Current().Off; got != wantOff {
				t.Errorf("got Off = %t, want %t", got, wantOff)
			}
		})
	}
}

func TestFileReplacesOnlyTheFieldsThatItNames(t *testing.T) {
	const (
		file     = "file:///settings"
		settings = "{payload: None, paths: [/a], headers: {userid: X-User}, sink: {url: 'http://a', audience: a}}"
	)
	tests := []struct{ url, dynamic, want string }{
		{file, "{}", "None [/a] map[userid:X-User] http://a(a) map[team:risk]"},
		{file, "headers:", "None [/a] map[] http://a(a) map[team:risk]"},
		{file, "mode: request", "None [/a] map[userid:X-User] http://a(a) map[team:risk]"},
		{file, "sampling: {percent: 5, by: userid}", "None [/a] map[userid:X-User] http://a(a) map[team:risk]"},
		{file, "{payload: All, paths: [], metadata: }", "All [] map[userid:X-User] http://a(a) map[]"},
		{file, "{sink: {url: 'http://b'}, headers: {tier: X-Tier}}", "None [/a] map[tier:X-Tier] http://b() map[team:risk]"},
		{"http://controller/shop/m", "mode: request", "All [] map[] http://a(a) map[team:risk]"},
	}
	for _, test := range tests {
		config, _ := agentconfig.Parse([]string{"--settings=" + settings, "--metadata=team=risk", "--settings-url=" + test.url})
		store, _ := agentconfig.NewSettingsStore(config, "shop/m")
		// An earlier version of the file must leave no trace.
		for _, dynamic := range []string{"{payload: All, headers: {site: X-Site}}", test.dynamic} {
			if _, err := store.Update([]byte(dynamic)); err != nil {
				t.Fatal(err)
			}
		}

		s := store.Current()
		headers := map[string]string{}
		for _, attribute := range s.Attributes {
			headers[attribute.Name] = attribute.Header
		}
		got := fmt.Sprintf("%s %v %v %s(%s) %v", s.Payload, s.Paths, headers, s.Sink.URL, s.Sink.Audience, s.Metadata)
		if got != test.want {
			t.Errorf("%s from %s: got %q, want %q", test.dynamic, test.url, got, test.want)
		}
	}
}

func TestRejectedRestrictionOmitsBodies(t *testing.T) {
	for settings, want := range map[string]agentconfig.Payload{
		"redact: {values: [passport]}":               agentconfig.PayloadNone,
		"redact: {values: email}":                    agentconfig.PayloadNone,
		"redact: {patterns: ['A=(']}":                agentconfig.PayloadNone,
		"{mode: every, payload: None}":               agentconfig.PayloadNone,
		"{mode: every, payloadOptOutHeader: X-New}":  agentconfig.PayloadNone,
		"{mode: every, payloadOptOutHeader: X-Same}": agentconfig.PayloadAll,
		"mode: every":                                agentconfig.PayloadAll,
		"":                                           agentconfig.PayloadAll,
	} {
		config, _ := agentconfig.Parse([]string{"--sink=http://sink", "--settings-url=file:///settings.yaml"})
		store, _ := agentconfig.NewSettingsStore(config, "")
		for _, step := range []struct {
			settings string
			want     agentconfig.Payload
		}{{"payloadOptOutHeader: X-Same", agentconfig.PayloadAll}, {settings, want}, {"{}", agentconfig.PayloadAll}} {
			_, err := store.Update([]byte(step.settings))
			if got := store.Current().Payload; got != step.want || (err != nil) != (step.settings == settings) {
				t.Errorf("%q, at %q: got %q and the error %v, want %q", settings, step.settings, got, err, step.want)
			}
		}
	}
}
