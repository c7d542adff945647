/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package membudget divides the memory of the table server among its requests.
//
// Each request has a [Lease] of the one [Budget], and carries it in its context. Code that is about to allocate by a
// stored or received size calls [Reserve] first, which waits if the budget is short. Without a lease, as in a command
// that reads a directory, Reserve does nothing.
//
// A request learns its size only as it runs, so it waits while it holds memory. That rules out a plain weighted
// semaphore, whose holders would deadlock. These rules decide instead:
//
//   - A team may hold as much as stays free. That is half of the budget if it is alone, and a third if two are greedy,
//     so some is always left for another. Its readers and its senders count as two teams.
//   - One request of each team may exceed that share, as long as an eighth of the budget stays free. A request that
//     needs more than that is charged the maximum, and so runs alone.
//   - An event that announces a large body leaves that eighth free too, because a sender may be able to invent teams.
//   - Readers never get the last quarter of the budget, and new ones wait while an event needs more than that.
//   - While background work waits, new events wait too, as long as the events in progress hold more than an eighth of
//     the budget. Memory held by large events counts only against other large events.
//   - If all requests that hold memory would wait for each other, one is refused. Reads are refused before events, and
//     requests that have begun to respond last. The oldest request of the highest priority is spared.
//   - A client that is slow to read or to send is disconnected once another request has waited for its memory.
//
// Caches use what the requests leave free: see [Cache].
package membudget

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// DefaultBytes is the budget of a table server with the default memory limit.
const DefaultBytes = 400 << 20

const (
	// maxWait is how long a request waits for memory before it is refused. Once its response has begun, it is too
	// late for a 503, and maxStreamWait applies.
	maxWait       = 30 * time.Second
	maxStreamWait = 5 * time.Minute
	// evictionInterval is how long a request waits before it disconnects slow clients.
	evictionInterval = 5 * time.Second
)

// Kind says what a request does. It is the value of the metrics' label kind.
type Kind string

// Values of Kind.
const (
	Ingest Kind = "ingest"
	Read   Kind = "read"
)

// account identifies whom a lease is charged to: one team's ingestion, or one team's reads.
type account struct {
	kind Kind
	team string
}

// usage counts the bytes that some leases hold. The zero value is empty.
type usage struct {
	total, read int64
	byAccount   map[account]int64
}

func (u *usage) add(a account, bytes int64) {
	if u.byAccount == nil {
		u.byAccount = make(map[account]int64)
	}
	u.total += bytes
	if a.kind == Read {
		u.read += bytes
	}
	u.byAccount[a] += bytes
	if u.byAccount[a] == 0 {
		delete(u.byAccount, a)
	}
}

// Budget is a weighted semaphore of bytes. It is safe for concurrent use. A nil Budget has no limit.
type Budget struct {
	sizeBytes  int64
	metrics    *metrics
	leaseCount atomic.Uint64

	mu      sync.Mutex
	used    usage
	holders map[*Lease]bool
	// waiters lists the leases that wait for memory, oldest first.
	waiters []*Lease
	// overdrafts maps an account to its only lease that may exceed the account's share.
	overdrafts map[account]*Lease
	caches     []*Cache
}

// New returns a budget, and registers its metrics unless registerer is nil.
func New(sizeBytes int64, registerer prometheus.Registerer) *Budget {
	b := &Budget{sizeBytes: sizeBytes, holders: make(map[*Lease]bool), overdrafts: make(map[account]*Lease)}
	b.metrics = newMetrics(registerer, sizeBytes, b.cachedBytes)
	return b
}

// SizeBytes returns the size of the budget, which is math.MaxInt64 for a nil Budget.
func (b *Budget) SizeBytes() int64 {
	if b == nil {
		return math.MaxInt64
	}
	return b.sizeBytes
}

func (b *Budget) cachedBytes() float64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	var bytes int64
	for _, cache := range b.caches {
		bytes += cache.SizeBytes()
	}
	return float64(bytes)
}

