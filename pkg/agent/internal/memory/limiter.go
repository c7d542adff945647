/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package memory limits the memory that the sidecar uses for bodies and events, and pools their buffers.
//
//   - A [Limiter] owns the limit and the totals of all reservations. It uses atomic operations, and has no lock.
//   - A [Reservation] owns the part of one body or event. It has one owner at a time, whose lock protects it.
//   - thresholds.go is the table of all thresholds that divide the limit, also those that other packages apply.
//   - [GetBuffer] and [PutBuffer] pool buffers, and are safe for concurrent use.
package memory

import "sync/atomic"

// Limiter tracks the bytes held by bodies that are being captured, by events that are being built, and by events that
// are waiting for delivery. It never blocks: a reservation that would exceed the limit fails. It is safe for
// concurrent use.
type Limiter struct {
	limit atomic.Int64
	used  atomic.Int64
	// undelivered is the part of used that is marked with MarkUndelivered.
	undelivered atomic.Int64
	// spare is the part of used that comes from ReserveSpare.
	spare atomic.Int64
	// reclaim frees low-priority reservations when memory is short. It is nil until OnShortage sets it.
	reclaim atomic.Pointer[func(tryReserve func() bool) bool]
}

// NewLimiter returns a Limiter that allows up to limit bytes to be reserved.
func NewLimiter(limit int64) *Limiter {
	l := new(Limiter)
	l.SetLimit(limit)
	return l
}

// SetLimit changes the limit. Existing reservations stay, so they may exceed a lower limit. Until enough of them are
// released, no reservation can grow.
func (l *Limiter) SetLimit(limit int64) {
	l.limit.Store(limit)
}

// Used returns the number of bytes that are currently reserved.
func (l *Limiter) Used() int64 {
	return l.used.Load()
}

// Committed returns the reserved bytes, excluding the reclaimable reservations from ReserveSpare.
func (l *Limiter) Committed() int64 {
	return l.Used() - l.spare.Load()
}

// ReserveSpare returns an empty, low-priority reservation, which is reclaimed when others need the memory.
// IsUnderPressure and Backlog ignore it, and its ResizeWithHeadroom leaves half of the limit free.
func (l *Limiter) ReserveSpare() *Reservation {
	return &Reservation{limiter: l, isSpare: true}
}

// OnShortage registers reclaim, which is called when a reservation does not fit. reclaim must release reservations from
// ReserveSpare until tryReserve succeeds, and report whether it succeeded. It runs in the goroutine that needs the
// memory, so it must not wait for a lock which that goroutine may hold.
func (l *Limiter) OnShortage(reclaim func(tryReserve func() bool) bool) {
	l.reclaim.Store(&reclaim)
}

// Limit returns the maximum number of bytes that can be reserved.
func (l *Limiter) Limit() int64 {
	return l.limit.Load()
}

// Share returns a share of the limit in bytes, rounded down.
func (l *Limiter) Share(share float64) int64 {
	return int64(share * float64(l.Limit()))
}

// Exceeds reports whether Committed is above a share of the limit.
func (l *Limiter) Exceeds(usage float64) bool {
	return l.Committed() > l.Share(usage)
}

// IsUnderPressure reports whether the usage is above PressureUsage.
func (l *Limiter) IsUnderPressure() bool {
	return l.Exceeds(PressureUsage)
}

// FreeWithHeadroom returns by how many bytes ResizeWithHeadroom could grow a reservation. It is negative while the
// headroom is in use.
func (l *Limiter) FreeWithHeadroom() int64 {
	limit := l.Limit()
	return limit - limit/headroomDivisor - l.Committed()
}

// Backlog returns the memory that undelivered events use, divided by the memory available to them. It is 1 or more when
// no further body fits.
//
// The available memory is what open streams, connections and delivery attempts leave, but at least 1/8 of the limit.
func (l *Limiter) Backlog() float64 {
	return l.BacklogShare(l.undelivered.Load())
}

// BacklogShare returns the part of Backlog that is due to some of the undelivered bytes.
func (l *Limiter) BacklogShare(bytes int64) float64 {
	return float64(bytes) / float64(l.BacklogCapacity())
}

