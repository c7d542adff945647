/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"slices"
	"time"
)

const (
	// isolatedFailuresToEvict is high enough that a sink which flaps evicts nothing.
	isolatedFailuresToEvict = 3
	// maxFailingAge is how long an evictable event waits if there is room. It is checked every ageCheckInterval.
	maxFailingAge    = 24 * time.Hour
	ageCheckInterval = time.Minute

	// evictionDelay is how long the sink and the spool get to take the events that exceed a lowered memory limit.
	evictionDelay = 3 * time.Second
)

func (s *scheduler) queues() [3]*queue {
	return [...]*queue{&s.sinkQueue, &s.deadLetterQueue, &s.deniedQueue}
}

func (s *scheduler) queueFor(e *entry) *queue {
	switch {
	case e.goesToDeadLetterSink():
		return &s.deadLetterQueue
	case e.state == stateDenied, e.state == stateFinalAttempt:
		return &s.deniedQueue
	default:
		return &s.sinkQueue
	}
}

// allLists returns every list in which events wait.
func (s *scheduler) allLists() entryLists {
	return slices.Concat(s.deniedLists(), s.sinkQueue.lists(), s.deadLetterQueue.lists())
}

// deniedLists returns the lists in which refused events wait.
func (s *scheduler) deniedLists() entryLists {
	return append(entryLists{&s.denials.entries}, s.deniedQueue.lists()...)
}

// isEvictable reports whether events with this past keep failing while the sink accepts others. In an outage, none does.
func (s *scheduler) isEvictable(key eventType, past retries) bool {
	q := &s.sinkQueue
	return max(past.isolatedFailures, q.typeQueue(key).isolatedFailures) >= isolatedFailuresToEvict && !q.isDown()
}

// mayTryDeadLetterSink reports whether there is a dead letter sink that takes such events, or is due for a probe.
func (s *scheduler) mayTryDeadLetterSink(now time.Time, key eventType) bool {
	if !s.hasDeadLetterSink || !s.deadLetterQueue.breaker.allowsAttempt(now) {
		return false
	}
	tq := s.deadLetterQueue.typeQueue(key)
	hangs := tq.hangingCount > 0 && now.Sub(tq.lastHangAt) >= failoverPatience
	return !hangs && (!tq.isFailing() || !now.Before(tq.nextProbeAt))
}

// hasNoFailover reports whether there is no dead letter sink, or it fails e.
func (s *scheduler) hasNoFailover(e *entry) bool {
	q := &s.deadLetterQueue
	return !s.hasDeadLetterSink || !e.failoverAt.IsZero() || !q.downSince(q.typeQueue(e.eventType())).IsZero()
}
