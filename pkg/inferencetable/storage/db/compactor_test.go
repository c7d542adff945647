/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore/objstoretest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// pastExchange is from a day that is over at noon, so Compact merges all its files.
func pastExchange(number int) exchangeSpec {
	spec := userExchange(number)
	spec.time = spec.time.AddDate(0, 0, -1)
	spec.conversation = "chat"
	return spec
}

// flushPast writes one file for each of the numbered exchanges.
func flushPast(t *testing.T, db *DB, numbers ...int) {
	t.Helper()
	for _, number := range numbers {
		check(t, pastExchange(number).appendTo(t.Context(), db))
		check(t, db.Flush(t.Context()))
	}
}

// rowsPerFile returns the sorted numbers of rows in the readable files.
func rowsPerFile(t *testing.T, dir string) string {
	var counts []int
	for _, rows := range readFiles(t, dir, block.MonthPrefix) {
		counts = append(counts, len(rows))
	}
	slices.Sort(counts)
	return fmt.Sprint(counts)
}

// queryKinds count the exchanges in each of the ways in which the engine reads files.
var queryKinds = map[string]func(*testing.T, table.Querier) int{
	"select": func(t *testing.T, querier table.Querier) int {
		rows := selectAll(t, querier)
		checkOnce(t, rows, nil)
		return len(rows)
	},
	"sort": func(t *testing.T, querier table.Querier) int {
		rows, err := collect(querier.Select(t.Context(), table.Query{Sort: table.Sort{By: "duration_ms"}}))
		check(t, err)
		checkOnce(t, rows, nil)
		return len(rows)
	},
	"count": func(t *testing.T, querier table.Querier) int {
		total, err := table.Count(t.Context(), querier, table.Filter{Text: "question"})
		check(t, err)
		return total.Exchanges
	},
	"search": func(t *testing.T, querier table.Querier) int {
		query := table.SearchQuery{Query: table.Query{Filter: table.Filter{Search: "answer"}}}
		rows, err := collect(table.Exchanges(querier.Search(t.Context(), query)))
		check(t, err)
		checkOnce(t, rows, nil)
		return len(rows)
	},
	"conversations": func(t *testing.T, querier table.Querier) (turns int) {
		page, err := querier.Conversations(t.Context(), table.ConversationQuery{Limit: 10})
		check(t, err)
		for _, conversation := range page.Conversations {
			turns += conversation.Turns
		}
		return turns
	},
}

// A flush and a merge happen during each of a query's calls to the bucket in turn.
func TestMergeDuringQuery(t *testing.T) {
	for kind, count := range queryKinds {
		for _, isReadOnly := range []bool{false, true} {
			t.Run(fmt.Sprint(kind, " read-only=", isReadOnly), func(t *testing.T) {
				for n, hasMerged := int32(1), true; hasMerged; n++ {
					dir := t.TempDir()
					bucket := faultyDirectory(dir)
					db := openTable(t, Options{Dir: dir, Bucket: bucket, Now: atNoon})
					querier := table.Querier(db)
					if isReadOnly {
						querier = openReadOnly(t, dir, bucket)
					}
					flushPast(t, db, 1, 2)
					check(t, pastExchange(3).appendTo(t.Context(), db))

					var calls atomic.Int32
					bucket.Before(func(op objstoretest.Op, _ string) error {
						// A deleted file stays readable while it is open.
						if op == objstoretest.OpRead || calls.Add(1) != n {
							return nil
						}
						return errors.Join(db.Flush(t.Context()), db.Compact(t.Context()))
					})
					if got := count(t, querier); got != 3 {
						t.Fatalf("call %d: got %d exchanges, want 3", n, got)
					}
					bucket.Before(nil)
					hasMerged = rowsPerFile(t, dir) == "[3]"
					if n == 1 && !hasMerged {
						t.Fatal("nothing was merged")
					}
				}
			})
		}
	}
}

