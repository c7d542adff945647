/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/storage/objstore/objstoretest"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

func TestEveryQueryGoesOnAfterAMerge(t *testing.T) {
	const days, flushes = 3, 2
	selectCount := func(query table.Query) func(context.Context, *DB) (int, error) {
		return func(ctx context.Context, db *DB) (int, error) {
			rows, err := collect(db.Select(ctx, query))
			return len(rows), err
		}
	}
	tests := map[string]struct {
		count func(context.Context, *DB) (int, error)
		want  int
	}{
		"Select":       {selectCount(table.Query{}), days * flushes},
		"oldest first": {selectCount(table.Query{OldestFirst: true}), days * flushes},
		"sorted":       {selectCount(table.Query{Sort: table.Sort{By: "status"}}), days * flushes},
		"Search": {func(ctx context.Context, db *DB) (int, error) {
			query := table.SearchQuery{Query: table.Query{Filter: table.Filter{Search: "answer"}}}
			rows, err := collect(table.Exchanges(db.Search(ctx, query)))
			return len(rows), err
		}, days * flushes},
		"Aggregate": {func(ctx context.Context, db *DB) (int, error) {
			total, err := table.Count(ctx, db, table.Filter{})
			return total.Exchanges, err
		}, days * flushes},
		"Conversations": {func(ctx context.Context, db *DB) (turns int, _ error) {
			page, err := db.Conversations(ctx, table.ConversationQuery{Limit: 10})
			for _, conversation := range page.Conversations {
				turns += conversation.Turns
			}
			return turns, err
		}, days * flushes},
		"Get": {func(ctx context.Context, db *DB) (int, error) {
			_, err := table.Get(ctx, db, table.Key{Time: table.NewTimestamp(noon.AddDate(0, 0, -1)), CorrelationID: "x000001"})
			return 1, err
		}, 1},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			bucket := faultyDirectory(dir)
			db := openTable(t, Options{Dir: dir, Bucket: bucket, Now: atNoon})
			for flush := range flushes {
				for day := range days {
					spec := numberedExchange(1 + flush*days + day)
					spec.time, spec.conversation = noon.AddDate(0, 0, -1-day), "chat"
					check(t, spec.appendTo(t.Context(), db))
				}
				check(t, db.Flush(t.Context()))
			}

			// All files are merged away between the query's listing and its first look at one.
			var hasMerged atomic.Bool
			bucket.Before(func(op objstoretest.Op, _ string) error {
				if op == objstoretest.OpOpen && !hasMerged.Swap(true) {
					return db.Compact(t.Context())
				}
				return nil
			})
			got, err := test.count(t.Context(), db)
			check(t, err)
			if merges := db.compactor.merges.Load(); got != test.want || merges != days {
				t.Errorf("got %d rows during %d merges, want %d during %d", got, merges, test.want, days)
			}
		})
	}
}
