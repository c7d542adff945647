/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket_test

import (
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore/objstoretest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

func TestPurgeVersions(t *testing.T) {
	tests := []struct {
		name string
		// prepare runs before the block is replaced.
		prepare       func(*warehouse)
		wantErr       string
		wantDataFiles int
	}{
		{name: "nothing is in the way", prepare: func(*warehouse) {}, wantDataFiles: 1},
		{name: "another engine has compacted the block", prepare: (*warehouse).compact, wantDataFiles: 1},
		{
			name:          "a tag",
			prepare:       (*warehouse).tag,
			wantErr:       "1 old snapshots of Iceberg table risk have a tag",
			wantDataFiles: 2,
		},
		{
			name:    "garbage collection is disabled",
			prepare: func(w *warehouse) { w.setProperty("gc.enabled", "false") },
			wantErr: "run its garbage collector", wantDataFiles: 2,
		},
		{
			name:    "an object lock",
			prepare: func(w *warehouse) { w.s3.Locked.Store(true) },
			// The replaced file remains below a delete marker.
			wantErr: "locked until 2027-01-20", wantDataFiles: 1 + 2,
		},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			w := newWarehouse(t)
			w.s3.EnableVersioning()
			create(t, w.newBucket(), 1, "one", "two")
			tc.prepare(w)

			bucket := w.newBucket()
			object := objstoretest.MustFind(t, bucket, "month=")
			must(t, bucket.Replace(t.Context(), object, writeBlock(t, "two")))
			objstoretest.MustFind(t, bucket, object.Name)
			if err := bucket.PurgeVersions(t.Context(), object.Name); tc.wantErr == "" {
				must(t, err)
			} else {
				wantMessage(t, err, tc.wantErr)
			}
			w.wantRequests("risk", "two")
			w.wantDataFiles("risk", tc.wantDataFiles)
		})
	}
}

func TestPurgeVersionsDeletesAbandonedUploads(t *testing.T) {
	w := newWarehouse(t)
	bucket := w.newBucket()
	// The first commit to a new table completes its schema.
	must(t, bucket.Delete(t.Context(), create(t, bucket, 2, "zero")))
	must(t, bucket.PurgeVersions(t.Context(), blockName(2)))
	w.aroundCommit = func(func() error) error { return errTimeout }
	wantError(t, bucket.Create(t.Context(), blockName(1), writeBlock(t, "one", "two")), table.ErrUnavailable)
	create(t, bucket, 1, "two")

	// Another server could be about to commit it.
	wantMessage(t, bucket.PurgeVersions(t.Context(), blockName(1)), "erase again in ten minutes")
	w.wantDataFiles("risk", 2)

	w.advance(10 * time.Minute)
	must(t, bucket.PurgeVersions(t.Context(), blockName(1)))
	w.wantDataFiles("risk", 1)
	w.wantRequests("risk", "two")
}

func TestReplacedFileStaysForRunningQueries(t *testing.T) {
	w := newWarehouse(t)
	bucket := w.newBucket()
	must(t, bucket.Replace(t.Context(), create(t, bucket, 1, "one", "two"), writeBlock(t, "two")))
	w.wantDataFiles("risk", 2)
}

func TestPurgeKeepsSnapshotsOfGracePeriod(t *testing.T) {
	w := newWarehouse(t)
	bucket := w.newBucket()
	must(t, bucket.Delete(t.Context(), create(t, bucket, 1, "one")))
	create(t, bucket, 2, "two")
	running := w.load([]string{"sidenote", "risk"}).Scan()
	create(t, bucket, 3, "three")

	must(t, bucket.PurgeVersionsAfter(t.Context(), []string{blockName(2)}, time.Hour)[blockName(2)])
	if _, err := running.PlanFiles(t.Context()); err != nil {
		t.Errorf("a query that began before the last flush has failed: %v", err)
	}
	w.wantDataFiles("risk", 3)

	must(t, bucket.PurgeVersionsAfter(t.Context(), []string{blockName(1)}, time.Nanosecond)[blockName(1)])
	w.wantDataFiles("risk", 2)
}

func TestPurgeExpiresSnapshotsOnceWhileFlushesGoOn(t *testing.T) {
	w := newWarehouse(t)
	bucket, other := w.newBucket(), w.newBucket()
	var names []string
	for n := range 3 {
		must(t, bucket.Delete(t.Context(), create(t, bucket, n, secret)))
		names = append(names, blockName(n))
	}
	w.aroundCommit = func(expire func() error) error {
		err := expire()
		create(t, other, 9, "kept")
		return err
	}

	before := w.commits.Load()
	for _, err := range bucket.PurgeVersionsAfter(t.Context(), names, 0) {
		must(t, err)
	}
	if got := w.commits.Load() - before; got != 2 {
		t.Errorf("got %d commits, want the flush and one expiry", got)
	}
	w.wantDataFiles("risk", 1)
	w.wantRequests("risk", "kept")
}

func TestPurgeNamesEachFileThatRemains(t *testing.T) {
	for name, isTagged := range map[string]bool{"a tag": true, "a table that takes no commit": false} {
		t.Run(name, func(t *testing.T) {
			w := newWarehouse(t)
			w.s3.EnableVersioning()
			bucket := w.newBucket()
			ofOtherTeam := strings.Replace(blockName(3), "risk", "fraud", 1)
			names := []string{blockName(1), blockName(2), ofOtherTeam}
			for _, name := range names {
				must(t, bucket.Create(t.Context(), name, writeBlock(t, "one")))
			}
			if isTagged {
				w.tag()
			}
			for _, name := range names {
				must(t, bucket.Delete(t.Context(), objstoretest.MustFind(t, bucket, name)))
			}
			if !isTagged {
				w.unreachableTable = riskTable
			}

			errs := bucket.PurgeVersionsAfter(t.Context(), names, 0)
			wantMessage(t, errs[blockName(1)], blockName(1))
			wantMessage(t, errs[blockName(2)], blockName(2))
			must(t, errs[ofOtherTeam])
			w.wantDataFiles("risk", 2)
			w.wantDataFiles("fraud", 0)
		})
	}
}
