/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package memory bounds the bytes that an agent holds for events.
package memory

import "sync/atomic"

// Limiter is a number of bytes that bodies and events share: those that still flow, those that are built and
// those that wait for the sink. It never blocks: what has no room is not kept. It is safe for concurrent use.
type Limiter struct {
	limit int64
	used  atomic.Int64
}

// NewLimiter returns a budget of limit bytes.
func NewLimiter(limit int64) *Limiter { return &Limiter{limit: limit} }

// Used is what is reserved now, in bytes.
func (b *Limiter) Used() int64 { return b.used.Load() }

// Limit is the size of the whole budget, in bytes.
func (b *Limiter) Limit() int64 { return b.limit }

// Reserve returns a reservation of n bytes, or nil if there is no room.
func (b *Limiter) Reserve(n int64) *Reservation {
	r := &Reservation{budget: b}
	if !r.Resize(n) {
		return nil
	}
	return r
}

// Reservation is what a body or an event holds of a budget. It goes with the bytes from owner to owner, and the
// last one releases it. Only one owner may use it at a time. Nil holds nothing.
type Reservation struct {
	budget *Limiter
	bytes  int64
}

// Resize has it hold n bytes, and reports whether there was room. Without room it stays as it is. There always
// is for fewer bytes.
func (r *Reservation) Resize(n int64) bool { return r.resize(n, r.budget.limit) }

// ResizeForBody is Resize, but leaves a sixteenth of the budget free. Otherwise there would be no room for the next
// events, even without their bodies.
func (r *Reservation) ResizeForBody(n int64) bool {
	return r.resize(n, r.budget.limit-r.budget.limit/16)
}

func (r *Reservation) resize(n, limit int64) bool {
	for more := n - r.bytes; ; {
		used := r.budget.used.Load()
		if more > 0 && more > limit-used {
			return false
		}
		if r.budget.used.CompareAndSwap(used, used+more) {
			r.bytes = n
			return true
		}
	}
}

// Split returns a part of n bytes, which has an owner of its own.
func (r *Reservation) Split(n int64) *Reservation {
	r.bytes -= n
	return &Reservation{budget: r.budget, bytes: n}
}

// Release gives everything back. Another call does nothing.
func (r *Reservation) Release() {
	if r != nil {
		r.Resize(0)
	}
}

// Bytes is what it holds.
func (r *Reservation) Bytes() int64 {
	if r == nil {
		return 0
	}
	return r.bytes
}
