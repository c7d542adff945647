/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/spool"
	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

func TestPlanOverload(t *testing.T) {
	type shares = [stepCount]float64
	for name, test := range map[string]struct {
		occupancy
		want plan
	}{
		"not full": {occupancy{backlog: .8, bodies: .8, eligible: shares{.8, .8, .8, .8, .8, .8}}, plan{}},
		"dead letters go first": {
			occupancy{backlog: .85, bodies: .8, eligible: shares{.5, .1, .3, .5, .5, .8}}, plan{failOver, .07, false},
		},
		"usage events are the last dead letters": {
			occupancy{backlog: .85, bodies: .7, eligible: shares{0, .1, .3}}, plan{failOverUsage, .07, false},
		},
		"dead letters are about to leave": {
			occupancy{backlog: .85, bodies: .7, leaving: .1, eligible: shares{.7, 0, 0, .7}}, plan{},
		},
		"large bodies go before failing ones": {
			occupancy{backlog: .85, bodies: .8, eligible: shares{0, 0, .03, .8}}, plan{shortenLargeBody, .03, false},
		},
		"half is kept for bodies": {
			occupancy{backlog: .85, bodies: .52, eligible: shares{dropFailingBody: .52}}, plan{dropFailingBody, .02, true},
		},
		"a quarter is kept for failing events": {
			occupancy{backlog: .85, bodies: .5, eligible: shares{0, 0, 0, .2, .28}}, plan{evictFailingEvent, .03, true},
		},
		"a burst displaces no short backlog": {
			occupancy{backlog: .92, bodies: .89, waitingUsage: .03, eligible: shares{evictFailingEvent: .03, dropAnyBody: .89}},
			plan{sheds: true},
		},
		"bodies are dropped for usage events": {
			occupancy{backlog: .95, bodies: .1, waitingUsage: .8, eligible: shares{dropAnyBody: .1}}, plan{dropAnyBody, .04, true},
		},
		"usage events do not wait for dead letters that hang": {
			occupancy{backlog: .95, waitingUsage: .3, leaving: .3, stalled: .3, eligible: shares{dropAnyBody: .3}},
			plan{dropAnyBody, .04, true},
		},
		"no usage event waits": {
			occupancy{backlog: .99, bodies: .99, eligible: shares{dropAnyBody: .99}}, plan{sheds: true},
		},
		"the steps do not keep up": {occupancy{backlog: .91, eligible: shares{failOver: .9}}, plan{failOver, .13, true}},
	} {
		got := planOverload(test.occupancy)
		if got.share = float64(int(got.share*100+.5)) / 100; got != test.want {
			t.Errorf("%s: got %+v, want %+v", name, got, test.want)
		}
	}
}

// addReserved is addEvent for an event that counts toward the backlog.
func addReserved(s *scheduler, now time.Time, eventType string, size int) *entry {
	e := &entry{event: newTestEvent("", eventType, "", opaqueData[:size:size]), createdAt: now, enqueuedAt: now}
	e.reservation = s.limiter.Reserve(int64(size) + event.MinOverhead)
	e.reservation.MarkUndelivered()
	s.add(e)
	return e
}

// checkTotals compares the running totals with a count of all events.
func checkTotals(t *testing.T, s *scheduler) {
	t.Helper()
	var counted int64
	for _, total := range s.totals.classes {
		counted += total.bytes
	}
	for e := range append(s.queues.lists(), &s.inFlight.entries).all() {
		before := e.counted
		if s.totals.refresh(e); e.counted != before {
			t.Fatalf("event %d in state %q is counted in another class, or with another size", e.sequence, e.state)
		}
		counted -= before.bytes
	}
	if counted != 0 {
		t.Fatalf("the totals have %d bytes that no event holds", counted)
	}
}

// The buffer is filled with one usage event and with requests, which all get one answer.
func TestWhatAFullBufferDrops(t *testing.T) {
	withDeadLetterSink := agentconfig.Delivery{DeadLetterSink: &agentconfig.Destination{}}
	withRetry := agentconfig.Delivery{DeadLetterSink: &agentconfig.Destination{}, Retry: new(10)}
	const kserveRequest = cloudevent.KServeTypePrefix + cloudevent.KindRequest
	type outcome struct{ dropsBodies, hasDeadLetters, losesEvents bool }
	for name, test := range map[string]struct {
		delivery                 agentconfig.Delivery
		eventType                string
		status, deadLetterStatus int
		want                     outcome
	}{
		"bodies are dropped for usage events": {status: 503, want: outcome{dropsBodies: true}},
		"a dead letter sink works":            {withDeadLetterSink, "", 500, 202, outcome{hasDeadLetters: true}},
		"a dead letter sink is down":          {withDeadLetterSink, "", 500, 503, outcome{dropsBodies: true}},
		"the same, with delivery.retry":       {withRetry, "", 500, 503, outcome{}},
		"the kserve profile":                  {eventType: kserveRequest, status: 500},
		"denied events are dropped first":     {status: 403, want: outcome{losesEvents: true}},
	} {
		config := Config{Builder: newDefaultBuilder(), Delivery: test.delivery}
		s, now := newScheduler(config, memory.NewLimiter(4<<20), func() float64 { return 0 }), simulationStart
		answer := func() {
			for e := s.startAttempt(now); e != nil; e = s.startAttempt(now) {
				status := test.status
				if e.goesToDeadLetterSink() {
					status = test.deadLetterStatus
				}
				s.finishAttempt(now, e, sendResult{status: status})
			}
		}
		if test.eventType == "" {
			test.eventType = cloudevent.TypeRequest
		}
		usage := addReserved(s, now, cloudevent.TypeUsage, 100)
		for s.limiter.Backlog() < 0.98 {
			addReserved(s, now, test.eventType, 20_000)
			answer()
		}
		for range 10 {
			now = now.Add(tickInterval)
			for batch := s.relieveOverload(now); len(batch) > 0; batch = s.relieveOverload(now) {
				for _, e := range batch {
					s.finishReduction(e, e.reduceForOverload(s.sizes.builder))
				}
			}
			s.expire(now)
			answer()
			checkTotals(t, s)
		}
		got := outcome{len(s.stats.OmittedLater) > 0, s.stats.DeadLettered > 0, len(s.stats.Lost) > 0}
		if got != test.want || (usage.state == stateReleased) != test.want.losesEvents {
			t.Errorf("%s: got %+v and the usage event in state %q, want %+v", name, got, usage.state, test.want)
		}
	}
}

