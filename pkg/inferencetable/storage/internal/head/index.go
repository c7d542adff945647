/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head

import (
	"fmt"
	"math"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// index is what a head knows about its log in memory. It equals the result of applying the log's records in order, so
// writing a record and replaying it call the same method, apply. It writes no file. wal.mu protects it.
type index struct {
	// segments is the log, oldest first. It is never empty, unless the head is read-only.
	segments []*segment
	pending  pendingEvents
	// ledger records which events have arrived, to find duplicates and gaps. It is nil if the head is read-only.
	ledger *ledger
}

func (x *index) openSegment() *segment {
	if len(x.segments) == 0 {
		return nil
	}
	return x.segments[len(x.segments)-1]
}

func (x *index) closedSegments() []*segment {
	return x.segments[:max(len(x.segments)-1, 0)]
}

// apply updates the index with a record that was just written or is being replayed.
func (x *index) apply(s *segment, r *record, offset int64, sizes sectionSizes) error {
	switch r.kind {
	case recordPending:
		x.pending.put(r.key, pendingEvent{location: s.locate(r, offset, sizes), time: r.time, receivedAt: r.storedAt})
	case recordRow:
		x.pending.remove(r.key)
		s.addRow(r, s.locate(r, offset, sizes))
	case recordErasure:
		if r.columns != 0 {
			// An erasure has no columns. Before the first release, version 1 used this kind for a row that replaces another.
			return unreleasedFormatError(s.fileName())
		}
		if r.replaces > 0 {
			s.removeRow(r.replaces)
		} else {
			x.pending.remove(r.key)
		}
		s.hasErasure = true
		s.addNote(r, offset, sizes)
	case recordDiscard:
		for _, target := range x.segments {
			if target.number == uint64(r.replaces) {
				target.discardRows(r.offsets)
			}
		}
		s.hasErasure = true
		s.addNote(r, offset, sizes)
	case recordReceipt, recordTombstone, recordTombstoneUsed:
		s.addNote(r, offset, sizes)
	}

	// Do not record an event's arrival again if the checkpoint already covers its segment. A replay would otherwise count
	// each reused sequence number twice.
	if x.ledger == nil || s.number <= x.ledger.lastSegment {
		return nil
	}
	if change, isChange := r.tombstoneChange(); isChange {
		x.ledger.tombstones.overlay[string(r.key[:])] = change
	}
	if r.receipt == nil {
		return nil
	}
	return x.ledger.add(r.receipt)
}

// rebuild discards the index, and builds it from newly opened segments. It returns the corrupt records, and the size of
// an interrupted write at the end of the log.
func (x *index) rebuild(segments []*segment) (found *corruption, tornBytes int64, err error) {
	releaseAll(x.segments)
	x.segments, x.pending = segments, newPendingEvents()
	if x.ledger != nil {
		x.ledger.resetOverlays()
	}
	found = &corruption{byKey: make(map[table.Digest]*corruptRecord)}
	for _, s := range segments {
		err := s.replay(found, func(r *record, offset int64, sizes sectionSizes) error {
			found.supersede(s, r)
			return x.apply(s, r, offset, sizes)
		})
		if err != nil {
			return nil, 0, fmt.Errorf("replay %s: %w", s.fileName(), err)
		}
		if s == x.openSegment() {
			tornBytes = s.dropTornTail()
		}
		s.durableSize = s.size
		if s.isFlushed {
			s.rows, s.notes = nil, nil
		}
	}
	return found, tornBytes, nil
}

// removeAt removes the row or the pending event at a location, and reports whether there was one.
func (x *index) removeAt(at location) (wasLive bool) {
	wasLive = at.segment().removeRow(at.offset)
	for key, event := range x.pending.all() {
		if event.location == at {
			x.pending.remove(key)
			wasLive = true
		}
	}
	return wasLive
}

// oldestEvent returns the time of the oldest event that is not flushed, or math.MaxInt64 if there is none.
func (x *index) oldestEvent() table.Timestamp {
	oldest := table.Timestamp(math.MaxInt64)
	for _, event := range x.pending.all() {
		oldest = min(oldest, event.time)
	}
	for _, s := range x.segments {
		if len(s.rows) > 0 {
			oldest = min(oldest, s.times.Min)
		}
		if len(s.notes) > 0 {
			oldest = min(oldest, s.firstNoteAt)
		}
	}
	return oldest
}

func releaseAll(segments []*segment) {
	for _, s := range segments {
		s.release()
	}
}

// stats returns the statistics without the counters.
func (x *index) stats() Stats {
	stats := Stats{PendingEvents: x.pending.count()}
	if x.ledger != nil {
		stats.DiskBytes = x.ledger.fileBytes
	}
	for _, s := range x.segments {
		stats.DiskBytes += s.size
		if len(s.rows) == 0 {
			continue
		}
		if stats.UnflushedRows == 0 {
			stats.OldestUnflushed = s.firstRowAt.Time()
		}
		stats.UnflushedRows += len(s.rows)
	}
	return stats
}
