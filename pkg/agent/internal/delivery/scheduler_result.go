/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"net/http"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/internal/retry"
)

// finishAttempt records the result of an attempt, and releases, requeues or dead-letters the event.
func (s *scheduler) finishAttempt(now time.Time, e *entry, result sendResult) {
	if !e.isInFlight() {
		return
	}
	s.endAttempt(e)

	if !e.goesToDeadLetterSink() {
		result.isDenial = result.status == http.StatusForbidden && !s.hasDeadLetterSink
		result.canSetAside = s.hasDeadLetterSink || result.isDenial
	}
	result.mayBeSize = s.mayBeSize(now, e, result)
	s.recordResult(now, e, result)
	s.decide(now, e, result)
}

// recordResult updates what is known about the event and its destination. It moves no event.
func (s *scheduler) recordResult(now time.Time, e *entry, result sendResult) {
	q := e.attempt.queue
	e.recordFallback(now, result)
	if result.usedFallback {
		s.stats.Retried++
	}
	q.recordResult(now, e, result)
	if result.outcome() == outcomeDelivered && !e.goesToDeadLetterSink() {
		s.denials.recordAcceptance(now, e)
	}
	otherEvents := s.pendingExchangeEvents()
	if !e.kind().IsStatus {
		otherEvents--
	}
	q.health.record(now, e, result, otherEvents == 0)

	if !e.goesToDeadLetterSink() {
		e.sinkStatus = result.status
		s.keepSinkError(e, result.body)
	}
}

// keepSinkError keeps the sink's error for a dead letter, if there is memory for it. In an outage every event in the
// buffer gets one, and it can be a third of a small event's size.
func (s *scheduler) keepSinkError(e *entry, body []byte) {
	if !s.hasDeadLetterSink {
		body = nil
	}
	growth := int64(len(body) - len(e.sinkError))
	if growth != 0 && e.reservation != nil && !e.reservation.ResizeWithHeadroom(e.reservation.Bytes()+growth) {
		e.reservation.Resize(e.reservation.Bytes() - int64(len(e.sinkError)))
		body = nil
	}
	e.sinkError = body
}

// decide is the one place where a result changes what becomes of an event. The first case that matches applies.
func (s *scheduler) decide(now time.Time, e *entry, result sendResult) {
	switch {
	case result.panicked:
		s.markLost(e, event.LostPanic)
		return
	case result.outcome() == outcomeDelivered:
		s.markDelivered(now, e)
		return
	case e.state == stateFailover:
		e.failoverAt, e.attempt = now, attempt{}
		s.putBack(e)
	case result.mayBeSize && s.handleSizeFailure(now, e, result):
	default:
		s.handleFailure(now, e, result)
	}
	e.recordFailure(now, result)
	s.recount(e)
}

// handleSizeFailure decides about an event that may be too large. It returns false if the result is to be handled like
// any other failure.
func (s *scheduler) handleSizeFailure(now time.Time, e *entry, result sendResult) (isHandled bool) {
	q, size := e.attempt.queue, &e.size
	size.failures = min(size.failures+1, failuresToBlameSize+1)
	// An attempt that has hung since before an outage may be accepted during it, so only younger ones count.
	followsAcceptance := !q.upAt.Before(e.createdAt) && q.acceptedAt.After(e.attempt.previousAt)
	switch {
	case e.attempt.typeQueue.failedSmallEvent != 0:
		size.isolatedFailures = 0
	case followsAcceptance, size.isolatedFailures > 0:
		size.isolatedFailures++
		e.attempt.typeQueue.unthrottle() // The lane's other events may be too large too.
	}

	switch {
	case result.outcome() == outcomePermanentFailure, size.isolatedFailures >= failuresToBlameSize:
		s.handleOversized(now, e, result)
	case size.isolatedFailures > 0:
		q.retryAfter(now, retry.Backoff(sizeBackoffDelay, maxCooldown, size.isolatedFailures), e)
	case size.failures <= failuresToBlameSize:
		q.retryAfter(now, retry.Backoff(defaultBackoffDelay, maxCooldown, size.failures), e)
	default:
		return false
	}
	return true
}

func (s *scheduler) handleOversized(now time.Time, e *entry, result sendResult) {
	s.lastOversized = oversized{status: result.status, dataBytes: e.dataBytes()}
	// A 400 may be about the content.
	if result.status == http.StatusRequestEntityTooLarge || result.mayRejectSize() {
		e.attempt.queue.size.recordRejection(now, e.dataBytes())
	}
	if !s.canShorten(e) || e.size.isOversized {
		s.stopRetrying(now, e, event.LostSize)
		return
	}
	s.startOver(now, e, e.state, sizeEvidence{reduceTo: formShortened})
}

// handleFailure is decide for a failure that does not lead to another form of the event.
func (s *scheduler) handleFailure(now time.Time, e *entry, result sendResult) {
	q := e.attempt.queue
	if result.isDenial {
		s.recordDenial(now, e)
	} else if result.outcome() == outcomeRetryable {
		q.countFailure(e, result)
	}

	switch hasRetries := q.policy.allowsRetry(e); {
	case result.isDenial && e.state == stateFinalAttempt && s.canShorten(e):
		s.stopRetrying(now, e, event.LostRejected) // A firewall may refuse a size with 403.
	case result.isDenial && e.state == stateFinalAttempt:
		s.markLost(e, event.LostRejected)
	case result.isDenial && hasRetries:
		s.putBack(e)
	case result.isDenial:
		s.markLost(e, event.LostRetries)
	case result.outcome() == outcomePermanentFailure:
		s.stopRetrying(now, e, event.LostRejected)
	case hasRetries:
		q.retryAfter(now, q.policy.backoff(max(e.retries.failureCount, 1)), e)
	default:
		s.stopRetrying(now, e, event.LostRetries)
	}
}

// recordRefusal records a 403 for e.
func (s *scheduler) recordDenial(now time.Time, e *entry) {
	if !e.wasDenied() {
		e.deniedAt = now
		if !e.kind().IsStatus {
			s.inMemoryDenied++
		}
	}
	if s.sinkQueue.policy.countAllFailures {
		e.retries.failureCount++
	}

	r := &s.denials
	r.lastDenialAt = now
	if e.state == stateFinalAttempt {
		r.isSelective = true
	} else if r.since.IsZero() {
		r.since = now
		r.nextProbeAt = now.Add(initialCooldown)
	}
}

// stopRetrying moves an undeliverable event to the dead letter queue. If there is no dead letter sink, or it has failed too,
// the sink gets a smaller form. An event that has none is lost for the given reason.
func (s *scheduler) stopRetrying(now time.Time, e *entry, reason string) {
	if e.size.isOversized {
		reason = event.LostSize
	}
	switch isOversized := reason == event.LostSize; {
	case s.hasDeadLetterSink && !e.goesToDeadLetterSink():
		s.startOver(now, e, stateDeadLetter, sizeEvidence{isOversized: isOversized})
	case e.isNewToSink:
		s.startOver(now, e, statePending, sizeEvidence{})
	case s.canShorten(e) && (!s.hasDeadLetterSink || reason == event.LostRetries):
		s.startOver(now, e, statePending, sizeEvidence{reduceTo: formShortened, isUndeliverable: !isOversized})
	case e.canDropBody(), isOversized && event.CanShorten(e.event):
		s.startOver(now, e, statePending, sizeEvidence{reduceTo: formBare, isUndeliverable: !isOversized})
	default:
		s.markLost(e, reason)
	}
}
