/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"bytes"
	"context"
	"io"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/storetest"
)

func TestConformance(t *testing.T) {
	storetest.Run(t, storetest.Backend{Open: func(t *testing.T, data storetest.Dataset) table.Querier {
		return openDataset(t, data, nil)
	}})
}

func TestConformanceWithoutIndex(t *testing.T) {
	if testing.Short() {
		t.Skip("it has no concurrency that TestConformance lacks")
	}
	storetest.Run(t, storetest.Backend{Open: func(t *testing.T, data storetest.Dataset) table.Querier {
		db := openDataset(t, data, unindexedBucket{Storage: objstore.NewDirectory(t.TempDir(), fsync.None{})})
		// The other methods of a store never read the index.
		return struct{ table.Querier }{db}
	}})
}

// unindexedBucket hides the index of each new file.
type unindexedBucket struct {
	objstore.Storage
}

func (b unindexedBucket) Create(ctx context.Context, name string, write func(io.Writer) error) error {
	return b.Storage.Create(ctx, name, func(w io.Writer) error {
		var file bytes.Buffer
		if err := write(&file); err != nil {
			return err
		}
		locator(file.Bytes())[locatorBytes-1]++ // The locator ends with its version.
		_, err := w.Write(file.Bytes())
		return err
	})
}

// openDataset puts the rows in the blocks of two flushes, in a closed segment and in the open one, beside the pending
// events. bucket may be nil.
func openDataset(t *testing.T, data storetest.Dataset, bucket objstore.Storage) *DB {
	db := openTable(t, Options{
		Bucket: bucket,
		TeamBy: storetest.TeamAttribute,
		Now:    func() time.Time { return storetest.Now },
	})
	parts := data.Split(4)
	for _, part := range parts[:2] {
		part.AppendTo(t, db)
		check(t, db.Flush(t.Context()))
	}
	parts[2].AppendTo(t, db)
	check(t, db.exchanges.head.CutSegment())
	parts[3].AppendTo(t, db)
	return db
}
