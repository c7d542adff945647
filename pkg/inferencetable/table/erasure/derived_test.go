/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package erasure_test

import (
	"context"
	"fmt"
	"iter"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
)

// observedQuerier calls observe before each Select.
type observedQuerier struct {
	table.Querier
	observe func(table.Query)
}

func (q observedQuerier) Select(ctx context.Context, query table.Query) iter.Seq2[*table.Exchange, error] {
	q.observe(query)
	return q.Querier.Select(ctx, query)
}

func TestErasureByPeriodSearchesOnlyForItsOrigins(t *testing.T) {
	const matches = 8200 // More than one batch.
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	database, err := db.Open(db.Options{Dir: t.TempDir(), Syncer: fsync.None{}})
	check(err)
	t.Cleanup(func() { database.Close() })
	add := func(at time.Time, namespace, id, origin string) {
		x := table.Exchange{
			Time: table.NewTimestamp(at), Namespace: namespace, CorrelationID: id, DerivedFrom: origin,
			RequestBytes: new(int64(1)), Failed: new(false),
		}
		event := table.Event{Kind: table.KindRequest, ID: table.NewDigest(id), Time: at, ReceivedAt: at, Exchange: x}
		check(database.Append(t.Context(), &event))
	}
	old, later := time.Now().Add(-72*time.Hour), time.Now().Add(-time.Hour)
	for i := range matches {
		add(old.Add(time.Duration(i)*time.Millisecond), "shop", fmt.Sprint(i), "")
	}
	add(later, "shop", "replay", "0")
	add(later, "shop", "verdict", "replay")
	add(later, "shop", "unrelated", "verdict of another")
	add(later, "bank", "foreign", "1")
	check(database.ExpirePending())

	mostOrigins := 0
	querier := observedQuerier{Querier: database, observe: func(query table.Query) {
		mostOrigins = max(mostOrigins, len(query.Filter.DerivedFrom))
		if isSecondBatch := query.After != nil; isSecondBatch {
			add(later, "shop", "copy of the first batch", fmt.Sprint(matches-1))
			check(database.ExpirePending())
		}
	}}
	filter := table.Filter{Until: old.Add(time.Hour)}.With("namespace", "shop")
	whole := erasure.Table{Querier: querier, Servers: []erasure.Server{database}}
	got, err := whole.Erase(t.Context(), erasure.Request{Filter: filter})
	check(err)
	if got.Exchanges != 3 || len(got.Kept) != 1 || got.Kept[0].CorrelationID != "foreign" {
		t.Errorf("got %+v, want 3 erased copies, and the one of the other namespace kept", got)
	}
	if mostOrigins > 6 {
		t.Errorf("got a search for the copies of %d rows, want at most the 3 origins and their 3 copies", mostOrigins)
	}
}
