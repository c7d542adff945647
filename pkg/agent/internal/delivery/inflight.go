/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"iter"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
)

// attemptBytes is the memory for the goroutine, the connection and the buffers of one attempt. It is reserved for each
// attempt beyond baseConcurrency.
const attemptBytes = 32 << 10

// inFlightSet owns the events that have an attempt in flight, and the memory for those attempts.
type inFlightSet struct {
	limiter     *memory.Limiter
	reservation *memory.Reservation
	// maxConnections applies to each destination. maxAtSink is delivery.maxInFlight, or 0.
	maxConnections, maxAtSink int
	// entries is not a map, so that its order is repeatable.
	entries []*entry
}

func (f *inFlightSet) add(e *entry) {
	f.entries = append(f.entries, e)
	e.inFlightPosition = len(f.entries)
}

// end ends the attempt of e, if it is in flight.
func (f *inFlightSet) end(e *entry) {
	if !e.isInFlight() {
		return
	}
	if last := popBack(&f.entries); last != e {
		f.entries[e.inFlightPosition-1], last.inFlightPosition = last, e.inFlightPosition
	}
	e.inFlightPosition = 0
	e.attempt.end()
}

// and returns the events in flight, and then those that wait in q.
func (f *inFlightSet) and(q *queue) iter.Seq[*entry] {
	return append(entryLists{&f.entries}, q.lists()...).all()
}

// affordableConcurrency returns how many concurrent attempts the memory and the settings allow for each destination.
func (f *inFlightSet) affordableConcurrency() int {
	affordableAttempts := baseConcurrency + f.limiter.Limit()/memory.AttemptsDivisor/attemptBytes
	return min(int(min(affordableAttempts, maxConcurrency)), f.maxConnections)
}

// reserveFor reserves the memory for the attempts in flight and for extra more, and reports whether it got all of it. It
// keeps a partial reservation, so that the memory that deliveries free goes to more concurrency before it goes to new
// events. Otherwise a full buffer would keep the concurrency too low to drain it.
func (f *inFlightSet) reserveFor(extra int) bool {
	size := int64(max(len(f.entries)+extra-baseConcurrency, 0)) * attemptBytes
	spareBytes := max(f.limiter.FreeWithHeadroom()-f.limiter.Limit()/memory.OpenExchangesDivisor, 0)
	f.reservation.Resize(min(size, f.reservation.Bytes()+spareBytes))
	return f.reservation.Bytes() == size
}

// detectHangs marks the attempts that hang, and reports whether their events hold more memory than they may.
func (f *inFlightSet) detectHangs(now time.Time) (hangsTooMuch bool) {
	var hangingBytes int64
	for _, e := range f.entries {
		e.attempt.detectHang(now)
		if e.attempt.slot == slotHanging {
			hangingBytes += e.reservation.Bytes()
		}
	}
	return hangingBytes > f.limiter.Limit()/memory.HangingDivisor
}
