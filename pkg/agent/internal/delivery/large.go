/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"net/http"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/network/egress"
)

const (
	// sizeProbeInterval is how often a body of a size that the sink has refused is offered whole again.
	sizeProbeInterval = time.Minute

	// Above maxLargeBacklog, waiting events give up their large bodies, before any exchange has to be shed. One tick
	// shortens at most maxShortenedPerTick, because it holds the lock.
	maxLargeBacklog     = 0.7
	maxShortenedPerTick = 4
)

// sizeLimit is what a sink's refusals have shown about the size of the large bodies that it takes.
type sizeLimit struct {
	// refusedBytes is the smallest size that the sink has refused, or 0.
	refusedBytes int
	nextProbeAt  time.Time
}

func (l *sizeLimit) recordRefusal(now time.Time, size int) {
	if l.refusedBytes == 0 || size < l.refusedBytes {
		l.refusedBytes = size
	}
	l.nextProbeAt = now.Add(sizeProbeInterval)
}

func (l *sizeLimit) recordAcceptance(size int) {
	if size >= l.refusedBytes {
		*l = sizeLimit{}
	}
}

// admit reports whether to offer a body whole. If it does so although the sink has refused that size, the next probe
// has to wait.
func (l *sizeLimit) admit(now time.Time, size int) bool {
	if l.refusedBytes == 0 || size < l.refusedBytes {
		return true
	}
	if now.Before(l.nextProbeAt) {
		return false
	}
	l.nextProbeAt = now.Add(sizeProbeInterval)
	return true
}

// isLarge reports whether e waits for the sink with a body that is only offered: see event.Builder.IsLarge.
func (s *scheduler) isLarge(e *entry) bool {
	return e.state == statePending && s.builder.IsLarge(e.event)
}

// startSinkAttempt is startAttempt for the sink's queue.
func (s *scheduler) startSinkAttempt(now time.Time, hasMemory bool) *entry {
	q := &s.sinkQueue
	for e := s.popForSink(now, hasMemory); e != nil; e = s.popForSink(now, hasMemory) {
		if s.isLarge(e) && q.breaker.isTripped() {
			e.size.withoutData = nil // Its success would only show that the outage is over.
		}
		isWhole := s.isLarge(e) && e.size.withoutData == nil
		isRefused := isWhole && !s.sizeLimit.admit(now, e.dataBytes())
		if isRefused && !event.CanShorten(e.event) {
			s.deadLetterOrLose(now, e, event.LostSize)
			continue
		}
		s.markInFlight(now, e, q)
		if isRefused {
			e.attempt.shortener = s.builder
		} else if isWhole {
			s.largeInFlight = append(s.largeInFlight, e)
		}
		return e
	}
	return nil
}

// popForSink is queue.pop, except that large events take at most half of the concurrent attempts, and probe a sink that
// is down only if no other event can.
func (s *scheduler) popForSink(now time.Time, hasMemory bool) *entry {
	q := &s.sinkQueue
	s.largeInFlight = slices.DeleteFunc(s.largeInFlight, func(e *entry) bool {
		_, isInFlight := s.inFlight[e]
		return !isInFlight
	})
	isCrowded := len(s.largeInFlight) >= max(q.breaker.concurrency.limit/2, 1)
	mustChoose := isCrowded || q.breaker.isTripped()
	if !mustChoose || !q.breaker.allowsAttempt(now, hasMemory) || !q.lists().containsMatching(s.isLarge) {
		return q.pop(now, hasMemory)
	}

	for _, list := range q.lists() {
		i := slices.IndexFunc(*list, func(e *entry) bool { return !s.isLarge(e) })
		if i >= 0 && !(*list)[i].retries.notBefore.After(now) {
			e := (*list)[i]
			*list = slices.Delete(*list, i, i+1)
			return e
		}
	}
	if isCrowded {
		return nil
	}
	return q.pop(now, hasMemory)
}

