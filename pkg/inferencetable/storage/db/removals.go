/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// removalsDir is the journal's directory for the list of removals. DAY/PROCESS.json is an array of the removalEntry
// values that one process created on one UTC day.
const removalsDir = "removals/"

// removalEntry describes an erasure, a run of retention, or the replacement of a volume. It never stores a filter.
type removalEntry struct {
	journalHeader
	Time   time.Time          `json:"time"`
	Cause  table.RemovalCause `json:"cause"`
	Reason string             `json:"reason,omitempty"`
	// Days are the sorted UTC days of the removed rows.
	Days []string `json:"days,omitempty"`
	// Outcome is the result of an erasure. It is nil while the erasure runs, and for other kinds of removal.
	Outcome *erasureOutcome `json:"outcome,omitempty"`
}

type erasureOutcome struct {
	Exchanges int `json:"exchanges"`
	Scores    int `json:"scores"`
	// AllowedAnonymous lists the services whose rows without a user or session ID the operator allowed to stay.
	AllowedAnonymous   []string `json:"allowed_anonymous,omitempty"`
	AllowedMissingKeys []string `json:"allowed_missing_keys,omitempty"`
	AllowsLinked       bool     `json:"allowed_linked,omitempty"`
	// IsComplete is false if the erasure has failed, or has reported data that it could not remove.
	IsComplete bool `json:"complete"`
}

// removalLog keeps the list of removals in the journal. It is safe for concurrent use.
type removalLog struct {
	journal *journal
	// process is a random ID in the names of the objects that this process writes.
	process string
	// onForeignRemoval is called when read finds that another process has begun or finished a removal.
	onForeignRemoval func()

	// mu guards the remaining fields and the entries, and is held during I/O.
	mu sync.Mutex
	// entries holds the removals that this process has recorded, by the name of the journal object that stores them.
	entries map[string][]*removalEntry
	// unsaved names the journal objects whose entries have changed since their last successful write.
	unsaved map[string]bool
	// versions maps each journal object's name to the version that was last read. days holds the days on which rows were
	// removed, according to those objects and to the entries that this process has added.
	versions map[string]string
	days     table.Removals
}

func newRemovalLog(journal *journal) *removalLog {
	return &removalLog{
		journal:  journal,
		process:  rand.Text(),
		entries:  make(map[string][]*removalEntry),
		unsaved:  make(map[string]bool),
		versions: make(map[string]string),
		days:     make(table.Removals),

		onForeignRemoval: func() {},
	}
}

// update adds or changes an entry, and writes it to the journal. If that write fails, the next save repeats it.
func (l *removalLog) update(ctx context.Context, entry *removalEntry, change func()) error {
	l.mu.Lock()
	change()
	entry.journalHeader = currentHeader
	name := removalsDir + formatDay(entry.Time) + "/" + l.process + ".json"
	if !slices.Contains(l.entries[name], entry) {
		l.entries[name] = append(l.entries[name], entry)
	}
	l.unsaved[name] = true
	l.days[entry.Cause] = sortedUnion(l.days[entry.Cause], entry.Days)
	l.mu.Unlock()
	return ignoreFullVolume(l.save(ctx))
}

// addDays records further days on which a removal deletes rows. Without days, it writes nothing.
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
		if err := l.journal.putJSON(ctx, name, l.entries[name]); err != nil {
			return err
		}
		delete(l.unsaved, name)
	}
	return nil
}

// read returns the days of all removals. It downloads only the journal objects that have changed since the last call.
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
		if err := l.journal.getJSON(ctx, object.Name, &entries); err != nil {
			return nil, err
		}
		for _, entry := range entries {
			l.days[entry.Cause] = sortedUnion(l.days[entry.Cause], entry.Days)
		}
		l.versions[object.Name] = object.Version
		if _, isOwn := l.entries[object.Name]; !isOwn {
			l.onForeignRemoval()
		}
	}
	return l.knownLocked(), nil
}

// known returns the removals last read from the journal, and those that this process has added since. It does no I/O.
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

func formatDay(t time.Time) string {
	return t.UTC().Format(time.DateOnly)
}

// dayRecorder records in the journal the days on which a removal deletes rows.
type dayRecorder func(ctx context.Context, days []string) error

// recordTimes calls record with the distinct days of the given times. It does nothing if record is nil.
func (record dayRecorder) recordTimes(ctx context.Context, times []table.Timestamp) error {
	if record == nil {
		return nil
	}
	days := make(map[string]bool)
	for _, at := range times {
		days[formatDay(at.Time())] = true
	}
	return record(ctx, slices.Collect(maps.Keys(days)))
}

// recordRemovals records the days of the rows that are about to be removed, unless record is nil. It opens a file
// only if the file's name does not tell the day.
func (record dayRecorder) recordRemovals(ctx context.Context, files *fileStore, removals []removal) error {
	if record == nil {
		return nil
	}
	var times []table.Timestamp
	for _, r := range removals {
		if days := r.file.name.Days(); len(days) == 1 {
			times = append(times, table.NewTimestamp(days[0]))
			continue
		}
		opened, err := files.openFresh(ctx, r.file, someColumns)
		if err == nil {
			err = opened.Scan(ctx, table.TimeColumn, r.rows, func(_ int, value table.Value) {
				times = append(times, table.Timestamp(value.Int))
			})
			_ = opened.Close() // The file was only read, so an error loses nothing.
		}
		// An unreadable or changed file is skipped here, because the removal itself will report that file.
		if err != nil && !concernsOneFile(err) {
			return err
		}
	}
	return record.recordTimes(ctx, times)
}
