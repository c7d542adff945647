/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"net/http"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
)

// finishAttempt records the result of an attempt, and releases, requeues or dead-letters the event.
func (s *scheduler) finishAttempt(now time.Time, e *entry, result sendResult) {
	if !e.isInFlight() {
		return
	}
	s.inFlight.end(e)

	if !e.goesToDeadLetterSink() {
		result.isDenial = result.status == http.StatusForbidden && !s.queues.hasDeadLetterSink
		result.canSetAside = s.queues.hasDeadLetterSink || result.isDenial
	}
	result.mayBeSize = s.sizes.mayBeSize(now, e, result)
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
		s.queues.denials.recordAcceptance(now, e)
	}
	otherEvents := s.pendingExchangeEvents()
	if !e.kind().IsStatus {
		otherEvents--
	}
	q.health.record(now, e, result, otherEvents == 0)

	if !e.goesToDeadLetterSink() {
		if !s.queues.hasDeadLetterSink {
			result.body = nil
		}
		e.keepSinkError(result)
	}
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
	case result.mayBeSize:
		s.handleSizeFailure(now, e, result)
	default:
		s.handleFailure(now, e, result)
	}
	e.recordFailure(now, result)
	s.totals.refresh(e)
}

// handleSizeFailure is decide for an event that may be too large.
func (s *scheduler) handleSizeFailure(now time.Time, e *entry, result sendResult) {
	switch verdict, backoff := s.sizes.judgeFailure(now, e, result); {
	case verdict == sizeCleared:
		s.handleFailure(now, e, result)
	case verdict == sizeSuspected:
		e.attempt.queue.retryAfter(now, backoff, e)
	case s.sizes.canShorten(e) && !e.size.isOversized:
		s.startOver(now, e, e.state, sizeEvidence{reduceTo: formShortened})
	default:
		s.stopRetrying(now, e, event.LostSize)
	}
}

// handleFailure is decide for a failure that does not lead to another form of the event.
func (s *scheduler) handleFailure(now time.Time, e *entry, result sendResult) {
	q := e.attempt.queue
	if result.isDenial {
		s.queues.denials.recordDenial(now, e)
		if s.queues.sink.policy.countAllFailures {
			e.retries.failureCount++
		}
	} else if result.outcome() == outcomeRetryable {
		q.countFailure(e, result)
	}

	switch hasRetries := q.policy.allowsRetry(e); {
	case result.isDenial && e.state == stateFinalAttempt && s.sizes.canShorten(e):
		s.stopRetrying(now, e, event.LostRejected) // A firewall may reject a size with 403.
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

// stopRetrying moves an undeliverable event to the dead letter queue. If there is no dead letter sink, or it has failed
// too, the sink gets a smaller form. An event that has none is lost for the given reason.
func (s *scheduler) stopRetrying(now time.Time, e *entry, reason string) {
	if e.size.isOversized {
		reason = event.LostSize
	}
	switch isOversized := reason == event.LostSize; {
	case s.queues.hasDeadLetterSink && !e.goesToDeadLetterSink():
		s.startOver(now, e, stateDeadLetter, sizeEvidence{isOversized: isOversized})
	case e.isNewToSink:
		s.startOver(now, e, statePending, sizeEvidence{})
	case s.sizes.canShorten(e) && (!s.queues.hasDeadLetterSink || reason == event.LostRetries):
		s.startOver(now, e, statePending, sizeEvidence{reduceTo: formShortened, isUndeliverable: !isOversized})
	case e.canDropBody(), isOversized && event.CanShorten(e.event):
		s.startOver(now, e, statePending, sizeEvidence{reduceTo: formBare, isUndeliverable: !isOversized})
	default:
		s.markLost(e, reason)
	}
}