// A dead letter sink that hangs seems to work at first, and all bodies wait for it.
func TestWaitingDeadLettersFreeMemoryForUsageEvents(t *testing.T) {
	s, now := newDeadLetterScheduler(), simulationStart
	s.limiter.SetLimit(4 << 20)
	for s.limiter.Backlog() < 0.98 {
		addReserved(s, now, cloudevent.TypeRequest, 20_000)
		s.finishAttempt(now, s.startAttempt(now), sendResult{status: http.StatusBadRequest})
	}
	s.startAttempt(now)
	now = now.Add(minHangAge)
	s.expire(now)
	addReserved(s, now, cloudevent.TypeUsage, 100)
	for _, e := range s.relieveOverload(now) {
		s.finishReduction(e, e.reduceForOverload(s.sizes.builder))
	}
	if backlog := s.limiter.Backlog(); backlog > memory.CriticalBacklog || len(s.stats.Lost) > 0 {
		t.Errorf("got a backlog of %.2f and the losses %v, want space for usage events", backlog, s.stats.Lost)
	}
	checkTotals(t, s)
}

func TestDeadLettersKeepTheirBodiesWhileTheirSinkWorks(t *testing.T) {
	s, now := newDeadLetterScheduler(), simulationStart
	s.limiter.SetLimit(4 << 20)
	deadLetter := addReserved(s, now, cloudevent.TypeRequest, 20_000)
	s.finishAttempt(now, s.startAttempt(now), sendResult{status: http.StatusBadRequest})
	now = now.Add(time.Millisecond)
	addReserved(s, now, cloudevent.TypeUsage, 100)
	for s.limiter.Backlog() < 0.98 {
		addReserved(s, now, cloudevent.TypeRequest, 20_000)
	}
	if got := s.relieveOverload(now); len(got) == 0 || slices.Contains(got, deadLetter) {
		t.Errorf("%d events lose their bodies, and the dead letter: %t; want only others", len(got), slices.Contains(got, deadLetter))
	}
}

// Bodies are removed outside the lock, and a round of the spooler in that time frees nothing on disk.
func TestSpoolFreesTheSameSpaceOnce(t *testing.T) {
	const size = 400_000
	s, now := newDefaultScheduler(), simulationStart
	s.spool.limit = 2 << 20
	s.updateSpoolStats(spool.Stats{Bytes: s.spool.limit * 82 / 100})
	e := &entry{event: newTestEvent("", cloudevent.TypeRequest, "", make([]byte, size))}
	e.reservation, e.retries = s.limiter.Reserve(size), retries{hasFailed: true, isolatedFailures: isolatedFailuresToEvict}
	s.spool.addSegment(e.groupKey(), storedSegment{Segment: new(spool.Segment)})
	s.spool.groups[0].diskBytes = s.spool.limit * 45 / 100
	s.restore(now, e, s.spool.groups[0].oldest())

	for range 3 {
		for _, e := range s.relieveOverload(now) {
			s.overload.settledSpoolSteps = s.overload.spoolSteps
			s.finishReduction(e, e.reduceForOverload(s.sizes.builder))
		}
	}
	if e.dataBytes() > 0 || len(s.stats.Lost) > 0 {
		t.Errorf("got a body of %d bytes and the losses %v, want the event without its body", e.dataBytes(), s.stats.Lost)
	}
}

func TestEmptyTotalsAreDroppedWithoutOverload(t *testing.T) {
	s, now := newDefaultScheduler(), simulationStart
	addReserved(s, now, cloudevent.TypeRequest, 100)
	s.finishAttempt(now, s.startAttempt(now), sendResult{status: http.StatusAccepted})
	if s.expire(now); len(s.totals.classes) > 0 {
		t.Errorf("%d totals are left without an event", len(s.totals.classes))
	}
}

// BenchmarkCrowdedTick measures how long a tick holds the lock that requests take, with a full buffer in an outage.
func BenchmarkCrowdedTick(b *testing.B) {
	const events = 40_000
	s, now := newDefaultScheduler(), simulationStart
	s.limiter.SetLimit(events * (100 + event.MinOverhead) * 11 / 10)
	for range events {
		now = now.Add(time.Millisecond)
		addReserved(s, now, cloudevent.TypeRequest, 100)
		for e := s.startAttempt(now); e != nil; e = s.startAttempt(now) {
			s.finishAttempt(now, e, sendResult{status: http.StatusInternalServerError})
		}
	}
	for b.Loop() {
		s.relieveOverload(now)
		s.expire(now)
	}
}
