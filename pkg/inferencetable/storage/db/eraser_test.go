/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore/objstoretest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// flushUsers flushes the exchanges with these numbers as one segment.
func flushUsers(t *testing.T, db *DB, numbers ...int) {
	t.Helper()
	for _, number := range numbers {
		check(t, userExchange(number).appendTo(t.Context(), db))
	}
	check(t, db.Flush(t.Context()))
}

// eraseOddUser skips the cascade, so that only the eraser lists and opens files.
func eraseOddUser(t *testing.T, db *DB) erasure.Result {
	t.Helper()
	result, err := db.Erase(t.Context(), erasure.Request{Filter: oddUser, SkipsCascade: true})
	check(t, err)
	return result
}

// A flush that had to wait would be a deadlock, which the simulation reports.
func TestFlushesGoOnBesideRemovals(t *testing.T) {
	laterDay := noon.Truncate(24*time.Hour).AddDate(0, 0, 2)
	for name, test := range map[string]struct {
		remove func(*testing.T, *DB)
		ops    []objstoretest.Op
	}{
		"erasure": {
			remove: func(t *testing.T, db *DB) { eraseOddUser(t, db) },
			ops:    []objstoretest.Op{objstoretest.OpRead, objstoretest.OpReplace, objstoretest.OpPurgeVersions},
		},
		"retention": {
			remove: func(t *testing.T, db *DB) { check(t, db.cleanUp(t.Context(), laterDay)) },
			ops:    []objstoretest.Op{objstoretest.OpDelete, objstoretest.OpPurgeVersions},
		},
	} {
		t.Run(name, func(t *testing.T) {
			withSimulatedTime(t, func(t *testing.T) {
				dir := t.TempDir()
				bucket := faultyDirectory(dir)
				db := openTable(t, Options{Dir: dir, Bucket: bucket, Now: atNoon, RetentionDays: 1})
				flushUsers(t, db, 1, 2)

				number := 2
				missed := slices.Clone(test.ops)
				bucket.Before(func(op objstoretest.Op, name string) error {
					if slices.Contains(test.ops, op) && strings.Contains(name, "120001-21T120002") {
						missed = slices.DeleteFunc(missed, func(other objstoretest.Op) bool { return other == op })
						number += 2
						flushUsers(t, db, number)
					}
					return nil
				})
				test.remove(t, db)
				bucket.Before(nil)

				rows := describeAll(flushedRows(t, dir))
				hasLatest := slices.Contains(rows, userExchange(number).id+": question / answer")
				if len(missed) > 0 || !hasLatest || slices.Contains(rows, "x000001: question / answer") {
					t.Errorf("got the rows %q, and no flush during %q", rows, missed)
				}
			})
		})
	}
}

// The list of purges cannot be saved until the expired files are gone. A purge that fails must still be remembered.
func TestRetentionOnFullVolume(t *testing.T) {
	dir := t.TempDir()
	bucket := faultyDirectory(dir)
	syncer := &switchableSyncer{}
	db, err := Open(Options{Dir: dir, Bucket: bucket, Syncer: syncer, Now: atNoon, RetentionDays: 1})
	check(t, err)
	defer db.Close()
	flushUsers(t, db, 1)

	syncer.err = syscall.ENOSPC
	bucket.Before(func(op objstoretest.Op, _ string) error {
		switch op {
		case objstoretest.OpDelete:
			syncer.err = nil
		case objstoretest.OpPurgeVersions:
			return table.ErrUnavailable
		}
		return nil
	})
	check(t, db.cleanUp(t.Context(), noon.AddDate(0, 0, 2)))
	checkRows(t, flushedRows(t, dir))
	saved, err := loadState(dir, syncer)
	check(t, err)
	if purges := saved.get().Purges; len(purges) != 1 {
		t.Errorf("got the saved purges %q, want the expired file", purges)
	}
}

