/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// removalsDir has DAY/PROCESS.json in the journal: the removalEntry values that one process has begun on a UTC day.
const removalsDir = "removals/"

// removalEntry describes an erasure, a run of retention, or the replacement of a volume. It has no values of a filter.
type removalEntry struct {
	Time   time.Time          `json:"time"`
	Cause  table.RemovalCause `json:"cause"`
	Reason string             `json:"reason,omitempty"`
	// Days are the sorted UTC days of the rows.
	Days []string `json:"days,omitempty"`
	// Outcome is nil unless an erasure has ended.
	Outcome *erasureOutcome `json:"outcome,omitempty"`
}

type erasureOutcome struct {
	Exchanges int `json:"exchanges"`
	Scores    int `json:"scores"`
	// IsComplete is false if the erasure has failed, or has named something that remains.
	IsComplete bool `json:"complete"`
}

// removalLog keeps the list of removals in the journal. It is safe for concurrent use.
type removalLog struct {
	journal objstore.Journal
	// process names the objects that this log writes.
	process string

	// mu guards the remaining fields and the entries, and is held during I/O.
	mu sync.Mutex
	// entries has the content of this process's objects, by name. unsaved has the names that the journal lacks.
	entries map[string][]*removalEntry
	unsaved map[string]bool
	// versions has the objects that days includes.
	versions map[string]string
	days     table.Removals
}

func newRemovalLog(journal objstore.Journal) *removalLog {
	return &removalLog{
		journal:  journal,
		process:  rand.Text(),
		entries:  make(map[string][]*removalEntry),
		unsaved:  make(map[string]bool),
		versions: make(map[string]string),
		days:     make(table.Removals),
	}
}

// update changes an entry, which it adds if it is new. On a full volume, and after an error, save has to write it.
func (l *removalLog) update(ctx context.Context, entry *removalEntry, change func()) error {
	l.mu.Lock()
	change()
	name := removalsDir + formatDay(entry.Time) + "/" + l.process + ".json"
	if !slices.Contains(l.entries[name], entry) {
		l.entries[name] = append(l.entries[name], entry)
	}
	l.unsaved[name] = true
	l.days[entry.Cause] = sortedUnion(l.days[entry.Cause], entry.Days)
	l.mu.Unlock()
	return ignoreFullVolume(l.save(ctx))
}

// addDays is update for more days. It does nothing if there are none.
func (l *removalLog) addDays(ctx context.Context, entry *removalEntry, days []string) error {
	if len(days) == 0 {
		return nil
	}
	return l.update(ctx, entry, func() { entry.Days = sortedUnion(entry.Days, days) })
}

func (l *removalLog) save(ctx context.Context) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for name := range l.unsaved {
		content, err := json.MarshalIndent(l.entries[name], "", "  ")
		if err == nil {
			err = l.journal.Put(ctx, name, append(content, '\n'))
		}
		if err != nil {
			return fmt.Errorf("write the list of removals to the journal: %w", err)
		}
		delete(l.unsaved, name)
	}
	return nil
}

// read returns the days of all entries. It downloads only the objects that have changed since the last call.
func (l *removalLog) read(ctx context.Context) (table.Removals, error) {
	objects, err := l.journal.List(ctx, removalsDir)
	if err != nil {
		return nil, fmt.Errorf("list the removals in the journal: %w", err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, object := range objects {
		if l.versions[object.Name] == object.Version {
			continue
		}
		var entries []removalEntry
		if err := getJSON(ctx, l.journal, object.Name, &entries); err != nil {
			return nil, err
		}
		for _, entry := range entries {
			l.days[entry.Cause] = sortedUnion(l.days[entry.Cause], entry.Days)
		}
		l.versions[object.Name] = object.Version
	}
	return l.knownLocked(), nil
}

// known is like read without I/O, and so lacks the entries of other processes since the last read.
func (l *removalLog) known() table.Removals {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.knownLocked()
}

func (l *removalLog) knownLocked() table.Removals {
	removals := maps.Clone(l.days)
	maps.DeleteFunc(removals, func(_ table.RemovalCause, days []string) bool { return len(days) == 0 })
	return removals
}

// getJSON leaves value as it is if the object does not exist.
func getJSON(ctx context.Context, journal objstore.Journal, name string, value any) error {
	content, err := journal.Get(ctx, name)
	if errors.Is(err, table.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	if err := json.Unmarshal(content, value); err != nil {
		return fmt.Errorf("%s/%s is corrupt: restore or delete it: %w", objstore.JournalName, name, err)
	}
	return nil
}

func formatDay(t time.Time) string {
	return t.UTC().Format(time.DateOnly)
}

// droppedRows counts the rows that the tombstones of other servers take from the head. It is safe for concurrent use.
type droppedRows struct {
	mu    sync.Mutex
	count int
	days  []string
}

func (d *droppedRows) add(times []table.Timestamp) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.count += len(times)
	for _, at := range times {
		if day := formatDay(at.Time()); !slices.Contains(d.days, day) {
			d.days = append(d.days, day)
		}
	}
}

// take returns what was added since its last call.
func (d *droppedRows) take() (count int, days []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	count, days = d.count, d.days
	d.count, d.days = 0, nil
	return count, days
}

// dayRecorder adds days to an entry of the removalLog.
type dayRecorder func(ctx context.Context, days []string) error

// recordRemovals records the days of the rows that are about to be removed, unless record is nil. It reads only the
// files that have no day.
func (record dayRecorder) recordRemovals(ctx context.Context, files *fileStore, removals []removal) error {
	if record == nil {
		return nil
	}
	days := make(map[string]bool)
	for _, r := range removals {
		if day, hasDay := r.file.name.Day(); hasDay {
			days[formatDay(day)] = true
			continue
		}
		opened, err := block.Open(ctx, files.bucket, r.file.object)
		if err == nil {
			err = opened.Scan(ctx, table.TimeColumn, r.rows, func(_ int, value table.Value) {
				days[formatDay(table.Timestamp(value.Int).Time())] = true
			})
			_ = opened.Close() // Nothing was written.
		}
		// The removal itself fails in the same way, and reports it.
		if err != nil && !concernsOneFile(err) {
			return err
		}
	}
	return record(ctx, slices.Collect(maps.Keys(days)))
}
