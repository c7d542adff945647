/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head

import (
	"fmt"
	"math"
	"slices"
	"time"
	"uuid"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// CutSegment closes the open segment, unless it is empty, and starts a new one. A closed segment that holds only
// pending events needs no flush.
func (h *Head) CutSegment() error {
	return h.update(func() error {
		if err := h.cut(); err != nil {
			return err
		}
		return h.compact()
	})
}

// ClosedSegments returns the IDs of the segments that await a flush, oldest first. [Head.Snapshot] returns their rows.
func (h *Head) ClosedSegments() []uuid.UUID {
	h.mu.Lock()
	defer h.mu.Unlock()

	var ids []uuid.UUID
	for _, s := range h.closedSegments() {
		if s.needsFlush() {
			ids = append(ids, s.flushID())
		}
	}
	return ids
}

// RemoveSegment durably removes the rows of a closed segment from the head. Call it once they are durable elsewhere.
// It does not fail for a segment that was removed before.
func (h *Head) RemoveSegment(id uuid.UUID) error {
	err := h.update(func() error {
		index := slices.IndexFunc(h.segments, func(s *segment) bool { return block.IsSameSegment(s.id, id) })
		if index == len(h.segments)-1 {
			return table.Invalidf("it is still open")
		}
		if index >= 0 {
			if err := h.markFlushed(h.segments[index]); err != nil {
				return err
			}
		}
		return h.compact()
	})
	if err != nil {
		return fmt.Errorf("remove segment %s: %w", id, err)
	}
	return nil
}

// FlushWatermark returns the time of the oldest event that the head has not flushed, including pending events and
// reports, or now if that is earlier. All older events that this head has received are in the bucket. isEmpty says
// that the head holds no event.
func (h *Head) FlushWatermark(now time.Time) (_ time.Time, isEmpty bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	oldest := h.oldestEvent()
	return min(oldest, table.NewTimestamp(now)).Time(), oldest == math.MaxInt64
}
