/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"runtime/debug"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

func TestEnvironmentOverridesGCPercent(t *testing.T) {
	// The runtime reads GOGC only at its start, so the test sets the value itself.
	const fromEnvironment = 200
	defer debug.SetGCPercent(debug.SetGCPercent(fromEnvironment))

	for variable, want := range map[string]int{"": 50, "200": fromEnvironment} {
		t.Setenv("GOGC", variable)
		tuneRuntime(agentconfig.Default())
		if got := debug.SetGCPercent(fromEnvironment); got != want {
			t.Errorf("GOGC=%s: got %d percent, want %d", variable, got, want)
		}
	}
}
