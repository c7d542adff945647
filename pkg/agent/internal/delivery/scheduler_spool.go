/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/internal/spool"
)

// startSpill removes a batch of events for the spool, which all belong on one shelf. The caller must pass the batch to
// finishSpill.
//
// Events are spilled if any has waited for spillAge, if memory is low, or at shutdown. Otherwise the batch is empty.
func (s *scheduler) startSpill(now time.Time, limits spillLimits) []*entry {
	batch := s.takeBatch(now, s.sinkQueue.lists(), limits)
	if len(batch) > 0 || s.needsSpool(now) {
		return batch
	}
	return s.takeBatch(now, s.deniedLists(), limits)
}

// finishSpill releases a batch that was written to segment, or requeues it if the write failed and segment is nil.
func (s *scheduler) finishSpill(batch []*entry, segment *spool.Segment, spoolStats spool.Stats) {
	s.updateSpoolStats(spoolStats)
	if segment == nil {
		for _, e := range batch {
			s.putBack(e)
		}
		return
	}

	stored := storedSegment{Segment: segment, eventCount: uint64(len(batch))}
	for _, e := range batch {
		stored.failedAt, stored.createdAt = later(stored.failedAt, e.failedAt), later(stored.createdAt, e.createdAt)
		s.release(e)
	}
	s.addSegment(batch[0].groupKey(), stored)
}

// startSave returns overdue events that cannot leave the memory, because they are in flight or are dead letters. They
// are only copied to the spool. The caller must pass them to finishSave.
func (s *scheduler) startSave(now time.Time, limits spillLimits) (batch []*entry) {
	for _, e := range s.inFlightAnd(&s.deadLetterQueue) {
		isOverdue := e.isOnlyInMemory() && (s.isClosed || e.age(now) >= spillAge)
		fits := e.diskBytes() <= limits.maxDiskBytes && limits.maxMemoryBytes > 0 && len(batch) < maxSpillEvents
		if isOverdue && fits {
			e.isBeingSaved, batch = true, append(batch, e)
			limits.maxDiskBytes -= e.diskBytes()
			limits.maxMemoryBytes -= e.reservation.Bytes()
		}
	}
	return batch
}

// finishSave makes the events of a batch count as loaded from segment, which is nil if the write has failed.
func (s *scheduler) finishSave(batch []*entry, segment *spool.Segment, spoolStats spool.Stats) {
	s.updateSpoolStats(spoolStats)
	for _, e := range batch {
		e.isBeingSaved = false
		switch {
		case segment == nil:
		case e.state == stateReleased:
			s.pendingAcks = append(s.pendingAcks, segment)
		default:
			e.segment, e.needsRewrite = segment, true
			s.restoredCount++
		}
	}
}

// restore takes ownership of an event that was loaded from the chosen segment.
func (s *scheduler) restore(now time.Time, e *entry, choice restoreChoice) {
	key := choice.segmentGroup.key
	e.segment, e.restoredAt, e.readAhead = choice.Segment, now, key.readAheadKey()
	e.progress, e.failedAt, e.notBefore = key.progress, choice.failedAt, s.notBefore(choice)
	e.enqueuedAt, e.deniedAt = now, choice.RefusedAt()
	s.track(e)
	e.readAheadBytes = e.reservation.Bytes()
	s.restoredCount++
	s.restoredBytes[e.readAhead] += e.readAheadBytes
	s.putBack(e)
}
