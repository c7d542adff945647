/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package membudget_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
)

// scan loads the keys from first to last, each with almost 1 MiB, and returns the number of hits.
func scan(t *testing.T, cache *membudget.Cache, first, last int) (hits int) {
	for key := first; key <= last; key++ {
		hits++
		value, err := membudget.Load(t.Context(), cache, key, func() (int, int64, error) {
			hits--
			return key, 1<<20 - 1<<10, nil
		})
		if value != key || err != nil {
			t.Errorf("got %d, %v, want %d", value, err, key)
		}
	}
	return hits
}

func TestCacheHitsDuringLongScans(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cache := membudget.New(400<<20, nil).NewCache(1.0 / 3)
		for _, step := range []struct {
			name                  string
			pause                 time.Duration
			first, last, wantHits int
		}{
			{name: "fill half of the cache", first: 1, last: 50},
			{name: "fill the rest, much later", pause: time.Hour, first: 51, last: 100},
			{name: "again", pause: time.Hour, first: 1, last: 100, wantHits: 100},
			{name: "ten times the cache", first: 1, last: 1000, wantHits: 100},
			{name: "again", first: 1, last: 1000, wantHits: 50},
			{name: "again, much later", pause: time.Hour, first: 1, last: 1000, wantHits: 50},
			{name: "a small query beside it", first: 2001, last: 2050},
			{name: "again", first: 2001, last: 2050, wantHits: 50},
			{name: "another long scan, much later", pause: time.Hour, first: 3001, last: 4000},
			{name: "again", first: 3001, last: 4000, wantHits: 50},
		} {
			time.Sleep(step.pause)
			if hits := scan(t, cache, step.first, step.last); hits != step.wantHits || cache.SizeBytes() > 100<<20 {
				t.Errorf("%+v: got %d hits and %d bytes", step, hits, cache.SizeBytes())
			}
		}
	})
}

func TestCachesGiveWay(t *testing.T) {
	budget := membudget.New(200<<20, nil)
	first, second := budget.NewCache(0.5), budget.NewCache(0.5)
	fill := func() (mebibytes int64) {
		scan(t, first, 1, 100)
		scan(t, second, 1, 100)
		return (first.SizeBytes()+second.SizeBytes())>>20 + 1
	}
	fill()

	ctx, lease := budget.Open(t.Context(), membudget.Ingest, "risk")
	if err := membudget.Reserve(ctx, 170<<20); err != nil {
		t.Fatal(err)
	}
	if got := first.SizeBytes() + second.SizeBytes(); got > 30<<20 || fill() != 30 {
		t.Errorf("beside the request: got %d bytes at once and %d MiB later, want the 30 MiB that are free", got, fill())
	}
	lease.Close()
	if got := fill(); got != 150 {
		t.Errorf("after the request: got %d MiB, want 150", got)
	}
}

func TestLoadWhileAnotherIsInFlight(t *testing.T) {
	for name, test := range map[string]struct {
		purges, cancels bool
		want            string
	}{
		"shares its read":          {want: "first"},
		"after a purge":            {purges: true, want: "second"},
		"if the first caller left": {cancels: true, want: "second"},
	} {
		synctest.Test(t, func(t *testing.T) {
			cache := membudget.New(1<<20, nil).NewCache(1)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			finish := make(chan struct{})
			go func() {
				_, _ = membudget.Load(ctx, cache, "key", func() (string, int64, error) {
					<-finish
					return "first", 1, ctx.Err()
				})
			}()
			synctest.Wait()
			if test.purges {
				cache.Purge()
			}

			var got string
			var err error
			go func() {
				got, err = membudget.Load(t.Context(), cache, "key", func() (string, int64, error) { return "second", 1, nil })
			}()
			synctest.Wait()
			if test.cancels {
				cancel()
			}
			close(finish)
			synctest.Wait()
			if cached, _ := cache.Get("key"); got != test.want || cached != test.want || err != nil {
				t.Errorf("%s: got %q, %v and the cached value %q, want %q", name, got, err, cached, test.want)
			}
		})
	}
}
