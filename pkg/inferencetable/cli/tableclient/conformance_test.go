/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tableclient

import (
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/storetest"
)

func TestNamespaceConformance(t *testing.T) {
	shared := &ClusterTable{Namespace: storetest.Namespaces[0], ServerNamespace: "sidenote"}
	open := func(t *testing.T, data storetest.Dataset) table.Querier {
		store, err := db.Open(db.Options{Dir: t.TempDir(), Syncer: fsync.None{}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = store.Close() })
		data.AppendTo(t, store)
		return namespaceQuerier{inner: store, table: shared}
	}
	storetest.Run(t, storetest.Backend{Open: open, View: &table.Scope{Teams: []string{shared.Namespace}}})
}
