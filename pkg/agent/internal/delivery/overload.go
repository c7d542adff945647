/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
)

// evictionDelay is how long the sink and the spool get to take the events that exceed a lowered memory limit.
const evictionDelay = 3 * time.Second

// overloadPlanner decides what a full buffer or spool drops, and when new exchanges are shed. It removes the events that
// it chooses from their queues, and the scheduler applies the action of the step to them.
//
// To add a step:
//
//  1. Add an overloadStep, and say in its actionFor what happens to an event.
//  2. Say in stepsFor to which events it applies. If eventClass does not have the fact that decides, add it there and
//     in entryTotals.totalOf, and call entryTotals.refresh wherever that fact changes.
//  3. Give it its place and its limit in planOverload. A new threshold belongs in package memory.
//
// Then add it to the list in docs/reference/delivery.md, and to the overloads of the simulation.
type overloadPlanner struct {
	limiter *memory.Limiter
	queues  *queueSet
	totals  *entryTotals
	spool   *spoolLedger

	// spoolPlan is the latest plan for the spool. It says which segment groups to load.
	spoolPlan plan
	// spoolSteps counts the plans that were carried out, and settledSpoolSteps those that the spooler has since followed
	// on disk. Until then, another plan would free the same space again.
	spoolSteps, settledSpoolSteps uint64
	// withinLimitAt is when the reserved memory was last seen within its limit.
	withinLimitAt time.Time
}

// overloadStep is a way to free space. The values are in the order in which they apply.
type overloadStep int

const (
	failOver overloadStep = iota
	failOverUsage
	shortenLargeBody
	dropFailingBody
	evictFailingEvent
	dropAnyBody
	stepCount
)

// overloadAction is what a step does to one event.
type overloadAction int

const (
	// actionFailOver sends the event to the dead letter sink.
	actionFailOver overloadAction = iota
	// actionReduce replaces the event by the result of reduceForOverload.
	actionReduce
	// actionEvict counts the event as lost.
	actionEvict
)

func (s overloadStep) actionFor(e *entry) overloadAction {
	switch {
	case s == failOver, s == failOverUsage:
		return actionFailOver
	case e.canDropBody(): // Even evictFailingEvent drops the body first.
		return actionReduce
	default:
		return actionEvict
	}
}

// reduceForOverload builds the smaller form of an event. It runs outside the Sender's lock.
func (e *entry) reduceForOverload(builder *event.Builder) *event.Event {
	if builder.IsLarge(e.event) {
		return builder.Shorten(e.event, event.OmittedMemory)
	}
	return builder.Strip(e.event, event.OmittedMemory)
}

// stepsFor says which steps can be applied to the events of a class.
func (p *overloadPlanner) stepsFor(now time.Time, c eventClass) (allowed [stepCount]bool) {
	sink := &p.queues.sink
	// With delivery.retry and a dead letter sink, the owner wants complete events at one of the two sinks.
	mayLoseData := sink.policy.maxAge == noMaxAge
	// A full spool needs neither this step nor shortening, because new events can still wait in the buffer.
	allowed[dropAnyBody] = c.isWaiting && c.store == storeBuffer && c.canDropBody && mayLoseData
	if !c.isWaiting || c.goesToDeadLetterSink {
		return allowed
	}
	isEvictable := p.queues.isEvictable(c.eventType, retries{isolatedFailures: c.isolatedFailures})
	isFailing := isEvictable || c.mayHaveReached
	if (isFailing || sink.isDown()) && p.queues.mayTryDeadLetterSink(now, c.eventType) &&
		now.Sub(c.failoverAt) >= 2*failoverInterval {
		isUsage := event.KindOf(c.eventType).IsBilled
		allowed[failOver], allowed[failOverUsage] = !isUsage, isUsage
	}
	allowed[shortenLargeBody] = c.store == storeBuffer && c.isLarge
	allowed[dropFailingBody] = isFailing && c.canDropBody && mayLoseData
	allowed[evictFailingEvent] = isEvictable && mayLoseData
	return allowed
}

// occupancy says what fills a store, in shares of its capacity.
type occupancy struct {
	backlog, bodies, waitingUsage float64
	// leaving is held by the events that are on their way to a dead letter sink that works. stalled is the part
	// for which that is in doubt, because an attempt hangs.
	leaving, stalled float64
	// eligible is held by the events to which a step can be applied.
	eligible [stepCount]float64
}

// plan is the next step for a store, which is to free share, oldest event first. If that is 0, there is none.
type plan struct {
	step  overloadStep
	share float64
	// sheds is true if new exchanges are to be shed.
	sheds bool
}

