/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head

import (
	"math"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

func (h *Head) openSegment() *segment {
	if len(h.segments) == 0 {
		return nil
	}
	return h.segments[len(h.segments)-1]
}

func (h *Head) closedSegments() []*segment {
	return h.segments[:max(len(h.segments)-1, 0)]
}

// apply updates the state in memory with a record that was just written or is being replayed.
func (h *Head) apply(s *segment, r *record, offset int64, sizes sectionSizes) error {
	switch r.kind {
	case recordPending:
		h.removePending(r.key)
		h.pending[r.key] = pendingEvent{location: s.locate(r, offset, sizes), time: r.time, receivedAt: r.storedAt}
		s.pendingBytes += sizes.recordBytes()
	case recordRow:
		h.removePending(r.key)
		s.addRow(r, s.locate(r, offset, sizes))
	case recordErasure:
		if r.columns != 0 {
			// An erasure has no columns. Before the first release, version 1 used this kind for a row that replaces another.
			return unreleasedFormatError(s.fileName())
		}
		if r.replaces > 0 {
			s.removeRow(r.replaces)
		} else {
			h.removePending(r.key)
		}
		s.hasErasure = true
		s.addNote(r, offset, sizes)
	case recordDiscard:
		for _, target := range h.segments {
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
	if h.ledger == nil || s.number <= h.ledger.lastSegment {
		return nil
	}
	if change, isChange := r.tombstoneChange(); isChange {
		h.ledger.tombstones.overlay[string(r.key[:])] = change
	}
	if r.receipt == nil {
		return nil
	}
	return h.ledger.add(r.receipt)
}

func (h *Head) oldestEvent() table.Timestamp {
	oldest := table.Timestamp(math.MaxInt64)
	for _, event := range h.pending {
		oldest = min(oldest, event.time)
	}
	for _, s := range h.segments {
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
