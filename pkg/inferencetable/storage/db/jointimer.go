/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/internal/head"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// waitRecord measures how long pending events have waited for their join. Elapsed is the server's running time from
// Since on, summed across restarts. So events that arrived before Since have waited at least Elapsed.
type waitRecord struct {
	Since   time.Time     `json:"since"`
	Elapsed time.Duration `json:"nanoseconds"`
}

// advance adds elapsed to the recorded running time. If the record is empty, or has already reached window (the join
// timeout), advance instead returns a new record that starts at now.
func (r waitRecord) advance(now time.Time, elapsed, window time.Duration) waitRecord {
	if r.Since.IsZero() || r.Elapsed >= window {
		return waitRecord{Since: now.Round(0).UTC()}
	}
	return waitRecord{Since: r.Since, Elapsed: r.Elapsed + elapsed}
}

// joinTimer enforces the join timeout and the duplicate window. Calls of its methods must not be concurrent.
type joinTimer struct {
	options *Options
	head    *head.Head
	clock   *clockGuard

	// clockSavedAt is when tick last saved clock.json.
	clockSavedAt time.Time
}

func (t *joinTimer) run(ctx context.Context) {
	start := time.Now()
	interval := min(backgroundInterval, t.options.FlushInterval, t.options.JoinWindow)
	repeat(ctx, t.options.Logger, interval, "failed to expire pending events", func(context.Context) error {
		return t.tick(time.Since(start))
	})
}

// tick reads the clock, makes rows of the pending events that have timed out, and forgets old event IDs.
func (t *joinTimer) tick(uptime time.Duration) error {
	now := t.options.Now()
	if err := checkPlausible(now); err != nil {
		return err
	}
	previous := t.clock.observe(now, uptime, t.options.JoinWindow)

	var errs []error
	// Save the clock reading only now and then, because tick can run many times a second.
	if now.Round(0).Sub(t.clockSavedAt).Abs() >= backgroundInterval/2 {
		t.clockSavedAt = now
		if err := t.clock.save(); err != nil {
			errs = append(errs, fmt.Errorf("save the clock reading: %w", err))
		}
	}
	if !previous.Reading.IsZero() {
		// Use the earlier of the last two clock readings, so that a single wrong reading cannot expire events too early.
		confirmed := slices.MinFunc([]time.Time{previous.Reading, now}, time.Time.Compare)
		before := overdueBefore(confirmed, uptime, t.options.JoinWindow, t.clock.snapshot().Wait)
		after := t.clock.current().latest().Add(table.MaxClockSkew)
		errs = append(errs, t.head.ExpirePending(before, after), t.head.ExpireDuplicates(confirmed))
	}
	return errors.Join(errs...)
}

// overdueBefore returns the arrival time before which pending events have reached the join timeout, window. Only
// running time counts, because no response can arrive during a downtime. However often the server restarts, an event
// times out after two windows of running time.
func overdueBefore(now time.Time, uptime, window time.Duration, wait waitRecord) time.Time {
	windowStart := now.Add(-window)
	switch {
	case uptime >= window:
		return windowStart
	case wait.Elapsed >= window:
		return slices.MinFunc([]time.Time{wait.Since, windowStart}, time.Time.Compare)
	default:
		return time.Time{}
	}
}
