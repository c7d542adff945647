/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cloudbucket_test

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/s3test"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// A request takes about 30 ms, so a query may make only two for each file: for its footer, and for the columns
// of the filter. Two more list the days and their files, and a server's first query makes three for the journal.
func TestQueryMakesFewRequests(t *testing.T) {
	const files = 5
	server := s3test.Start(t)
	bucket := openBucket(t, server.URL())
	rows := rowset.Rows{{
		Time:          table.NewTimestamp(time.Date(2026, 12, 21, 12, 0, 0, 0, time.UTC)),
		Metadata:      map[string]string{"team": "risk"},
		RequestBinary: randomBytes(5 << 20),
	}}
	for n := range files {
		must(t, bucket.Create(t.Context(), fmt.Sprintf("month=2026-12/%d.parquet", n), func(w io.Writer) error {
			return block.Write(t.Context(), w, table.RequestFile, rows, rowset.AllRows(rows))
		}))
	}

	database := openTable(t, t.TempDir(), bucket)
	before := server.Requests.Load()
	wantCount(t, database, table.Filter{Where: map[string][]string{"team": {"risk"}}}, files)
	// Only the first query has a request that looks for misplaced files.
	if requests := server.Requests.Load() - before; requests > 2*files+6 {
		t.Errorf("got %d requests for %d files", requests, files)
	}
}

func TestReadOnlyTableTakesNoOwnership(t *testing.T) {
	server := s3test.Start(t)
	bucket := openBucket(t, server.URL())
	addRows(t, openTable(t, t.TempDir(), bucket), "Nobody called.", "Somebody called.")
	_, err := server.Backend.DeleteObject(s3test.BucketName, objstore.OwnerName)
	must(t, err)

	reader, err := db.OpenReadOnly("", openBucket(t, server.URL()))
	must(t, err)
	wantCount(t, reader, table.Filter{Text: "somebody"}, 1)
	must(t, reader.Close())
	if len(server.Objects(objstore.OwnerName)) > 0 {
		t.Error("the bucket has an owner now")
	}
}

func TestSecondTableIsRefused(t *testing.T) {
	server := s3test.Start(t)
	firstDir := t.TempDir()
	first := openTable(t, firstDir, openBucket(t, server.URL()))
	addRows(t, first, "one")
	must(t, first.Close())
	must(t, openTable(t, firstDir, openBucket(t, server.URL())).AcquireOwnership(t.Context()))

	second := openTable(t, t.TempDir(), openBucket(t, server.URL()))
	appendRow(t, second, "two")
	errs := map[string]error{"AcquireOwnership": second.AcquireOwnership(t.Context()), "Flush": second.Flush(t.Context())}
	_, errs["Erase"] = second.Erase(t.Context(), erasure.Request{Filter: table.Filter{Text: "one"}})
	for method, err := range errs {
		if !errors.Is(err, db.ErrOwned) {
			t.Errorf("%s: got error %v, want ErrOwned", method, err)
		}
	}
	if blocks := len(server.Objects(block.MonthPrefix)); blocks != 1 {
		t.Errorf("got %d blocks, want only the owner's block", blocks)
	}

	_, err := server.Backend.DeleteObject(s3test.BucketName, objstore.OwnerName)
	must(t, err)
	must(t, second.Flush(t.Context()))
}

func TestErasureUnderObjectLock(t *testing.T) {
	server := s3test.Start(t)
	server.EnableVersioning()
	database := openTable(t, t.TempDir(), openBucket(t, server.URL()))
	addRows(t, database, "one", "two")

	server.Locked.Store(true)
	result, err := database.Erase(t.Context(), erasure.Request{Filter: table.Filter{Text: "one"}})
	must(t, err)
	namesLock := len(result.Remains) == 1 && strings.Contains(result.Remains[0], "locked until "+s3test.RetainUntil)
	if versions := server.CountVersions(block.MonthPrefix); result.Exchanges != 1 || !namesLock || versions != 2 {
		t.Errorf("locked: got %+v and %d versions, want one exchange, the lock, and 2 versions", result, versions)
	}

	server.Locked.Store(false)
	result, err = database.Erase(t.Context(), erasure.Request{Filter: table.Filter{Text: "one"}})
	must(t, err)
	if versions := server.CountVersions(block.MonthPrefix); len(result.Remains) > 0 || versions != 1 {
		t.Errorf("unlocked: got %+v and %d versions, want no remains and 1 version", result, versions)
	}
	wantCount(t, database, table.Filter{}, 1)
}

func openTable(t testing.TB, dir string, bucket objstore.Storage) *db.DB {
	t.Helper()
	database, err := db.Open(db.Options{Dir: dir, Bucket: bucket, Syncer: fsync.None{}})
	must(t, err)
	t.Cleanup(func() { database.Close() })
	return database
}

// rowTime is the time of every row. It is read once, so that the rows share a file even if midnight passes.
var rowTime = time.Now().UTC().Truncate(24 * time.Hour).Add(-time.Hour)

// appendRow adds a row to the head.
func appendRow(t testing.TB, database *db.DB, request string) {
	t.Helper()
	must(t, database.Append(t.Context(), &table.Event{
		Kind:       table.KindRequest,
		ID:         table.NewDigest(request),
		Time:       rowTime,
		ReceivedAt: time.Now().Add(-time.Second),
		Exchange:   table.Exchange{Time: table.NewTimestamp(rowTime), CorrelationID: request, Request: request},
	}))
	must(t, database.ExpirePending())
}

// addRows flushes one block.
func addRows(t testing.TB, database *db.DB, requests ...string) {
	t.Helper()
	for _, request := range requests {
		appendRow(t, database, request)
	}
	must(t, database.Flush(t.Context()))
}

func wantCount(t *testing.T, querier table.Querier, filter table.Filter, want int) {
	t.Helper()
	count, err := table.Count(t.Context(), querier, filter)
	if count.Exchanges != want || len(count.Unreadable) > 0 || err != nil {
		t.Errorf("got %+v, %v, want %d requests", count, err, want)
	}
}
