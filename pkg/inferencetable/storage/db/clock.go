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

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	clockName = "clock.json"
	// clockFileBytes is the fixed size of clock.json. It is less than a disk sector, so a write is never torn.
	clockFileBytes = 256

	// maxTrustedJump is the largest clock jump that is believed at once. It is too short to expire the current day.
	maxTrustedJump = 24 * time.Hour
	// maxDoubt is the longest time for which retention ignores a clock jump. It gives an operator time to fix the clock.
	maxDoubt = 7 * 24 * time.Hour
)

// clockRecord keeps a wrong wall clock from expiring data. After a large jump, or a long downtime, retention ignores
// the wall clock for a while, and follows the trusted time instead.
type clockRecord struct {
	// Reading is the last reading of the wall clock, or zero if the clock has never been read.
	Reading time.Time `json:"reading,omitzero"`
	// Trusted normally equals Reading. After a jump of over a day, Trusted ignores the jump and advances by running time.
	// It is zero on a new volume, until clockGuard.begin sets it.
	Trusted time.Time `json:"trusted,omitzero"`
	// Doubt is how long the server has run since the wall clock jumped away from the trusted time.
	Doubt time.Duration `json:"doubt_nanoseconds,omitempty"`
}

// clockFile is the content of clock.json. Its two records are independent, and share a file to share an fsync.
type clockFile struct {
	clockRecord
	Wait waitRecord `json:"wait,omitzero"`
}

// advance returns the record after a new reading. elapsed is the running time since the previous reading. A clock more
// than maxTrustedJump from the trusted time is not believed, and the trusted time then advances only by elapsed. For
// example, a jump of three days is believed after three days of running, and a jump of a year after maxDoubt.
func (r clockRecord) advance(now time.Time, elapsed time.Duration) clockRecord {
	// Round(0) drops the monotonic clock reading, which would hide a jump of the wall clock from the comparisons.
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

// jump returns how far the clock is ahead of the trusted time. The result is negative if the clock is behind.
func (r clockRecord) jump() time.Duration {
	if r.Trusted.IsZero() {
		return 0
	}
	return r.Reading.Sub(r.Trusted)
}

// remainingDoubt returns how much longer the server must run before it accepts a wall clock that has jumped.
func (r clockRecord) remainingDoubt() time.Duration {
	return min(r.jump().Abs(), maxDoubt) - r.Doubt
}

// safeDay returns the UTC midnight from which retention counts. It uses the earlier of the clock and the trusted time.
func (r clockRecord) safeDay() time.Time {
	return r.earliest().Truncate(24 * time.Hour)
}

func (r clockRecord) earliest() time.Time {
	return r.Reading.Add(-max(r.jump(), 0))
}

func (r clockRecord) latest() time.Time {
	return r.Reading.Add(-min(r.jump(), 0))
}

// clockGuard keeps the clockFile in memory and on disk. It reads no clock itself. It is safe for concurrent use.
type clockGuard struct {
	path   string
	syncer fsync.Syncer

	// saveMu is held while clock.json is written. Ingestion takes only mu, and so never waits for the disk.
	saveMu sync.Mutex
	mu     sync.Mutex
	file   clockFile
	// uptime is the running time of the process at the last reading.
	uptime time.Duration
}

// loadClockGuard reads clock.json. If the file is missing or corrupt, the guard starts without a trusted time.
func loadClockGuard(dir string, syncer fsync.Syncer) *clockGuard {
	g := &clockGuard{path: filepath.Join(dir, clockName), syncer: syncer}
	content, err := os.ReadFile(g.path)
	if err != nil || json.Unmarshal(content, &g.file) != nil {
		g.file = clockFile{}
	}
	return g
}

func (g *clockGuard) current() clockRecord {
	return g.snapshot().clockRecord
}

func (g *clockGuard) snapshot() clockFile {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.file
}

// begin sets the first trusted time of a new volume, against which clock jumps are detected.
func (g *clockGuard) begin(trusted time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.file.Trusted = trusted.Round(0).UTC()
}

// observe records a reading of the wall clock and of the uptime. It returns the previous record.
func (g *clockGuard) observe(now time.Time, uptime, joinWindow time.Duration) (previous clockRecord) {
	g.mu.Lock()
	defer g.mu.Unlock()
	previous = g.file.clockRecord
	elapsed := max(uptime-g.uptime, 0)
	g.file = clockFile{clockRecord: previous.advance(now, elapsed), Wait: g.file.Wait.advance(now, elapsed, joinWindow)}
	g.uptime = uptime
	return previous
}

// save overwrites clock.json in place, which works even on a full volume. If saving failed there, the outdated reading
// would look like a clock jump after a restart. That would delay retention, which is needed to free space.
func (g *clockGuard) save() error {
	g.saveMu.Lock()
	defer g.saveMu.Unlock()
	content, err := json.Marshal(g.snapshot())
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

// checkPlausible fails if the clock was never set, as on a machine that booted in 1970.
func checkPlausible(now time.Time) error {
	if now.Before(table.MinPlausibleTime) {
		return fmt.Errorf("implausible system date %s: no files are written until the clock is set",
			now.Format(time.DateOnly))
	}
	return nil
}
