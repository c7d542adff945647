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

const (
	// isolatedFailuresToEvict is high enough that a sink which flaps evicts nothing.
	isolatedFailuresToEvict = 3
	// maxFailingAge is how long an evictable event waits if there is room. It is checked every ageCheckInterval.
	maxFailingAge    = 24 * time.Hour
	ageCheckInterval = time.Minute

	// evictionDelay is how long the sink and the spool get to take the events that exceed a lowered memory limit.
	evictionDelay = 3 * time.Second
)

// isEvictable reports whether events with this past keep failing while the sink accepts others. In an outage, none does.
func (s *scheduler) isEvictable(key eventType, past retries) bool {
	q := &s.sinkQueue
	return max(past.isolatedFailures, q.typeQueue(key).isolatedFailures) >= isolatedFailuresToEvict && !q.isDown()
}

// planFor is planOverload for the present state of a room.
func (s *scheduler) planFor(now time.Time, r store) plan {
	if backlog, _ := s.fill(r); backlog <= memory.FullBacklog {
		return plan{}
	}
	return planOverload(s.measure(now, r))
}

// relieveOverload carries out the plans for the buffer and the spool, until events have to lose their bodies. It removes and
// returns those. The caller must pass each to finishReduction, and repeat this until there is none.
func (s *scheduler) relieveOverload(now time.Time) (toReduce []*entry) {
	s.evictDenied()
	hasProgress := true
	for hasProgress && len(toReduce) == 0 {
		toReduce, hasProgress = s.carryOut(now, storeBuffer, s.planFor(now, storeBuffer))
	}
	if len(toReduce) == 0 && s.settledSpoolSteps == s.spoolSteps {
		s.spoolPlan = s.planFor(now, storeSpool)
		if toReduce, hasProgress = s.carryOut(now, storeSpool, s.spoolPlan); hasProgress {
			s.spoolSteps++
		}
	}
	return toReduce
}

// carryOut applies a plan that has just been made. For the spool, it finds only the events that have been loaded.
func (s *scheduler) carryOut(now time.Time, r store, p plan) (toReduce []*entry, hasProgress bool) {
	if p.share == 0 {
		return nil, false
	}
	_, storeBytes := s.fill(r)
	isEligible := func(e *entry) bool { return e.total != nil && e.total.steps[p.step] }
	lists := slices.Concat(s.sinkQueue.lists(), s.deadLetterQueue.lists())
	chosen := lists.removeOldest(int64(p.share*float64(storeBytes)), isEligible)
	for _, e := range chosen {
		switch {
		case p.step == failOver, p.step == failOverUsage:
			s.deadLetterQueue.push(s.beginFailover(now, e))
			s.recount(e)
		case e.canDropBody(): // An evicted event loses its body first.
			toReduce = append(toReduce, e)
		default:
			s.markLost(e, event.LostRetries)
		}
	}
	return toReduce, len(chosen) > 0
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

func (s *scheduler) finishReduction(e *entry, reduced *event.Event) {
	if e.state == stateDeadLetter { // Its sink is down, and the smaller form may pass the other.
		e.attempt, e.progress = attempt{}, progress{}
	}
	if !e.restoredAt.IsZero() {
		s.spoolSteps++ // A round of the spooler since relieveOverload has not seen the event.
	}
	s.replaceWithReduced(e, reduced)
	s.putBack(e)
}

// backlog implements Sender.Backlog.
func (s *scheduler) backlog(now time.Time) (backlog float64) {
	hasMoreDenied := s.limiter.Backlog() > memory.FullBacklog && s.evictDenied()
	for _, r := range [...]store{storeBuffer, storeSpool} {
		share, _ := s.fill(r)
		if (r == storeBuffer && hasMoreDenied) || !s.planFor(now, r).sheds {
			share = min(share, memory.FullBacklog)
		}
		backlog = max(backlog, share)
	}
	return backlog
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
