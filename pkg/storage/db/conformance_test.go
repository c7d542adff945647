/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/storetest"
)

// The rows are in the blocks of two flushes, in a closed segment and in the open one, beside the pending events.
func TestConformance(t *testing.T) {
	storetest.Run(t, storetest.Backend{Open: func(t *testing.T, data storetest.Dataset) table.Querier {
		db := openTable(t, Options{TeamBy: storetest.TeamAttribute, Now: func() time.Time { return storetest.Now }})
		parts := data.Split(4)
		for _, part := range parts[:2] {
			part.AppendTo(t, db)
			check(t, db.Flush(t.Context()))
		}
		parts[2].AppendTo(t, db)
		check(t, db.head.CutSegment())
		parts[3].AppendTo(t, db)
		return db
	}})
}
