/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
	"github.com/sidenote-dev/sidenote/pkg/internal/retry"
)

// respondAfterDelay takes as long as the request's body says.
func respondAfterDelay(_ http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	delay, _ := time.ParseDuration(string(body))
	_ = retry.Sleep(r.Context(), delay)
}

func TestRunSchedulesRequests(t *testing.T) {
	// The requests take 3, 2 and 1 seconds, and were recorded after 0, 5 and 6 seconds.
	exchanges := []*table.Exchange{newExchange("/", "3s", "1"), newExchange("/", "2s", "1"), newExchange("/", "1s", "1")}
	for i, second := range []int64{0, 5, 6} {
		exchanges[i].Time = table.NewTimestamp(time.Unix(1_800_000_000+second, 0))
	}
	for name, test := range map[string]struct {
		options     Options
		wantSeconds []float64
	}{
		"one at a time":   {Options{}, []float64{0, 3, 5}},
		"two at a time":   {Options{Concurrency: 2}, []float64{0, 0, 2}},
		"rate":            {Options{Concurrency: 8, Rate: 4}, []float64{0, 0.25, 0.5}},
		"recorded timing": {Options{Concurrency: 8, KeepTiming: true}, []float64{0, 5, 6}},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			var mu sync.Mutex
			var seconds []float64
			replayer := newInMemoryReplayer(t, test.options, func(w http.ResponseWriter, r *http.Request) {
				mu.Lock()
				seconds = append(seconds, time.Since(start).Seconds())
				mu.Unlock()
				respondAfterDelay(w, r)
			})
			_, results := runAll(t, replayer, exchanges...)
			if !slices.Equal(seconds, test.wantSeconds) {
				t.Errorf("%s: requests arrived after %v s, want %v", name, seconds, test.wantSeconds)
			}
			for i, result := range results {
				if result.Recorded != exchanges[i] || result.Replayed.Key() != exchanges[i].Key() {
					t.Errorf("%s: result %d is out of order", name, i)
				}
			}
		})
	}
}

func TestSlowRequestBoundsTheResultsBehindIt(t *testing.T) {
	large := newExchange("/", "0s", "1")
	large.Response = strings.Repeat("1", maxWaitingBytes/8)
	large.Failed = new(true)
	for name, test := range map[string]struct {
		fast         *table.Exchange
		wantRequests int32
	}{
		"by number":                       {newExchange("/", "0s", ""), 1 + maxWaitingResults},
		"by size":                         {large, 1 + 3},
		"by the size of the new response": {newExchange("/long", "0s", "1"), 1 + 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			var requests atomic.Int32
			replayer := newInMemoryReplayer(t, Options{Concurrency: 2}, func(w http.ResponseWriter, r *http.Request) {
				requests.Add(1)
				respondAfterDelay(w, r)
				if r.URL.Path == "/long" {
					_, _ = w.Write(make([]byte, 300<<10))
				}
			})
			time.AfterFunc(time.Second, func() {
				if got := requests.Load(); got != test.wantRequests {
					t.Errorf("%s: %d requests were sent, want %d", name, got, test.wantRequests)
				}
			})
			fast := slices.Repeat([]*table.Exchange{test.fast}, int(test.wantRequests)+5)
			runAll(t, replayer, slices.Insert(fast, 0, newExchange("/", "1m", "1"))...)
		})
	}
}

func TestLargeBodiesNeedTheMemoryBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		budget := membudget.New(400<<20, nil)
		otherCtx, other := budget.Open(t.Context(), membudget.Read, "other")
		defer other.Close()
		if err := membudget.Reserve(otherCtx, 200<<20); err != nil {
			t.Fatal(err)
		}
		ctx, lease := budget.Open(t.Context(), membudget.Read, "")
		defer lease.Close()

		for size, wantErr := range map[int]error{10: nil, 4 << 20: table.ErrBusy} {
			replayer := newInMemoryReplayer(t, Options{}, respondWith(strings.Repeat("a", size)))
			var errs []error
			for _, err := range replayer.Run(ctx, sequenceOf(newExchange("/", "1", "1"))) {
				errs = append(errs, err)
			}
			if len(errs) != 1 || !errors.Is(errs[0], wantErr) {
				t.Errorf("%d bytes: got %v, want %v", size, errs, wantErr)
			}
		}

		large := newExchange("/", "1", "1")
		large.Request = strings.Repeat("a", 30<<20)
		replayer := newInMemoryReplayer(t, Options{}, func(http.ResponseWriter, *http.Request) {
			t.Error("a request was sent without memory for it")
		})
		var errs []error
		for _, err := range replayer.Run(ctx, sequenceOf(large)) {
			errs = append(errs, err)
		}
		if len(errs) != 1 || !errors.Is(errs[0], table.ErrBusy) {
			t.Errorf("large request: got %v, want %v", errs, table.ErrBusy)
		}
	})
}

func TestPartialRunEndsWithAnError(t *testing.T) {
	errRead := errors.New("read error")
	for name, test := range map[string]struct {
		options     Options
		delay       string
		cancelAfter time.Duration
		wantResults int
		wantError   error
	}{
		"canceled during a request": {Options{}, "2s", 3 * time.Second, 1, context.Canceled},
		"canceled between requests": {Options{Rate: 0.5}, "0s", 3 * time.Second, 2, context.Canceled},
		"source fails":              {Options{Concurrency: 8}, "2s", time.Hour, 3, errRead},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer time.AfterFunc(test.cancelAfter, cancel).Stop()
			exchanges := func(yield func(*table.Exchange, error) bool) {
				for range 3 {
					if !yield(newExchange("/", test.delay, "1"), nil) {
						return
					}
				}
				yield(nil, errRead)
			}

			var got []error
			for _, err := range newInMemoryReplayer(t, test.options, respondAfterDelay).Run(ctx, exchanges) {
				got = append(got, err)
			}
			if want := append(make([]error, test.wantResults), test.wantError); !slices.Equal(got, want) {
				t.Errorf("%s: got errors %v, want %v", name, got, want)
			}
		})
	}
}

func TestLeavingARunStopsItsRequestsAndItsSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		isReading := true
		exchanges := func(yield func(*table.Exchange, error) bool) {
			for delay := "1s"; yield(newExchange("/", delay, "1"), nil); {
				delay = "1m"
			}
			isReading = false
		}
		start := time.Now()
		for _, err := range newInMemoryReplayer(t, Options{Concurrency: 4}, respondAfterDelay).Run(t.Context(), exchanges) {
			if err != nil {
				t.Fatal(err)
			}
			break
		}
		if elapsed := time.Since(start); isReading || elapsed != time.Second {
			t.Errorf("the run ended after %v, and is still reading: %t", elapsed, isReading)
		}
	})
}

func TestCancelKeepsTheResultsBehindASlowRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(10*time.Second, cancel)
		var arrived atomic.Int32
		options := Options{Concurrency: 3, OnResult: func(Result) { arrived.Add(1) }}
		time.AfterFunc(5*time.Second, func() {
			if got := arrived.Load(); got != 3 {
				t.Errorf("%d results were announced before the cancellation, want 3", got)
			}
		})
		var exchanges []*table.Exchange
		for _, delay := range []string{"1m", "2s", "1s", "1m", "0s", "1m", "0s"} {
			exchanges = append(exchanges, newExchange("/", delay, "1"))
		}

		var got []string
		for result, err := range newInMemoryReplayer(t, options, respondAfterDelay).Run(ctx, sequenceOf(exchanges...)) {
			if err != nil {
				got = append(got, err.Error())
			} else {
				got = append(got, result.Recorded.Request)
			}
		}
		if want := []string{"2s", "1s", "0s", ctx.Err().Error()}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