func TestErasureSearchesInParallel(t *testing.T) {
	const files = maxParallelFiles + 3
	for name, test := range map[string]struct {
		filter table.Filter
		// isLate selects the reads of columns instead of those of the footer.
		isLate       bool
		wantInFlight int32
	}{
		"opening":    {filter: table.Filter{Text: "absent"}, wantInFlight: maxParallelFiles},
		"by a field": {filter: oddUser, isLate: true, wantInFlight: maxParallelFiles},
		"by a text":  {filter: table.Filter{Text: "absent"}, isLate: true, wantInFlight: 3},
	} {
		t.Run(name, func(t *testing.T) {
			withSimulatedTime(t, func(t *testing.T) {
				bucket := &gatedBucket{Storage: faultyDirectory(t.TempDir()), isLate: test.isLate, gate: make(chan struct{})}
				createLongFiles(t, bucket, files)
				db := openTable(t, Options{Bucket: bucket, Now: atNoon})

				var searched []int
				ended := make(chan error)
				go func() {
					request := erasure.Request{Filter: test.filter, SkipsCascade: true}
					request.Progress = func(p erasure.Progress) {
						if p.Stage == erasure.StageSearching && p.Total == files {
							searched = append(searched, p.Done)
						}
					}
					_, err := db.Erase(t.Context(), request)
					ended <- err
				}()
				synctest.Wait()
				if got := bucket.waiting.Load(); got != test.wantInFlight {
					t.Errorf("got %d reads in flight, want %d", got, test.wantInFlight)
				}
				close(bucket.gate)
				check(t, <-ended)
				if len(searched) != files+1 || !slices.IsSorted(searched) || searched[files] != files {
					t.Errorf("got the progress %v, want 0 to %d", searched, files)
				}
			})
		})
	}
}

// createLongFiles creates files whose first columns are not read together with the footer.
func createLongFiles(t *testing.T, bucket objstore.Bucket, count int) {
	row := &table.Exchange{Time: table.NewTimestamp(noon), UserID: "even", RequestBinary: make([]byte, 200<<10)}
	_, _ = rand.NewChaCha8([32]byte{}).Read(row.RequestBinary)
	var content bytes.Buffer
	check(t, writeRows(rowset.Rows{row})(&content))
	for i := range count {
		name := fmt.Sprintf("month=2026-12/%d.parquet", i)
		check(t, bucket.Create(t.Context(), name, objstore.WriteBytes(content.Bytes())))
	}
}

// gatedBucket makes reads wait for a gate. If isLate, only those in the first half of a file do.
type gatedBucket struct {
	objstore.Storage
	isLate  bool
	gate    chan struct{}
	waiting atomic.Int32
}

func (b *gatedBucket) Open(ctx context.Context, object objstore.Object) (objstore.Reader, error) {
	reader, err := b.Storage.Open(ctx, object)
	return gatedReader{Reader: reader, bucket: b}, err
}

type gatedReader struct {
	objstore.Reader
	bucket *gatedBucket
}

func (r gatedReader) ReadAt(p []byte, offset int64) (int, error) {
	if !r.bucket.isLate || offset < r.Size()/2 {
		r.bucket.waiting.Add(1)
		<-r.bucket.gate
	}
	return r.Reader.ReadAt(p, offset)
}

// Other servers of a catalog merge their files while a long erasure runs.
func TestErasureSearchesOnlyChangedFilesAgain(t *testing.T) {
	dir := t.TempDir()
	bucket := faultyDirectory(dir)
	db := openTable(t, Options{Dir: dir, Bucket: bucket, Now: atNoon})
	flushUsers(t, db, 2)
	flushUsers(t, db, 3, 4)

	var cleanOpens, changedOpens atomic.Int32
	bucket.Before(func(op objstoretest.Op, name string) error {
		switch {
		case op != objstoretest.OpOpen:
		case strings.Contains(name, "120002-21T120002"):
			cleanOpens.Add(1)
		case strings.Contains(name, "120003-21T120004") && changedOpens.Add(1) == 1:
			return table.ErrNotFound
		}
		return nil
	})
	if result := eraseOddUser(t, db); result.Exchanges != 1 || cleanOpens.Load() != 1 {
		t.Errorf("got %+v, and %d searches of the other file, want one exchange and one", result, cleanOpens.Load())
	}
}

// If the erasure deleted the file of an unfinished flush, the flush would bring back a row that is counted as erased.
func TestErasureLeavesFilesOfTheHeadAlone(t *testing.T) {
	dir := t.TempDir()
	bucket := faultyDirectory(dir)
	db := openTable(t, Options{Dir: dir, Bucket: bucket, Now: atNoon})
	flushUsers(t, db, 1)

	bucket.Before(onCall(objstoretest.OpList, 1, func() {
		check(t, userExchange(3).appendTo(t.Context(), db))
		bucket.After(func(op objstoretest.Op, _ string) error {
			if op == objstoretest.OpCreate {
				return table.ErrUnavailable
			}
			return nil
		})
		if err := db.Flush(t.Context()); err == nil {
			t.Error("the flush has not failed")
		}
		bucket.After(nil)
	}))
	if result := eraseOddUser(t, db); result.Exchanges != 1 {
		t.Errorf("got %+v, want only the exchange from before the erasure", result)
	}
	checkRows(t, flushedRows(t, dir), "x000003: question / answer")

	eraseOddUser(t, db)
	checkRows(t, selectAll(t, db))
}

