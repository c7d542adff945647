/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package objstore

import (
	"context"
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
}

type requestLimitKey struct{}

// NewRequestLimit returns a limit of size requests.
func NewRequestLimit(size int64) RequestLimit {
	return RequestLimit{size: size, slots: semaphore.NewWeighted(size)}
}

// Attach returns a context in which [Send] uses this limit, instead of any earlier one.
func (l RequestLimit) Attach(ctx context.Context) context.Context {
	l.halvings = new(atomic.Int64)
	return context.WithValue(ctx, requestLimitKey{}, l)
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
	return response, err
}
