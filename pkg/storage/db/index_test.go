/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"bytes"
	"io"
	"regexp"
	"slices"
	"strconv"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

var indexOffsetPattern = regexp.MustCompile(`(?s)sidenote\.index.+?\S+ (\d+)`)

// forgeIndex returns a file with the first rows, and the index of the others, which must take as many bytes.
func forgeIndex(t *testing.T, rows, claimed table.Rows) []byte {
	t.Helper()
	var files [2]bytes.Buffer
	var offsets [2]int
	for i, set := range []table.Rows{rows, claimed} {
		check(t, writeRows(set)(&files[i]))
		offsets[i], _ = strconv.Atoi(string(indexOffsetPattern.FindSubmatch(files[i].Bytes())[1]))
	}
	if offsets[0] != offsets[1] {
		t.Fatalf("the indexes are at %v, want one offset", offsets)
	}
	return slices.Concat(files[0].Bytes()[:offsets[0]], files[1].Bytes()[offsets[0]:])
}

func TestErasureDoesNotTrustTheIndex(t *testing.T) {
	now := table.NewTimestamp(noon)
	other := &table.Exchange{Time: now, CorrelationID: "other", RequestBinary: []byte{1, 0}}
	forged := forgeIndex(t,
		table.Rows{{Time: now, CorrelationID: "hidden", Request: "secret"}, other},
		table.Rows{{Time: now, CorrelationID: "benign", Request: "public"}, other})

	for name, filter := range map[string]table.Filter{
		"text": {Text: "secret"},
		"ID":   {Where: map[string][]string{"id": {"hidden"}}},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			check(t, objstore.NewDirectory(dir, fsync.None{}).Create(t.Context(), "day=2026-12-21/forged.parquet",
				func(w io.Writer) error {
					_, err := w.Write(forged)
					return err
				}))
			db := openTable(t, Options{Dir: dir, Now: atNoon})
			found, err := collect(db.Select(t.Context(), table.Query{Filter: filter}))
			if err != nil || len(found) > 0 {
				t.Fatalf("got %d rows and the error %v, want a query to believe the index", len(found), err)
			}

			erasure, err := db.Erase(t.Context(), table.EraseRequest{Filter: filter})
			check(t, err)
			if paths := findOnDisk(t, dir, "secret"); erasure.Exchanges != 1 || len(paths) > 0 {
				t.Errorf("erased %d exchanges, and the text is in %v", erasure.Exchanges, paths)
			}
			if filter.HasWords() && erasure.OpaqueBodies != 1 {
				t.Errorf("got %d opaque bodies, want the one that the index rules out", erasure.OpaqueBodies)
			}
		})
	}
}