// uploadingBucket is a [objstore.Versioned] that reports the uploads that it has seen since FinishPurge began.
type uploadingBucket struct {
	objstore.Storage
	duringPurge func()
	uploads     []string
}

func (b *uploadingBucket) Create(ctx context.Context, name string, write func(io.Writer) error) error {
	b.uploads = append(b.uploads, name)
	return b.Storage.Create(ctx, name, write)
}

func (b *uploadingBucket) FinishPurge(_ context.Context, mayMatch func(string) bool) (errs []error) {
	b.uploads = []string{"month=2026-12/abandoned.parquet"}
	b.duringPurge()
	for _, name := range b.uploads {
		if mayMatch(name) {
			errs = append(errs, errors.New(name))
		}
	}
	return errs
}

func TestErasureIgnoresTheUploadsOfFlushes(t *testing.T) {
	bucket := &uploadingBucket{Storage: faultyDirectory(t.TempDir())}
	db := openTable(t, Options{Bucket: bucket, Now: atNoon})
	bucket.duringPurge = func() {
		flushUsers(t, db, 2)
		flushUsers(t, db, 4)
	}
	if diff := cmp.Diff([]string{"month=2026-12/abandoned.parquet"}, eraseOddUser(t, db).Remains); diff != "" {
		t.Errorf("remains (-want +got):\n%s", diff)
	}
}

func TestPurgeKeepsWhatIsScheduledMeanwhile(t *testing.T) {
	named := func(name string) []file { return []file{{object: objstore.Object{Name: name}}} }
	bucket := faultyDirectory(t.TempDir())
	db := openTable(t, Options{Bucket: bucket, Now: atNoon})
	check(t, db.exchanges.purger.schedule(named("month=2026-12/first.parquet")))

	bucket.Before(onCall(objstoretest.OpPurgeVersions, 1, func() {
		check(t, db.exchanges.purger.schedule(named("month=2026-12/second.parquet")))
	}))
	eraseOddUser(t, db)
	if diff := cmp.Diff([]string{"month=2026-12/second.parquet"}, db.exchanges.purger.scheduled()); diff != "" {
		t.Errorf("scheduled (-want +got):\n%s", diff)
	}
}

func TestRetentionGoesOnAfterAFailedRewrite(t *testing.T) {
	dir := t.TempDir()
	bucket := faultyDirectory(dir)
	now := noon
	db, err := Open(Options{Dir: dir, Bucket: bucket, Now: func() time.Time { return now }, RetentionDays: 100})
	check(t, err)
	defer db.Close()
	for _, namespace := range []string{"broken", "working"} {
		for age := range 2 {
			id, at := fmt.Sprint(namespace, age), noon.AddDate(0, 0, -age)
			check(t, db.Append(t.Context(), &table.Event{
				Kind: table.KindRequest, ID: table.NewDigest(id), Time: at, ReceivedAt: noon,
				Exchange: table.Exchange{Time: table.NewTimestamp(at), CorrelationID: id, Namespace: namespace},
			}))
		}
	}
	check(t, db.ExpirePending())
	check(t, db.Flush(t.Context()))
	now = noon.AddDate(0, 0, 100)
	check(t, db.Compact(t.Context()))

	bucket.Before(func(op objstoretest.Op, name string) error {
		if op == objstoretest.OpReplace && strings.Contains(name, "broken") {
			return table.ErrUnavailable
		}
		return nil
	})
	if err := db.cleanUp(t.Context(), now.Truncate(oneDay)); !errors.Is(err, table.ErrUnavailable) {
		t.Errorf("got the error %v, want that of the failed rewrite", err)
	}
	var left []string
	for x, err := range db.Select(t.Context(), table.Query{}) {
		check(t, err)
		left = append(left, x.CorrelationID)
	}
	slices.Sort(left)
	if diff := cmp.Diff([]string{"broken0", "broken1", "working0"}, left); diff != "" {
		t.Errorf("rows differ (-want, +got): %s", diff)
	}
	if got := db.exchanges.retention.numBlocked.Load(); got != 1 {
		t.Errorf("got %d blocked files, want 1", got)
	}
}
