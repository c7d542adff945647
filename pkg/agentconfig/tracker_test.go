/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agentconfig_test

import (
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
)

// TestFollower: which settings hold after each answer, for a pod of churn-00001 whose arguments have version 1.
func TestFollower(t *testing.T) {
	type answer struct {
		document      string
		version, sink string
		off           bool
		// changed and valid are what Follow says.
		changed, valid bool
	}
	for name, answers := range map[string][]answer{
		"a document for every Revision": {
			{document: "metadata: {version: 3}\nsink: {url: 'http://moved'}", version: "3", sink: "http://moved", changed: true, valid: true},
		},
		// So a canary's events never have the other model's version.
		"metadata belongs to a Revision": {
			{document: "revision: churn-00002\nmetadata: {version: 2}", version: "1", sink: "http://first", changed: true, valid: true},
			{document: "revision: churn-00001\nmetadata: {version: 1b}", version: "1b", sink: "http://first", changed: true, valid: true},
			{document: "revision: churn-00002\nmetadata: {version: 2}", version: "1b", sink: "http://first", changed: true, valid: true},
		},
		"the last valid document holds": {
			{document: "sink: {url: 'http://moved'}", version: "1", sink: "http://moved", changed: true, valid: true},
			{document: "mode: [", version: "1", sink: "http://moved"},
			{document: "mode: [", version: "1", sink: "http://moved", valid: true}, // It was told already.
			{document: "", version: "1", sink: "http://first", changed: true, valid: true},
		},
		"the same document again": {
			{document: "payload: None", version: "1", sink: "http://first", changed: true, valid: true},
			{document: "payload: None", version: "1", sink: "http://first", valid: true},
		},
		"off and on again": {
			{document: "revision: churn-00001\noff: true", sink: "http://first", off: true, changed: true, valid: true},
			{document: "revision: churn-00002", version: "1", sink: "http://first", changed: true, valid: true},
		},
	} {
		arguments, _ := agentconfig.Parse([]string{"--metadata=version=1", "--sink=http://first", "--settings-url=http://settings/shop/churn", "--settings=component: predictor"})
		follower, err := agentconfig.NewSettingsTracker(arguments, "churn-00001", "shop/churn")
		if err != nil {
			t.Fatal(err)
		}
		for i, want := range answers {
			changed, err := follower.Update([]byte(want.document))
			got := follower.Current()
			if changed != want.changed || (err == nil) != want.valid || got.Off != want.off || got.Metadata["version"] != want.version || got.Sink.URL != want.sink || got.Component != "predictor" {
				t.Errorf("%s: answer %d gives changed %v, %v and %+v", name, i+1, changed, err, got)
			}
		}
	}
}

// TestWhoFollows: an agent whose container was copied to another Knative Service sends nothing.
func TestWhoFollows(t *testing.T) {
	for _, test := range []struct {
		arguments []string
		service   string
		off       bool
	}{
		{[]string{"--sink=http://first", "--settings-url=http://settings/shop/churn"}, "shop/churn", false},
		{[]string{"--sink=http://first", "--settings-url=http://settings/shop/churn"}, "churn", false}, // The namespace is unknown.
		{[]string{"--sink=http://first", "--settings-url=http://settings/shop/churn"}, "shop/copy", true},
		{[]string{"--sink=http://first", "--settings-url=http://settings/shop/"}, "shop/churn-x7k2p", false},
		{[]string{"--sink=http://first", "--settings-url=http://settings/shop/"}, "shop/", true},
		{[]string{"--sink=http://first"}, "", false},
	} {
		arguments, _ := agentconfig.Parse(test.arguments)
		follower, err := agentconfig.NewSettingsTracker(arguments, "", test.service)
		if (err != nil) != test.off || follower.Current().Off != test.off {
			t.Errorf("%q in %q: %v, %+v", test.arguments, test.service, err, follower.Current())
		}
	}
}
