/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
)

// room is where an event takes space: the spool if it was loaded from there, and otherwise the buffer.
type store int

const (
	storeBuffer store = iota
	storeSpool
)

// eventClass is all that decides which remedies apply to an event.
type eventClass struct {
	eventType eventType
	store     store

	isWaiting, goesToDeadLetterSink bool
	canDropBody, isLarge            bool
	mayHaveReached                  bool
	isolatedFailures                int
	// failoverAt is truncated to failoverInterval, which keeps the classes few.
	failoverAt time.Time
}

// classTotal is the running total of a class. With these totals, a plan reads no event.
type classTotal struct {
	bytes int64
	// remedies are those that applied to the class at the latest measurement.
	steps [stepCount]bool
}

// recount moves an event to the total of its class. It must follow each change to the event.
func (s *scheduler) recount(e *entry) {
	if e.total != nil {
		e.total.bytes -= e.countedBytes
	}
	e.total, e.countedBytes = nil, e.reservation.Bytes()
	if e.state == stateReleased || s.queueFor(e) == &s.deniedQueue || e.countedBytes == 0 {
		return
	}
	class := eventClass{
		eventType: e.eventType(), isWaiting: !e.isInFlight(), goesToDeadLetterSink: e.goesToDeadLetterSink(),
		canDropBody: e.canDropBody(), isLarge: s.canShorten(e), mayHaveReached: e.retries.mayHaveReached,
		isolatedFailures: e.retries.isolatedFailures, failoverAt: e.failoverAt.Truncate(failoverInterval),
	}
	if !e.restoredAt.IsZero() {
		class.store = storeSpool
	}
	if e.total = s.totals[class]; e.total == nil {
		e.total = new(classTotal)
		s.totals[class] = e.total
	}
	e.total.bytes += e.countedBytes
}

func (k groupKey) class() eventClass {
	return eventClass{
		eventType: k.eventType, store: storeSpool, isWaiting: true, canDropBody: k.canDropBody,
		mayHaveReached: k.progress.retries.mayHaveReached, isolatedFailures: k.progress.retries.isolatedFailures,
	}
}

// stepsFor says which remedies can be applied to the events of a class.
func (s *scheduler) stepsFor(now time.Time, c eventClass) (allowed [stepCount]bool) {
	// With delivery.retry and a dead letter sink, the owner wants whole events at one of the two sinks.
	mayLoseData := s.sinkQueue.policy.maxAge == noMaxAge
	// A full spool needs neither this remedy nor shortening, because new events can still wait in the buffer.
	allowed[dropAnyBody] = c.isWaiting && c.store == storeBuffer && c.canDropBody && mayLoseData
	if !c.isWaiting || c.goesToDeadLetterSink {
		return allowed
	}
	isEvictable := s.isEvictable(c.eventType, retries{isolatedFailures: c.isolatedFailures})
	isFailing := isEvictable || c.mayHaveReached
	if (isFailing || s.sinkQueue.isDown()) && s.mayTryDeadLetterSink(now, c.eventType) &&
		now.Sub(c.failoverAt) >= 2*failoverInterval {
		allowed[failOver], allowed[failOverUsage] = !event.KindOf(c.eventType).IsBilled, event.KindOf(c.eventType).IsBilled
	}
	allowed[shortenLargeBody] = c.store == storeBuffer && c.isLarge
	allowed[dropFailingBody] = isFailing && c.canDropBody && mayLoseData
	allowed[evictFailingEvent] = isEvictable && mayLoseData
	return allowed
}

// fill returns the backlog of a room, and its size.
func (s *scheduler) fill(r store) (backlog float64, bytes int64) {
	if r == storeBuffer {
		return s.limiter.Backlog(), s.limiter.BacklogCapacity()
	}
	bytes = max(s.stats.SpoolLimit, 1)
	return float64(s.spoolStats.Bytes-s.spoolStats.RefusedBytes) / float64(bytes), bytes
}

// measure returns what fills a room. Refused events do not count, because they are dropped first.
func (s *scheduler) measure(now time.Time, r store) occupancy {
	backlog, storeBytes := s.fill(r)
	// The sums are in bytes until the end. They are then exact, and do not depend on the order of the map.
	o := occupancy{backlog: backlog}
	add := func(c eventClass, bytes int64) [stepCount]bool {
		share, allowed := float64(bytes), s.stepsFor(now, c)
		switch {
		case c.goesToDeadLetterSink && s.mayTryDeadLetterSink(now, c.eventType):
			o.leaving += share
			if s.deadLetterQueue.typeQueue(c.eventType).hangingCount == 0 {
				return [stepCount]bool{} // Their room is already counted as free.
			}
			o.stalled += share
		case c.canDropBody:
			o.bodies += share
		case event.KindOf(c.eventType).IsBilled:
			o.waitingUsage += share
		}
		for step, isAllowed := range allowed {
			if isAllowed {
				o.eligible[step] += share
			}
		}
		return allowed
	}

	for class, total := range s.totals {
		total.steps = [stepCount]bool{}
		if class.store == r {
			total.steps = add(class, total.bytes)
		}
	}
	for _, g := range s.groups {
		if r == storeSpool && !g.key.isDenied {
			add(g.key.class(), g.diskBytes)
		}
	}
	for _, sum := range []*float64{&o.bodies, &o.waitingUsage, &o.leaving, &o.stalled} {
		*sum /= float64(storeBytes)
	}
	for step := range o.eligible {
		o.eligible[step] /= float64(storeBytes)
	}
	return o
}
