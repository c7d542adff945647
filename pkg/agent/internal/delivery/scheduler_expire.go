/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
)

// expire ends the waits that are over.
func (s *scheduler) expire(now time.Time) {
	s.queues.setHangsTooMuch(s.inFlight.detectHangs(now))
	s.queueDueDenied(now)
	for _, e := range s.sizes.takeExpired(now, &s.queues.deadLetter) {
		s.stopRetrying(now, e, event.LostSize)
	}
	for _, e := range s.queues.takeTooOld(now) {
		s.stopRetrying(now, e, event.LostRetries)
	}
	s.advanceShutdown(now)

	// The memory limit may have changed.
	s.queues.setMaxConcurrency(s.inFlight.affordableConcurrency())
	for _, e := range s.overload.takeAboveLimit(now) {
		s.markLost(e, event.LostMemory)
	}

	s.expireDeadLetters(now)
	s.totals.dropEmptyClasses()
}

// queueDueDenied queues the denied events that are due for their final attempt, or for a probe.
func (s *scheduler) queueDueDenied(now time.Time) {
	denials := &s.queues.denials
	if s.queues.hasDeadLetterSink {
		// Events that were denied before the dead letter sink was added need not wait any longer.
		denials.finalBefore = now
	}
	queueAs := func(e *entry, next state) {
		e.retries.hasFailed = false
		s.totals.setState(e, next)
		s.queues.denied.push(e)
	}
	for _, e := range denials.takeFinal(now) {
		queueAs(e, stateFinalAttempt)
	}
	if e := denials.takeProbe(now); e != nil {
		queueAs(e, stateDenied)
	}
}

// advanceShutdown sends the events that a shutdown is about to lose without their bodies.
func (s *scheduler) advanceShutdown(now time.Time) {
	if !s.shutdown.hasLasted(now, shutdownFailoverDelay) {
		return
	}
	sink := &s.queues.sink
	s.shutdown.staleCount = countStale(now, &s.queues, &s.inFlight, &s.spool)
	if !s.shutdown.checkEnding(now, sink.acceptedAt, s.snapshot(now)) {
		return
	}
	dropsBody := func(e *entry) bool { return s.shutdown.mayDropBody(e) && s.queues.hasNoFailover(e) }
	for _, e := range sink.lists().removeMatching(dropsBody) {
		e.size.reduceTo, e.size.isUndeliverable = formBare, true
		sink.push(e)
	}
	for _, e := range s.queues.deadLetter.lists().removeMatching(s.shutdown.returnsToSink) {
		s.stopRetrying(now, e, event.LostShutdown)
	}
}

// expireDeadLetters stops retrying the dead letters that have waited for the maximum age while their sink is down. A
// failover does not wait for a sink that is down.
func (s *scheduler) expireDeadLetters(now time.Time) {
	q := &s.queues.deadLetter
	isExpired := func(e *entry) bool { return e.state == stateDeadLetter && now.Sub(e.enqueuedAt) >= q.policy.maxAge }
	for _, tq := range q.typeQueues {
		if !s.queues.mayTryDeadLetterSink(now, tq.key) {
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
