/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package query_test

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query/querytest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// newAgentRun returns 200 turns, each of which resends those before it. The partitions interleave.
func newAgentRun() []rowset.Rows {
	results := map[int]string{100: "a parcel", 150: "the parcel again", 170: "lost", 180: "lost", 195: "a question"}
	answers := map[int]string{170: "it is lost", 190: "refund"}

	ours, theirs := map[string]string{"team": "ours"}, map[string]string{"team": "theirs"}

	partitions := make([]rowset.Rows, 3)
	history := `{"role":"user","content":"question"}`
	for turn := 1; turn <= 200; turn++ {
		if turn > 1 {
			history += fmt.Sprintf(`,{"role":"assistant","content":%q},{"role":"tool","content":%q}`,
				answers[turn-1]+".", results[turn]+".")
		}
		partitions[turn%3] = append(partitions[turn%3], &table.Exchange{
			Time: table.Timestamp(turn), CorrelationID: strconv.Itoa(turn), ConversationID: "run", Metadata: ours,
			Path: "/v1/chat/completions", Input: "question", Output: answers[turn], DurationMS: new(int64(turn)),
			Request: `{"messages":[` + history + `],"tools":[{"function":{"name":"lookup"}}]}`,
		})
	}
	// Another team's exchange differs from a hit only in its team and its text.
	partitions[1] = append(partitions[1],
		&table.Exchange{Time: 300, CorrelationID: "300", Metadata: theirs, Input: "secret letter"},
		&table.Exchange{Time: 300, CorrelationID: "300", Metadata: ours, Input: "letter"})
	return partitions
}

func TestSearchShowsAWordWhereItWasIntroduced(t *testing.T) {
	executor := query.NewExecutor(querytest.RowsSource(newAgentRun()...))
	querier := table.Scoped(executor, table.Scope{TeamBy: "team", Teams: []string{"ours"}})

	type searchQuery = *table.SearchQuery
	tests := []struct {
		name, words string
		change      func(searchQuery)
		// want has the turn, the number of resending turns and the place of the first snippet.
		want string
	}{
		{name: "first message", words: "question", want: "195+5 tool result, 1+193 input"},
		{name: "tool definition", words: "lookup", want: "1+199 tools"},
		{name: "answer", words: "refund", want: "190+10 output"},
		{name: "said twice", words: "parcel", want: "150+50 tool result, 100+49 tool result"},
		{name: "few matches", words: "lost", want: "180+20 tool result, 170+9 tool result"},
		{name: "words of two turns", words: "lost parcel", want: "170+30 tool result"},
		{name: "another team", words: "secret"},
		{name: "key of another team", words: "letter", want: "300+0 input"},
		{name: "limit", words: "parcel", change: func(q searchQuery) { q.Limit = 1 }, want: "150+50 tool result"},
		{name: "oldest first", words: "lost", change: func(q searchQuery) { q.OldestFirst = true },
			want: "170+9 tool result, 180+20 tool result"},
		{name: "sorted", words: "lost", change: func(q searchQuery) { q.Sort.By = "duration_ms" },
			want: "170+9 tool result, 180+20 tool result"},
		{name: "second page", words: "lost", want: "170+9 tool result",
			change: func(q searchQuery) { q.After = &table.Position{Key: table.Key{Time: 175}} }},
		{name: "period", words: "parcel", want: "120+9 tool result", change: func(q searchQuery) {
			q.Filter.Since, q.Filter.Until = table.Timestamp(120).Time(), table.Timestamp(130).Time()
		}},
		{name: "including resent", words: "refund", want: "200+0 history, 199+0 history",
			change: func(q searchQuery) { q.IncludeResent, q.Limit = true, 2 }},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			q := table.SearchQuery{Query: table.Query{Filter: table.Filter{Search: test.words}, Projection: table.WithoutBodies}}
			if test.change != nil {
				test.change(&q)
			}
			var hits []string
			for hit, err := range querier.Search(t.Context(), q) {
				if err != nil || len(hit.Snippets) == 0 || hit.Exchange.Request != "" || hit.Exchange.Team("team") != "ours" {
					t.Fatalf("got %+v and error %v, want an exchange of ours with a snippet and without bodies", hit, err)
				}
				hits = append(hits, fmt.Sprintf("%s+%d %s", hit.Exchange.CorrelationID, hit.Resent, hit.Snippets[0].Place))
			}
			if got := strings.Join(hits, ", "); got != test.want {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}

func TestSearchYieldsNothingThatWasErasedMeanwhile(t *testing.T) {
	rows := rowset.Rows{{Time: 1, CorrelationID: "1", Input: "word"}, {Time: 2, CorrelationID: "2", Input: "word"}}
	source := querytest.SourceFunc(func(ctx context.Context, m *rowfilter.Matcher) (query.Snapshot, error) {
		return querytest.RowsSource(rows).Snapshot(ctx, m)
	})
	executor := query.NewExecutor(source)

	hits := 0
	search := table.SearchQuery{Query: table.Query{Filter: table.Filter{Search: "word"}}}
	for _, err := range executor.Search(t.Context(), search) {
		if err != nil {
			t.Fatal(err)
		}
		hits++
		rows = nil
		executor.Cache.Purge()
	}
	if hits != 1 {
		t.Errorf("got %d hits, want only the one from before the erasure", hits)
	}
}
