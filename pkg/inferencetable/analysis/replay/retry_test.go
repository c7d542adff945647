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
	"testing"
	"testing/synctest"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// refuse responds with 429, unless the body is "accept".
func refuse(w http.ResponseWriter, r *http.Request) {
	if body, _ := io.ReadAll(r.Body); string(body) != "accept" {
		w.WriteHeader(http.StatusTooManyRequests)
	}
}

func TestWaitsAreShownAndBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var messages []string
		options := Options{OnRefusal: func(refusal Refusal) { messages = append(messages, refusal.String()) }}
		start := time.Now()
		report, _ := runAll(t, newInMemoryReplayer(t, options, refuse), newExchange("/", "1", "1"))

		const prefix = "new-model responded with 429 Too Many Requests. "
		var want []string
		for _, delay := range []string{"1s", "2s", "4s", "8s", "16s"} {
			want = append(want, prefix+"Retrying in "+delay+".")
		}
		want = append(want, prefix+"Not retrying: waiting for 32s would exceed the limit of 1m0s per request.")
		if elapsed := time.Since(start); !slices.Equal(messages, want) || elapsed != 31*time.Second {
			t.Errorf("got %q after %v, want %q after 31s", messages, elapsed, want)
		}
		if !strings.Contains(report.Text(), "retries    5 ") {
			t.Errorf("got the report:\n%s\nwant 5 retries", report.Text())
		}
	})
}

func TestWaitOfARunIsBounded(t *testing.T) {
	refused := slices.Repeat([]*table.Exchange{newExchange("/", "1", "1")}, 20)
	accepted := []*table.Exchange{newExchange("/", "accept", "1")}
	for name, test := range map[string]struct {
		options   Options
		exchanges []*table.Exchange
		want      time.Duration
	}{
		"exhausted quota":  {Options{}, refused, 3 * 31 * time.Second},
		"server recovers":  {Options{}, slices.Concat(refused, accepted, refused[:1]), 4 * 31 * time.Second},
		"short timeout":    {Options{Timeout: 5 * time.Second}, refused[:1], 3 * time.Second},
		"retries disabled": {Options{MaxRetryWait: -1}, refused, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			runAll(t, newInMemoryReplayer(t, test.options, refuse), test.exchanges...)
			if got := time.Since(start); got != test.want {
				t.Errorf("%s: the run took %v, want %v", name, got, test.want)
			}
		})
	}
}

func TestCancellationEndsAWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const canceledAfter = 10 * time.Second
		ctx, cancel := context.WithCancel(t.Context())
		defer time.AfterFunc(canceledAfter, cancel).Stop()

		start := time.Now()
		x := newExchange("/", "1", "1")
		var errs []error
		for _, err := range newInMemoryReplayer(t, Options{KeepConcurrency: true}, refuse).Run(ctx, sequenceOf(x, x)) {
			errs = append(errs, err)
		}
		if len(errs) != 1 || !errors.Is(errs[0], context.Canceled) || time.Since(start) != canceledAfter {
			t.Errorf("got %v after %v, want only context.Canceled after %v", errs, time.Since(start), canceledAfter)
		}
	})
}
