/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"net/http"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

func newDeadLetterScheduler() *scheduler {
	s := newDefaultScheduler()
	s.configure(Config{Builder: s.sizes.builder, Delivery: agentconfig.Delivery{DeadLetterSink: &agentconfig.Destination{}}})
	return s
}

func TestLargeDeadLetterIsWholeUnlessItsSizeIsRefused(t *testing.T) {
	for status, want := range map[int]state{
		http.StatusUnauthorized: stateDeadLetter, http.StatusForbidden: stateDeadLetter, http.StatusGone: stateDeadLetter,
		http.StatusBadRequest: statePending, http.StatusRequestEntityTooLarge: statePending,
	} {
		s, now := newDeadLetterScheduler(), simulationStart
		e := addEvent(s, now, cloudevent.TypeRequest, 1<<20)
		s.finishAttempt(now, s.startAttempt(now), sendResult{status: status})
		if e.state != want || (e.size.reduceTo == formComplete) != (want == stateDeadLetter) {
			t.Errorf("status %d: got the state %q and the form %q, want the state %q", status, e.state, e.size.reduceTo, want)
		}
	}
}

// A 403 may come from a policy that is briefly wrong, or from a firewall that limits the size.
func TestRefusedLargeBodyStaysUntilItsFinalAttempt(t *testing.T) {
	s, now := newDefaultScheduler(), simulationStart
	refusal := sendResult{status: http.StatusForbidden}
	e := addEvent(s, now, cloudevent.TypeRequest, 1<<20)
	s.finishAttempt(now, s.startAttempt(now), refusal)
	if e.state != stateDenied || e.size.reduceTo != formComplete {
		t.Fatalf("got the state %q and the form %q, want the event to wait whole", e.state, e.size.reduceTo)
	}

	now = now.Add(tickInterval)
	addEvent(s, now, cloudevent.TypeResponse, 1)
	s.finishAttempt(now, s.startAttempt(now), sendResult{status: http.StatusAccepted})
	for _, want := range []state{statePending, stateDenied, stateReleased} {
		now = now.Add(2 * policySpreadDelay)
		s.expire(now)
		if s.startAttempt(now).size.reduceTo != formComplete {
			s.applyReduction(now, e, e.render(e.size.reduceTo))
		}
		if s.finishAttempt(now, e, refusal); e.state != want {
			t.Fatalf("got the state %q, want %q", e.state, want)
		}
	}
	if stats := s.snapshot(now); e.dataBytes() > 0 || stats.Pending+stats.PendingExcluded > 0 {
		t.Errorf("got %d bytes and %+v, want a smaller form to have been tried, and nothing left", e.dataBytes(), stats)
	}
}

func TestFailoverKeepsBodyThatCannotBeShortened(t *testing.T) {
	s, now := newDeadLetterScheduler(), simulationStart
	e := addEvent(s, now, cloudevent.TypeRequest, 1<<20)
	s.finishAttempt(now, s.startAttempt(now), sendResult{status: http.StatusRequestEntityTooLarge})

	s.shutdown.startedAt = now
	now = now.Add(shutdownFailoverDelay)
	s.queues.sink.breaker.cooldownUntil = now.Add(maxCooldown)
	for s.startAttempt(now) == e && e.size.reduceTo != formComplete && !s.applyReduction(now, e, e.render(e.size.reduceTo)) {
	}
	if !e.isInFlight() || !e.goesToDeadLetterSink() || e.dataBytes() == 0 {
		t.Errorf("got the state %q and %d bytes, want the whole event on its way to the dead letter sink", e.state, e.dataBytes())
	}
}

// A Broker answers so while the subscriber of one tenant is down, and accepts the events of other tenants.
func TestServerErrorsAreNoSizeLimit(t *testing.T) {
	for _, status := range []int{http.StatusInternalServerError, http.StatusBadGateway, http.StatusGatewayTimeout} {
		s, now := newDefaultScheduler(), simulationStart
		large, failures := addEvent(s, now, cloudevent.TypeRequest, 2<<20), 0
		for ; now.Sub(simulationStart) < 5*time.Minute && large.size.reduceTo == formComplete; now = now.Add(time.Second) {
			addEvent(s, now, cloudevent.TypeRequest, 1)
			for e := s.startAttempt(now); e != nil && large.size.reduceTo == formComplete; e = s.startAttempt(now) {
				result := sendResult{status: http.StatusAccepted}
				if e == large {
					result.status = status
					failures++
				}
				s.finishAttempt(now, e, result)
			}
		}
		if large.size.reduceTo != formComplete || large.state != statePending || failures < 5 {
			t.Errorf("status %d: got form %d and state %s after %d failures, want the complete event to be retried",
				status, large.size.reduceTo, large.state, failures)
		}
	}
}

