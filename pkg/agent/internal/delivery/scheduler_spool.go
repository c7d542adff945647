/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/spool"
)

func (s *scheduler) planSpill(now time.Time, limits spillLimits) *spillPlanner {
	return &spillPlanner{
		spillLimits: limits, now: now, spool: &s.spool, isClosed: s.isClosed, isSinkDown: s.queues.sink.isDown(),
	}
}

// startSpill removes a batch of events for the spool, which all belong to one segment group. The caller must pass the
// batch to finishSpill. needsSpace is true if there is no batch because the spool is too full for an overdue event that
// the sink has not denied.
//
// Events are spilled if any has waited for spillAge, if memory is low, or at shutdown. Otherwise the batch is empty.
func (s *scheduler) startSpill(now time.Time, limits spillLimits) (batch []*entry, needsSpace bool) {
	planner, lists := s.planSpill(now, limits), s.queues.sink.lists()
	if batch = planner.takeBatch(lists); len(batch) > 0 {
		return batch, false
	}
	if lists.containsMatching(planner.isOverdue) {
		return nil, true
	}
	return planner.takeBatch(s.queues.deniedLists()), false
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
	key := batch[0].groupKey()
	if s.queues.sink.policy.isUnlimited {
		key.progress.retries.failureCount = min(key.progress.retries.failureCount, maxSpooledFailures)
	}
	s.spool.addSegment(key, stored)
}

// startSave returns overdue events that cannot leave the memory, because they are in flight or are dead letters. They
// are only copied to the spool. The caller must pass them to finishSave.
func (s *scheduler) startSave(now time.Time, limits spillLimits) []*entry {
	batch := s.planSpill(now, limits).selectToSave(s.inFlight.and(&s.queues.deadLetter))
	for _, e := range batch {
		e.isBeingSaved = true
	}
	return batch
}

// finishSave treats the events of a batch as loaded from segment, which is nil if the write has failed.
func (s *scheduler) finishSave(batch []*entry, segment *spool.Segment, spoolStats spool.Stats) {
	s.updateSpoolStats(spoolStats)
	for _, e := range batch {
		e.isBeingSaved = false
		if segment != nil {
			s.spool.addSaved(e, segment)
		}
	}
}

// chooseSegment returns the segment to load next.
func (s *scheduler) chooseSegment(now time.Time) (choice restoreChoice, ok bool) {
	if s.isClosed {
		return choice, false
	}
	return s.restores.chooseSegment(now)
}

// restore takes ownership of an event that was loaded from the chosen segment.
func (s *scheduler) restore(now time.Time, e *entry, choice restoreChoice) {
	e.progress, e.failedAt, e.notBefore = choice.group.key.progress, choice.failedAt, s.restores.notBefore(choice)
	e.enqueuedAt, e.deniedAt = now, choice.RefusedAt()
	s.spool.addRestored(now, e, choice)
	s.putBack(e)
}

func (s *scheduler) updateSpoolStats(spoolStats spool.Stats) {
	s.spool.stats = spoolStats
	if spoolStats.Lost > 0 {
		s.stats.Lost[event.LostSpool] = spoolStats.Lost
	}
}
