/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agenttest

import (
	"testing"
	"time"
)

const (
	defaultTimeout = 5 * time.Minute
	// wallClockTimeout bounds a wait however busy the machine is.
	wallClockTimeout = 10 * time.Minute

	minPollInterval = time.Millisecond
	maxPollInterval = 10 * time.Millisecond
)

// Eventually polls condition until it returns true, and fails the test after five minutes. The timeout only stops a
// hung test; it is not a timing assertion. description states the condition, for the failure message.
func Eventually(t testing.TB, description string, condition func() bool) {
	t.Helper()
	EventuallyWithin(t, defaultTimeout, description, condition)
}

// EventuallyWithin is like Eventually with a custom timeout.
//
// Only the sleeps between polls count towards the timeout, each for at most twice its intended length. On an overloaded
// machine the agent is starved of CPU just like the test, so time spent waiting for the CPU is not counted. Regardless
// of timeout, the wait fails after ten minutes of wall-clock time.
func EventuallyWithin(t testing.TB, timeout time.Duration, description string, condition func() bool) {
	t.Helper()
	deadline := time.Now().Add(wallClockTimeout)
	interval := minPollInterval
	var elapsed time.Duration

	for !condition() {
		sleepStart := time.Now()
		if elapsed > timeout || sleepStart.After(deadline) {
			t.Fatalf("condition not met within %s: %s", timeout, description)
		}

		time.Sleep(interval)
		elapsed += min(time.Since(sleepStart), 2*interval)
		interval = min(2*interval, maxPollInterval)
	}
}
