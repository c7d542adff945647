/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package outbox holds what the table server has yet to send, in bounded memory: spans, exchange events and drift
// events. Adding never blocks, so a slow receiver never delays ingestion.
package outbox

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/internal/retry"
)

const (
	// CloseTimeout is how long Close waits for the receiver.
	CloseTimeout = 5 * time.Second

	// A lane's pause after a failed attempt doubles from minBackoff to maxBackoff.
	minBackoff = 5 * time.Second
	maxBackoff = 5 * time.Minute
)

// Errors of [Queue.Add].
var (
	ErrFull   = errors.New("the queue is full")
	ErrClosed = errors.New("the queue is closed")
)

// Limits bound a [Queue]. Items are in lanes, such as one for each namespace. A lane has limits of its own, so that
// its slow receiver leaves room for the others.
type Limits struct {
	// Weight and LaneWeight bound the items that wait or are being sent, in a unit that the caller chooses.
	Weight, LaneWeight int64
	// Sends and LaneSends bound the batches in flight.
	Sends, LaneSends int
	// BatchWeight is the weight at which a batch is complete. With 0, each item is a batch.
	BatchWeight int64
}

// Queue is an outgoing queue. It is safe for concurrent use.
type Queue[T any] struct {
	limits Limits
	send   func(context.Context, []T)
	// ctx is the context of the sends. Close cancels it.
	ctx     context.Context
	abort   context.CancelFunc
	senders sync.WaitGroup

	// mu guards the fields below, and the lanes.
	mu sync.Mutex
	// lanes has those with pending items, in the order of their next turns.
	lanes []*lane[T]
	load
	length   int
	isClosed bool
}

// load is what counts against the limits.
type load struct {
	weight int64
	sends  int
}

type lane[T any] struct {
	name    string
	waiting []entry[T]
	load
	failures  int
	notBefore time.Time
}

type entry[T any] struct {
	item   T
	weight int64
}

// Batch has items of one lane that are being sent.
type Batch[T any] struct {
	Lane  string
	Items []T

	lane    *lane[T]
	entries []entry[T]
}

// New returns a queue that passes each batch to send once, in the background. The caller must close it. If send is
// nil, the caller takes the batches itself.
func New[T any](limits Limits, send func(context.Context, []T)) *Queue[T] {
	q := &Queue[T]{limits: limits, send: send}
	q.ctx, q.abort = context.WithCancel(context.Background())
	return q
}

// Add queues an item, whose weight must be positive.
func (q *Queue[T]) Add(laneName string, item T, weight int64) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	l := &lane[T]{name: laneName}
	if i := slices.IndexFunc(q.lanes, func(l *lane[T]) bool { return l.name == laneName }); i >= 0 {
		l = q.lanes[i]
	}
	switch {
	case q.isClosed:
		return ErrClosed
	case q.weight+weight > q.limits.Weight || l.weight+weight > q.limits.LaneWeight:
		return ErrFull
	case l.weight == 0:
		q.lanes = append(q.lanes, l)
	}
	l.waiting = append(l.waiting, entry[T]{item, weight})
	l.weight += weight
	q.weight += weight
	q.length++

	if q.send == nil {
		return nil
	}
	if batch := q.takeLocked(time.Now()); batch != nil {
		q.senders.Go(func() {
			for ; batch != nil; batch = q.Take(time.Now()) {
				q.send(q.ctx, batch.Items)
				q.Finish(batch)
			}
		})
	}
	return nil
}

// Take returns the next batch that is due and within the limits, or nil. Pass it to Finish or Retry afterwards.
func (q *Queue[T]) Take(now time.Time) *Batch[T] {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.takeLocked(now)
}

func (q *Queue[T]) takeLocked(now time.Time) *Batch[T] {
	i := slices.IndexFunc(q.lanes, func(l *lane[T]) bool {
		return len(l.waiting) > 0 && l.sends < q.limits.LaneSends && !now.Before(l.notBefore)
	})
	if i < 0 || q.sends >= q.limits.Sends {
		return nil
	}
	l := q.lanes[i]
	q.lanes = append(slices.Delete(q.lanes, i, i+1), l)
	l.sends++
	q.sends++

	batch := &Batch[T]{Lane: l.name, lane: l}
	for weight := int64(0); len(l.waiting) > 0 && weight < max(q.limits.BatchWeight, 1); l.waiting = l.waiting[1:] {
		batch.Items = append(batch.Items, l.waiting[0].item)
		batch.entries = append(batch.entries, l.waiting[0])
		weight += l.waiting[0].weight
		l.waiting[0] = entry[T]{} // The array would keep the item in memory.
	}
	return batch
}

// Finish releases a batch, whether it was delivered or given up.
func (q *Queue[T]) Finish(batch *Batch[T]) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.sends--
	batch.lane.sends--
	batch.lane.failures = 0
	q.releaseLocked(batch.lane, batch.entries)
}

// Retry pauses the batch's lane, and moves the batch to its end, so that an item which the receiver never accepts does
// not block the others.
func (q *Queue[T]) Retry(batch *Batch[T], now time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	l := batch.lane
	q.sends--
	l.sends--
	l.waiting = append(l.waiting, batch.entries...)
	l.failures++
	l.notBefore = now.Add(retry.Backoff(minBackoff, maxBackoff, l.failures))
}

// Discard drops the items that wait, and passes each to dropped, which must not call the queue.
func (q *Queue[T]) Discard(dropped func(lane string, item T)) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, l := range slices.Clone(q.lanes) {
		for _, e := range l.waiting {
			dropped(l.name, e.item)
		}
		q.releaseLocked(l, l.waiting)
		l.waiting = nil
	}
}

func (q *Queue[T]) releaseLocked(l *lane[T], entries []entry[T]) {
	for _, e := range entries {
		l.weight -= e.weight
		q.weight -= e.weight
		q.length--
	}
	if l.weight == 0 {
		q.lanes = slices.DeleteFunc(q.lanes, func(other *lane[T]) bool { return other == l })
	}
}

// Len returns the number of items that wait or are being sent.
func (q *Queue[T]) Len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.length
}

// Close refuses further items, and waits until send has had all others. After CloseTimeout, send gets a canceled
// context, and Close returns false. It may be called more than once.
func (q *Queue[T]) Close() (isInTime bool) {
	q.mu.Lock()
	q.isClosed = true
	q.mu.Unlock()

	defer q.abort()
	timeout := time.AfterFunc(CloseTimeout, q.abort)
	q.senders.Wait()
	return timeout.Stop()
}
