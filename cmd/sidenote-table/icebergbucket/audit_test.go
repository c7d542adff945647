/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket_test

import (
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/storage/audit"
	"github.com/sidenote-dev/sidenote/pkg/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/storage/seal"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

func TestVerifyWithOtherWriters(t *testing.T) {
	w := newWarehouse(t)
	firstDir, secondDir := t.TempDir(), t.TempDir()
	first, second := w.startServer(firstDir, 2), w.startServer(secondDir, 2)
	options := audit.Options{
		Buckets: []objstore.Bucket{
			w.newBucketWithFallback(objstore.NewDirectory(firstDir, fsync.None{})),
			objstore.NewDirectory(secondDir, fsync.None{}),
		},
		Keys: []*seal.PublicKey{first.PublicKey(), second.PublicKey()},
	}
	wantResult := func(wantVerdict table.Verdict, wantCounts table.RowCounts) {
		t.Helper()
		got, err := audit.New(options).Verify(t.Context())
		must(t, err)
		if got.Verdict != wantVerdict || got.RowCounts != wantCounts {
			t.Errorf("got %s: %s, %q, want %s: %s", got.Verdict, got.RowCounts, got.Discrepancies, wantVerdict, wantCounts)
		}
	}

	first.add("risk", "ada", "bob")
	first.flush()
	w.compact()
	second.add("risk", "dan", "eve")
	second.flush()
	wantResult(table.VerdictRewritten, table.RowCounts{Intact: 4})

	_, err := first.tryErase("eve")
	must(t, err)
	wantResult(table.VerdictRewritten, table.RowCounts{Intact: 3, Erased: 1})

	// Another engine's DELETE has no seal.
	w.deleteRequest("bob")
	wantResult(table.VerdictFailed, table.RowCounts{Intact: 2, Erased: 1, Missing: 1})
}