// A small event has failed in an outage. It shows that the size is not to blame while it can still be retried,
// and after it has used up its retries.
func TestSmallFailureCountsWhileItsEventWaits(t *testing.T) {
	failOver := func(s *scheduler, e *entry) {
		s.beginFailover(e.failedAt, e)
		s.markDelivered(e.failedAt, e)
	}
	for name, test := range map[string]struct {
		leave func(*scheduler, *entry)
		want  form
	}{
		"it waits":           {(*scheduler).putBack, formComplete},
		"it is lost":         {func(s *scheduler, e *entry) { s.markLost(e, event.LostRetries) }, formShortened},
		"it has failed over": {failOver, formShortened},
		"it is a dead letter": {func(s *scheduler, e *entry) {
			s.totals.setState(e, stateDeadLetter)
			s.markDelivered(e.failedAt, e)
		}, formComplete},
	} {
		s, now := newDefaultScheduler(), simulationStart
		unavailable := sendResult{status: http.StatusServiceUnavailable}
		small := addEvent(s, now, cloudevent.TypeRequest, 1)
		s.finishAttempt(now, s.startAttempt(now), unavailable)
		test.leave(s, popFront(&small.attempt.typeQueue.retryEntries))

		large := addEvent(s, now, cloudevent.TypeRequest, 2<<20)
		addEvent(s, now, cloudevent.TypeReport, 1)
		for ; now.Sub(simulationStart) < time.Minute && large.size.reduceTo == formComplete; now = now.Add(time.Second) {
			for e := s.startAttempt(now); e != nil; e = s.startAttempt(now) {
				result := unavailable
				if e.kind().IsStatus {
					result.status = http.StatusAccepted
				}
				if s.finishAttempt(now.Add(time.Millisecond), e, result); large.size.reduceTo != formComplete {
					break
				}
			}
		}
		if large.size.reduceTo != test.want {
			t.Errorf("%s: the large event is %s, want it %s", name, large.size.reduceTo, test.want)
		}
	}
}

func TestDeadLetterWhoseBodyARestrictionRemovesReturnsToTheSink(t *testing.T) {
	rejection := sendResult{status: http.StatusBadRequest}
	for size, want := range map[int]state{100 << 10: statePending, minReducibleBytes: stateReleased} {
		s, now := newDeadLetterScheduler(), simulationStart
		e := addEvent(s, now, cloudevent.TypeRequest, size)
		s.finishAttempt(now, s.startAttempt(now), rejection)

		bare, _ := event.OmitData(s.startAttempt(now).event, event.OmittedPolicy)
		s.applyRestriction(now, e, event.Restricted{Event: bare, Omitted: event.OmittedPolicy})
		if s.finishAttempt(now, e, rejection); e.state != want {
			t.Errorf("%d bytes: after both sinks have rejected it, the event is %s, want it %s", size, e.state, want)
		}
		for range 2 {
			if next := s.startAttempt(now); next != nil {
				s.finishAttempt(now, next, rejection)
			}
		}
		if lost := s.stats.Lost[event.LostRejected]; lost != 1 {
			t.Errorf("%d bytes: got %d lost events after further rejections, want 1", size, lost)
		}
	}
}

func TestShutdownOffersTheSinkADeadLetterThatARestrictionHasChanged(t *testing.T) {
	s, now := newDeadLetterScheduler(), simulationStart
	e := addEvent(s, now, cloudevent.TypeRequest, 100<<10)
	s.finishAttempt(now, s.startAttempt(now), sendResult{status: http.StatusBadRequest})
	bare, _ := event.OmitData(s.startAttempt(now).event, event.OmittedPolicy)
	s.applyRestriction(now, e, event.Restricted{Event: bare, Omitted: event.OmittedPolicy})
	s.finishAttempt(now, e, sendResult{status: http.StatusInternalServerError})

	s.shutdown = shutdown{startedAt: now, isEnding: true}
	if s.advanceShutdown(now.Add(shutdownEndDelay)); e.state != statePending {
		t.Errorf("the event is %s, want it pending", e.state)
	}
}
