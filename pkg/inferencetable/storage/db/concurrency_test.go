/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore/objstoretest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
)

func faultyDirectory(dir string) *objstoretest.FaultyBucket {
	return objstoretest.NewFaultyBucket(objstore.NewDirectory(dir, fsync.None{}))
}

// onCall returns a hook that calls interfere during the nth call of op.
func onCall(op objstoretest.Op, n int32, interfere func()) objstoretest.Hook {
	var calls atomic.Int32
	return func(called objstoretest.Op, _ string) error {
		if called == op && calls.Add(1) == n {
			interfere()
		}
		return nil
	}
}

func checkRows(t *testing.T, got []*table.Exchange, want ...string) {
	t.Helper()
	if diff := cmp.Diff(want, describeAll(got)); diff != "" {
		t.Errorf("rows (-want +got):\n%s", diff)
	}
}

func runInBackground(t *testing.T, db *DB) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { db.Run(ctx) })
	return func() {
		cancel()
		running.Wait()
	}
}

// appendConcurrently appends the exchanges from 1 to count, and calls during until that is done, and once more.
func appendConcurrently(t *testing.T, db *DB, count int, newSpec func(int) exchangeSpec, during func(acked []string)) {
	const senders = 4

	var started atomic.Int32
	var mu sync.Mutex
	var acked []string
	var sending sync.WaitGroup
	defer sending.Wait()
	// Each call of during lets a few exchanges through, so that neither side can outrun the other.
	permits := make(chan struct{}, 2*senders)
	defer close(permits)

	for range senders {
		sending.Go(func() {
			for range permits {
				number := int(started.Add(1))
				if number > count {
					return
				}
				spec := newSpec(number)
				if err := spec.appendTo(t.Context(), db); err != nil {
					t.Error(err)
				}
				mu.Lock()
				acked = append(acked, spec.id)
				mu.Unlock()
			}
		})
	}

	for isDone := false; !isDone && !t.Failed(); {
		mu.Lock()
		ackedBefore := acked
		mu.Unlock()
		for len(permits) < cap(permits) {
			permits <- struct{}{}
		}
		during(ackedBefore)
		isDone = len(ackedBefore) == count
	}
}

// checkOnce checks that no exchange occurs twice, and that the acknowledged ones are there with both events.
func checkOnce(t *testing.T, rows []*table.Exchange, acked []string) {
	t.Helper()
	byID := make(map[string]*table.Exchange)
	for _, x := range rows {
		if other, exists := byID[x.CorrelationID]; exists {
			t.Fatalf("got both %q and %q", describe(other), describe(x))
		}
		byID[x.CorrelationID] = x
	}
	for _, id := range acked {
		if x := byID[id]; x == nil || x.Request == "" || x.Response == "" {
			t.Fatalf("exchange %s is missing or incomplete: %+v", id, x)
		}
	}
}

func TestQueriesDuringAppendsAndFlushes(t *testing.T) {
	const exchanges = 200
	for _, isReadOnly := range []bool{false, true} {
		t.Run(fmt.Sprint("read-only=", isReadOnly), func(t *testing.T) {
			dir := t.TempDir()
			db := openTable(t, Options{Dir: dir, SegmentBytes: 1000})
			querier := table.Querier(db)
			if isReadOnly {
				querier = openReadOnly(t, dir, nil)
			}
			stop := runInBackground(t, db)
			defer stop()

			appendConcurrently(t, db, exchanges, numberedExchange, func(acked []string) {
				checkOnce(t, selectAll(t, querier), acked)
			})
			check(t, db.Flush(t.Context()))
			if rows, files := flushedRows(t, dir), readFiles(t, dir, ""); len(rows) != exchanges || len(files) < 2 {
				t.Errorf("got %d rows in %d files, want %d in several", len(rows), len(files), exchanges)
			}
		})
	}
}

// A server accepts events while Run is starting, so some can come first.
func TestRunDoesNotFlushNewRowsAtItsStart(t *testing.T) {
	withSimulatedTime(t, func(t *testing.T) {
		dir := t.TempDir()
		db := openTable(t, Options{Dir: dir, Now: atNoon})
		check(t, numberedExchange(1).appendTo(t.Context(), db))

		stop := runInBackground(t, db)
		defer stop()
		synctest.Wait()
		checkRows(t, flushedRows(t, dir))

		time.Sleep(DefaultFlushInterval)
		checkRows(t, flushedRows(t, dir), "x000001: question / answer")
	})
}

