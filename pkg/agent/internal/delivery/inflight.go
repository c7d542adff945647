/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
)

// inFlightSet holds the events that have an attempt in flight. Unlike that of a map, its order is repeatable.
type inFlightSet struct {
	entries []*entry
}

func (f *inFlightSet) add(e *entry) {
	f.entries = append(f.entries, e)
	e.inFlightPosition = len(f.entries)
}

func (f *inFlightSet) remove(e *entry) {
	if last := popBack(&f.entries); last != e {
		f.entries[e.inFlightPosition-1], last.inFlightPosition = last, e.inFlightPosition
	}
	e.inFlightPosition = 0
}

// attemptBytes is the memory for the goroutine, the connection and the buffers of one attempt. It is reserved for each
// attempt beyond baseConcurrency.
const attemptBytes = 32 << 10

func (s *scheduler) affordableConcurrency() int {
	affordableAttempts := baseConcurrency + s.limiter.Limit()/memory.AttemptsDivisor/attemptBytes
	return min(int(min(affordableAttempts, maxConcurrency)), s.maxConnections)
}

// reserveForAttempts reserves the memory for count concurrent attempts, and reports whether it got all of it. It keeps
// a partial reservation, so that the memory that deliveries free goes to more concurrency before it goes to new events.
// Otherwise a full buffer would keep the concurrency too low to drain it.
func (s *scheduler) reserveForAttempts(count int) bool {
	size := int64(max(count-baseConcurrency, 0)) * attemptBytes
	spareBytes := max(s.limiter.FreeWithHeadroom()-s.limiter.Limit()/memory.OpenExchangesDivisor, 0)
	s.attemptReservation.Resize(min(size, s.attemptReservation.Bytes()+spareBytes))
	return s.attemptReservation.Bytes() == size
}

func (s *scheduler) endAttempt(e *entry) {
	if e.isInFlight() {
		s.inFlight.remove(e)
		e.attempt.end()
	}
}

// inFlightAnd returns the events in flight, and those that wait in q.
func (s *scheduler) inFlightAnd(q *queue) []*entry {
	return slices.AppendSeq(slices.Clone(s.inFlight.entries), q.lists().all())
}

func (s *scheduler) detectHangs(now time.Time) {
	var hangingBytes int64
	for _, e := range s.inFlight.entries {
		e.attempt.detectHang(now)
		if e.attempt.slot == slotHanging {
			hangingBytes += e.reservation.Bytes()
		}
	}
	for _, q := range s.queues() {
		q.hangsTooMuch = hangingBytes > s.limiter.Limit()/memory.HangingDivisor
	}
}
