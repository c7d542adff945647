/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket_test

import (
	"strings"
	"testing"
	"time"

	icebergtable "github.com/apache/iceberg-go/table"

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/s3test"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore/objstoretest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// damage overwrites the objects whose keys contain part, or deletes them if content is empty. It returns the repair.
func (w *warehouse) damage(part, content string) (repair func()) {
	w.t.Helper()
	originals := w.s3.Objects(part)
	if len(originals) == 0 {
		w.t.Fatalf("no key contains %q", part)
	}
	for key := range originals {
		_, err := w.s3.Backend.DeleteObject(s3test.BucketName, key)
		must(w.t, err)
		if content != "" {
			w.putObject(key, content)
		}
	}
	return func() {
		for key, original := range originals {
			w.putObject(key, string(original))
		}
	}
}

func (w *warehouse) putObject(key, content string) {
	w.t.Helper()
	_, err := w.s3.Backend.PutObject(s3test.BucketName, key, map[string]string{}, strings.NewReader(content),
		int64(len(content)), nil)
	must(w.t, err)
}

func (s server) wantUnreadable(filter table.Filter, wantExchanges int, wantFile string) {
	s.t.Helper()
	got, err := table.Count(s.t.Context(), s, filter)
	must(s.t, err)
	if got.Exchanges != wantExchanges || len(got.Unreadable) != 1 || !strings.Contains(got.Unreadable[0].Error(), wantFile) {
		s.t.Errorf("got %d requests and unreadable files %v, want %d and %q",
			got.Exchanges, got.Unreadable, wantExchanges, wantFile)
	}
}

func scopedTo(team string) table.Filter {
	return table.Filter{Scope: &table.Scope{TeamBy: "team", Teams: []string{team}}}
}

func TestFaultStaysWithinItsTable(t *testing.T) {
	tests := []struct {
		name, part, content, wantFile string
	}{
		{name: "corrupt manifest list", part: "/risk/metadata/snap-", content: "garbage", wantFile: "Iceberg table risk"},
		{name: "missing metadata", part: "/risk/metadata/", wantFile: "Iceberg table risk"},
		{name: "missing data file", part: "/risk/data/", wantFile: "/risk/data/00000-0-compacted.parquet"},
		{name: "corrupt data file", part: "/risk/data/", content: "garbage", wantFile: "/risk/data/00000-0-compacted.parquet"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			w := newWarehouse(t)
			writer := w.startServer(t.TempDir(), 1)
			writer.add("risk", "one")
			writer.add("sales", "two", "three")
			must(t, writer.Close())
			w.compact()
			repair := w.damage(tc.part, tc.content)

			s := w.startServer(t.TempDir(), 1)
			s.wantCount(scopedTo("sales"), 2)
			s.wantCount(table.Filter{Where: map[string][]string{"team": {"sales"}}}, 2)
			s.wantUnreadable(scopedTo("risk"), 0, tc.wantFile)
			s.wantUnreadable(table.Filter{}, 2, tc.wantFile)
			if got, err := s.tryErase("two"); got.Exchanges != 1 || len(got.Unreadable) != 1 || err != nil {
				t.Errorf("got erasure %+v, %v, want one exchange and one unreadable file", got, err)
			}

			repair()
			w.advance(5 * time.Second)
			s.wantCount(table.Filter{}, 2)
		})
	}
}

func TestDamagedManifestIsNamed(t *testing.T) {
	for _, content := range []string{"", "garbage"} {
		w := newWarehouse(t)
		writer := w.startServer(t.TempDir(), 1)
		writer.add("risk", "one")
		must(t, writer.Close())
		w.damage("-m0.avro", content)
		w.startServer(t.TempDir(), 1).wantUnreadable(table.Filter{Since: rowTime}, 0, "Iceberg table risk")
	}
}

func TestBrokenTableDoesNotHoldUpRetention(t *testing.T) {
	w := newWarehouse(t)
	writer := w.startServer(t.TempDir(), 1)
	writer.addAt(expiredTime, "risk", "one")
	writer.addAt(expiredTime, "sales", "two")
	// The newest day vouches for the clock of the next server.
	writer.addAt(time.Now(), "support", "three")
	must(t, writer.Close())
	w.damage("/risk/metadata/snap-", "garbage")

	must(t, w.openServer(w, db.Options{Dir: t.TempDir(), RetentionDays: retentionDays}).cleanUp())
	w.wantDataFiles("sales", 0)
}

func TestFailingTableDoesNotHoldUpOthers(t *testing.T) {
	w := newWarehouse(t)
	s := w.startServer(t.TempDir(), 1)
	s.add("risk", "one")
	s.add("sales", "two")
	s.flush()
	rename := func(from, to string) {
		w.alter(func(tx *icebergtable.Transaction) error {
			return tx.UpdateSchema(true, false).RenameColumn([]string{from}, to).Commit()
		})
	}
	rename("user_id", "customer")
	s.add("risk", "three", "four")
	wantMessage(t, s.Flush(t.Context()), "restore the schema")

	// A general outage keeps the rows in the head, however long it lasts.
	w.advance(5 * time.Minute)
	w.s3.Down.Store(true)
	wantError(t, s.Flush(t.Context()), table.ErrUnavailable)
	w.s3.Down.Store(false)

	w.advance(time.Minute)
	s.erase("two", 1, 0)
	s.wantCount(scopedTo("risk"), 3)
	s.erase("three", 1, 0)
	rename("customer", "user_id")
	s.add("risk", "five")
	s.flush()
	s.wantCount(scopedTo("risk"), 3)
	w.wantRequests("risk", "five one")
}

func TestBlockThatWasCommittedAndDivertedCountsOnce(t *testing.T) {
	w := newWarehouse(t)
	create(t, w.newBucket(), 1, "one")
	salesBlock := strings.Replace(blockName(2), "risk", "sales", 1)
	must(t, w.newBucket().Create(t.Context(), salesBlock, writeBlock(t, "two")))
	repair := w.damage("/risk/metadata/snap-", "garbage")

	// A server repeats its flush after a crash.
	fallback := objstore.NewDirectory(t.TempDir(), fsync.None{})
	bucket := w.newBucketWithFallback(fallback)
	wantError(t, bucket.Create(t.Context(), blockName(1), writeBlock(t, "one")), table.ErrUnavailable)
	w.advance(5 * time.Minute)
	must(t, bucket.Create(t.Context(), blockName(1), writeBlock(t, "one")))
	if got := bucket.Diverted(); got != 1 {
		t.Errorf("got %d diverted blocks, want 1", got)
	}

	repair()
	w.advance(time.Minute)
	wantListed(t, bucket, 2)
	must(t, bucket.Delete(t.Context(), objstoretest.MustFind(t, bucket, blockName(1))))
	wantListed(t, bucket, 1)
	wantListed(t, fallback, 0)
}
