/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	icebergtable "github.com/apache/iceberg-go/table"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore/objstoretest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

var mergedName = strings.Replace(blockName(2), "risk.", "risk.m0002.", 1)

func merge(t testing.TB, bucket objstore.Catalog, inputs []objstore.Object, requests ...string) error {
	t.Helper()
	added := []objstore.Upload{{Name: mergedName, Write: writeBlock(t, requests...)}}
	return bucket.Commit(t.Context(), objstore.Change{Added: added, Removed: inputs})
}

func TestFlushCommitsOncePerTable(t *testing.T) {
	w := newWarehouse(t)
	bucket := w.newBucket()
	salesBlock := strings.Replace(blockName(1), "risk", "sales", 1)
	must(t, bucket.Create(t.Context(), salesBlock, writeBlock(t, "one")))
	create(t, bucket, 1, "one")

	var change objstore.Change
	var stored []string
	add := func(name, request string) {
		write := writeBlock(t, request)
		onStored := func() { stored = append(stored, request) }
		change.Added = append(change.Added, objstore.Upload{Name: name, Write: write, OnStored: onStored})
	}
	add(blockName(1), "taken")
	add(blockName(2), "two")
	add(strings.Replace(blockName(2), "risk", "sales", 1), "sold")
	add(strings.Replace(blockName(3), "-21", "-22", 1), "three")

	w.unreachableTable = riskTable
	wantError(t, bucket.Commit(t.Context(), change), table.ErrUnavailable)
	w.unreachableTable = nil
	if want := []string{"taken", "sold"}; !slices.Equal(stored, want) {
		t.Errorf("got stored uploads %q, want %q", stored, want)
	}

	w.commits.Store(0)
	must(t, bucket.Commit(t.Context(), change))
	if got := w.commits.Load(); got != 1 {
		t.Errorf("got %d commits, want 1", got)
	}
	w.wantRequests("risk", "one three two")
	w.wantRequests("sales", "one sold")
	w.wantSummary(icebergtable.OpAppend, "3", "3")
}

func TestFlushWritesTablesInParallel(t *testing.T) {
	w := newWarehouse(t)
	s := w.startServer(t.TempDir(), 1)
	teams := []string{"risk", "sales", "support"}
	for _, team := range teams {
		s.add(team, "for-"+team)
	}
	w.s3.AwaitParallel(int64(len(teams)))
	s.flush()
	// Each table uploads a block, a manifest and a manifest list, and reads that list.
	if got, want := w.s3.Requests.Load(), int64(4*len(teams)); got != want {
		t.Errorf("got %d requests, want %d", got, want)
	}
	for _, team := range teams {
		w.wantRequests(team, "for-"+team)
	}
}

// wantSummary checks the current snapshot of the table "risk".
func (w *warehouse) wantSummary(operation icebergtable.Operation, files, records string) {
	w.t.Helper()
	got := w.load(riskTable).CurrentSnapshot().Summary
	hasTotals := got.Properties["total-data-files"] == files && got.Properties["total-records"] == records
	if got.Operation != operation || !hasTotals {
		w.t.Errorf("got summary %s, want %s with %s files and %s records", got, operation, files, records)
	}
}

