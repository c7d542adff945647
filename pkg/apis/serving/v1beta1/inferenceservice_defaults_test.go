/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package v1beta1_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	. "github.com/sidenote-dev/sidenote/pkg/testing/fixture"
)

func TestDefaults(t *testing.T) {
	const port, name = "ports: [{containerPort: 8080}]", "name: kfserving-container"
	for given, want := range map[string]string{
		Model(""):                               Model(name + ", " + port),
		Model("name: own"):                      Model("name: own, " + port),
		Model("ports: [{containerPort: 9000}]"): Model(name + ", ports: [{containerPort: 9000}]"),
		Predictor("containers: []"):             "",
		// Several get no port. Names go around those that are taken, later ones too.
		Predictor("containers: [{}, {}, {}]"):                               Predictor("containers: [{" + name + "}, {" + name + "-2}, {" + name + "-3}]"),
		Predictor("containers: [{}, {" + name + "-2}, {}, {" + name + "}]"): Predictor("containers: [{" + name + "-3}, {" + name + "-2}, {" + name + "-4}, {" + name + "}]"),

		Logger("mode: null"):                           Logger("mode: all"),
		Logger("mode: request"):                        "",
		Logger("sink: " + Broker("a")):                 Logger("sink: {ref: {namespace: models}}"),
		Logger("sink: " + Broker("a, namespace: ops")): "",
		"{metadata: {deletionTimestamp: 2026-01-01T00:00:00Z}, spec: {predictor: {containers: [{}]}}}": "",
	} {
		is := InferenceService(Model(name+", "+port), given)
		wanted := Patched(is, want)
		for range 2 {
			if is.SetDefaults(t.Context()); !cmp.Equal(wanted, is) {
				t.Errorf("%s (-want, +got): %s", given, cmp.Diff(wanted, is))
			}
		}
	}
}
