/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"net/http"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
)

// BenchmarkCrowdedTick measures how long a tick holds the lock that requests take, with a full buffer in an outage.
func BenchmarkCrowdedTick(b *testing.B) {
	s, now := newDefaultScheduler(), simulationStart
	for range 40_000 {
		now = now.Add(time.Millisecond)
		addEvent(s, now, cloudevent.TypeRequest, 100)
		for e := s.startAttempt(now); e != nil; e = s.startAttempt(now) {
			s.finishAttempt(now, e, sendResult{status: http.StatusInternalServerError})
		}
	}
	reservation := s.limiter.Reserve(0)
	reservation.MarkUndelivered()
	reservation.Resize(s.limiter.FreeWithHeadroom())
	for b.Loop() {
		s.startReduction()
		s.expire(now)
	}
}

func TestOutageLeavesNothingToSearchForRoom(t *testing.T) {
	s, now := newDefaultScheduler(), simulationStart
	for range 100 {
		now = now.Add(time.Millisecond)
		addEvent(s, now, cloudevent.TypeRequest, 100)
		s.finishAttempt(now, s.startAttempt(now), sendResult{status: http.StatusInternalServerError})
	}
	isAny := func(*entry) bool { return true }
	if s.evictableLists().containsMatching(isAny) {
		t.Error("each tick would search events that cannot make room")
	}
}
