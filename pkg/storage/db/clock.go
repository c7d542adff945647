/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"fmt"
	"sync"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

// steadyAfter is how long the clock has to show a date before data is deleted because of it.
const steadyAfter = time.Hour

// clockGuard protects the table from a wall clock that is wrong for a moment, as it can be after a boot. It does no I/O
// and reads no clock itself. It is safe for concurrent use.
type clockGuard struct {
	mu sync.Mutex
	// previous is the last reading, or zero.
	previous time.Time
	// latest is the highest reading. It goes back only once an earlier date is steady.
	latest time.Time
	// day is the UTC date of the confirmed time, and daySince the uptime at which it last changed.
	day      time.Time
	daySince time.Duration
	isSteady bool
}

// newClockGuard continues from a reading before the restart, which is zero for a new table.
func newClockGuard(previous time.Time) *clockGuard {
	return &clockGuard{previous: previous, latest: previous}
}

// observe records a reading of the wall clock, and of a monotonic clock. It returns the confirmed time, which is the
// earlier of the last two readings: one reading alone ends no wait. It returns false for a table's first reading.
func (g *clockGuard) observe(now time.Time, uptime time.Duration) (confirmed time.Time, isConfirmed bool) {
	g.mu.Lock()
	defer g.mu.Unlock()

	// This drops the monotonic reading, which would hide a jump from the comparisons.
	now = now.Round(0)
	confirmed = g.previous
	if now.Before(confirmed) {
		confirmed = now
	}
	g.previous = now

	if day := confirmed.UTC().Truncate(24 * time.Hour); !day.Equal(g.day) {
		g.day = day
		g.daySince = uptime
	}
	g.isSteady = !confirmed.IsZero() && uptime-g.daySince >= steadyAfter
	if now.After(g.latest) || g.isSteady {
		g.latest = now
	}
	return confirmed, !confirmed.IsZero()
}

// latestTime returns the highest reading that may still be right.
func (g *clockGuard) latestTime() time.Time {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.latest
}

// steadyDay returns the midnight that began the current UTC day, and whether the clock has shown it for steadyAfter.
func (g *clockGuard) steadyDay() (day time.Time, isSteady bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.day, g.isSteady
}

// checkPlausible fails for the clock of a machine that has booted without a time.
func checkPlausible(now time.Time) error {
	if now.Before(table.MinPlausibleTime) {
		return fmt.Errorf("implausible system date %s: no files are written until the clock is set",
			now.Format(time.DateOnly))
	}
	return nil
}
