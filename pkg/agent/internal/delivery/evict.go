/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"math"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
)

const (
	// Above crowdedBacklog, waiting events make room before any exchange has to be shed. They free the memory down to
	// relievedBacklog, because each search reads all events.
	crowdedBacklog  = 0.7
	relievedBacklog = 0.68
	// maxShortenedPerTick keeps the shortening of large bodies from delaying the timers.
	maxShortenedPerTick = 4

	// isolatedFailuresToEvict is how often an event or a lane must have failed after the sink accepted another event, before it
	// gives way. A sink that flaps does not get there.
	isolatedFailuresToEvict = 3
	// maxFailingAge is how long such an event waits if there is room. It is checked every ageCheckInterval.
	maxFailingAge    = 24 * time.Hour
	ageCheckInterval = time.Minute

	// evictionDelay is how long the sink and the spool get to take the events that exceed a lowered memory limit.
	evictionDelay = 3 * time.Second
)

// isEvictable reports whether events with this past keep failing while the sink accepts others. In an outage, none does:
// the events wait however old they are, and new exchanges are shed instead.
func (s *scheduler) isEvictable(key laneKey, past retries) bool {
	q := &s.sinkQueue
	isBlamed := past.isolatedFailures >= isolatedFailuresToEvict || q.lane(key).isolatedFailures >= isolatedFailuresToEvict
	return key.class == classCopied || (isBlamed && !q.isDown())
}

// evictableLists returns the lists that can hold an event that gives way. A full buffer is searched at each tick,
// under the lock that requests take, so an outage or a slow sink must leave next to nothing to search.
func (s *scheduler) evictableLists() entryLists {
	q := &s.sinkQueue
	lists := entryLists{&q.followUps}
	for _, l := range q.lanes {
		if s.isEvictable(l.key, retries{}) {
			lists = append(lists, l.lists()...)
		} else if !q.isDown() {
			lists = append(lists, &l.retryEntries)
		}
	}
	return lists
}

// largeLists is evictableLists for the events that may be shortened for room.
func (s *scheduler) largeLists() entryLists {
	lists := entryLists{&s.sinkQueue.followUps}
	for _, l := range s.sinkQueue.lanes {
		if l.key.class == classLarge {
			lists = append(lists, l.lists()...)
		}
	}
	return lists
}

// evict gives up on the oldest events that give way, if the memory or the spool is crowded, or they are too old.
func (s *scheduler) evict(now time.Time) {
	memoryBytes, spoolBytes := s.excessMemory(), s.excessSpool()
	checksAge := now.Sub(s.ageCheckedAt) >= ageCheckInterval
	if memoryBytes <= 0 && spoolBytes <= 0 && !checksAge {
		return
	}

	lists := s.evictableLists()
	if memoryBytes > 0 && s.largeLists().containsMatching(s.mayShortenForRoom) {
		memoryBytes = 0 // A body is the smaller loss.
	}
	isEvictable := func(e *entry) bool { return s.isEvictable(e.laneKey(), e.retries) }
	leaving := lists.removeOldest(memoryBytes, func(e *entry) bool { return e.isOnlyInMemory() && isEvictable(e) })
	leaving = append(leaving,
		lists.removeOldest(spoolBytes, func(e *entry) bool { return !e.isOnlyInMemory() && isEvictable(e) })...)
	if checksAge {
		s.ageCheckedAt = now
		leaving = append(leaving,
			lists.removeMatching(math.MaxInt, func(e *entry) bool { return e.age(now) >= maxFailingAge && isEvictable(e) })...)
	}

	for _, e := range leaving {
		reason := event.LostRetries
		if !event.CanShorten(e.event) && e.size.failures > 0 && e.lastResult.provesLimitIfRepeated() {
			reason = event.LostSize
		}
		s.deadLetterOrLose(now, e, reason)
	}
}

// excessMemory returns how many bytes the waiting events have to free. Dead letters are about to free theirs.
func (s *scheduler) excessMemory() int64 {
	if s.limiter.Backlog() <= crowdedBacklog {
		return 0
	}
	return s.limiter.UndeliveredAbove(relievedBacklog) - s.deadLetterBytes((*entry).isOnlyInMemory)
}

// excessSpool is excessMemory for the spool.
func (s *scheduler) excessSpool() int64 {
	if !s.isSpoolCrowded() {
		return 0
	}
	excess := s.spoolStats.Bytes - s.spoolStats.RefusedBytes - int64(relievedBacklog*float64(s.stats.SpoolLimit))
	return excess - s.deadLetterBytes(func(e *entry) bool { return !e.isOnlyInMemory() })
}

func (s *scheduler) isSpoolCrowded() bool {
	return float64(s.spoolStats.Bytes-s.spoolStats.RefusedBytes) > crowdedBacklog*float64(s.stats.SpoolLimit)
}

// deadLetterBytes returns the memory of the matching dead letters that are waiting.
func (s *scheduler) deadLetterBytes(matches func(*entry) bool) (total int64) {
	for e := range s.deadLetterQueue.lists().all() {
		if matches(e) {
			total += e.reservation.Bytes()
		}
	}
	return total
}

func (s *scheduler) mayShortenForRoom(e *entry) bool {
	return s.canShorten(e) && e.isOnlyInMemory() && !e.size.hasAcceptedCopy()
}

// startShortening removes an event whose large body the events of other exchanges need as room, or returns nil. The
// caller must pass it to finishShortening.
func (s *scheduler) startShortening() *entry {
	if s.limiter.Backlog() <= crowdedBacklog {
		return nil
	}
	for _, e := range s.largeLists().removeMatching(1, s.mayShortenForRoom) {
		return e
	}
	return nil
}

func (s *scheduler) finishShortening(e *entry, shortened *event.Event) {
	e.nextCopy = formWhole
	s.replaceWithReduced(e, shortened)
	s.sinkQueue.requeue(e)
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
		s.abandon(now, e, event.LostMemory)
	}
}
