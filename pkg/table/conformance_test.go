/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table_test

import (
	"context"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/storage/query"
	"github.com/sidenote-dev/sidenote/pkg/storage/query/querytest"
	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/storetest"
)

func newEngine(data storetest.Dataset) table.Querier {
	complete, pending := data.Rows()
	partitions := []query.Partition{querytest.NewPartition("rows", complete), querytest.NewPartition("pending", pending)}
	partitions[1].IsPending = true
	engine := query.NewEngine(querytest.SourceFunc(func(context.Context, *table.Matcher) (query.Snapshot, error) {
		return query.Snapshot{Partitions: partitions}, nil
	}))
	engine.Scores = querytest.RowsSource(data.ScoreRows())
	return engine
}

func TestScopedConformance(t *testing.T) {
	for name, scope := range map[string]table.Scope{
		"namespaces": {Teams: storetest.Namespaces[:2]},
		"attribute":  {TeamBy: storetest.TeamAttribute, Teams: storetest.Teams[:1]},
	} {
		t.Run(name, func(t *testing.T) {
			open := func(_ *testing.T, data storetest.Dataset) table.Querier { return table.Scoped(newEngine(data), scope) }
			storetest.Run(t, storetest.Backend{Open: open, View: &scope})
		})
	}
}

// The servers share a catalog, which has the earlier exchanges. Each has the rest of one namespace in its head.
func TestUnionConformance(t *testing.T) {
	namespaces := slices.Concat(storetest.Namespaces, []string{""})
	open := func(_ *testing.T, data storetest.Dataset) table.Querier {
		servers := make(map[string]storetest.Dataset)
		// Union folds resent turns exactly only if one server has all of a conversation, and the others its beginning.
		hasUnflushedTurn := make(map[string]bool)
		for i, record := range data {
			x := record.Exchange
			isFlushed := i < len(data)/2 && !record.IsPending && !hasUnflushedTurn[x.ConversationID]
			if !isFlushed && x.ConversationID != "" {
				hasUnflushedTurn[x.ConversationID] = true
			}
			for _, namespace := range namespaces {
				if isFlushed || namespace == x.Namespace {
					servers[namespace] = append(servers[namespace], record)
				}
			}
		}
		var queriers []table.Querier
		for _, namespace := range namespaces {
			queriers = append(queriers, newEngine(servers[namespace]))
		}
		return table.Union(queriers...)
	}
	storetest.Run(t, storetest.Backend{Open: open, Unsupported: []storetest.Feature{"Conversations"}})
}

func TestUnionHasTheScoresOfAllServers(t *testing.T) {
	x := &table.Exchange{CorrelationID: "shared", Time: 1}
	old := table.Score{Exchange: "shared", Name: "tone", ID: "a", Label: "rude", Time: x.Time.Time()}
	newer, other := old, old
	newer.Label, newer.Time = "polite", (x.Time + 1).Time()
	other.ID = "b"
	var servers []table.Querier
	for _, score := range []table.Score{old, newer, other} {
		engine := query.NewEngine(querytest.RowsSource(table.Rows{x}))
		engine.Scores = querytest.RowsSource(table.Rows{table.ScoreRow(x, score, "")})
		servers = append(servers, engine)
	}

	var got []table.Score
	for x, err := range table.Union(servers...).Select(t.Context(), table.Query{WithScores: true}) {
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, x.Scores...)
	}
	if diff := cmp.Diff([]table.Score{newer, other}, got); diff != "" {
		t.Errorf("wrong scores (-want +got):\n%s", diff)
	}
}
