/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package objstore

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
)

// throttlePauses precede the repetitions of a throttled request. An SDK stops waiting once its retry quota is spent.
var throttlePauses = []time.Duration{100 * time.Millisecond, time.Second}

// RequestLimit bounds the total of the requests that parallel tasks have in flight, however the tasks are nested.
type RequestLimit struct {
	size  int64
	slots *semaphore.Weighted
	// halvings counts how often throttling has halved the limit since Attach.
	halvings *atomic.Int64
	// succeededAt is when a request last succeeded, in Unix nanoseconds.
	succeededAt *atomic.Int64
}

type requestLimitKey struct{}

// NewRequestLimit returns a limit of size requests.
func NewRequestLimit(size int64) RequestLimit {
	return RequestLimit{size: size, slots: semaphore.NewWeighted(size)}
}

// Attach returns a context in which [Send] uses this limit, instead of any earlier one.
func (l RequestLimit) Attach(ctx context.Context) context.Context {
	l.halvings = new(atomic.Int64)
	l.succeededAt = new(atomic.Int64)
	return context.WithValue(ctx, requestLimitKey{}, l)
}

// WithIdleTimeout is like [context.WithTimeout]. But within a [RequestLimit], the timeout begins again whenever a
// request of any task succeeds, because a task can spend most of its time waiting for its turn.
func WithIdleTimeout(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	limit, isLimited := ctx.Value(requestLimitKey{}).(RequestLimit)
	if !isLimited {
		return context.WithTimeout(ctx, timeout)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		for left := timeout; left > 0; left = timeout - time.Since(time.Unix(0, limit.succeededAt.Load())) {
			select {
			case <-time.After(left):
			case <-ctx.Done():
				return
			}
		}
		cancel(context.DeadlineExceeded)
	}()
	return ctx, func() { cancel(nil) }
}

// Send calls request within the [RequestLimit] of ctx, if there is one. A throttled request then halves the limit for
// that context, and is repeated while no other is in flight. So a bucket that allows fewer requests only slows the
// tasks down. request must not call Send.
func Send[T any](ctx context.Context, isThrottled func(error) bool, request func() (T, error)) (response T, err error) {
	limit, isLimited := ctx.Value(requestLimitKey{}).(RequestLimit)
	if !isLimited {
		return request()
	}
	attempt := func(slots int64, pause time.Duration) {
		if err = limit.slots.Acquire(ctx, slots); err == nil {
			defer limit.slots.Release(slots)
			time.Sleep(pause)
			response, err = request()
		}
	}
	halvings := limit.halvings.Load()
	slots := min(1<<halvings, limit.size)
	attempt(slots, 0)
	if isThrottled(err) && slots < limit.size {
		limit.halvings.CompareAndSwap(halvings, halvings+1) // Requests that are throttled together halve it only once.
	}
	for _, pause := range throttlePauses {
		if isThrottled(err) {
			attempt(limit.size, pause)
		}
	}
	if err == nil {
		limit.succeededAt.Store(time.Now().UnixNano())
	} else if cause := context.Cause(ctx); errors.Is(cause, context.DeadlineExceeded) {
		err = cause // After WithIdleTimeout, an SDK would report a cancellation.
	}
	return response, err
}
