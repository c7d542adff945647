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

// evictDenied loses refused events, oldest first, until the memory is no longer full. It reports whether more could
// be evicted.
func (s *scheduler) evictDenied() (hasMore bool) {
	maxBacklog := memory.CriticalBacklog // If the sink refuses every event, its policy may be wrong, and be corrected.
	if s.denials.isSelective {
		maxBacklog = memory.FullBacklog
	}
	for _, list := range s.deniedLists() {
		for len(*list) > 0 && s.limiter.Backlog() > maxBacklog {
			s.markLost(popFront(list), event.LostRejected)
		}
		hasMore = hasMore || len(*list) > 0
	}
	return hasMore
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

func (s *scheduler) beginFailover(now time.Time, e *entry) *entry {
	e.state, e.attempt = stateFailover, attempt{}
	s.deadLetterQueue.typeQueue(e.eventType()).scheduleProbe(now, s.random())
	return e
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

// applyReduction replaces an event in flight by the form that a worker has built for size.reduceTo. If the event turns
// out to have no shortened form, and a dead letter sink can take it, it ends the attempt and returns false.
func (s *scheduler) applyReduction(now time.Time, e *entry, reduced *event.Event) (isSendable bool) {
	if !e.isInFlight() {
		return false // The scheduler was closed, and the spooler may be reading the event.
	}
	hasNoShortenedForm := e.size.reduceTo == formShortened && len(reduced.Data()) == 0
	if hasNoShortenedForm && !e.size.isUndeliverable && s.hasDeadLetterSink && e.state != stateDeadLetter {
		s.endAttempt(e)
		s.startOver(now, e, stateDeadLetter, sizeEvidence{isOversized: true})
		return false
	}
	s.replaceWithReduced(e, reduced)
	return true
}

func (s *scheduler) replaceWithReduced(e *entry, reduced *event.Event) {
	if reduced != e.event {
		s.replaceEvent(e, reduced)
		s.countOmission(event.OmittedReason(reduced))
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
		s.endAttempt(e)
		// The events behind a probe are probably banned too, and would leave at the pace of the probes. With
		// delivery.retry they still do, because those that are not banned would use up retries.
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
	s.countOmission(restricted.Omitted)
	return true
}

// replaceEvent gives an entry another form of its event, and frees the memory of the data that this form lacks.
func (s *scheduler) replaceEvent(e *entry, replacement *event.Event) {
	freedBytes := int64(cap(e.event.Data()) - cap(replacement.Data()))
	if reservedBytes := e.reservation.Bytes(); reservedBytes > event.MinOverhead {
		e.reservation.Resize(max(reservedBytes-freedBytes, event.MinOverhead))
	}
	e.event = replacement
	s.recount(e)
}
