/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package objstore_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
)

func TestRequestLimitAdaptsToThrottling(t *testing.T) {
	const size, tasks, requestsPerTask = 16, 32, 50
	errThrottled := errors.New("slow down")
	isThrottled := func(err error) bool { return errors.Is(err, errThrottled) }

	synctest.Test(t, func(t *testing.T) {
		limit := objstore.NewRequestLimit(size)
		// The last run shows that a new context starts with the whole limit.
		for _, allowed := range []int64{1, 4, size} {
			var inFlight, throttled atomic.Int64
			var wasFull atomic.Bool
			request := func() (any, error) {
				count := inFlight.Add(1)
				defer inFlight.Add(-1)
				wasFull.CompareAndSwap(false, count == allowed)
				time.Sleep(time.Second)
				if count > allowed {
					throttled.Add(1)
					return nil, errThrottled
				}
				return nil, nil
			}

			ctx := limit.Attach(t.Context())
			var group sync.WaitGroup
			for range tasks {
				group.Go(func() {
					for range requestsPerTask {
						if _, err := objstore.Send(ctx, isThrottled, request); err != nil {
							t.Errorf("%d requests allowed: %v", allowed, err)
						}
					}
				})
			}
			group.Wait()
			// The requests that already wait keep their share of the limit, so each halving can throttle each task.
			if got := throttled.Load(); got > 4*tasks || !wasFull.Load() {
				t.Errorf("%d requests allowed: got %d throttled requests, and used all: %t", allowed, got, wasFull.Load())
			}
		}
	})
}

func TestIdleTimeoutBeginsAgainAfterEachSuccess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		never := func(error) bool { return false }
		limited := objstore.NewRequestLimit(2).Attach(t.Context())
		ctx, cancel := objstore.WithIdleTimeout(limited, time.Minute)
		defer cancel()
		go func() {
			for _, result := range []error{nil, nil, nil, errors.New("refused")} {
				time.Sleep(50 * time.Second)
				_, _ = objstore.Send(limited, never, func() (any, error) { return nil, result })
			}
		}()

		start := time.Now()
		_, err := objstore.Send(ctx, never, func() (any, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		})
		got, want := time.Since(start), 150*time.Second+time.Minute
		if got != want || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v after %v, want an exceeded deadline after %v", err, got, want)
		}
	})
}
