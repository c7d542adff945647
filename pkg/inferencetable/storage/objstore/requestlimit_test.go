/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package objstore_test

import (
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
