/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"maps"
	"time"
)

// entryTotals owns the state of each entry, and the running totals that depend on it: the number of events in memory,
// and their bytes by class. With these totals, neither Stats nor an overload plan has to read all events.
type entryTotals struct {
	// sizes tells which bodies are large.
	sizes *sizePolicy

	// counts has the number of entries that have not been released.
	counts  [categoryCount]uint64
	classes map[eventClass]*classTotal
}

// category divides the entries as Stats does.
type category uint8

const (
	// categoryNone is an entry that is new or has been released. It is not counted.
	categoryNone category = iota
	categoryReport
	// categoryDenied is any other event that has got a 403.
	categoryDenied
	categoryOther
	categoryCount
)

// store is where an event takes space: the spool if it was loaded from there, and otherwise the buffer.
type store int

const (
	storeBuffer store = iota
	storeSpool
)

// eventClass has all that decides which overload steps apply to an event.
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

// classTotal is the running total of a class.
type classTotal struct {
	bytes int64
	// steps are those that applied to the class at the latest overloadPlanner.measure.
	steps [stepCount]bool
}

// contribution is what an entry has added to the totals.
type contribution struct {
	category category
	// total includes bytes for the entry. It is nil if no overload step can apply to the entry.
	total *classTotal
	bytes int64
}

// setState is the only function that changes the state of an entry. It updates all totals, also for any other change to
// the entry since the previous call. So change the other fields first.
func (t *entryTotals) setState(e *entry, next state) {
	e.state = next
	// The Sender recovers from a panic by releasing the entry, so the totals must not change until this call has returned.
	counted := t.contributionOf(e)
	t.remove(e.counted)
	t.add(counted)
	e.counted = counted
}

// refresh is setState for an entry that keeps its state, but whose attempt, body or retries have changed.
func (t *entryTotals) refresh(e *entry) {
	t.setState(e, e.state)
}

func (t *entryTotals) add(c contribution) {
	if c.category != categoryNone {
		t.counts[c.category]++
	}
	if c.total != nil {
		c.total.bytes += c.bytes
	}
}

func (t *entryTotals) remove(c contribution) {
	if c.category != categoryNone {
		t.counts[c.category]--
	}
	if c.total != nil {
		c.total.bytes -= c.bytes
	}
}

func (t *entryTotals) contributionOf(e *entry) (c contribution) {
	switch {
	case e.state == stateReleased:
		return c
	case e.kind().IsStatus:
		c.category = categoryReport
	case e.wasDenied():
		c.category = categoryDenied
	default:
		c.category = categoryOther
	}
	// Denied events are dropped before any overload step runs.
	isSubjectToSteps := e.state == statePending || e.goesToDeadLetterSink()
	if isSubjectToSteps && e.reservation.Bytes() > 0 {
		c.total, c.bytes = t.totalOf(e), e.reservation.Bytes()
	}
	return c
}

func (t *entryTotals) totalOf(e *entry) *classTotal {
	class := eventClass{
		eventType: e.eventType(), isWaiting: !e.isInFlight(), goesToDeadLetterSink: e.goesToDeadLetterSink(),
		canDropBody: e.canDropBody(), isLarge: t.sizes.canShorten(e), mayHaveReached: e.retries.mayHaveReached,
		isolatedFailures: e.retries.isolatedFailures, failoverAt: e.failoverAt.Truncate(failoverInterval),
	}
	if !e.restoredAt.IsZero() {
		class.store = storeSpool
	}
	total := t.classes[class]
	if total == nil {
		total = new(classTotal)
		t.classes[class] = total
	}
	return total
}

// events returns the number of entries in memory.
func (t *entryTotals) events() uint64 {
	return t.counts[categoryReport] + t.counts[categoryDenied] + t.counts[categoryOther]
}

func (t *entryTotals) dropEmptyClasses() {
	maps.DeleteFunc(t.classes, func(_ eventClass, total *classTotal) bool { return total.bytes == 0 })
}