// Sidenote and another program read the directory after each call of a merge to the bucket.
func TestQueryDuringMerge(t *testing.T) {
	dir := t.TempDir()
	bucket := faultyDirectory(dir)
	db := openTable(t, Options{Dir: dir, Bucket: bucket, Now: atNoon})
	reader := openReadOnly(t, dir, nil)
	flushPast(t, db, 1, 2)
	check(t, db.Compact(t.Context()))
	flushPast(t, db, 3, 4)

	seenOutside := make(map[string]bool)
	bucket.After(func(objstoretest.Op, string) error {
		for kind, count := range queryKinds {
			if got := count(t, reader); got != 4 {
				t.Errorf("%s: got %d exchanges, want 4", kind, got)
			}
		}
		seenOutside[rowsPerFile(t, dir)] = true
		return nil
	})
	check(t, db.Compact(t.Context()))
	bucket.After(nil)

	// The format's page promises that other programs can see a row twice, but cannot miss it.
	want := "[1 1 2 4] [1 1 2] [1 1 4] [1 4] [4]"
	if got := strings.Join(slices.Sorted(maps.Keys(seenOutside)), " "); got != want {
		t.Errorf("got files with %s rows, want %s", got, want)
	}
}

func TestServerMergesOnlyItsOwnFiles(t *testing.T) {
	dir := t.TempDir()
	bucket := sharedBucket{faultyDirectory(dir)}
	first := openTable(t, Options{Bucket: bucket, Servers: 2, Now: atNoon})
	second := openTable(t, Options{Bucket: bucket, Servers: 2, Shard: 1, Now: atNoon})
	flushPast(t, first, 1, 2)
	flushPast(t, second, 3, 4, 5)

	for _, step := range []struct {
		db   *DB
		want string
	}{{first, "[1 1 1 2]"}, {second, "[2 3]"}, {first, "[2 3]"}} {
		check(t, step.db.Compact(t.Context()))
		if got := rowsPerFile(t, dir); got != step.want {
			t.Fatalf("got files with %s rows, want %s", got, step.want)
		}
	}
}

// The inputs are open, and stay readable, when another program erases from one.
func TestMergeDoesNotBringBackAnErasedRow(t *testing.T) {
	for name, erase := range map[string]func(*testing.T, objstore.Bucket, objstore.Object) error{
		"deleted": func(t *testing.T, bucket objstore.Bucket, object objstore.Object) error {
			return bucket.Delete(t.Context(), object)
		},
		"replaced": func(t *testing.T, bucket objstore.Bucket, object objstore.Object) error {
			return bucket.Replace(t.Context(), object, func(w io.Writer) error {
				return block.NewWriter(w, table.RequestFile).Close()
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			bucket := faultyDirectory(dir)
			db := openTable(t, Options{Dir: dir, Bucket: bucket, Now: atNoon})
			flushPast(t, db, 1, 2, 3)
			inputs, err := bucket.List(t.Context(), block.MonthPrefix)
			check(t, err)

			outside := objstore.NewDirectory(dir, fsync.None{})
			bucket.Before(onCall(objstoretest.OpCreate, 1, func() { check(t, erase(t, outside, inputs[0])) }))
			if err := db.Compact(t.Context()); !errors.Is(err, table.ErrConflict) {
				t.Errorf("got error %v, want a conflict", err)
			}
			want := []string{"x000002: question / answer", "x000003: question / answer"}
			checkRows(t, flushedRows(t, dir), want...)

			check(t, db.Compact(t.Context()))
			checkRows(t, flushedRows(t, dir), want...)
			if got := rowsPerFile(t, dir); got != "[2]" {
				t.Errorf("got files with %s rows, want one file", got)
			}
		})
	}
}

func TestCorruptFileIsLeftOutOfAMerge(t *testing.T) {
	for name, corrupt := range map[string]func(content []byte) []byte{
		"footer": func(content []byte) []byte { return content[:len(content)-1] },
		"pages":  func(content []byte) []byte { return slices.Replace(content, 4, 104, make([]byte, 100)...) },
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			db := openTable(t, Options{Dir: dir, Now: atNoon})
			flushPast(t, db, 1, 2, 3)
			paths, err := filepath.Glob(filepath.Join(dir, "requests", "month=*", "*"))
			check(t, err)
			content, err := os.ReadFile(paths[1])
			check(t, err)
			content = corrupt(content)
			check(t, os.WriteFile(paths[1], content, 0o600))

			check(t, db.Compact(t.Context()))
			if kept, err := os.ReadFile(paths[1]); err != nil || !slices.Equal(kept, content) {
				t.Errorf("the corrupt file has changed: %v", err)
			}
			check(t, os.Remove(paths[1]))
			if got := rowsPerFile(t, dir); got != "[2]" {
				t.Errorf("got files with %s rows, want the other two in one", got)
			}
		})
	}
}