func TestFlushBetweenSnapshotAndListing(t *testing.T) {
	for _, isReadOnly := range []bool{false, true} {
		t.Run(fmt.Sprint("read-only=", isReadOnly), func(t *testing.T) {
			ctx := t.Context()
			dir := t.TempDir()
			bucket := faultyDirectory(dir)
			db := openTable(t, Options{Dir: dir, Bucket: bucket})
			querier, listingAfterSnapshot := table.Querier(db), int32(1)
			if isReadOnly {
				querier, listingAfterSnapshot = openReadOnly(t, dir, bucket), 2
			}
			check(t, numberedExchange(1).appendTo(ctx, db))
			check(t, db.Append(ctx, numberedExchange(2).event(table.KindRequest, noon)))

			bucket.Before(onCall(objstoretest.OpList, listingAfterSnapshot, func() {
				check(t, db.Flush(ctx))
				// The snapshot does not know this row's segment, but has its request.
				check(t, numberedExchange(2).appendTo(ctx, db))
				check(t, db.Flush(ctx))
			}))
			checkRows(t, selectAll(t, querier), "x000001: question / answer", "x000002: question / -")
			checkRows(t, selectAll(t, querier), "x000001: question / answer", "x000002: question / answer")
		})
	}
}

// sharedBucket lets every table own it, as a catalog does.
type sharedBucket struct {
	objstore.Storage
}

func (sharedBucket) AcquireOwnership(_ context.Context, candidate string) (string, error) {
	return candidate, nil
}

func TestLaterBlocksOfAnotherServerAreVisible(t *testing.T) {
	bucket := sharedBucket{faultyDirectory(t.TempDir())}
	dir := t.TempDir()
	first := openTable(t, Options{Dir: dir, Bucket: bucket, Servers: 2})
	second := openTable(t, Options{Bucket: bucket, Servers: 2})
	check(t, numberedExchange(1).appendTo(t.Context(), second))
	check(t, second.Flush(t.Context()))

	checkRows(t, selectAll(t, first), "x000001: question / answer")
	checkRows(t, selectAll(t, openReadOnly(t, dir, bucket)), "x000001: question / answer")
}

func userExchange(number int) exchangeSpec {
	spec := numberedExchange(number)
	spec.user = []string{"even", "odd"}[number%2]
	return spec
}

var oddUser = table.Filter{Where: map[string][]string{"user_id": {"odd"}}}

func TestEraseDuringAppendsAndFlushes(t *testing.T) {
	const exchanges = 80
	dir := t.TempDir()
	// The exchanges are from after noon, so that no tombstone drops them.
	db := openTable(t, Options{Dir: dir, SegmentBytes: 1000, Now: atNoon})
	stop := runInBackground(t, db)
	defer stop()

	erased := 0
	appendConcurrently(t, db, exchanges, userExchange, func(acked []string) {
		result, err := db.Erase(t.Context(), erasure.Request{Filter: oddUser})
		check(t, err)
		erased += result.Exchanges
		for _, id := range acked {
			filter := table.Filter{Where: map[string][]string{"user_id": {"odd"}, "correlation_id": {id}}}
			if count, err := table.Count(t.Context(), db, filter); err != nil || count.Exchanges != 0 {
				t.Fatalf("exchange %s has escaped the erasure: %+v, %v", id, count, err)
			}
		}
	})

	var want []string
	for number := 2; number <= exchanges; number += 2 {
		want = append(want, numberedExchange(number).id+": question / answer")
	}
	checkRows(t, flushedRows(t, dir), want...)
	// An exchange counts twice if its events were erased one by one.
	if erased < exchanges/2 {
		t.Errorf("erased %d exchanges, want at least %d", erased, exchanges/2)
	}
}

func TestJoinDuringErasureDoesNotEscape(t *testing.T) {
	// The response arrives during each of the erasure's calls to the bucket in turn.
	for n, hasArrived := int32(1), true; hasArrived; n++ {
		dir := t.TempDir()
		bucket := faultyDirectory(dir)
		db := openTable(t, Options{Dir: dir, Bucket: bucket, Now: atNoon})
		check(t, userExchange(1).appendTo(t.Context(), db))
		spec := userExchange(3)
		spec.request = "SECRET"
		check(t, db.Append(t.Context(), spec.event(table.KindRequest, noon)))

		hasArrived = false
		var calls atomic.Int32
		bucket.Before(func(objstoretest.Op, string) error {
			if calls.Add(1) != n {
				return nil
			}
			hasArrived = true
			return db.Append(t.Context(), spec.event(table.KindResponse, noon))
		})
		result, err := db.Erase(t.Context(), erasure.Request{Filter: oddUser})
		bucket.Before(nil)

		if paths := findOnDisk(t, dir, "SECRET"); err != nil || result.Exchanges != 2 || len(paths) > 0 {
			t.Fatalf("call %d: got %+v, %v, and the request in %q", n, result, err, paths)
		}
		if n == 1 && !hasArrived {
			t.Fatal("the erasure did not call the bucket")
		}
	}
}

