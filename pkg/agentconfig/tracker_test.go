/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agentconfig_test

import (
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
)

// Each case is a sequence of updates in a pod of Revision churn-00001, whose arguments set the version to 1.
func TestSettingsTrackerUpdate(t *testing.T) {
	const (
		initialSink = "http://initial"
		updatedSink = "http://updated"
	)
	type result struct {
		changed bool
		failed  bool
		off     bool
		version string
		sink    string
	}
	type update struct {
		yaml string
		want result
	}
	tests := map[string][]update{
		"settings for all Revisions": {{
			yaml: "metadata: {version: 3}\nsink: {url: 'http://updated'}",
			want: result{changed: true, version: "3", sink: updatedSink},
		}},
		// During a canary rollout, events must never carry the version of the other Revision.
		"metadata is scoped to its Revision": {{
			yaml: "revision: churn-00002\nmetadata: {version: 2}",
			want: result{changed: true, version: "1", sink: initialSink},
		}, {
			yaml: "revision: churn-00001\nmetadata: {version: 1b}",
			want: result{changed: true, version: "1b", sink: initialSink},
		}, {
			yaml: "revision: churn-00002\nmetadata: {version: 2}",
			want: result{changed: true, version: "1b", sink: initialSink},
		}},
		"invalid settings keep the last valid ones": {{
			yaml: "sink: {url: 'http://updated'}",
			want: result{changed: true, version: "1", sink: updatedSink},
		}, {
			yaml: "mode: [",
			want: result{failed: true, version: "1", sink: updatedSink},
		}, {
			yaml: "mode: [", // The error is returned only once.
			want: result{version: "1", sink: updatedSink},
		}, {
			yaml: "",
			want: result{changed: true, version: "1", sink: initialSink},
		}},
		"unchanged settings": {{
			yaml: "payload: None",
			want: result{changed: true, version: "1", sink: initialSink},
		}, {
			yaml: "payload: None",
			want: result{version: "1", sink: initialSink},
		}},
		"disabled and re-enabled": {{
			yaml: "revision: churn-00001\noff: true",
			want: result{changed: true, off: true, sink: initialSink},
		}, {
			yaml: "revision: churn-00002",
			want: result{changed: true, version: "1", sink: initialSink},
		}},
	}
	for name, updates := range tests {
		t.Run(name, func(t *testing.T) {
			config, _ := agentconfig.Parse([]string{
				"--metadata=version=1",
				"--sink=" + initialSink,
				"--settings-url=http://settings/shop/churn",
				"--settings=component: predictor",
			})
			tracker, err := agentconfig.NewSettingsTracker(config, "churn-00001", "shop/churn")
			if err != nil {
				t.Fatal(err)
			}

			for i, update := range updates {
				changed, err := tracker.Update([]byte(update.yaml))
				settings := tracker.Current()
				got := result{
					changed: changed,
					failed:  err != nil,
					off:     settings.Off,
					version: settings.Metadata["version"],
					sink:    settings.Sink.URL,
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
func TestSettingsTrackerChecksService(t *testing.T) {
	tests := []struct {
		name        string
		settingsURL string
		service     string
		wantOff     bool
	}{
		{name: "same service", settingsURL: "http://settings/shop/churn", service: "shop/churn"},
		{name: "unknown namespace", settingsURL: "http://settings/shop/churn", service: "churn"},
		{name: "copied template", settingsURL: "http://settings/shop/churn", service: "shop/copy", wantOff: true},
		{name: "generated name", settingsURL: "http://settings/shop/", service: "shop/churn-x7k2p"},
		{name: "standalone Configuration", settingsURL: "http://settings/shop/", service: "shop/", wantOff: true},
		{name: "no settings URL"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			config, _ := agentconfig.Parse([]string{"--sink=http://sink", "--settings-url=" + test.settingsURL})
			tracker, err := agentconfig.NewSettingsTracker(config, "", test.service)
			if (err != nil) != test.wantOff {
				t.Errorf("NewSettingsTracker() error = %v, want error: %t", err, test.wantOff)
			}
			if got := tracker.Current().Off; got != test.wantOff {
				t.Errorf("got Off = %t, want %t", got, test.wantOff)
			}
		})
	}
}