// mayRefuseLarge is queue.mayBeOversized for a large event. A sink may refuse one in any way: Knative's Kafka Broker
// answers 503 (IngressRequestHandlerImpl), others 400, and a proxy may close the connection or stop reading.
func (s *scheduler) mayRefuseLarge(e *entry, result sendResult) bool {
	breaker := &s.sinkQueue.breaker
	switch {
	case e.size.withoutData != nil, result.status == http.StatusRequestEntityTooLarge:
		return false
	case result.outcome() == outcomePermanentFailure:
		return event.CanShorten(e.event)
	case breaker.isTripped(), e.dataBytes() <= breaker.maxDeliveredBytes:
		return false
	case result.reason == egress.ReasonTimeout:
		// A Broker that waits for a subscriber lets every event time out, and accepts whichever is in flight at the end.
		return e.attempt.history != nil && e.attempt.history.Exchanges.LastSuccess.After(e.attempt.startedAt)
	default:
		return result.isServerError() || result.reason == egress.ReasonOther
	}
}

// handleLargeFailure deals with a result for which mayRefuseLarge is true. If the event keeps failing, a smaller copy
// tests whether the size is the cause. That is the shortened event, or in turn one without data, because the sink's
// limit may be lower still.
func (s *scheduler) handleLargeFailure(now time.Time, e *entry, result sendResult) {
	q := &s.sinkQueue
	keepsFailing := e.size.failures >= maxSizeFailures && !e.awaitsFallback(&q.breaker)
	switch {
	case !event.CanShorten(e.event) && q.blamesSize(e):
		s.refuseLarge(now, e)
	case event.CanShorten(e.event) && (keepsFailing || result.outcome() == outcomePermanentFailure):
		if e.size.wasShortened = !e.size.wasShortened; e.size.wasShortened {
			e.size.withoutData = s.builder.Shorten(e.event, event.OmittedSize)
		} else {
			e.size.withoutData, _ = s.omitData(e.event)
		}
		e.attempt = attempt{}
		// The copy goes first, so that the sink is still in the same state.
		q.newEntries = slices.Insert(q.newEntries, 0, e)
	default:
		q.retryAt(now.Add(e.size.backoff()), e)
	}
}

// refuseLarge remembers that the sink does not take a large event. Its next attempt then shortens it.
func (s *scheduler) refuseLarge(now time.Time, e *entry) {
	s.sizeLimit.recordRefusal(now, e.dataBytes())
	s.startOver(now, e, statePending)
}

// shortenWaiting frees the memory of large bodies when the events of other exchanges need it.
func (s *scheduler) shortenWaiting() {
	if s.limiter.Backlog() <= maxLargeBacklog {
		return
	}
	count := 0
	for e := range s.sinkQueue.lists().all() {
		if s.isLarge(e) && e.isOnlyInMemory() && event.CanShorten(e.event) {
			s.replaceLarge(e, s.builder.Shorten(e.event, event.OmittedMemory))
			if count++; count == maxShortenedPerTick || s.limiter.Backlog() <= maxLargeBacklog {
				return
			}
		}
	}
}

func (s *scheduler) replaceLarge(e *entry, shortened *event.Event) {
	s.replaceEvent(e, shortened)
	e.size = sizeEvidence{}
	s.countOmission(shortened)
}

func (s *scheduler) countOmission(shortened *event.Event) {
	switch reason := event.OmittedReason(shortened); reason {
	case "":
	case event.OmittedSize:
		s.stats.OmittedForSize++
	default:
		s.stats.OmittedLater[reason]++
	}
}

// shorten shortens an event in flight if its attempt asks for that, and reports whether it is still to be sent. It does
// the work outside the lock, which requests take too.
func (s *Sender) shorten(e *entry) (isSendable bool) {
	if e.attempt.shortener == nil {
		return true
	}
	shortened := e.attempt.shortener.Shorten(e.event, event.OmittedSize)
	s.withLock(func(time.Time) {
		// If the scheduler was closed, the spooler may be reading the event.
		if _, isSendable = s.scheduler.inFlight[e]; isSendable {
			s.scheduler.replaceLarge(e, shortened)
		}
	})
	return isSendable
}
