/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"uuid"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore/objstoretest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// flushEach writes one block for each exchange from 1 to count. Each is a conversation of its own.
func flushEach(t *testing.T, db *DB, count int) {
	for number := 1; number <= count; number++ {
		spec := userExchange(number)
		spec.conversation = fmt.Sprint("conversation-", number)
		check(t, spec.appendTo(t.Context(), db))
		check(t, db.Flush(t.Context()))
	}
}

func TestQueryListsOnlyItsPeriod(t *testing.T) {
	dir := t.TempDir()
	var content bytes.Buffer
	check(t, writeRows(rowset.Rows{{Time: table.NewTimestamp(noon)}})(&content))
	for _, directory := range []string{"2026-09", "2026-10", "2026-11", "2026-12", "2026-13"} {
		check(t, os.MkdirAll(filepath.Join(dir, "requests", "month="+directory), 0o700))
		check(t, os.WriteFile(filepath.Join(dir, "requests", "month="+directory, "copy.parquet"), content.Bytes(), 0o600))
	}
	bucket := faultyDirectory(dir)
	db := openTable(t, Options{Dir: dir, Bucket: bucket})

	// There is no 13th month, so that directory can have rows of any day.
	tests := []struct {
		since, until string
		want         []string
	}{
		{"2026-12-21T00:00", "2026-12-22T00:00", []string{"2026-12/", "2026-13/"}},
		{"2026-10-31T12:00", "2026-11-01T00:01", []string{"2026-10/", "2026-11/", "2026-13/"}},
	}
	for _, tc := range tests {
		var mu sync.Mutex
		var got []string
		bucket.Before(func(op objstoretest.Op, prefix string) error {
			mu.Lock()
			defer mu.Unlock()
			if op == objstoretest.OpList {
				got = append(got, strings.TrimPrefix(prefix, "month="))
			}
			return nil
		})
		filter := table.Filter{Since: parseTime(t, tc.since), Until: parseTime(t, tc.until)}
		_, err := db.MetadataKeys(t.Context(), filter)
		check(t, err)
		if slices.Sort(got); !slices.Equal(slices.Compact(got), tc.want) {
			t.Errorf("from %s until %s: listed %q, want %q", tc.since, tc.until, got, tc.want)
		}
	}
	bucket.Before(nil)
}

func TestFileOutsideTheDirectoriesIsListedOnce(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"month=a.parquet", "month=a.parquet.parquet"} {
		check(t, faultyDirectory(dir).Create(t.Context(), name, writeRows(rowset.Rows{{Time: table.NewTimestamp(noon)}})))
	}
	total, err := table.Count(t.Context(), openReadOnly(t, dir, nil), table.Filter{Since: noon})
	if err != nil || total.Exchanges != 2 {
		t.Errorf("got %+v, %v, want 2 exchanges", total, err)
	}
}

func TestReplacedAndDeletedBlocksAreClosed(t *testing.T) {
	dir := t.TempDir()
	bucket := faultyDirectory(dir)
	db := openTable(t, Options{Dir: dir, Bucket: bucket})
	check(t, userExchange(4).appendTo(t.Context(), db))
	flushEach(t, db, 3)
	checkOpen := func(when string, want int) {
		t.Helper()
		if got := bucket.OpenReaders(); got != want {
			t.Errorf("%s: got %d open files, want %d", when, got, want)
		}
	}

	selectAll(t, db)
	checkOpen("after a query", 3)
	_, err := db.Erase(t.Context(), erasure.Request{Filter: oddUser})
	check(t, err)
	checkOpen("after an erasure", 0)
	selectAll(t, db)
	checkOpen("after another query", 2)
	compact(t, dir, "")
	check(t, db.closeBlocks(t.Context()))
	checkOpen("after a compaction", 0)
}

func TestErasurePurgesCachedResults(t *testing.T) {
	dir := t.TempDir()
	bucket := faultyDirectory(dir)
	db := openTable(t, Options{Dir: dir, Bucket: bucket})
	flushEach(t, db, 1)
	// No block stays open, so a query opens one unless its result is cached, under a key that contains the phrase.
	db.caches.close()
	search := table.Filter{Text: "Erika"}
	isCached := func() bool {
		before := bucket.Calls(objstoretest.OpOpen)
		_, err := table.Count(t.Context(), db, search)
		check(t, err)
		return bucket.Calls(objstoretest.OpOpen) == before
	}

	if isCached() || !isCached() {
		t.Fatal("the first query did not cache its result")
	}
	_, err := db.Erase(t.Context(), erasure.Request{Filter: search})
	check(t, err)
	if isCached() {
		t.Error("the phrase is still cached after the erasure")
	}
}

func TestBlockThatIsErasedWhileItOpensIsNotCached(t *testing.T) {
	dir := t.TempDir()
	bucket := faultyDirectory(dir)
	db := openTable(t, Options{Dir: dir, Bucket: bucket})
	flushEach(t, db, 1)

	bucket.After(onCall(objstoretest.OpOpen, 1, func() {
		_, err := db.Erase(t.Context(), erasure.Request{Filter: oddUser})
		check(t, err)
	}))
	selectAll(t, db)
	if rows := flushedRows(t, dir); len(rows) > 0 {
		t.Fatalf("got %d rows, want none: the query did not open the block", len(rows))
	}
	if got := bucket.OpenReaders(); got != 0 {
		t.Errorf("got %d open files, want none", got)
	}
}

func TestStaleBlockIsOpenedAgain(t *testing.T) {
	dir := t.TempDir()
	bucket := faultyDirectory(dir)
	db := openTable(t, Options{Dir: dir, Bucket: bucket})
	// The body is incompressible, so it is not in the tail of the file, which an open block keeps in memory.
	spec := numberedExchange(1)
	for range 3000 {
		spec.request += uuid.New().String()
	}
	check(t, spec.appendTo(t.Context(), db))
	check(t, db.Flush(t.Context()))
	selectAll(t, db)

	// The readers of a cloud bucket fail once their version is gone.
	var isStale atomic.Bool
	isStale.Store(true)
	bucket.Before(func(op objstoretest.Op, _ string) error {
		if op == objstoretest.OpOpen {
			isStale.Store(false)
		}
		if op == objstoretest.OpRead && isStale.Load() {
			return table.ErrNotFound
		}
		return nil
	})
	if rows := selectAll(t, db); len(rows) != 1 || isStale.Load() {
		t.Errorf("got %d rows and stale %t, want one row from a new reader", len(rows), isStale.Load())
	}
}

func TestOpenBlocksGiveWayToARequest(t *testing.T) {
	const budgetBytes, files = 16 << 20, 20
	dir := t.TempDir()
	bucket := faultyDirectory(dir)
	budget := membudget.New(budgetBytes, nil)
	db := openTable(t, Options{Dir: dir, Bucket: bucket, Budget: budget})
	flushEach(t, db, files)
	selectAll(t, db)
	idle := bucket.OpenReaders()

	ctx, lease := budget.Open(t.Context(), membudget.Ingest, "")
	defer lease.Close()
	check(t, membudget.Reserve(ctx, budgetBytes))
	if busy := bucket.OpenReaders(); idle == files || busy >= idle {
		t.Errorf("got %d of %d files open, and %d beside a large request, want fewer each time", idle, files, busy)
	}
	if rows := selectAll(t, db); len(rows) != files {
		t.Errorf("got %d rows from blocks that the cache has dropped, want %d", len(rows), files)
	}
}
