/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"errors"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore/objstoretest"
)

func TestFlushOfManyBlocksGoesOnAfterAFailure(t *testing.T) {
	const blocks = maxEncodedBlocks + 2

	dir := t.TempDir()
	bucket := objstoretest.NewFaultyBucket(objstore.NewDirectory(dir, fsync.None{}))
	db := openTable(t, Options{Dir: dir, Bucket: bucket, Now: atNoon})
	for n := range blocks {
		spec := numberedExchange(n + 1)
		spec.time = noon.AddDate(0, 0, -n)
		if n == 0 {
			spec.namespace = "broken"
		}
		check(t, spec.appendTo(t.Context(), db))
	}
	refused := errors.New("refused")
	bucket.Before(func(op objstoretest.Op, name string) error {
		if op == objstoretest.OpCreate && strings.Contains(name, "broken") {
			return refused
		}
		return nil
	})
	if err := db.Flush(t.Context()); !errors.Is(err, refused) || bucket.Calls(objstoretest.OpCreate) != blocks {
		t.Fatalf("got %v after %d uploads, want a refusal after %d", err, bucket.Calls(objstoretest.OpCreate), blocks)
	}

	bucket.Before(nil)
	check(t, db.Flush(t.Context()))
	if uploads, rows := bucket.Calls(objstoretest.OpCreate), len(selectAll(t, db)); uploads != blocks+1 || rows != blocks {
		t.Errorf("got %d rows after %d uploads, want %d after one more upload", rows, uploads, blocks)
	}
}
