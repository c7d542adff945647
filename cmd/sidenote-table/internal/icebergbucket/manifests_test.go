/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket_test

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	icebergtable "github.com/apache/iceberg-go/table"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore/objstoretest"
)

// keepSnapshots makes each commit to the table "risk" expire all but that many of the existing snapshots.
func (w *warehouse) keepSnapshots(count int) {
	w.t.Helper()
	current := w.load(riskTable).CurrentSnapshot().SnapshotID
	const maxAgeMillis = 1
	w.update(icebergtable.NewSetSnapshotRefUpdate(
		icebergtable.MainBranch, current, icebergtable.BranchRef, 0, maxAgeMillis, count))
}

// wantOnlyNeededFiles checks that the bucket has the data files, manifests and lists of the snapshots of the table
// "risk", as iceberg-go reads them, and no others.
func (w *warehouse) wantOnlyNeededFiles() {
	w.t.Helper()
	loaded := w.load(riskTable)
	fileIO, err := loaded.FS(w.t.Context())
	must(w.t, err)
	needed := map[string]bool{}
	add := func(location string) { needed[strings.TrimPrefix(location, loaded.Location()+"/")] = true }
	for _, snapshot := range loaded.Metadata().Snapshots() {
		add(snapshot.ManifestList)
		manifests, err := snapshot.Manifests(fileIO)
		must(w.t, err)
		for _, manifest := range manifests {
			add(manifest.FilePath())
			for entry, err := range manifest.Entries(fileIO, true) {
				must(w.t, err)
				add(entry.DataFile().FilePath())
			}
		}
	}

	var got []string
	for key := range w.s3.Objects("/risk/") {
		if !strings.HasSuffix(key, ".json") {
			got = append(got, strings.TrimPrefix(key, w.riskKey("")))
		}
	}
	slices.Sort(got)
	if want := slices.Sorted(maps.Keys(needed)); !slices.Equal(got, want) {
		w.t.Errorf("got files\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestMetadataStaysBounded(t *testing.T) {
	const count = 16
	w := newWarehouse(t)
	bucket := w.newBucket()
	want := []string{"100"}
	create(t, bucket, 0, want[0])
	w.keepSnapshots(2)
	// Each of these leaves a metadata file.
	before := w.s3.CountVersions(".json")
	for n := 1; n < count; n++ {
		want = append(want, strconv.Itoa(100+n))
		object := create(t, bucket, n, want[n], "erased")
		if n%5 == 0 {
			// This loses a race, and must not leave its first attempt behind.
			w.aroundCommit = func(commit func() error) error {
				must(t, w.newBucket().Replace(t.Context(), objstoretest.MustFind(t, bucket, blockName(0)), writeBlock(t, "100")))
				return commit()
			}
		}
		must(t, bucket.Replace(t.Context(), object, writeBlock(t, want[n])))
	}
	w.wantRequests("risk", strings.Join(want, " "))
	w.wantOnlyNeededFiles()
	if got := w.s3.CountVersions(".avro"); got > 3*2 {
		t.Errorf("got %d manifests and lists, want one of each for three snapshots", got)
	}
	if got := w.s3.CountVersions(".json"); got > before+11 {
		t.Errorf("got %d metadata files, want at most %d", got, before+11)
	}
}

func TestExpiryKeepsWhatSnapshotsNeed(t *testing.T) {
	tests := map[string]func(w *warehouse, ids []int64){
		"linear history": func(*warehouse, []int64) {},
		"a tag": func(w *warehouse, ids []int64) {
			w.update(icebergtable.NewSetSnapshotRefUpdate("year", ids[1], icebergtable.TagRef, 0, 0, 0))
		},
		"a rollback": func(w *warehouse, ids []int64) {
			w.alter(func(tx *icebergtable.Transaction) error { return tx.RollbackToSnapshot(ids[1]) })
		},
	}
	for name, prepare := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWarehouse(t)
			bucket := w.newBucket()
			create(t, bucket, 1, "kept")
			create(t, bucket, 2, "first")
			replace := func() {
				bucket.Invalidate()
				must(t, bucket.Replace(t.Context(), objstoretest.MustFind(t, bucket, blockName(2)), writeBlock(t, "next")))
			}
			replace()
			var ids []int64
			for _, snapshot := range w.load(riskTable).Metadata().Snapshots() {
				ids = append(ids, snapshot.SnapshotID)
			}
			prepare(w, ids)

			w.keepSnapshots(2)
			for range 3 {
				replace()
				w.wantOnlyNeededFiles()
			}
			must(t, bucket.PurgeVersions(t.Context(), strings.Replace(blockName(1), "-12", "-11", 1)))
			w.wantOnlyNeededFiles()
			w.wantRequests("risk", "kept next")
		})
	}
}

