/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package membudget

import (
	"context"
	"errors"
	"math"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	// readBaseBytes is the fixed memory of a web page or a query, excluding the data that it reads.
	readBaseBytes = 16 << 20
	// growthBytes is the least by which a lease grows, so that few reservations need the budget's lock.
	growthBytes = 256 << 10
)

// RowCopies is the memory for redacting, decoding, rendering or encoding a row or an event, in multiples of its size.
// The row itself comes on top.
const RowCopies = 7

// ErrScopeFull means that a reservation exceeds the limit of its [Scope].
var ErrScopeFull = errors.New("the rows do not fit into one batch")

// Lease is the memory that a [Budget] has granted to one request. It never shrinks until it is closed, because the
// request keeps using what it has read, and should not wait again for its next batch. Closing a nil Lease does nothing.
type Lease struct {
	budget  *Budget
	account account
	number  uint64
	// isLarge is true if the request's declared body size will need more than an eighth of the budget.
	isLarge bool

	// reserved is the sum of the current reservations, and held is what the budget has granted.
	reserved, held atomic.Int64
	// growMu lets the goroutines of a request wait one at a time.
	growMu sync.Mutex
	// wanted is how many more bytes the lease waits for, and outcome ends that wait. Budget.mu guards both.
	wanted  int64
	outcome chan error

	client
}

// Open returns an empty lease, and a context that carries it. The caller must close the lease when nothing uses that
// context any more.
func (b *Budget) Open(ctx context.Context, kind Kind, team string) (context.Context, *Lease) {
	if b == nil {
		return ctx, nil
	}
	l := &Lease{budget: b, account: account{kind: kind, team: team}, number: b.leaseCount.Add(1)}
	if kind == Read {
		l.reserved.Store(readBaseBytes)
	}
	return context.WithValue(ctx, scopeKey{}, &Scope{lease: l, maxBytes: math.MaxInt64}), l
}

// Announce marks the lease as large if the request declares a large body. bodyBytes is negative if unknown. Call it
// before any reservation. It reserves nothing, because the declared size is unverified.
func (l *Lease) Announce(bodyBytes int64) {
	if l != nil {
		l.isLarge = bodyBytes > l.budget.sizeBytes/8/(1+RowCopies)
	}
}

// Close returns the lease's memory to the budget.
func (l *Lease) Close() {
	if l != nil && l.held.Load() > 0 {
		l.budget.release(l)
	}
}

// priority ranks leases for breaking a deadlock. The lease with the lowest value is refused first.
func (l *Lease) priority() int {
	switch {
	case l.hasResponded.Load():
		return 2 // It cannot be retried.
	case l.account.kind == Ingest:
		return 1
	default:
		return 0
	}
}

// growTo blocks until the lease holds bytes in total, capped at the maximum for one lease.
func (l *Lease) growTo(ctx context.Context, bytes int64) error {
	maxBytes := l.budget.overdraftBytes(l.account.kind, usage{})
	if min(bytes, maxBytes) <= l.held.Load() {
		return nil
	}
	l.growMu.Lock()
	defer l.growMu.Unlock()
	held := l.held.Load()
	if min(bytes, maxBytes) <= held {
		return nil
	}
	return l.budget.acquire(ctx, l, min(max(bytes, held+growthBytes), maxBytes)-held)
}

type scopeKey struct{}

// Scope holds reservations that end together. It is safe for concurrent use. Its methods do nothing if it is nil.
type Scope struct {
	lease    *Lease
	maxBytes int64
	bytes    atomic.Int64
}

// NewScope returns a new scope in the context's lease, or nil if the context carries no lease.
func NewScope(ctx context.Context) *Scope {
	outer, exists := ctx.Value(scopeKey{}).(*Scope)
	if !exists {
		return nil
	}
	return &Scope{lease: outer.lease, maxBytes: math.MaxInt64}
}

// WithScope returns a context in which [Reserve] uses a new scope, up to maxBytes.
func WithScope(ctx context.Context, maxBytes int64) (context.Context, *Scope) {
	s := NewScope(ctx)
	if s == nil {
		return ctx, nil
	}
	s.maxBytes = maxBytes
	return context.WithValue(ctx, scopeKey{}, s), s
}

// Reserve calls [Scope.Reserve] on the context's scope. Without [WithScope], the bytes are held until the lease closes.
func Reserve(ctx context.Context, bytes int64) error {
	s, _ := ctx.Value(scopeKey{}).(*Scope)
	return s.Reserve(ctx, bytes)
}

// Reserve waits until the request may use some more bytes. The error is table.ErrBusy, [ErrScopeFull] or ctx.Err().
func (s *Scope) Reserve(ctx context.Context, bytes int64) error {
	if s == nil {
		return nil
	}
	total := s.lease.reserved.Add(bytes)
	if s.bytes.Add(bytes) > s.maxBytes {
		return ErrScopeFull
	}
	return s.lease.growTo(ctx, total)
}

// ReserveRow reserves the memory of a row that the caller keeps after its query has moved on.
func (s *Scope) ReserveRow(ctx context.Context, x *table.Exchange) error {
	return s.Reserve(ctx, int64(unsafe.Sizeof(*x))+x.SizeBytes())
}

// ReserveAtLeast grows the scope's reservation to bytes if it is smaller, as for a reused buffer.
func (s *Scope) ReserveAtLeast(ctx context.Context, bytes int64) error {
	if s == nil || bytes <= s.bytes.Load() {
		return nil
	}
	return s.Reserve(ctx, bytes-s.bytes.Load())
}

// Release lets the request reuse all bytes that the scope has reserved, including those counted by a failed Reserve.
func (s *Scope) Release() {
	if s != nil {
		s.lease.reserved.Add(-s.bytes.Swap(0))
	}
}