func TestInputsThatCannotBePurgedDoNotPileUp(t *testing.T) {
	dir := t.TempDir()
	bucket := faultyDirectory(dir)
	db := openTable(t, Options{Dir: dir, Bucket: bucket, Now: atNoon})
	bucket.Before(objstoretest.Fail(objstoretest.OpPurgeVersions, errors.New("access denied")))
	mergeAndCount := func(numbers ...int) int {
		flushPast(t, db, numbers...)
		check(t, db.Compact(t.Context()))
		return len(db.exchanges.purger.scheduled())
	}
	if got := mergeAndCount(1, 2); got != 3 {
		t.Fatalf("%d files wait for the daily purge, want both inputs and the merged file", got)
	}

	earlier := make([]file, maxUnpurged)
	for i := range earlier {
		earlier[i].object.Name = fmt.Sprintf("month=2026-01/%d.parquet", i)
	}
	check(t, db.exchanges.purger.schedule(earlier))
	if got, want := mergeAndCount(3), maxUnpurged+3; got != want {
		t.Errorf("%d files wait for the daily purge, want the %d from before this merge", got, want)
	}
}

// The names leave no doubt, so a query that needs neither file must not pay for their footers.
func TestListingOpensNoFileOfSeveralServers(t *testing.T) {
	bucket := faultyDirectory(t.TempDir())
	first := openTable(t, Options{Bucket: sharedBucket{bucket}, Servers: 2, Now: atNoon})
	second := openTable(t, Options{Bucket: sharedBucket{bucket}, Servers: 2, Shard: 1, Now: atNoon})
	flushPast(t, first, 2, 3)
	flushPast(t, second, 1, 4, 5)
	check(t, errors.Join(first.Compact(t.Context()), second.Compact(t.Context())))

	before := bucket.Calls(objstoretest.OpOpen)
	_, err := table.Count(t.Context(), first, table.Filter{Where: map[string][]string{"namespace": {"other"}}})
	check(t, err)
	if opened := bucket.Calls(objstoretest.OpOpen) - before; opened > 0 {
		t.Errorf("a query for another namespace has opened %d files", opened)
	}
}

// fullVolume fails each write of a file.
type fullVolume struct {
	fsync.None
}

func (fullVolume) SyncFile(*os.File) error {
	return syscall.ENOSPC
}

// The merged file has taken the last room, and only deleting files gives it back.
func TestInterruptedMergeDoesNotKeepTheVolumeFull(t *testing.T) {
	for name, test := range map[string]struct {
		run  func(context.Context, *DB) error
		want string
	}{
		"compaction": {func(ctx context.Context, db *DB) error { return db.Compact(ctx) }, "[2]"},
		"retention":  {func(ctx context.Context, db *DB) error { return db.cleanUp(ctx, noon.AddDate(0, 0, 2)) }, "[]"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			bucket := faultyDirectory(dir)
			db := openTable(t, Options{Dir: dir, Bucket: bucket, Now: atNoon, RetentionDays: 1})
			flushPast(t, db, 1, 2)
			bucket.Before(objstoretest.Fail(objstoretest.OpDelete, table.ErrUnavailable))
			if err := db.Compact(t.Context()); rowsPerFile(t, dir) != "[1 1 2]" {
				t.Fatalf("the merge was not interrupted: %v", err)
			}
			bucket.Before(nil)

			db.exchanges.state.syncer = fullVolume{}
			err := test.run(t.Context(), db)
			if got := rowsPerFile(t, dir); got != test.want {
				t.Errorf("got files with %s rows, want %s: %v", got, test.want, err)
			}
		})
	}
}

// Other programs would count the rows twice for as long as the server is stopped.
func TestShutdownCompletesAMerge(t *testing.T) {
	dir := t.TempDir()
	bucket := faultyDirectory(dir)
	db := openTable(t, Options{Dir: dir, Bucket: bucket, Now: atNoon})
	flushPast(t, db, 1, 2)

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	bucket.After(func(op objstoretest.Op, _ string) error {
		if op == objstoretest.OpCreate {
			stop()
		}
		return nil
	})
	if err := db.Compact(ctx); !errors.Is(err, context.Canceled) {
		t.Fatalf("got error %v, want an interrupted merge", err)
	}
	check(t, db.Close())
	if got := rowsPerFile(t, dir); got != "[2]" {
		t.Errorf("got files with %s rows, want only the merged one", got)
	}
}

