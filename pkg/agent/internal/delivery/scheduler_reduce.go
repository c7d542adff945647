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

// backlog implements Sender.Backlog.
func (s *scheduler) backlog(now time.Time) float64 {
	hasMoreDenied := s.limiter.Backlog() > memory.FullBacklog && s.evictDenied()
	return s.overload.sheddingBacklog(now, hasMoreDenied)
}

// relieveOverload carries out the overload steps for the buffer and the spool, until bodies have to be reduced. It
// removes and returns those events. The caller must pass each to finishReduction, and repeat this until there is none.
func (s *scheduler) relieveOverload(now time.Time) (toReduce []*entry) {
	s.evictDenied()
	for {
		step, chosen := s.overload.takeFromBuffer(now)
		if len(chosen) == 0 {
			break
		}
		if toReduce = s.carryOut(now, step, chosen); len(toReduce) > 0 {
			return toReduce
		}
	}
	step, chosen := s.overload.takeFromSpool(now)
	return s.carryOut(now, step, chosen)
}

// evictDenied drops denied events, oldest first, until the memory is no longer full. It reports whether more could be
// evicted.
func (s *scheduler) evictDenied() (hasMore bool) {
	for _, list := range s.queues.deniedLists() {
		for len(*list) > 0 && s.limiter.Backlog() > s.queues.denials.maxBacklog() {
			s.markLost(popFront(list), event.LostRejected)
		}
		hasMore = hasMore || len(*list) > 0
	}
	return hasMore
}

// carryOut applies an overload step to the events that the overloadPlanner has removed from their queues.
func (s *scheduler) carryOut(now time.Time, step overloadStep, chosen []*entry) (toReduce []*entry) {
	for _, e := range chosen {
		switch step.actionFor(e) {
		case actionFailOver:
			s.beginFailover(now, e)
			s.queues.deadLetter.push(e)
		case actionReduce:
			toReduce = append(toReduce, e)
		case actionEvict:
			s.markLost(e, event.LostRetries)
		}
	}
	return toReduce
}

// finishReduction queues an event from relieveOverload again, in its smaller form.
func (s *scheduler) finishReduction(e *entry, reduced *event.Event) {
	if e.state == stateDeadLetter { // Its sink is down, and the smaller form may pass the other.
		e.attempt, e.progress = attempt{}, progress{}
	}
	s.overload.recordReduction(e)
	s.replaceWithReduced(e, reduced)
	s.putBack(e)
}

// applyReduction replaces an event in flight by the form that a worker has built for size.reduceTo. If the event turns
// out to have no shortened form, and a dead letter sink can take it, it ends the attempt and returns false.
func (s *scheduler) applyReduction(now time.Time, e *entry, reduced *event.Event) (isSendable bool) {
	if !e.isInFlight() {
		return false // The scheduler was closed, and the spooler may be reading the event.
	}
	hasNoShortenedForm := e.size.reduceTo == formShortened && len(reduced.Data()) == 0
	if hasNoShortenedForm && !e.size.isUndeliverable && s.queues.hasDeadLetterSink && e.state != stateDeadLetter {
		s.inFlight.end(e)
		s.startOver(now, e, stateDeadLetter, sizeEvidence{isOversized: true})
		return false
	}
	s.replaceWithReduced(e, reduced)
	return true
}

func (s *scheduler) replaceWithReduced(e *entry, reduced *event.Event) {
	if reduced != e.event {
		s.replaceEvent(e, reduced)
		s.stats.countOmission(event.OmittedReason(reduced))
	}
	e.size, e.needsRewrite = sizeEvidence{}, true
}

// applyRestriction replaces an event in flight by its restricted form. If there is none, it ends the attempt and
// returns false.
func (s *scheduler) applyRestriction(now time.Time, e *entry, restricted event.Restricted) (isSendable bool) {
	if !e.isInFlight() {
		return false // The scheduler was closed, and the spooler may be reading the event.
	}
	if restricted.Event == nil {
		s.inFlight.end(e)
		// The events behind a probe are probably restricted too, and would leave at the pace of the probes. With
		// delivery.retry they still do, because those that are not restricted would use up retries.
		if q := e.attempt.queue; e.attempt.isProbe && !q.policy.countAllFailures {
			e.attempt.typeQueue.unthrottle()
			q.skipBackoffs(now, e.attempt.typeQueue)
		}
		s.markLost(e, restricted.Omitted) // Each of these reasons is also a Lost* reason.
		return false
	}

	if e.state == stateDeadLetter && e.canDropBody() && restricted.Omitted != "" {
		e.isNewToSink = true
	}
	s.replaceEvent(e, restricted.Event)
	e.origin = restricted.Origin
	e.sinkError = nil // The sink's error may quote the event, and a dead letter would repeat it.
	s.stats.countOmission(restricted.Omitted)
	return true
}

// replaceEvent gives an entry another form of its event, and frees the memory of the data that this form omits.
func (s *scheduler) replaceEvent(e *entry, replacement *event.Event) {
	freedBytes := int64(cap(e.event.Data()) - cap(replacement.Data()))
	if reservedBytes := e.reservation.Bytes(); reservedBytes > event.MinOverhead {
		e.reservation.Resize(max(reservedBytes-freedBytes, event.MinOverhead))
	}
	e.event = replacement
	s.totals.refresh(e)
}
