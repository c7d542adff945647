/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange

import (
	"maps"
	"sync"
)

// registry holds the exchanges that are being recorded, until their events are queued, and the connections that are
// being watched. It can abort them, and reclaim their spare memory. It is safe for concurrent use.
type registry struct {
	// mu guards the maps. The lock of an exchange is never taken while mu is held.
	mu          sync.Mutex
	inFlight    map[*exchange]struct{}
	connections map[*connection]struct{}
}

func (r *registry) count() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.inFlight) + len(r.connections)
}

func (r *registry) track(x *exchange) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.inFlight[x] = struct{}{}
}

func (r *registry) untrack(x *exchange) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.inFlight, x)
}

func (r *registry) trackConnection(c *connection) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.connections[c] = struct{}{}
}

func (r *registry) untrackConnection(c *connection) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.connections, c)
}

func (r *registry) findInFlight(matches func(*exchange) bool) []*exchange {
	r.mu.Lock()
	defer r.mu.Unlock()
	var exchanges []*exchange
	for x := range r.inFlight {
		if matches(x) {
			exchanges = append(exchanges, x)
		}
	}
	return exchanges
}

// abortAll implements [Recorder.AbortAll].
func (r *registry) abortAll() {
	r.mu.Lock()
	connections := maps.Clone(r.connections)
	r.mu.Unlock()
	for c := range connections {
		c.stop()
		<-c.done
	}

	r.mu.Lock()
	inFlight := maps.Clone(r.inFlight)
	r.mu.Unlock()

	for x := range inFlight {
		x.abort()
	}
}

// reclaimFrames frees memory until tryReserve succeeds, and reports whether it did. It discards the raw frames that
// open streams keep only in case they fail.
//
// It waits for the lock of each of those streams. The caller may hold the lock of one exchange, provided that its
// mayHaveFrames is false. No one starts to wait for that exchange then, so the waits cannot form a cycle.
func (r *registry) reclaimFrames(tryReserve func() bool) bool {
	for _, x := range r.findInFlight(func(x *exchange) bool { return x.mayHaveFrames.Load() }) {
		x.releaseFrames()
		if tryReserve() {
			return true
		}
	}
	return tryReserve()
}

// reclaimHeldRequests frees the bodies of unsampled requests until tryReserve succeeds, and reports whether it did.
func (r *registry) reclaimHeldRequests(tryReserve func() bool) bool {
	for _, x := range r.findInFlight(func(x *exchange) bool { return x.config.holdsRequest(x.info) }) {
		x.releaseHeldBody()
		if tryReserve() {
			return true
		}
	}
	return false
}
