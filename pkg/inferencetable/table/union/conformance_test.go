/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package union_test

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query/querytest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/scoring"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/storetest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/union"
)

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
			queriers = append(queriers, querytest.NewExecutor(servers[namespace]))
		}
		return union.New(queriers...)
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
		engine := query.NewExecutor(querytest.RowsSource(rowset.Rows{x}))
		engine.Scores = querytest.RowsSource(rowset.Rows{scoring.Row(x, score, "")})
		servers = append(servers, engine)
	}

	var got []table.Score
	for x, err := range union.New(servers...).Select(t.Context(), table.Query{WithScores: true}) {
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, x.Scores...)
	}
	if diff := cmp.Diff([]table.Score{newer, other}, got); diff != "" {
		t.Errorf("wrong scores (-want +got):\n%s", diff)
	}
}

func TestUnionCountsAtLeastTheUnsearchedRowsOfOneServer(t *testing.T) {
	shared := &table.Exchange{CorrelationID: "shared", Time: 1, RequestOmitted: table.OmittedExpired}
	unflushed := &table.Exchange{CorrelationID: "unflushed", Time: 2, ResponseOmitted: table.OmittedSize}
	var servers []table.Querier
	for _, rows := range []rowset.Rows{{shared}, {shared, unflushed}, {shared}} {
		servers = append(servers, query.NewExecutor(querytest.RowsSource(rows)))
	}
	got, err := table.DescribeUnsearched(t.Context(), union.New(servers...), table.Filter{Text: "refund"})
	if want := "At least 2 requests had no stored body to search."; got != want || err != nil {
		t.Errorf("got %q and error %v, want %q", got, err, want)
	}
}