func TestBlockChangesAfterItWasListed(t *testing.T) {
	const both, second = 2, 1
	erase := func(filter table.Filter) func(*testing.T, *DB, string) {
		return func(t *testing.T, db *DB, _ string) {
			_, err := db.Erase(t.Context(), erasure.Request{Filter: filter})
			check(t, err)
		}
	}
	for name, test := range map[string]struct {
		change func(t *testing.T, db *DB, dir string)
		want   int
	}{
		"replaced":  {change: erase(oddUser), want: second},
		"deleted":   {change: erase(table.Filter{Text: "question"}), want: 0},
		"compacted": {change: func(t *testing.T, _ *DB, dir string) { compact(t, dir, "") }, want: both},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			bucket := faultyDirectory(dir)
			db := openTable(t, Options{Dir: dir, Bucket: bucket})
			check(t, userExchange(1).appendTo(t.Context(), db))
			check(t, userExchange(2).appendTo(t.Context(), db))
			check(t, db.Flush(t.Context()))

			bucket.After(onCall(objstoretest.OpList, 1, func() { test.change(t, db, dir) }))
			if rows := selectAll(t, db); len(rows) != test.want {
				t.Errorf("got %q, want %d rows", describeAll(rows), test.want)
			}
		})
	}
}

func TestCompactionDuringErasure(t *testing.T) {
	for _, op := range []objstoretest.Op{objstoretest.OpOpen, objstoretest.OpReplace} {
		t.Run(string(op), func(t *testing.T) {
			dir := t.TempDir()
			bucket := faultyDirectory(dir)
			db := openTable(t, Options{Dir: dir, Bucket: bucket})
			check(t, userExchange(1).appendTo(t.Context(), db))
			check(t, userExchange(2).appendTo(t.Context(), db))

			bucket.Before(onCall(op, 1, func() { compact(t, dir, "") }))
			if result, err := db.Erase(t.Context(), erasure.Request{Filter: oddUser}); err != nil || result.Exchanges != 1 {
				t.Errorf("got %+v, %v, want one exchange", result, err)
			}
			checkRows(t, flushedRows(t, dir), "x000002: question / answer")
		})
	}
}

func TestRunningSelectReturnsNoErasedRow(t *testing.T) {
	for _, place := range []string{"head", "block"} {
		t.Run(place, func(t *testing.T) {
			ctx := t.Context()
			db := openTable(t, Options{Now: atNoon})
			for number := 1; number <= 3; number++ {
				check(t, numberedExchange(number).appendTo(ctx, db))
			}
			rows := db.Select(ctx, table.Query{})
			if place == "block" {
				check(t, db.Flush(ctx))
			}

			var got []string
			for x, err := range rows {
				check(t, err)
				got = append(got, x.CorrelationID)
				_, err = db.Erase(ctx, erasure.Request{Filter: table.Filter{Text: "x000002"}})
				check(t, err)
			}
			if diff := cmp.Diff([]string{"x000003", "x000001"}, got); diff != "" {
				t.Errorf("rows (-want +got):\n%s", diff)
			}
		})
	}
}

// The table of one team has rows of another if the team attribute was changed.
func TestFileOfAnotherTeamIsCompactedDuringAQuery(t *testing.T) {
	for _, op := range []objstoretest.Op{objstoretest.OpOpen, objstoretest.OpRead} {
		t.Run(string(op), func(t *testing.T) {
			dir := t.TempDir()
			bucket := faultyDirectory(dir)
			db := openTable(t, Options{Dir: dir, Bucket: bucket})
			spec := numberedExchange(1)
			spec.namespace = "guest"
			check(t, spec.appendTo(t.Context(), db))
			// A small file would be read whole when it is opened.
			padding := numberedExchange(2)
			noise := make([]byte, 1<<19)
			_, _ = rand.Read(noise)
			padding.response = hex.EncodeToString(noise)
			check(t, padding.appendTo(t.Context(), db))
			check(t, db.Flush(t.Context()))
			compact(t, dir, "")
			if op == objstoretest.OpRead {
				selectAll(t, db) // The file stays open.
			}

			var isCompacted atomic.Bool
			bucket.Before(func(called objstoretest.Op, _ string) error {
				if called != op || isCompacted.Swap(true) {
					return nil
				}
				compact(t, dir, "")
				return table.ErrNotFound
			})
			guests := table.Filter{Where: map[string][]string{"namespace": {"guest"}}}
			rows, err := collect(db.Select(t.Context(), table.Query{Filter: guests}))
			check(t, err)
			checkRows(t, rows, "x000001: question / answer")
		})
	}
}
