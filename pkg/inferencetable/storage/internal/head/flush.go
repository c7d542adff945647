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
	return h.log.update(func() error {
		if err := h.log.cut(); err != nil {
			return err
		}
		return h.log.compact()
	})
}

// ClosedSegments returns the IDs of the segments that await a flush, oldest first. [Head.Snapshot] returns their rows.
func (h *Head) ClosedSegments() (ids []uuid.UUID) {
	h.log.view(func() {
		for _, s := range h.log.closedSegments() {
			if s.needsFlush() {
				ids = append(ids, s.flushID())
			}
		}
	})
	return ids
}

// RemoveSegment durably removes the rows of a closed segment from the head. Call it once they are durable elsewhere.
// It does not fail for a segment that was removed before.
func (h *Head) RemoveSegment(id uuid.UUID) error {
	err := h.log.update(func() error {
		i := slices.IndexFunc(h.log.segments, func(s *segment) bool { return block.IsSameSegment(s.id, id) })
		if i == len(h.log.segments)-1 {
			return table.Invalidf("it is still open")
		}
		if i >= 0 {
			if err := h.log.markFlushed(h.log.segments[i]); err != nil {
				return err
			}
		}
		return h.log.compact()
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
	var oldest table.Timestamp
	h.log.view(func() { oldest = h.log.oldestEvent() })
	return min(oldest, table.NewTimestamp(now)).Time(), oldest == math.MaxInt64
}
