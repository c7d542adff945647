/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
)

const (
	// Above crowdedBacklog, large bodies are shortened, and evictable events drop their bodies or are evicted.
	crowdedBacklog = 0.7
	// spoolEvictionBacklog is higher, because it takes time to load and rewrite the events that drop their bodies.
	spoolEvictionBacklog = 0.75
	// backlogMargin is how far below a threshold the backlog is brought, because each search reads all events.
	backlogMargin = 0.02
	// maxReducibleBacklog is the backlog up to which shedding waits for bodies to be dropped.
	maxReducibleBacklog = 0.9

	// isolatedFailuresToEvict is high enough that a sink which flaps evicts nothing.
	isolatedFailuresToEvict = 3
	// maxFailingAge is how long an evictable event waits if there is room. It is checked every ageCheckInterval.
	maxFailingAge    = 24 * time.Hour
	ageCheckInterval = time.Minute

	// evictionDelay is how long the sink and the spool get to take the events that exceed a lowered memory limit.
	evictionDelay = 3 * time.Second
)

// isEvictable reports whether events with this past keep failing while the sink accepts others. In an outage, none does.
func (s *scheduler) isEvictable(key laneKey, past retries) bool {
	q := &s.sinkQueue
	return max(past.isolatedFailures, q.lane(key).isolatedFailures) >= isolatedFailuresToEvict && !q.isDown()
}

// evictableLists returns the lists that can hold an evictable event. A full buffer is searched at each tick, under the
// lock that requests take, so an outage or a slow sink must leave next to nothing to search.
func (s *scheduler) evictableLists() (lists entryLists) {
	q := &s.sinkQueue
	for _, l := range q.lanes {
		if s.isEvictable(l.key, retries{}) {
			lists = append(lists, l.lists()...)
		} else if !q.isDown() {
			lists = append(lists, &l.retryEntries)
		}
	}
	return lists
}

// evict gives up on the oldest evictable events, if the memory or the spool is crowded, or they are too old.
func (s *scheduler) evict(now time.Time) {
	lists := s.evictableLists()
	isEvictable := func(e *entry) bool { return s.isEvictable(e.laneKey(), e.retries) }
	evicted := s.removeExcess(lists, crowdedBacklog, spoolEvictionBacklog, isEvictable)
	if now.Sub(s.ageCheckedAt) >= ageCheckInterval {
		s.ageCheckedAt = now
		isTooOld := func(e *entry) bool { return e.age(now) >= maxFailingAge && isEvictable(e) }
		evicted = append(evicted, lists.removeMatching(isTooOld)...)
	}
	for _, e := range evicted {
		s.giveUp(now, e, event.LostRetries)
	}
}

// removeExcess removes the oldest matching events, as many as the memory and the spool need to get below their maximum
// backlogs. Dead letters are about to free their share.
func (s *scheduler) removeExcess(lists entryLists, maxMemory, maxSpool float64, matches func(*entry) bool) []*entry {
	var memoryBytes, spoolBytes int64
	if s.limiter.Backlog() > maxMemory {
		memoryBytes = s.limiter.UndeliveredAbove(maxMemory - backlogMargin)
	}
	if backlog := s.spoolBacklog(); backlog > maxSpool {
		spoolBytes = int64((backlog - maxSpool + backlogMargin) * float64(s.stats.SpoolLimit))
	}
	for e := range s.deadLetterQueue.lists().all() {
		if e.isOnlyInMemory() {
			memoryBytes -= e.reservation.Bytes()
		} else {
			spoolBytes -= e.reservation.Bytes()
		}
	}
	removed := lists.removeOldest(memoryBytes, func(e *entry) bool { return e.isOnlyInMemory() && matches(e) })
	isLoaded := func(e *entry) bool { return !e.restoredAt.IsZero() && matches(e) }
	return append(removed, lists.removeOldest(spoolBytes, isLoaded)...)
}

func (s *scheduler) spoolBacklog() float64 {
	return float64(s.spoolStats.Bytes-s.spoolStats.RefusedBytes) / float64(max(s.stats.SpoolLimit, 1))
}

// backlog implements Sender.Backlog.
func (s *scheduler) backlog() float64 {
	backlog := memory.FullBacklog
	if s.limiter.Backlog() <= memory.FullBacklog || !s.evictRefused() {
		backlog = s.limiter.Backlog()
	}
	backlog = max(backlog, s.spoolBacklog())
	if backlog > memory.FullBacklog && backlog <= maxReducibleBacklog && s.hasSpareBodies() {
		return memory.FullBacklog
	}
	return backlog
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
