/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

const locatorBytes = 56

// locator returns the bytes of a file that locate its index. They begin with the index's offset.
func locator(file []byte) []byte {
	return file[len(file)-9-locatorBytes:][:locatorBytes]
}

// forgeIndex returns a file with the first rows, and the index of the others, which must take as many bytes.
func forgeIndex(t *testing.T, rows, claimed rowset.Rows) []byte {
	t.Helper()
	var files [2]bytes.Buffer
	var offsets [2]int
	for i, set := range []rowset.Rows{rows, claimed} {
		check(t, writeRows(set)(&files[i]))
		offsets[i] = int(binary.LittleEndian.Uint64(locator(files[i].Bytes())))
	}
	if offsets[0] != offsets[1] {
		t.Fatalf("the indexes are at %v, want one offset", offsets)
	}
	return slices.Concat(files[0].Bytes()[:offsets[0]], files[1].Bytes()[offsets[0]:])
}

func TestMergeInterruptsOnlyAQueryThatMayMatch(t *testing.T) {
	for id, want := range map[string]error{"absent": nil, pastExchange(1).id: query.ErrMoved} {
		db := openTable(t, Options{Now: atNoon})
		flushPast(t, db, 1, 2)
		matcher, err := rowfilter.Compile(table.Filter{IDs: []string{id}})
		check(t, err)
		blocks := &source{files: db.exchanges.files, takeView: db.exchanges.takeView}
		snapshot, err := blocks.Snapshot(t.Context(), matcher)
		check(t, err)
		defer snapshot.Release()

		check(t, db.Compact(t.Context()))
		if _, _, err := snapshot.Partitions[0].Open(t.Context()); !errors.Is(err, want) {
			t.Errorf("ID %s: got %v, want %v", id, err, want)
		}
	}
}

func TestErasureDoesNotTrustTheIndex(t *testing.T) {
	now := table.NewTimestamp(noon)
	other := &table.Exchange{Time: now, CorrelationID: "other", RequestBinary: []byte{1, 0}}
	forged := forgeIndex(t,
		rowset.Rows{{Time: now, CorrelationID: "hidden", Request: "secret"}, other},
		rowset.Rows{{Time: now, CorrelationID: "benign", Request: "public"}, other})

	for name, filter := range map[string]table.Filter{
		"text": {Text: "secret"},
		"ID":   {Where: map[string][]string{"id": {"hidden"}}},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			check(t, objstore.NewDirectory(dir, fsync.None{}).Create(t.Context(), "month=2026-12/forged.parquet",
				func(w io.Writer) error {
					_, err := w.Write(forged)
					return err
				}))
			db := openTable(t, Options{Dir: dir, Now: atNoon})
			found, err := collect(db.Select(t.Context(), table.Query{Filter: filter}))
			if err != nil || len(found) > 0 {
				t.Fatalf("got %d rows and the error %v, want a query to believe the index", len(found), err)
			}

			result, err := db.Erase(t.Context(), erasure.Request{Filter: filter})
			check(t, err)
			if paths := findOnDisk(t, dir, "secret"); result.Exchanges != 1 || len(paths) > 0 {
				t.Errorf("erased %d exchanges, and the text is in %v", result.Exchanges, paths)
			}
			if filter.HasWords() && result.OpaqueBodies != 1 {
				t.Errorf("got %d opaque bodies, want the one that the index rules out", result.OpaqueBodies)
			}
		})
	}
}
