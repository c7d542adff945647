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

// remedy is a way to make room. The values are in the order in which they apply.
type step int

const (
	failOver step = iota
	failOverUsage
	shortenLargeBody
	dropFailingBody
	evictFailingEvent
	dropAnyBody
	stepCount
)

// occupancy says what fills a room, in shares of it.
type occupancy struct {
	backlog, bodies, waitingUsage float64
	// leaving is held by the events that are on their way to a dead letter sink that works. stalled is the part
	// for which that is in doubt, because an attempt hangs.
	leaving, stalled float64
	// eligible is held by the events to which a remedy can be applied.
	eligible [stepCount]float64
}

// plan is the next step for a room: the remedy is to free share, oldest event first. If that is 0, there is none.
type plan struct {
	step  step
	share float64
	// sheds is true if new exchanges are to be shed.
	sheds bool
}

// planOverload decides what a room gives up. docs/reference/delivery.md prints its list. A step changes what the later
// ones may take, so a plan has only the first that can free anything.
func planOverload(o occupancy) (p plan) {
	excess := o.backlog - o.leaving - memory.FullBacklog
	var available float64
	consider := func(r step, excess, allowance float64) {
		share := max(min(o.eligible[r], allowance), 0)
		available += share
		if p.share == 0 && share > 0 && excess > 0 {
			p.step, p.share = r, min(share, excess+memory.StepMarginBacklog)
		}
	}

	consider(failOver, excess, 1)
	consider(failOverUsage, excess, 1)
	consider(shortenLargeBody, excess, 1)
	consider(dropFailingBody, excess, o.bodies-memory.KeptBodyBacklog)
	consider(evictFailingEvent, excess, o.eligible[evictFailingEvent]-memory.KeptFailingBacklog)
	p.sheds = excess > available || o.backlog > memory.ShedBacklog
	if o.waitingUsage > 0 { // Usage events are not shed, so they keep coming.
		consider(dropAnyBody, o.backlog-o.leaving+o.stalled-memory.CriticalBacklog, 1)
	}
	return p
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

// planFor is planOverload for the present state of a room.
func (s *scheduler) planFor(now time.Time, r store) plan {
	if backlog, _ := s.fill(r); backlog <= memory.FullBacklog {
		return plan{}
	}
	return planOverload(s.measure(now, r))
}

// needsGroup reports whether the plan for the spool needs the events of a shelf.
func (s *scheduler) needsGroup(now time.Time, key groupKey) bool {
	return s.spoolPlan.share > 0 && s.stepsFor(now, key.class())[s.spoolPlan.step]
}

// reduceForOverload builds the smaller form of an event that relieveOverload has returned.
func (e *entry) reduceForOverload(builder *event.Builder) *event.Event {
	if builder.IsLarge(e.event) {
		return builder.Shorten(e.event, event.OmittedMemory)
	}
	return builder.Strip(e.event, event.OmittedMemory)
}