// purgeRecorder is a catalog that records the grace period of each purge.
type purgeRecorder struct {
	objstore.Storage
	objstore.Catalog
	graces []time.Duration
}

func (r *purgeRecorder) Commit(ctx context.Context, change objstore.Change) error {
	if len(change.Removed) == 0 {
		return objstore.Add(ctx, r.Storage, change.Added)
	}
	return objstore.Swap(ctx, r.Storage, change.Removed, change.Added[0].Name, change.Added[0].Write)
}

func (*purgeRecorder) Invalidate() {}

func (*purgeRecorder) ListOutside(context.Context) ([]objstore.Object, error) {
	return nil, nil
}

func (r *purgeRecorder) PurgeVersionsAfter(_ context.Context, names []string, grace time.Duration) map[string]error {
	r.graces = append(r.graces, slices.Repeat([]time.Duration{grace}, len(names))...)
	return nil
}

// renameRecorder is a catalog that calls onRename.
type renameRecorder struct {
	purgeRecorder
	onRename func()
}

func (r *renameRecorder) UpgradeColumns(context.Context) error {
	r.onRename()
	return nil
}

func TestIdleTableRenamesTheColumnsOfItsCatalog(t *testing.T) {
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	catalog := &renameRecorder{onRename: stop}
	catalog.Storage = objstore.NewDirectory(t.TempDir(), fsync.None{})
	openTable(t, Options{Dir: t.TempDir(), Bucket: catalog}).Run(ctx)
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		t.Error("got no call of UpgradeColumns, want one")
	}
}

func TestMergeInCatalogLetsRunningQueriesFinish(t *testing.T) {
	for name, restarts := range map[string]bool{"daily clean-up": false, "restart": true} {
		t.Run(name, func(t *testing.T) {
			now := noon
			catalog := &purgeRecorder{Storage: objstore.NewDirectory(t.TempDir(), fsync.None{})}
			options := Options{Dir: t.TempDir(), Bucket: catalog, Now: func() time.Time { return now }}
			db := openTable(t, options)
			for i := range tierWidth {
				check(t, numberedExchange(i+1).appendTo(t.Context(), db))
				check(t, db.Flush(t.Context()))
			}
			check(t, db.exchanges.compactor.compactDue(t.Context()))
			if restarts {
				check(t, db.Close())
				db = openTable(t, options)
			}

			for _, step := range []struct {
				elapsed    time.Duration
				wantPurges int
			}{
				{0, 0},
				{objstore.MaxQueryDuration - time.Second, 0},
				{objstore.MaxQueryDuration, tierWidth + 1},
			} {
				now = noon.Add(step.elapsed)
				check(t, db.Tick(t.Context(), step.elapsed))
				check(t, db.exchanges.compactor.compactDue(t.Context()))
				want := slices.Repeat([]time.Duration{objstore.MaxQueryDuration}, step.wantPurges)
				if !slices.Equal(catalog.graces, want) {
					t.Errorf("%s after the merge: got the grace periods %v, want %v", step.elapsed, catalog.graces, want)
				}
			}
		})
	}
}

func TestRetentionPurgesRecentMergeAtOnce(t *testing.T) {
	catalog := &purgeRecorder{Storage: objstore.NewDirectory(t.TempDir(), fsync.None{})}
	db := openTable(t, Options{Bucket: catalog, Now: atNoon, RetentionDays: 1})
	for i := range tierWidth {
		check(t, numberedExchange(i+1).appendTo(t.Context(), db))
		check(t, db.Flush(t.Context()))
	}
	check(t, db.exchanges.compactor.compactDue(t.Context()))

	check(t, db.cleanUp(t.Context(), noon.Truncate(oneDay).AddDate(0, 0, 2)))
	if want := make([]time.Duration, tierWidth+1); !slices.Equal(catalog.graces, want) {
		t.Errorf("got the grace periods %v, want none for the inputs and the merged file", catalog.graces)
	}
}
