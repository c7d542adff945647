/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import "time"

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

// track adds an entry to the memory accounting.
func (s *scheduler) track(e *entry) {
	s.inMemoryCount++
	if e.kind().IsStatus {
		s.inMemoryReports++
	} else if e.wasDenied() {
		s.inMemoryDenied++
	}
}
