/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/apache/iceberg-go"
	icebergtable "github.com/apache/iceberg-go/table"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// deleteRequest marks a row of the table "risk" as deleted, as another engine does.
func (w *warehouse) deleteRequest(request string) {
	w.t.Helper()
	w.setProperty(icebergtable.WriteDeleteModeKey, icebergtable.WriteModeMergeOnRead)
	w.alter(func(tx *icebergtable.Transaction) error {
		return tx.Delete(w.t.Context(), iceberg.EqualTo(iceberg.Reference("request"), request), nil)
	})
}

// deleteByEquality commits an equality delete file, which holds the request, to the partition of a day.
func (w *warehouse) deleteByEquality(day time.Time, request string) {
	w.t.Helper()
	field, _ := w.load(riskTable).Schema().FindFieldByName("request")
	schema, err := icebergtable.SchemaToArrowSchema(iceberg.NewSchema(0, timeField, field), nil, true, false)
	must(w.t, err)
	rows := bytes.NewBufferString(`[{"time": "` + day.Format(time.RFC3339) + `", "request": "` + request + `"}]`)
	batch, _, err := array.RecordFromJSON(memory.DefaultAllocator, schema, rows)
	must(w.t, err)
	w.alter(func(tx *icebergtable.Transaction) error {
		batches := func(yield func(arrow.RecordBatch, error) bool) { yield(batch, nil) }
		return tx.CommitEqualityDeletes(w.t.Context(), []int{field.ID}, batches, nil)
	})
}

func (s server) wantRequests(filter table.Filter, want string) {
	s.t.Helper()
	var requests []string
	for x, err := range s.Select(s.t.Context(), table.Query{Filter: filter}) {
		must(s.t, err)
		requests = append(requests, x.Request)
	}
	slices.Sort(requests)
	if got := strings.Join(requests, " "); got != want {
		s.t.Errorf("got requests %q, want %q", got, want)
	}
}

func TestTableWithDeleteFilesIsUnreadable(t *testing.T) {
	for name, deleteRow := range map[string]func(*warehouse){
		"position deletes": func(w *warehouse) { w.deleteRequest("two") },
		"equality deletes": func(w *warehouse) { w.deleteByEquality(rowTime, "two") },
		"deletion vectors": func(w *warehouse) {
			w.alter(func(tx *icebergtable.Transaction) error { return tx.UpgradeFormatVersion(3) })
			w.deleteRequest("two")
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWarehouse(t)
			s := w.startServer(t.TempDir(), 1)
			s.add("risk", "one", "two")
			s.add("sales", "sold")
			s.flush()
			deleteRow(w)
			w.advance(time.Minute)

			s.wantUnreadable(table.Filter{}, 1, "Iceberg table risk")
			got, err := s.tryErase("one")
			if got.Files != 0 || len(got.Unreadable) != 1 || err != nil {
				t.Fatalf("got erasure %+v, %v, want no rewrite and one unreadable table", got, err)
			}
			wantMessage(t, got.Unreadable[0], "compact the table")

			w.compactDeletes("one")
			w.advance(time.Minute)
			s.wantRequests(table.Filter{}, "one sold")
		})
	}
}

func TestFlushToTableWithDeleteFiles(t *testing.T) {
	w := newWarehouse(t)
	s := w.startServer(t.TempDir(), 1)
	s.add("risk", "one", "two")
	s.flush()
	w.deleteRequest("two")
	w.advance(time.Minute)

	s.add("risk", "three")
	s.flush()
	w.wantRequests("risk", "one three")
}

// compactDeletes replaces the only data file of the table "risk" and its delete files by a file with these requests.
func (w *warehouse) compactDeletes(requests ...string) {
	w.t.Helper()
	w.rewrite(requests...)
	loaded := w.load(riskTable)
	fileIO, err := loaded.FS(w.t.Context())
	must(w.t, err)
	manifests, err := loaded.CurrentSnapshot().Manifests(fileIO)
	must(w.t, err)
	var deletes []iceberg.DataFile
	for _, manifest := range manifests {
		for entry, err := range manifest.Entries(fileIO, true) {
			must(w.t, err)
			if entry.DataFile().ContentType() != iceberg.EntryContentData {
				deletes = append(deletes, entry.DataFile())
			}
		}
	}
	w.alter(func(tx *icebergtable.Transaction) error {
		return tx.ReplaceFiles(w.t.Context(), nil, nil, deletes, nil)
	})
}