// planOverload decides what a store drops next. A step changes what the later ones may take, so a plan has only the
// first step that can free anything.
func planOverload(o occupancy) (p plan) {
	excess := o.backlog - o.leaving - memory.FullBacklog
	var available float64
	consider := func(step overloadStep, excess, allowance float64) {
		share := max(min(o.eligible[step], allowance), 0)
		available += share
		if p.share == 0 && share > 0 && excess > 0 {
			p.step, p.share = step, min(share, excess+memory.StepMarginBacklog)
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

// fill returns the backlog of a store, and its capacity in bytes.
func (p *overloadPlanner) fill(s store) (backlog float64, capacity int64) {
	if s == storeBuffer {
		return p.limiter.Backlog(), p.limiter.BacklogCapacity()
	}
	return p.spool.fill()
}

// measure returns what fills a store. Denied events are not included, because they are dropped first.
func (p *overloadPlanner) measure(now time.Time, s store) occupancy {
	backlog, capacity := p.fill(s)
	// The sums are in bytes until the end. They are then exact, and do not depend on the order of the map.
	o := occupancy{backlog: backlog}
	for class, total := range p.totals.classes {
		total.steps = [stepCount]bool{}
		if class.store == s {
			total.steps = p.addClass(now, &o, class, float64(total.bytes))
		}
	}
	for _, g := range p.spool.groups {
		if s == storeSpool && !g.key.isDenied {
			p.addClass(now, &o, g.key.class(), float64(g.diskBytes))
		}
	}

	for _, sum := range []*float64{&o.bodies, &o.waitingUsage, &o.leaving, &o.stalled} {
		*sum /= float64(capacity)
	}
	for step := range o.eligible {
		o.eligible[step] /= float64(capacity)
	}
	return o
}

// addClass adds the bytes of a class to o, and returns the steps that may take them.
func (p *overloadPlanner) addClass(now time.Time, o *occupancy, c eventClass, bytes float64) [stepCount]bool {
	allowed := p.stepsFor(now, c)
	switch {
	case c.goesToDeadLetterSink && p.queues.mayTryDeadLetterSink(now, c.eventType):
		o.leaving += bytes
		if p.queues.deadLetter.typeQueue(c.eventType).hangingCount == 0 {
			return [stepCount]bool{} // Their space is already counted as free.
		}
		o.stalled += bytes
	case c.canDropBody:
		o.bodies += bytes
	case event.KindOf(c.eventType).IsBilled:
		o.waitingUsage += bytes
	}
	for step, isAllowed := range allowed {
		if isAllowed {
			o.eligible[step] += bytes
		}
	}
	return allowed
}

// planFor is planOverload for the present state of a store.
func (p *overloadPlanner) planFor(now time.Time, s store) plan {
	if backlog, _ := p.fill(s); backlog <= memory.FullBacklog {
		return plan{}
	}
	return planOverload(p.measure(now, s))
}

// sheddingBacklog returns the backlog of the fuller store, without what is about to be freed. hasDenied is true if the
// buffer has denied events that can still be evicted.
func (p *overloadPlanner) sheddingBacklog(now time.Time, hasDenied bool) (backlog float64) {
	for _, s := range [...]store{storeBuffer, storeSpool} {
		share, _ := p.fill(s)
		if (s == storeBuffer && hasDenied) || !p.planFor(now, s).sheds {
			share = min(share, memory.FullBacklog)
		}
		backlog = max(backlog, share)
	}
	return backlog
}

// takeFromBuffer removes and returns the events for the next step in the buffer.
func (p *overloadPlanner) takeFromBuffer(now time.Time) (overloadStep, []*entry) {
	next := p.planFor(now, storeBuffer)
	return next.step, p.take(storeBuffer, next)
}

// takeFromSpool is takeFromBuffer for the spool. It finds only the events that have been loaded.
func (p *overloadPlanner) takeFromSpool(now time.Time) (step overloadStep, chosen []*entry) {
	if p.settledSpoolSteps != p.spoolSteps {
		return step, nil
	}
	p.spoolPlan = p.planFor(now, storeSpool)
	if chosen = p.take(storeSpool, p.spoolPlan); len(chosen) > 0 {
		p.spoolSteps++
	}
	return p.spoolPlan.step, chosen
}

// take removes and returns the events for a plan that has just been made.
func (p *overloadPlanner) take(s store, next plan) []*entry {
	if next.share == 0 {
		return nil
	}
	_, capacity := p.fill(s)
	isEligible := func(e *entry) bool { return e.counted.total != nil && e.counted.total.steps[next.step] }
	lists := slices.Concat(p.queues.sink.lists(), p.queues.deadLetter.lists())
	return lists.removeOldest(int64(next.share*float64(capacity)), isEligible)
}

// recordReduction records that actionReduce has ended for e.
func (p *overloadPlanner) recordReduction(e *entry) {
	if !e.restoredAt.IsZero() {
		p.spoolSteps++ // A round of the spooler since takeFromSpool has not seen the event.
	}
}

// needsGroup reports whether the plan for the spool needs the events of a segment group.
func (p *overloadPlanner) needsGroup(now time.Time, key groupKey) bool {
	return p.spoolPlan.share > 0 && p.stepsFor(now, key.class())[p.spoolPlan.step]
}

// takeAboveLimit removes and returns the oldest queued events if more memory has been reserved for evictionDelay than a
// lowered limit allows. Keeping them could get the sidecar killed, which would fail requests too.
func (p *overloadPlanner) takeAboveLimit(now time.Time) []*entry {
	if p.limiter.Committed() <= p.limiter.Limit() {
		p.withinLimitAt = now
	}
	if now.Sub(p.withinLimitAt) < evictionDelay {
		return nil
	}
	return p.queues.lists().removeOldest(p.limiter.UndeliveredAbove(1), (*entry).isOnlyInMemory)
}
