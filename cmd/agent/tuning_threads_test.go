/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"math/rand/v2"
	"os"
	"runtime"
	"runtime/debug"
	"testing"
)

func TestNextProcs(t *testing.T) {
	for name, test := range map[string]struct {
		current                  int
		usedCores                float64
		minProcs, maxProcs, want int
	}{
		"one thread suffices":         {1, 0.6, 1, 64, 1},
		"one thread is short":         {1, 0.7, 1, 64, 2},
		"two threads suffice":         {2, 0.6, 1, 64, 2},
		"two threads are too many":    {2, 0.5, 1, 64, 1},
		"two builders of three":       {3, 2, 3, 64, 6},
		"at most eight":               {6, 6, 1, 64, 8},
		"the CPU limit":               {2, 2, 1, 3, 3},
		"a limit of one core":         {1, 1, 1, 1, 1},
		"the limit was lowered":       {8, 2, 1, 2, 2},
		"the request":                 {4, 0, 4, 64, 4},
		"a request above eight":       {12, 12, 12, 64, 12},
		"redaction exceeds the limit": {3, 1, 3, 1, 3},
	} {
		if got := nextProcs(test.current, test.usedCores, test.minProcs, test.maxProcs); got != test.want {
			t.Errorf("%s: got %d, want %d", name, got, test.want)
		}
	}
}

// The promise: under a steady load, the threads settle within seconds on a number that carries it, and stay there.
func TestProcsSettle(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	for range 1000 {
		demand, procs := 10*random.Float64()*random.Float64(), 1+random.IntN(maxLoadProcs)
		step := func() int {
			usedCores := demand
			if procs > 1 {
				usedCores *= 1.25 // One thread takes a fifth less.
			}
			return nextProcs(procs, min(usedCores, float64(procs)), 1, 64)
		}
		for range 10 {
			procs = step()
		}
		isShort := procs < maxLoadProcs && float64(procs) < demand
		if isWasteful := procs > 1 && demand < 0.4; isShort || isWasteful || step() != procs {
			t.Fatalf("got %d and then %d threads for %.2f cores", procs, step(), demand)
		}
	}
}

// followScript calls startTuning. step makes it measure a load, and returns GOMAXPROCS once it has reacted.
func followScript(t *testing.T, requestedCores int) (step func(usedCores float64) int, onSettings func(bool)) {
	t.Helper()
	t.Setenv("GOMAXPROCS", "") // This also hides the machine's CPU limit.
	procs, percent := runtime.GOMAXPROCS(0), debug.SetGCPercent(100)
	isMeasuring, loads := make(chan struct{}), make(chan float64)
	t.Cleanup(func() {
		close(loads)
		runtime.GOMAXPROCS(procs)
		debug.SetGCPercent(percent)
	})
	onSettings = startTuning(requestedCores, func() float64 {
		isMeasuring <- struct{}{}
		usedCores, ok := <-loads
		if !ok {
			runtime.Goexit()
		}
		return usedCores
	})
	<-isMeasuring
	return func(usedCores float64) int {
		loads <- usedCores
		<-isMeasuring
		return runtime.GOMAXPROCS(0)
	}, onSettings
}

func TestProcsRiseAndFall(t *testing.T) {
	step, _ := followScript(t, 1)
	busy := min(2, runtime.NumCPU())
	if got, want := [...]int{step(0.1), step(1), step(1), step(0.1)}, [...]int{1, busy, busy, 1}; got != want {
		t.Errorf("got %v threads, want %v", got, want)
	}
}

func TestSettingsTakeNoThreadsFromALoad(t *testing.T) {
	_, onSettings := followScript(t, 1)
	runtime.GOMAXPROCS(maxLoadProcs) // As under load on a large node.
	for _, redactsBodies := range []bool{true, false} {
		onSettings(redactsBodies)
		if got := runtime.GOMAXPROCS(0); got != maxLoadProcs {
			t.Errorf("redactsBodies=%t: got %d threads, want %d", redactsBodies, got, maxLoadProcs)
		}
	}
}

func TestIdleSidecarDoesNotReadItsCgroup(t *testing.T) {
	step, _ := followScript(t, 1)
	if err := os.Unsetenv("GOMAXPROCS"); err != nil {
		t.Fatal(err)
	}
	if allocs := testing.AllocsPerRun(100, func() { step(0) }); allocs > 10 {
		t.Errorf("got %.0f allocations for each measurement, want at most 10", allocs)
	}
}
