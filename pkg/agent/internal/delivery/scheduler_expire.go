/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"maps"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
)

// expire ends the waits that are over.
func (s *scheduler) expire(now time.Time) {
	s.detectHangs(now)
	s.expireDenials(now)
	s.expireOversized(now)
	s.expireFailing(now)
	s.advanceShutdown(now)
	s.followMemoryLimit(now)
	s.expireDeadLetters(now)
	maps.DeleteFunc(s.totals, func(_ eventClass, total *classTotal) bool { return total.bytes == 0 })
}

// expireDenials queues the refused events that are due.
func (s *scheduler) expireDenials(now time.Time) {
	if s.hasDeadLetterSink {
		// Events that were refused before the dead letter sink was added need not wait any longer.
		s.denials.finalBefore = now
	}
	for _, e := range s.denials.takeDue(now) {
		e.retries.hasFailed = false
		s.deniedQueue.push(e)
	}
}

// expireOversized gives up on the dead letter sink for the oversized events that have waited too long for it, or that
// hold too much memory while it fails.
func (s *scheduler) expireOversized(now time.Time) {
	var failedBytes int64
	isDown := s.deadLetterQueue.breaker.isTripped()
	expired := s.deadLetterQueue.lists().removeMatching(func(e *entry) bool {
		if !e.size.isOversized {
			return false
		}
		if isDown || e.retries.hasFailed {
			failedBytes += e.reservation.Bytes()
		}
		return failedBytes > s.limiter.Limit()/memory.OversizedDivisor || now.Sub(e.enqueuedAt) >= oversizedMaxAge
	})
	for _, e := range expired {
		s.stopRetrying(now, e, event.LostSize)
	}
}

// expireFailing gives up on the evictable events that are too old.
func (s *scheduler) expireFailing(now time.Time) {
	if now.Sub(s.ageCheckedAt) < ageCheckInterval || s.sinkQueue.isDown() {
		return
	}
	s.ageCheckedAt = now
	isTooOld := func(e *entry) bool { return e.age(now) >= maxFailingAge && s.isEvictable(e.eventType(), e.retries) }
	for _, e := range s.sinkQueue.lists().removeMatching(isTooOld) {
		s.stopRetrying(now, e, event.LostRetries)
	}
}

// advanceShutdown sends the events that a shutdown is about to lose without their bodies.
func (s *scheduler) advanceShutdown(now time.Time) {
	if !s.shutdown.hasLasted(now, shutdownFailoverDelay) {
		return
	}
	s.shutdown.staleCount = s.countStale(now)
	q, stats := &s.sinkQueue, s.snapshot(now)
	// A sink that is down, or is taking the backlog, does not need smaller events.
	isStalled := q.acceptedAt.After(s.shutdown.startedAt) && now.Sub(q.acceptedAt) >= 2*maxCooldown
	isOutOfTime := isStalled && s.shutdown.hasLasted(now, shutdownEndDelay)
	isNothingLeft := stats.PendingExcluded >= stats.Pending-stats.PendingReports
	if s.shutdown.isEnding = s.shutdown.isEnding || isOutOfTime || isNothingLeft; !s.shutdown.isEnding {
		return
	}
	dropsBody := func(e *entry) bool { return s.mayDropBodyAtShutdown(e) && s.hasNoFailover(e) }
	for _, e := range q.lists().removeMatching(dropsBody) {
		e.size.reduceTo, e.size.isUndeliverable = formBare, true
		q.push(e)
	}
	isFailedDeadLetter := func(e *entry) bool {
		mayPassSink := s.mayDropBodyAtShutdown(e) || (e.isNewToSink && e.retries.hasFailed)
		return e.state == stateDeadLetter && mayPassSink
	}
	for _, e := range s.deadLetterQueue.lists().removeMatching(isFailedDeadLetter) {
		s.stopRetrying(now, e, event.LostShutdown)
	}
}

// followMemoryLimit adapts to a memory limit that has changed. If more memory stays reserved than a lower limit allows,
// it loses queued events, oldest first. Keeping them could get the sidecar killed, which would fail requests too.
func (s *scheduler) followMemoryLimit(now time.Time) {
	for _, q := range s.queues() {
		q.breaker.concurrency.maxLimit = s.affordableConcurrency()
	}
	if s.limiter.Committed() <= s.limiter.Limit() {
		s.withinLimitAt = now
	}
	if now.Sub(s.withinLimitAt) < evictionDelay {
		return
	}
	for _, e := range s.allLists().removeOldest(s.limiter.UndeliveredAbove(1), (*entry).isOnlyInMemory) {
		s.markLost(e, event.LostMemory)
	}
}

// expireDeadLetters gives up on the dead letters that have waited for the maximum age while their sink is down. A
// failover does not wait for such a sink.
func (s *scheduler) expireDeadLetters(now time.Time) {
	q := &s.deadLetterQueue
	isExpired := func(e *entry) bool { return e.state == stateDeadLetter && now.Sub(e.enqueuedAt) >= q.policy.maxAge }
	for _, tq := range q.typeQueues {
		if !s.mayTryDeadLetterSink(now, tq.key) {
			for _, e := range tq.lists().removeMatching(func(e *entry) bool { return e.state == stateFailover }) {
				s.putBack(e)
			}
		}
		if q.downSince(tq).IsZero() {
			continue
		}
		for _, e := range tq.lists().removeMatching(isExpired) {
			s.stopRetrying(now, e, event.LostRetries)
		}
	}
}