// freeBytes returns how many more bytes leases of a kind could get, given the usage.
func (b *Budget) freeBytes(kind Kind, used usage) int64 {
	free := b.sizeBytes - used.total
	if kind == Read {
		ingestReserve := b.sizeBytes / 4
		return min(free, b.sizeBytes-ingestReserve-used.read)
	}
	return free
}

// overdraftBytes returns the memory available to a large or over-quota lease: the free bytes minus a 1/8 reserve.
func (b *Budget) overdraftBytes(kind Kind, used usage) int64 {
	return b.freeBytes(kind, used) - b.sizeBytes/8
}

func (b *Budget) fitsShare(l *Lease, used usage) bool {
	free := b.freeBytes(l.account.kind, used)
	if l.isLarge {
		free = b.overdraftBytes(l.account.kind, used)
	}
	return used.byAccount[l.account]+l.wanted <= free-l.wanted
}

func (b *Budget) fitsOverdraft(l *Lease, used usage) bool {
	return l.wanted <= b.overdraftBytes(l.account.kind, used)
}

// outranks reports whether a waiting lease has a better claim to memory than another lease.
func (b *Budget) outranks(waiter, other *Lease) bool {
	return waiter.account == other.account || b.used.byAccount[waiter.account] < b.used.byAccount[other.account]
}

// acquire blocks until the lease is granted the additional bytes. Calls for one lease must not overlap.
func (b *Budget) acquire(ctx context.Context, l *Lease, bytes int64) error {
	outcome := make(chan error, 1)
	b.mu.Lock()
	l.wanted, l.outcome = bytes, outcome
	index, _ := slices.BinarySearchFunc(b.waiters, l, func(x, y *Lease) int { return cmp.Compare(x.number, y.number) })
	b.waiters = slices.Insert(b.waiters, index, l)
	b.dispatch()
	b.mu.Unlock()
	if len(outcome) > 0 {
		return <-outcome
	}

	waiting := b.metrics.waiting.WithLabelValues(string(l.account.kind))
	waiting.Inc()
	defer waiting.Dec()
	timeout := maxWait
	if l.hasResponded.Load() {
		timeout = maxStreamWait
	}
	ticker := time.NewTicker(evictionInterval)
	defer ticker.Stop()
	for start := time.Now(); ; {
		select {
		case err := <-outcome:
			return err
		case <-ctx.Done():
			b.abandon(l, ctx.Err())
			return <-outcome
		case <-ticker.C:
			if time.Since(start) >= timeout {
				b.abandon(l, table.ErrBusy)
			} else {
				b.evictFor(l)
			}
		}
	}
}

// abandon fails a waiting lease with err. It does nothing if the wait has already ended.
func (b *Budget) abandon(l *Lease, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if l.wanted > 0 {
		b.endWait(l, err)
		b.dispatch()
	}
}

// evictFor frees memory for waiter by disconnecting slow clients of its own account, or of one that uses more.
func (b *Budget) evictFor(waiter *Lease) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for l := range b.holders {
		if waiter.wanted > 0 && b.outranks(waiter, l) && l.disconnectIfSlow() {
			b.metrics.evictions.Inc()
		}
	}
}

func (b *Budget) release(l *Lease) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.charge(l, -l.held.Load())
	delete(b.holders, l)
	if b.overdrafts[l.account] == l {
		delete(b.overdrafts, l.account)
	}
	b.dispatch()
}

// dispatch grants memory to every waiter that can proceed. The caller must hold b.mu, as for all methods below.
func (b *Budget) dispatch() {
	var passed []*Lease
	for _, l := range slices.Clone(b.waiters) {
		// A request without memory queues behind older ones, so that small requests cannot starve a large one. A request
		// that already holds memory skips the queue, so that it can finish and free that memory.
		isQueued := !b.holders[l] && slices.ContainsFunc(passed, func(older *Lease) bool { return b.precedes(older, l) })
		if isQueued || !b.grant(l) {
			passed = append(passed, l)
		}
	}
	if victim := b.findDeadlock(); victim != nil {
		b.endWait(victim, table.ErrBusy) // Its release calls dispatch again.
	}
}

