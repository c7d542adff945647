/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head

import (
	"cmp"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
)

// Defaults of [Options].
const (
	DefaultSegmentBytes    = 64 << 20
	DefaultMaxPending      = 250_000
	DefaultDuplicateWindow = time.Hour
)

var (
	// ErrLocked means that another process has opened the directory for writing.
	ErrLocked = errors.New("in use by another process")
	// ErrReadOnly is returned by the methods that a read-only head does not support.
	ErrReadOnly = errors.New("the head is open read-only")
	// ErrClosed is returned after [Head.Close].
	ErrClosed = errors.New("the head is closed")
)

// Options configures a [Head]. Only Dir is required.
type Options struct {
	// Dir is the directory of the head's files. A writer creates it.
	Dir string
	// ReadOnly reads the log as it is now, without modifying or locking anything, even if a writer is running. Only
	// Snapshot, ClosedSegments, Stats and Close work. If Dir does not exist, the error matches fs.ErrNotExist.
	ReadOnly bool
	// Syncer makes files durable, and defaults to fsync.Disk. bbolt syncs checkpoint.db itself, except with fsync.None.
	Syncer fsync.Syncer
	// SegmentBytes is the uncompressed size of rows at which a segment is closed.
	SegmentBytes int64
	// MaxPending bounds the number of pending events, each of which takes about 150 bytes of memory. Beyond it, the
	// oldest sixteenth of them become rows before their join timeout.
	MaxPending int
	// MaxCompletenessBytes bounds the memory of [Head.Completeness]. The default is a third of GOMEMLIMIT.
	MaxCompletenessBytes int64
	// Cache keeps the short columns that queries have read. The default is a cache with a budget of its own.
	Cache *membudget.Cache
	// DuplicateWindow is how long, at least, the ID of an event without a sequence number is remembered. The ID is
	// forgotten within twice that time. The value must be the same each time that a directory is opened.
	DuplicateWindow time.Duration
	// TeamBy is the metadata attribute that holds the team of an event. See table.Exchange.Team. Unnumbered events of
	// different teams or namespaces are never joined, and are never duplicates of each other.
	TeamBy string
	// FinalizeRow may modify a row before it is written: after a join or a join timeout.
	// It must not call the head.
	FinalizeRow func(*table.Exchange)
	// IsErased reports whether a tombstone matches a new event or row. If so, the exchange is dropped, but its events
	// count as received. It must not call the head.
	IsErased func(*table.Exchange) bool
	// OnCommit is called once for each new row after it is durable. Calls can be concurrent.
	OnCommit func(*table.Exchange)
	// OnCut is called when a segment that needs a flush has been closed. It must not block or call the head.
	OnCut func()
	// Now supplies the creation times of rows for [Stats], and the age of imported events.
	Now    func() time.Time
	Logger *zap.Logger
}

func (o *Options) applyDefaults() {
	o.SegmentBytes = cmp.Or(o.SegmentBytes, DefaultSegmentBytes)
	o.MaxPending = cmp.Or(o.MaxPending, DefaultMaxPending)
	o.DuplicateWindow = cmp.Or(o.DuplicateWindow, DefaultDuplicateWindow)
	o.MaxCompletenessBytes = cmp.Or(o.MaxCompletenessBytes, debug.SetMemoryLimit(-1)/3)
	if o.Cache == nil {
		o.Cache = membudget.New(2*DefaultSegmentBytes, nil).NewCache(1)
	}
	if o.Syncer == nil {
		o.Syncer = fsync.Disk{}
	}
	if o.FinalizeRow == nil {
		o.FinalizeRow = func(*table.Exchange) {}
	}
	if o.IsErased == nil {
		o.IsErased = func(*table.Exchange) bool { return false }
	}
	if o.OnCommit == nil {
		o.OnCommit = func(*table.Exchange) {}
	}
	if o.OnCut == nil {
		o.OnCut = func() {}
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	o.Logger = cmp.Or(o.Logger, zap.NewNop())
}

// Head decides what becomes of each event until its row is flushed. It is safe for concurrent use, and starts no
// goroutines.
type Head struct {
	options *Options
	log     *wal

	// excessMu is held by the one append that enforces Options.MaxPending. Other appends skip that work.
	excessMu sync.Mutex
	// counters is protected by log.mu. The field Quarantined is not used here, because the quarantine has that count.
	counters Counters
}

// Open replays the log in a directory. If another process writes to it, the error matches [ErrLocked].
func Open(options Options) (*Head, error) {
	options.applyDefaults()
	log, err := openWAL(&options)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", options.Dir, err)
	}
	return &Head{options: &options, log: log}, nil
}

// Close closes the files. Unflushed rows and pending events are kept in the directory, and snapshots remain valid.
// Further calls do nothing.
func (h *Head) Close() error {
	return h.log.close()
}

// MayContain reports whether the log's files may contain a row or an event of a period. Unlike a [Snapshot], MayContain
// also covers the rows of a flushed segment, whose file is kept as long as its pending events need it. It does no I/O.
func (h *Head) MayContain(period table.TimeRange) (mayContain bool) {
	overlaps := func(s *segment) bool { return s.eventTimes != nil && s.eventTimes.Overlaps(period) }
	h.log.view(func() { mayContain = slices.ContainsFunc(h.log.segments, overlaps) })
	return mayContain
}

// Stats describes the content of the head.
type Stats struct {
	// DiskBytes is the size of all files, except those in quarantine.
	DiskBytes     int64
	UnflushedRows int
	PendingEvents int
	// OldestUnflushed is when the oldest unflushed row was created, or zero if all rows are flushed.
	OldestUnflushed time.Time
	Counters
}

// Counters are the totals since [Open].
type Counters struct {
	// Duplicates counts the events that had been stored before.
	Duplicates uint64
	// ErasedEvents counts the events that were dropped because their exchange had been erased.
	ErasedEvents uint64
	// EarlyExpiries counts the pending events that became rows because of Options.MaxPending.
	EarlyExpiries uint64
	// Quarantined counts the runs of corrupt bytes that were quarantined.
	Quarantined uint64
}

// Stats returns the current statistics. It does no I/O.
func (h *Head) Stats() (stats Stats) {
	h.log.view(func() {
		stats = h.log.stats()
		stats.Counters = h.counters
		stats.Quarantined = h.log.quarantine.count
	})
	return stats
}
