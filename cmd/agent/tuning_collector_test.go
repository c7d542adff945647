/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"runtime"
	"runtime/debug"
	"testing"
)

func TestEnvironmentOverridesGCPercent(t *testing.T) {
	// The runtime reads GOGC only at its start, so the test sets the value itself.
	const fromEnvironment = 200
	defer debug.SetGCPercent(debug.SetGCPercent(fromEnvironment))
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))

	for variable, want := range map[string]int{"": 50, "200": fromEnvironment} {
		t.Setenv("GOGC", variable)
		startTuning(1, func() float64 { runtime.Goexit(); return 0 })
		if got := debug.SetGCPercent(fromEnvironment); got != want {
			t.Errorf("GOGC=%s: got %d percent, want %d", variable, got, want)
		}
	}
}

func TestOnlyASmallHeapGrowsMoreUnderLoad(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	percentAt := func(usedCores float64) int {
		runtime.GC()
		paceCollector(usedCores)
		return debug.SetGCPercent(100)
	}

	t.Setenv("GOGC", "")
	if calm, busy := percentAt(0.6), percentAt(0.7); calm != 50 || busy <= 100 || busy > 400 {
		t.Errorf("got %d percent when calm and %d when busy, want 50 and up to 400", calm, busy)
	}
	backlog := make([]byte, 64<<20)
	if got := percentAt(1); got != 50 {
		t.Errorf("got %d percent with a large heap, want 50", got)
	}
	runtime.KeepAlive(backlog)
	t.Setenv("GOGC", "100")
	if got := percentAt(1); got != 100 {
		t.Errorf("got %d percent, want the user's 100", got)
	}
}