// precedes reports whether a new request must queue behind a waiting one.
func (b *Budget) precedes(older, l *Lease) bool {
	// Let waiting background work go first. Otherwise a steady flow of events would starve a flush of memory.
	if older.account == backgroundAccount && b.rivalBytes(l) > b.sizeBytes/8 {
		return true
	}
	if older.account.kind == l.account.kind {
		return b.outranks(older, l)
	}
	// Reads queue behind a waiting event, unless that event is blocked by its own team's usage.
	return older.account.kind == Ingest && b.mayOverdraw(older)
}

// rivalBytes returns the memory that incoming events hold. Events with large bodies count only if l.isLarge is set.
func (b *Budget) rivalBytes(l *Lease) (bytes int64) {
	for other := range b.holders {
		isEvent := other.account.kind == Ingest && other.account != backgroundAccount
		if isEvent && (l.isLarge || !other.isLarge) {
			bytes += other.held.Load()
		}
	}
	return bytes
}

func (b *Budget) mayOverdraw(l *Lease) bool {
	return cmp.Or(b.overdrafts[l.account], l) == l
}

func (b *Budget) grant(l *Lease) (isGranted bool) {
	if !b.fitsShare(l, b.used) {
		if !b.mayOverdraw(l) || !b.fitsOverdraft(l, b.used) {
			return false
		}
		b.overdrafts[l.account] = l
	}
	b.charge(l, l.wanted)
	b.holders[l] = true
	b.endWait(l, nil)
	return true
}

// findDeadlock returns a lease to fail if the leases that hold memory all wait for each other, and otherwise nil.
func (b *Budget) findDeadlock() *Lease {
	stuck := slices.DeleteFunc(slices.Clone(b.waiters), func(l *Lease) bool { return !b.holders[l] })
	var remaining usage
	for _, l := range stuck {
		remaining.add(l.account, l.held.Load())
	}
	for _, l := range stuck {
		getsOverdraft := b.mayOverdraw(l) || b.overdrafts[l.account].wanted == 0
		if b.fitsShare(l, remaining) || (getsOverdraft && b.fitsOverdraft(l, remaining)) {
			return nil
		}
	}
	if len(stuck) == 0 {
		return nil
	}

	// Fail the lease with the lowest priority. Break ties by the account that holds the most memory, then by the newest
	// lease. Spare the oldest lease of the highest priority, so that at least one request can finish.
	slices.SortStableFunc(stuck, func(x, y *Lease) int { return cmp.Compare(y.priority(), x.priority()) })
	victim := stuck[len(stuck)-1]
	for _, l := range slices.Backward(stuck[1:]) {
		if l.priority() == victim.priority() && remaining.byAccount[l.account] > remaining.byAccount[victim.account] {
			victim = l
		}
	}
	return victim
}

// cacheLimit returns the memory for all caches together.
func (b *Budget) cacheLimit() int64 {
	return min(b.sizeBytes/4*3, b.sizeBytes-b.used.total)
}

func (b *Budget) charge(l *Lease, bytes int64) {
	previousLimit := b.cacheLimit()
	l.held.Add(bytes)
	b.used.add(l.account, bytes)
	if limit := b.cacheLimit(); limit != previousLimit {
		for _, cache := range b.caches {
			cache.resize(limit)
		}
	}
	b.metrics.reserved.WithLabelValues(string(l.account.kind)).Add(float64(bytes))
}

func (b *Budget) endWait(l *Lease, err error) {
	if errors.Is(err, table.ErrBusy) {
		b.metrics.refusals.WithLabelValues(string(l.account.kind)).Inc()
	}
	b.waiters = slices.DeleteFunc(b.waiters, func(other *Lease) bool { return other == l })
	l.wanted = 0
	l.outcome <- err
}
