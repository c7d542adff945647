/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package v1beta1_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/test/lib/fixture"
)

func TestSetDefaults(t *testing.T) {
	const (
		defaultName = "name: kfserving-container"
		defaultPort = "ports: [{containerPort: 8080}]"
	)
	tests := map[string]struct {
		// patch turns a fully defaulted InferenceService into the input.
		patch string
		// wantPatch turns the input into the expected result. It is empty if nothing should change.
		wantPatch string
	}{
		"container without name and port": {
			patch:     fixture.Model(""),
			wantPatch: fixture.Model(defaultName + ", " + defaultPort),
		},
		"container with name": {
			patch:     fixture.Model("name: custom"),
			wantPatch: fixture.Model("name: custom, " + defaultPort),
		},
		"container with port": {
			patch:     fixture.Model("ports: [{containerPort: 9000}]"),
			wantPatch: fixture.Model(defaultName + ", ports: [{containerPort: 9000}]"),
		},
		"no containers": {
			patch: fixture.Predictor("containers: []"),
		},
		"multiple containers get names but no port": {
			patch: fixture.Predictor("containers: [{}, {}, {}]"),
			wantPatch: fixture.Predictor(`containers: [
				{name: kfserving-container}, {name: kfserving-container-2}, {name: kfserving-container-3}]`),
		},
		"names of later containers are skipped": {
			patch: fixture.Predictor(`containers: [
				{}, {name: kfserving-container-2}, {}, {name: kfserving-container}]`),
			wantPatch: fixture.Predictor(`containers: [
				{name: kfserving-container-3}, {name: kfserving-container-2},
				{name: kfserving-container-4}, {name: kfserving-container}]`),
		},
		"logger without mode": {
			patch:     fixture.Logger("mode: null"),
			wantPatch: fixture.Logger("mode: all"),
		},
		"logger with mode": {
			patch: fixture.Logger("mode: request"),
		},
		"sink without namespace": {
			patch:     fixture.Logger("sink: " + fixture.Broker("a")),
			wantPatch: fixture.Logger("sink: {ref: {namespace: models}}"),
		},
		"sink with namespace": {
			patch: fixture.Logger("sink: " + fixture.Broker("a, namespace: ops")),
		},
		"object being deleted": {
			patch: "{metadata: {deletionTimestamp: 2026-01-01T00:00:00Z}, spec: {predictor: {containers: [{}]}}}",
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			got := fixture.InferenceService(fixture.Model(defaultName+", "+defaultPort), test.patch)
			want := fixture.Patched(got, test.wantPatch)

			// The second call checks that defaulting is idempotent.
			for call := 1; call <= 2; call++ {
				got.SetDefaults(t.Context())
				if diff := cmp.Diff(want, got); diff != "" {
					t.Errorf("unexpected result of call %d (-want, +got): %s", call, diff)
				}
			}
		})
	}
}
