/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	clockName = "clock.json"
	// clockFileBytes is the constant size of that file. It is less than a sector, so a write is not torn.
	clockFileBytes = 256

	// maxTrustedJump is the shortest retention, so no jump that is believed at once can expire the current day.
	maxTrustedJump = 24 * time.Hour
	// maxDoubt gives an operator time to correct a clock.
	maxDoubt = 7 * 24 * time.Hour
)

// clockRecord tells a wall clock that is wrong from time that has passed. A long downtime looks like a jump.
type clockRecord struct {
	// Reading is the last reading of the wall clock. It is zero before the first.
	Reading time.Time `json:"reading,omitzero"`
	// Trusted equals Reading, unless the clock is in doubt. It is zero until clockGuard.begin.
	Trusted time.Time `json:"trusted,omitzero"`
	// Doubt is how long the table has run with a clock that is in doubt.
	Doubt time.Duration `json:"doubt_nanoseconds,omitempty"`
	// Wait is kept by clockGuard.observe.
	Wait waitRecord `json:"wait,omitzero"`
}

// waitRecord adds up running time across restarts. Each event that arrived before Since has waited at least for Elapsed.
type waitRecord struct {
	Since   time.Time     `json:"since"`
	Elapsed time.Duration `json:"nanoseconds"`
}

// advance returns the record after a reading. It begins a new wait once the previous one has lasted for the window.
func (r waitRecord) advance(now time.Time, elapsed, window time.Duration) waitRecord {
	if r.Since.IsZero() || r.Elapsed >= window {
		return waitRecord{Since: now.Round(0).UTC()}
	}
	return waitRecord{Since: r.Since, Elapsed: r.Elapsed + elapsed}
}

// advance returns the record after a reading, and the running time since the one before. A clock that is more than
// maxTrustedJump away from the trusted time is in doubt, and the trusted time then advances by the running time alone.
// The doubt ends when the clock returns, or has lasted as long as the jump or maxDoubt.
func (r clockRecord) advance(now time.Time, elapsed time.Duration) clockRecord {
	// This drops the monotonic reading, which would hide a jump from the comparisons.
	now = now.Round(0).UTC()
	if r.Trusted.IsZero() {
		return clockRecord{Reading: now}
	}
	next := clockRecord{Reading: now, Trusted: r.Trusted.Add(elapsed), Doubt: r.Doubt + elapsed}
	if next.jump().Abs() <= maxTrustedJump || next.remainingDoubt() <= 0 {
		return clockRecord{Reading: now, Trusted: now}
	}
	return next
}

// jump returns how far the clock is ahead of the trusted time. It is negative if it is behind.
func (r clockRecord) jump() time.Duration {
	if r.Trusted.IsZero() {
		return 0
	}
	return r.Reading.Sub(r.Trusted)
}

// remainingDoubt returns the running time after which the clock will be believed.
func (r clockRecord) remainingDoubt() time.Duration {
	return min(r.jump().Abs(), maxDoubt) - r.Doubt
}

// safeDay returns the midnight that began the UTC day of the earliest time.
func (r clockRecord) safeDay() time.Time {
	return r.earliest().Truncate(24 * time.Hour)
}

// earliest returns the earlier of the clock and the trusted time.
func (r clockRecord) earliest() time.Time {
	return r.Reading.Add(-max(r.jump(), 0))
}

// latest returns the later of the clock and the trusted time.
func (r clockRecord) latest() time.Time {
	return r.Reading.Add(-min(r.jump(), 0))
}

// clockGuard keeps the clockRecord in memory and on disk. It reads no clock itself. It is safe for concurrent use.
type clockGuard struct {
	path   string
	syncer fsync.Syncer

	// saveMu is held while the file is written. Ingestion takes only mu, and so never waits for that.
	saveMu sync.Mutex
	mu     sync.Mutex
	record clockRecord
	// uptime is the uptime at the last reading.
	uptime time.Duration
}

// loadClockGuard continues from before the restart. Without a valid file it starts without a trusted time.
func loadClockGuard(dir string, syncer fsync.Syncer) *clockGuard {
	g := &clockGuard{path: filepath.Join(dir, clockName), syncer: syncer}
	content, err := os.ReadFile(g.path)
	if err != nil || json.Unmarshal(content, &g.record) != nil {
		g.record = clockRecord{}
	}
	return g
}

func (g *clockGuard) current() clockRecord {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.record
}

// begin sets the first trusted time.
func (g *clockGuard) begin(trusted time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.record.Trusted = trusted.Round(0).UTC()
}

// observe records a reading of the wall clock, and of a monotonic clock. It returns the record from before.
func (g *clockGuard) observe(now time.Time, uptime, joinWindow time.Duration) (previous clockRecord) {
	g.mu.Lock()
	defer g.mu.Unlock()
	previous = g.record
	elapsed := max(uptime-g.uptime, 0)
	g.record = previous.advance(now, elapsed)
	g.record.Wait = previous.Wait.advance(now, elapsed, joinWindow)
	g.uptime = uptime
	return previous
}

// save overwrites the file in place, which also works on a full volume. The time for which a volume was full would
// otherwise look like a jump, and hold back the retention that is to make room.
func (g *clockGuard) save() error {
	g.saveMu.Lock()
	defer g.saveMu.Unlock()
	content, err := json.Marshal(g.current())
	if err != nil {
		return err
	}
	file, err := os.OpenFile(g.path, os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(file, "%-*s\n", clockFileBytes-1, content)
	return errors.Join(err, g.syncer.SyncFile(file), file.Close(), g.syncer.SyncDir(filepath.Dir(g.path)))
}

// checkPlausible fails for the clock of a machine that has booted without a time.
func checkPlausible(now time.Time) error {
	if now.Before(table.MinPlausibleTime) {
		return fmt.Errorf("implausible system date %s: no files are written until the clock is set",
			now.Format(time.DateOnly))
	}
	return nil
}