// BacklogCapacity returns the memory that is available to undelivered events.
func (l *Limiter) BacklogCapacity() int64 {
	return max(l.undelivered.Load()+l.FreeWithHeadroom(), l.Limit()/minBacklogCapacityDivisor, 1)
}

// Reserve reserves size bytes. It returns nil if that would exceed the limit.
func (l *Limiter) Reserve(size int64) *Reservation {
	reservation := &Reservation{limiter: l}
	if !reservation.Resize(size) {
		return nil
	}
	return reservation
}

// UndeliveredAbove returns how many bytes undelivered events must free for Backlog to fall to target, or 0.
func (l *Limiter) UndeliveredAbove(target float64) int64 {
	backlog := l.Backlog()
	if backlog <= target {
		return 0
	}
	return int64(float64(l.undelivered.Load()) * (1 - target/backlog))
}

// Reservation is the share of a Limiter that one body or event holds. Its ownership moves with the data, and the last
// owner releases it. It is not safe for concurrent use. Release and Bytes can be called on a nil Reservation.
type Reservation struct {
	limiter       *Limiter
	size          int64
	isUndelivered bool
	isSpare       bool
}

// Resize changes the reservation to size bytes and reports whether it succeeded. If that would exceed the limit, the
// reservation is unchanged. Shrinking always succeeds.
func (r *Reservation) Resize(size int64) bool {
	return r.resize(size, r.limiter.Limit())
}

// ResizeWithHeadroom is like Resize, but leaves 1/16 of the limit free. With that headroom, events can still be sent
// without their bodies when memory is low.
func (r *Reservation) ResizeWithHeadroom(size int64) bool {
	limit := r.limiter.Limit()
	headroom := limit / headroomDivisor
	if r.isSpare {
		headroom = limit / spareHeadroomDivisor
	}
	return r.resize(size, limit-headroom)
}

func (r *Reservation) resize(size, limit int64) bool {
	if r.tryResize(size, limit) {
		return true
	}
	reclaim := r.limiter.reclaim.Load()
	wouldFit := size-r.size <= limit-r.limiter.Committed()
	return !r.isSpare && wouldFit && reclaim != nil && (*reclaim)(func() bool { return r.tryResize(size, limit) })
}

func (r *Reservation) tryResize(size, limit int64) bool {
	delta := size - r.size
	for {
		used := r.limiter.used.Load()
		if delta > 0 && delta > limit-used {
			return false
		}
		if r.limiter.used.CompareAndSwap(used, used+delta) {
			r.size = size
			if r.isSpare {
				r.limiter.spare.Add(delta)
			}
			if r.isUndelivered {
				r.limiter.undelivered.Add(delta)
			}
			return true
		}
	}
}

// Commit turns a spare reservation into an ordinary one. Call it before Split, Take or MarkUndelivered.
func (r *Reservation) Commit() {
	if r.isSpare {
		r.isSpare = false
		r.limiter.spare.Add(-r.size)
	}
}

// Split moves size bytes, which must not exceed r.Bytes(), into a new reservation that is released separately.
func (r *Reservation) Split(size int64) *Reservation {
	r.size -= size
	return &Reservation{limiter: r.limiter, size: size, isUndelivered: r.isUndelivered}
}

// Take moves up to size bytes from another reservation, which may be nil, to r. Neither may be marked as undelivered.
func (r *Reservation) Take(from *Reservation, size int64) {
	if moved := min(size, from.Bytes()); moved > 0 {
		from.size -= moved
		r.size += moved
	}
}

// MarkUndelivered makes the reservation count toward Limiter.Backlog from now on. It must be called at most once.
func (r *Reservation) MarkUndelivered() {
	r.isUndelivered = true
	r.limiter.undelivered.Add(r.size)
}

// Release returns the reserved bytes to the Limiter. It is idempotent.
func (r *Reservation) Release() {
	if r != nil {
		r.Resize(0)
	}
}

// Bytes returns the size of the reservation.
func (r *Reservation) Bytes() int64 {
	if r == nil {
		return 0
	}
	return r.size
}