func TestRequestsDoNotGrowWithTheTable(t *testing.T) {
	countRequests := func(files int) map[string]int64 {
		w := newWarehouse(t)
		old := strings.Replace(blockName(0), "2026", "2025", 1)
		must(t, w.newBucket().Create(t.Context(), old, writeBlock(t, "old")))
		w.addHistory(files, 64)
		must(t, w.newBucket().PurgeVersions(t.Context(), old))

		counts := map[string]int64{}
		measure := func(name string, run func()) {
			before := w.s3.Requests.Load()
			run()
			counts[name] = w.s3.Requests.Load() - before
		}
		bucket := w.newBucket()
		measure("list the months", func() {
			if months, err := bucket.ListDirectories(t.Context(), block.MonthPrefix); len(months) != 1+files/64 || err != nil {
				t.Errorf("got months %q, %v", months, err)
			}
		})
		measure("list a month", func() {
			if objects, err := bucket.List(t.Context(), "month=2026-12/"); len(objects) != 64 || err != nil {
				t.Errorf("got %d objects, %v, want 64", len(objects), err)
			}
		})
		var inputs []objstore.Object
		measure("flush", func() { inputs = append(inputs, create(t, bucket, 1, "a"), create(t, bucket, 2, "b")) })
		measure("merge", func() { must(t, merge(t, bucket, inputs, "a", "b")) })
		measure("first purge", func() { must(t, bucket.PurgeVersions(t.Context(), blockName(1))) })
		measure("second purge", func() { must(t, bucket.PurgeVersions(t.Context(), blockName(2))) })
		w.wantDataFiles("risk", 2)
		return counts
	}

	small, large := countRequests(128), countRequests(3*128)
	if !maps.Equal(small, large) {
		t.Errorf("got requests %v for the small table, and %v for the large one", small, large)
	}
	// These load the table, and list the objects, the versions and the uploads of one name.
	if got := large["second purge"]; got > 4 {
		t.Errorf("got %d requests for the second purge, want at most 4", got)
	}
}

func TestRemovalFromFullManifest(t *testing.T) {
	w := newWarehouse(t)
	bucket := w.newBucket()
	create(t, bucket, 1, "one")
	w.addHistory(2*128, 1)
	bucket.Invalidate()
	oldest := objstoretest.MustFind(t, bucket, "month="+noon.AddDate(0, -255, 0).Format("2006-01"))
	must(t, bucket.Delete(t.Context(), oldest))

	tasks, err := w.load(riskTable).Scan().PlanFiles(t.Context())
	isDeleted := func(task icebergtable.FileScanTask) bool { return "iceberg:"+task.File.FilePath() == oldest.Version }
	if len(tasks) != 256 || slices.ContainsFunc(tasks, isDeleted) || err != nil {
		t.Errorf("got %d files, %v, want the other 256", len(tasks), err)
	}
	w.wantSummary(icebergtable.OpDelete, "256", "256")
}

func TestListAfterAnotherServerHasExpiredItsSnapshot(t *testing.T) {
	w := newWarehouse(t)
	reader, writer := w.newBucket(), w.newBucket()
	create(t, writer, 1, "one")
	advance := func(n int) error {
		create(t, writer, n, "next")
		return writer.PurgeVersions(t.Context(), blockName(n))
	}

	// The reader loses first the manifest list, and then the manifest.
	w.afterLoad = func() error { return advance(2) }
	months, err := reader.ListDirectories(t.Context(), block.MonthPrefix)
	if want := []string{"month=2026-12/"}; !slices.Equal(months, want) || err != nil {
		t.Errorf("got directories %q, %v, want %q", months, err, want)
	}
	must(t, advance(3))
	wantListed(t, reader, 3)
}

func TestCompactedFileHasItsMonth(t *testing.T) {
	w := newWarehouse(t)
	create(t, w.newBucket(), 1, "one")
	w.compact()
	bucket := w.newBucket()
	name, err := block.ParseName(objstoretest.MustFind(t, bucket, "month=2026-12/").Name)
	if name.Kind() != block.KindCompacted || name.CatalogTable() != "risk" || err != nil {
		t.Errorf("got name %s, %v, want a compacted file of the table risk", name, err)
	}
}

// Rows that are too far apart for a directory for each month between them must still be found.
func TestManifestWithDistantMonths(t *testing.T) {
	w := newWarehouse(t)
	var change objstore.Change
	for _, name := range []string{strings.Replace(blockName(1), "2026", "2020", 1), blockName(2)} {
		change.Added = append(change.Added, objstore.Upload{Name: name, Write: writeBlock(t, "one")})
	}
	must(t, w.newBucket().Commit(t.Context(), change))

	bucket := w.newBucket()
	months, err := bucket.ListDirectories(t.Context(), block.MonthPrefix)
	if want := []string{"month=2020-12/", "month=2026-12/"}; !slices.Equal(months, want) || err != nil {
		t.Fatalf("got directories %q, %v, want %q", months, err, want)
	}
	objstoretest.MustFind(t, bucket, months[0])
}