func TestMergeIsAtomic(t *testing.T) {
	var w *warehouse
	var inputs []objstore.Object
	after := func(change func() error) func(func() error) error {
		return func(commit func() error) error { return errors.Join(change(), commit()) }
	}
	tests := []struct {
		name         string
		aroundCommit func(commit func() error) error
		wantErr      error
		wantRequests string
		wantListed   int
	}{
		{name: "alone", wantRequests: "a b c", wantListed: 1},
		{
			name:         "the response is lost",
			aroundCommit: func(commit func() error) error { return errors.Join(commit(), errTimeout) },
			wantRequests: "a b c", wantListed: 1,
		},
		{
			name: "the response is lost, and another server expires the snapshot",
			aroundCommit: func(commit func() error) error {
				must(t, commit())
				other := w.newBucket()
				must(t, other.Create(t.Context(), strings.Replace(blockName(3), "2026", "2025", 1), writeBlock(t, "d")))
				return errors.Join(other.PurgeVersions(t.Context(), blockName(9)), errTimeout)
			},
			wantRequests: "a b c d", wantListed: 2,
		},
		{
			name:         "the request is lost",
			aroundCommit: func(func() error) error { return errTimeout },
			wantErr:      table.ErrUnavailable, wantRequests: "a b c", wantListed: 2,
		},
		{
			name:         "another server flushes",
			aroundCommit: after(func() error { return w.newBucket().Create(t.Context(), blockName(3), writeBlock(t, "d")) }),
			wantRequests: "a b c d", wantListed: 2,
		},
		{
			name:         "another server erases a row",
			aroundCommit: after(func() error { return w.newBucket().Replace(t.Context(), inputs[0], writeBlock(t, "b")) }),
			wantErr:      table.ErrConflict, wantRequests: "b c", wantListed: 2,
		},
		{
			name:         "another server erases a block",
			aroundCommit: after(func() error { return w.newBucket().Delete(t.Context(), inputs[1]) }),
			wantErr:      table.ErrConflict, wantRequests: "a b", wantListed: 1,
		},
		{
			name: "another engine marks a row as deleted",
			aroundCommit: func(commit func() error) error {
				w.deleteRequest("a")
				return commit()
			},
			wantErr: table.ErrConflict, wantRequests: "b c", wantListed: 1, // It stands for the unreadable table.
		},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			w = newWarehouse(t)
			bucket := w.newBucket()
			inputs = []objstore.Object{create(t, bucket, 1, "a", "b"), create(t, bucket, 2, "c")}

			w.aroundCommit = tc.aroundCommit
			wantError(t, merge(t, bucket, inputs, "a", "b", "c"), tc.wantErr)
			w.wantRequests("risk", tc.wantRequests)
			wantListed(t, bucket, tc.wantListed)
			if uploads := w.s3.CountVersions(".m0002."); errors.Is(tc.wantErr, table.ErrConflict) && uploads > 0 {
				t.Error("the merged file remains in the bucket")
			}
		})
	}
}

// The other server's erasure must look for the rows again.
func TestDeleteOfMergedBlockConflicts(t *testing.T) {
	w := newWarehouse(t)
	bucket := w.newBucket()
	inputs := []objstore.Object{create(t, bucket, 1, "a"), create(t, bucket, 2, "b")}
	must(t, merge(t, bucket, inputs, "a", "b"))
	w.wantSummary(icebergtable.OpReplace, "1", "2")
	wantError(t, w.newBucket().Delete(t.Context(), inputs[0]), table.ErrConflict)
}

func TestMergeWithDivertedInput(t *testing.T) {
	w := newWarehouse(t)
	fallback := objstore.NewDirectory(t.TempDir(), fsync.None{})
	bucket := w.newBucketWithFallback(fallback)
	inputs := []objstore.Object{create(t, bucket, 1, "a"), create(t, fallback, 2, "b", "erased")}
	must(t, bucket.Create(t.Context(), strings.Replace(blockName(1), "risk", "sales", 1), writeBlock(t, "sold")))

	must(t, bucket.Replace(t.Context(), inputs[1], writeBlock(t, "b")))
	wantError(t, merge(t, bucket, inputs, "a", "b", "erased"), table.ErrConflict)
	inputs[1] = objstoretest.MustFind(t, bucket, blockName(2))

	// A flush would be diverted now.
	for range 2 {
		w.aroundCommit = func(func() error) error { return errTimeout }
		wantError(t, merge(t, bucket, inputs, "a", "b"), table.ErrUnavailable)
		w.advance(5 * time.Minute)
	}
	wantListed(t, fallback, 1)

	must(t, merge(t, bucket, inputs, "a", "b"))
	wantListed(t, fallback, 0)
	w.wantRequests("risk", "a b")
	w.wantSummary(icebergtable.OpOverwrite, "1", "2")
}
