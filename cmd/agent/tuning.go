/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync/atomic"
	"syscall"
	"time"

	"go.uber.org/automaxprocs/maxprocs"
)

// This file fits the threads and the garbage collector of the Go runtime to the load of a sidecar.

const (
	// maxLoadProcs is the highest GOMAXPROCS that load alone can cause.
	maxLoadProcs = 8
	// redactionProcs is the lowest GOMAXPROCS while rules apply, because redaction can keep two goroutines busy. If no
	// other thread is free, the runtime polls the network only every 10 ms.
	redactionProcs = 3

	// Threads are added while they are more than busyShare busy, which is below the two thirds of them that can build
	// events. One is given back if the others would be less than calmShare busy.
	busyShare, calmShare = 0.65, 0.55
	loadInterval         = 500 * time.Millisecond

	// gcPercent lets the heap grow by half between collections, instead of doubling (see "make bench SUITE=pod").
	gcPercent = 50
	// Above busyCores, a small heap may grow by busyGrowthBytes instead. Each collection scans the stacks of all
	// connections, and shrinks them only for the next request to grow them again.
	busyCores, busyGrowthBytes = busyShare, 32 << 20
	// ballastBytes keeps a small heap from being collected more often than with the default of 100.
	ballastBytes = 4 << 20
)

// ballast is never accessed, so it uses no physical memory.
var ballast []byte //nolint:unused // Only the garbage collector sees it.

// nextProcs returns the GOMAXPROCS for a process that has used usedCores with the current one. It keeps the value low,
// because one thread does the same work in 20% less CPU time than two. If the bounds conflict, minProcs wins.
func nextProcs(current int, usedCores float64, minProcs, maxProcs int) int {
	next := current
	switch {
	case usedCores > busyShare*float64(current):
		next *= 2
	case usedCores < calmShare*float64(current-1):
		next--
	}
	return max(min(next, maxLoadProcs, maxProcs), minProcs)
}

// startTuning adjusts GOMAXPROCS and GOGC to each measurement until the process exits, unless the user has set them.
// The result adds threads while bodies are redacted. That overrides the user too, because rules arrive without a new
// Revision.
func startTuning(requestedCores int, measure func() (usedCores float64)) (onSettings func(redactsBodies bool)) {
	usualProcs, maxProcs := max(min(requestedCores, runtime.NumCPU()), 1), availableCores
	if os.Getenv("GOMAXPROCS") != "" {
		usualProcs, maxProcs = runtime.GOMAXPROCS(0), func() int { return 1 }
	}
	var minProcs atomic.Int64
	onSettings = func(redactsBodies bool) {
		procs := usualProcs
		if redactsBodies {
			procs = max(procs, redactionProcs)
		}
		minProcs.Store(int64(procs))
		runtime.GOMAXPROCS(max(procs, runtime.GOMAXPROCS(0))) // The load may need more.
	}
	runtime.GOMAXPROCS(usualProcs)
	onSettings(false)
	if os.Getenv("GOGC") == "" {
		paceCollector(0)
		ballast = make([]byte, ballastBytes)
	}
	go func() {
		for {
			usedCores, cores := measure(), maxLoadProcs
			if usedCores > calmShare { // Otherwise no thread is added, and an idle sidecar need not read its cgroup.
				cores = maxProcs()
			}
			paceCollector(usedCores)
			// This stops the world only if the value changes.
			runtime.GOMAXPROCS(nextProcs(runtime.GOMAXPROCS(0), usedCores, int(minProcs.Load()), cores))
		}
	}()
	return onSettings
}

// paceCollector trades memory for CPU time while the process is busy, unless the user has set GOGC. The runtime still
// collects in time for its memory limit.
func paceCollector(usedCores float64) {
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	percent := uint64(gcPercent)
	if usedCores > busyCores {
		metrics.Read(samples)
		percent = max(percent, 100*busyGrowthBytes/max(samples[0].Value.Uint64(), 2*ballastBytes))
	}
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(int(percent))
	}
}

// availableCores returns the node's cores or the container's CPU limit, which Kubernetes can change in place. The
// runtime does not export the limit, and its default GOMAXPROCS is 2 even for a limit of one core. Package maxprocs
// shows the limit only to the callback of Set, so that callback notes it, and leaves GOMAXPROCS as it is.
func availableCores() int {
	cores := runtime.NumCPU()
	_, _ = maxprocs.Set(maxprocs.RoundQuotaFunc(func(limit float64) int { // The kernel enforces an unreadable limit too.
		cores = min(cores, int(math.Ceil(limit)))
		return runtime.GOMAXPROCS(0)
	}))
	return cores
}

// measureLoad returns the cores that the process uses in the next half second. The CPU classes of runtime/metrics would
// not do, because only a garbage collection updates them.
func measureLoad() (usedCores float64) {
	var before, after syscall.Rusage
	start := time.Now()
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &before) // It fails only for invalid arguments.
	time.Sleep(loadInterval)
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &after)
	used := after.Utime.Nano() + after.Stime.Nano() - before.Utime.Nano() - before.Stime.Nano()
	return float64(used) / float64(time.Since(start))
}
