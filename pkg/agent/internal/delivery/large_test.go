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
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

func newDefaultScheduler() *scheduler {
	config := Config{Builder: event.NewBuilder(agentconfig.Config{}.SettingsFor(nil), event.Pod{})}
	return newScheduler(config, memory.NewLimiter(simulatedMemoryBytes), func() float64 { return 0 })
}

func addEvent(s *scheduler, now time.Time, eventType string, size int) *entry {
	attributes := []event.Attribute{{Name: cloudevent.Type, Value: eventType}}
	e := &entry{event: event.New(attributes, "", make([]byte, size)), createdAt: now, enqueuedAt: now}
	s.add(e)
	return e
}

func TestRefusedSizeIsTriedAgain(t *testing.T) {
	s := newDefaultScheduler()
	for i, step := range []struct {
		at           time.Duration
		size, status int
		wantWhole    bool
	}{
		{0, 2 << 20, http.StatusRequestEntityTooLarge, true},
		{0, 3 << 20, http.StatusAccepted, false},
		{0, 1 << 20, http.StatusAccepted, true},
		{sizeProbeInterval, 3 << 20, http.StatusServiceUnavailable, true},
		{sizeProbeInterval + time.Second, 2 << 20, http.StatusAccepted, false},
		{2 * sizeProbeInterval, 2 << 20, http.StatusAccepted, true},
		{2 * sizeProbeInterval, 3 << 20, http.StatusAccepted, true},
	} {
		now := simulationStart.Add(step.at)
		addEvent(s, now, cloudevent.TypeRequest, step.size)
		e := s.startAttempt(now)
		if got := e.attempt.shortener == nil; got != step.wantWhole {
			t.Errorf("step %d: got whole=%t, want %t", i, got, step.wantWhole)
		}
		if !step.wantWhole {
			s.replaceLarge(e, s.builder.Shorten(e.event, event.OmittedSize))
		}
		s.finishAttempt(now, e, sendResult{status: step.status})
		s.discardUnspooled()
	}
}

func TestLargeEventsLetOthersPass(t *testing.T) {
	s, now := newDefaultScheduler(), simulationStart
	for range initialConcurrency {
		addEvent(s, now, cloudevent.TypeRequest, 1<<20)
	}
	small := addEvent(s, now, cloudevent.TypeResponse, 1)
	for s.startAttempt(now) != nil {
		now = now.Add(time.Millisecond)
	}
	if _, isSent := s.inFlight[small]; !isSent || len(s.inFlight) != initialConcurrency/2+1 {
		t.Errorf("got %d attempts, want half of the large events and the small one", len(s.inFlight))
	}
}

// A Broker accepts the events that no Trigger matches while its subscriber is down.
func TestOtherTypesUseUpNoRetry(t *testing.T) {
	for accepted, wantLost := range map[string]uint64{
		cloudevent.TypeReport: 0, cloudevent.TypeRequest: 0, cloudevent.TypeResponse: 1,
	} {
		s, now := newDefaultScheduler(), simulationStart
		failing := addEvent(s, now, cloudevent.TypeResponse, 0)
		for range 30 {
			now = now.Add(time.Minute)
			addEvent(s, now, accepted, 0)
			for e := s.startAttempt(now); e != nil; e = s.startAttempt(now) {
				status := http.StatusAccepted
				if e == failing {
					status = http.StatusInternalServerError
				}
				s.finishAttempt(now, e, sendResult{status: status})
			}
		}
		if got := s.stats.Lost[event.LostRetries]; got != wantLost {
			t.Errorf("with %s accepted: got %d lost events, want %d", accepted, got, wantLost)
		}
	}
}

// A subscriber may fail every event of one type, for ever.
func TestEventOfAFailingTypeGivesWay(t *testing.T) {
	for name, test := range map[string]struct {
		accepted     string
		age          time.Duration
		isBufferFull bool
		wantLost     uint64
	}{
		"room and time": {cloudevent.TypeRequest, maxOvertakenAge - time.Hour, false, 0},
		"too old":       {cloudevent.TypeRequest, maxOvertakenAge, false, 1},
		"buffer full":   {cloudevent.TypeRequest, 0, true, 1},
		"only reports":  {cloudevent.TypeReport, maxOvertakenAge, true, 0},
	} {
		s, now := newDefaultScheduler(), simulationStart
		if test.isBufferFull {
			reservation := s.limiter.Reserve(0)
			reservation.MarkUndelivered()
			reservation.Resize(s.limiter.FreeWithHeadroom())
		}
		failing, attempts := addEvent(s, now, cloudevent.TypeFailure, 0), 0
		failing.createdAt = now.Add(-test.age)
		const seconds = 600
		for range seconds {
			now = now.Add(time.Second)
			addEvent(s, now, test.accepted, 0)
			for e := s.startAttempt(now); e != nil; e = s.startAttempt(now) {
				status := http.StatusAccepted
				if e == failing {
					status = http.StatusInternalServerError
					attempts++
				}
				s.finishAttempt(now, e, sendResult{status: status})
			}
		}
		if got := s.stats.Lost[event.LostRetries]; got != test.wantLost {
			t.Errorf("%s: got %d lost events, want %d", name, got, test.wantLost)
		}
		if test.accepted != cloudevent.TypeReport && attempts > seconds/5 {
			t.Errorf("%s: got %d attempts, want them to slow down", name, attempts)
		}
	}
}
