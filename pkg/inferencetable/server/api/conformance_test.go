/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package api

import (
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/storetest"
)

func TestConformance(t *testing.T) {
	open := func(t *testing.T, data storetest.Dataset) table.Querier {
		store, err := db.Open(db.Options{
			Dir: t.TempDir(), Syncer: fsync.None{}, Now: func() time.Time { return storetest.Now },
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = store.Close() })
		data.AppendTo(t, store)
		return newTestClient(t, NewServer(store, nil, zap.NewNop()), "my-token")
	}
	storetest.Run(t, storetest.Backend{Open: open, Unsupported: []storetest.Feature{storetest.FilterScope}})
}
