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

	"github.com/sidenote-dev/sidenote/pkg/table"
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

func TestDeleteFilesAreApplied(t *testing.T) {
	for name, formatVersion := range map[string]int{"position deletes": 2, "deletion vectors": 3} {
		t.Run(name, func(t *testing.T) {
			w := newWarehouse(t)
			s := w.startServer(t.TempDir(), 1)
			s.add("risk", "a1", "b2", "c3", "d4", "e5", "f6")
			s.flush()
			s.wantCount(table.Filter{}, 6)
			w.alter(func(tx *icebergtable.Transaction) error { return tx.UpgradeFormatVersion(formatVersion) })

			w.deleteRequest("b2")
			w.advance(time.Minute)
			s.wantCount(table.Filter{}, 5)
			s.wantRequests(table.Filter{}, "a1 c3 d4 e5 f6")
			s.wantRequests(table.Filter{Text: "b2"}, "")
			s.wantRequests(table.Filter{Text: "c3"}, "c3")

			// The second delete is committed while the file is being rewritten.
			w.aroundCommit = func(commit func() error) error {
				w.deleteRequest("d4")
				return commit()
			}
			s.erase("a1", 1, 0)
			w.wantRequests("risk", "c3 e5 f6")

			// A row that is only marked is still in the file.
			w.deleteRequest("e5")
			s.erase("e5", 1, 0)
			s.erase("e5", 0, 0)
			w.wantRequests("risk", "c3 f6")
			s.wantRequests(table.Filter{}, "c3 f6")
		})
	}
}

func TestFileWithInapplicableDeletesIsNamed(t *testing.T) {
	damaged := func(content string) func(*warehouse) {
		return func(w *warehouse) {
			w.deleteRequest("two")
			w.damage("/risk/data/time_day=", content)
		}
	}
	for name, prepare := range map[string]func(*warehouse){
		"equality deletes":    func(w *warehouse) { w.deleteByEquality(rowTime, "two") },
		"missing delete file": damaged(""),
		"corrupt delete file": damaged("garbage"),
	} {
		t.Run(name, func(t *testing.T) {
			w := newWarehouse(t)
			s := w.startServer(t.TempDir(), 1)
			s.add("risk", "one", "two")
			s.flush()
			prepare(w)
			w.advance(time.Minute)

			s.wantUnreadable(table.Filter{}, 0, "/risk/data/day=")
			if got, err := s.tryErase("one"); got.Files != 0 || len(got.Unreadable) != 1 || err != nil {
				t.Errorf("got erasure %+v, %v, want no rewrite and one unreadable file", got, err)
			}
		})
	}
}
