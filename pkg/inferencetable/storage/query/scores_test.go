/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package query_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query/querytest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/scoring"
)

var unhelpful = table.Filter{Where: map[string][]string{"score.helpful": {"0"}}}

// thumb returns a version of the score helpful, which is the newer the higher its value.
func thumb(x *table.Exchange, value float64) *table.Exchange {
	score := table.Score{Name: "helpful", ID: "ui", Value: &value, Time: noon.AddDate(0, 0, int(value))}
	return scoring.Row(x, score, "team")
}

func newScoredStorage(t *testing.T, sets ...rowset.Rows) (exchanges, scores *storage, executor *query.Executor) {
	exchanges, executor = newStorage(t, sets...)
	scores, _ = newStorage(t)
	executor.Scores = scores
	return exchanges, scores, executor
}

// expectUnhelpful counts, so that it sees cached results, and selects, so that it sees cached columns.
func expectUnhelpful(t *testing.T, executor *query.Executor, unreadable int, want ...string) {
	t.Helper()
	total, err := table.Count(t.Context(), executor, unhelpful)
	if err != nil || total.Exchanges != len(want) || len(total.Unreadable) != unreadable {
		t.Errorf("got %+v, %v, want %d exchanges and %d unreadable files", total, err, len(want), unreadable)
	}
	var got []string
	for x, err := range table.SkipUnreadable(executor.Select(t.Context(), table.Query{Filter: unhelpful}), nil) {
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, x.CorrelationID+x.Namespace+x.Metadata["team"])
	}
	slices.Sort(got)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("wrong exchanges (-want +got):\n%s", diff)
	}
}

func TestExplanationsOfOneExchangeAreBounded(t *testing.T) {
	x := row("a", 0)
	_, scores, executor := newScoredStorage(t, rowset.Rows{x})
	var versions rowset.Rows
	explanation := strings.Repeat("x", table.MaxExplanationBytes)
	for n := range 65 {
		score := table.Score{Name: "helpful", ID: fmt.Sprintf("%02d", n), Value: new(0.0), Explanation: explanation}
		versions = append(versions, scoring.Row(x, score, ""))
	}
	scores.add(versions...)
	got, err := table.First(t.Context(), executor, table.Query{WithScores: true})
	if err != nil {
		t.Fatal(err)
	}
	if len(got.Scores) != 65 || got.Scores[63].Explanation != explanation || got.Scores[64].Explanation != "(omitted)" {
		t.Errorf("got %d scores, want 65, with only the last explanation omitted", len(got.Scores))
	}
}

func TestScoreBelongsToOneTenant(t *testing.T) {
	var twins rowset.Rows
	for _, namespace := range []string{"", "/shop"} {
		for _, metadata := range []map[string]string{nil, {"team": "/a"}, {"team": "/b", "other": "/a"}} {
			x := row("same", 0)
			x.Namespace, x.Metadata = namespace, metadata
			twins = append(twins, x)
		}
	}
	for _, x := range twins {
		_, scores, executor := newScoredStorage(t, append(twins, row("other", 0), row("same", 1)))
		scores.add(thumb(x, 0))
		expectUnhelpful(t, executor, 0, "same"+x.Namespace+x.Metadata["team"])
	}
}

func TestCacheNoticesChangedScores(t *testing.T) {
	for _, isHead := range []bool{false, true} {
		t.Run(fmt.Sprint("head=", isHead), func(t *testing.T) {
			a, b := row("a", 0), row("b", 1)
			exchanges, scores, executor := newScoredStorage(t, rowset.Rows{a, b})
			expectUnhelpful(t, executor, 0)
			scores.add(thumb(a, 0), thumb(b, 0))
			expectUnhelpful(t, executor, 0, "a", "b")
			scores.add(thumb(a, 1))
			scores.files[1].isPending = isHead
			expectUnhelpful(t, executor, 0, "b")
			scores.files[1].erase("a")
			expectUnhelpful(t, executor, 0, "a", "b")
			exchanges.files[0].erase("a")
			expectUnhelpful(t, executor, 0, "b")
		})
	}
}

func TestUnreadableScoresAreReportedEachTime(t *testing.T) {
	a, b := row("a", 0), row("b", 1)
	_, scores, executor := newScoredStorage(t, rowset.Rows{a, b})
	scores.add(thumb(a, 0))
	scores.add(thumb(b, 0))
	scores.fail = func(f *file, _ string) error {
		if f.name == "1" {
			return &table.UnreadableError{File: f.name}
		}
		return nil
	}
	expectUnhelpful(t, executor, 1, "a")
	expectUnhelpful(t, executor, 1, "a")
	scores.fail = nil
	expectUnhelpful(t, executor, 0, "a", "b")
}

func TestScoresThatMoveAreReadAgain(t *testing.T) {
	a := row("a", 0)
	_, scores, executor := newScoredStorage(t, rowset.Rows{a})
	scores.add(thumb(a, 0))
	scores.files[0].isPending = true
	scores.fail = func(*file, string) error {
		if len(scores.listed)%2 == 1 {
			return query.ErrMoved
		}
		return nil
	}
	expectUnhelpful(t, executor, 0, "a")
}

func TestOnlyQueriesAboutScoresPayForThem(t *testing.T) {
	a, b, c := row("a", 0), row("b", daySeconds), row("c", 2*daySeconds)
	exchanges, scores, executor := newScoredStorage(t, rowset.Rows{a}, rowset.Rows{b}, rowset.Rows{c})
	if names, err := table.ScoreNames(t.Context(), executor, table.Filter{}); err != nil || len(names) > 0 {
		t.Fatalf("got %v, %v, want no names", names, err)
	}
	if len(exchanges.listed) > 0 {
		t.Error("the exchanges were listed to find that there are no scores")
	}

	// The head spans the day of b, but has no score for it.
	scores.add(thumb(a, 0), thumb(c, 0))
	scores.files[0].isPending = true
	expectUnhelpful(t, executor, 0, "a", "c")
	if exchanges.operations["1 open"] > 0 {
		t.Error("a file without scores was opened")
	}

	scores.listed = nil
	if _, err := table.Count(t.Context(), executor, table.Filter{}); err != nil || len(scores.listed) > 0 {
		t.Errorf("a count listed the scores %d times, with the error %v", len(scores.listed), err)
	}
}

// The flag --team-by can be set between the flush of an exchange and the flush of its score.
func TestScoresOfPartitionsWithTenants(t *testing.T) {
	a, b := row("same", 0), row("same", 0)
	a.Metadata, b.Metadata = map[string]string{"team": "/a"}, map[string]string{"team": "/b"}
	source := func(sets map[query.Tenant]rowset.Rows) query.Source {
		var snapshot query.Snapshot
		for tenant, rows := range sets {
			partition := querytest.NewPartition(tenant.Team, rows)
			partition.Tenant = tenant
			snapshot.Partitions = append(snapshot.Partitions, partition)
		}
		return querytest.SourceFunc(func(context.Context, *rowfilter.Matcher) (query.Snapshot, error) {
			return snapshot, nil
		})
	}
	teamA := query.Tenant{Namespace: "none", TeamBy: "team", Team: "a"}
	teamB := query.Tenant{Namespace: "none", TeamBy: "team", Team: "b"}
	for _, exchanges := range []map[query.Tenant]rowset.Rows{
		{teamA: {a}, teamB: {b}},
		{{Namespace: "none"}: {a, b}},
		{{}: {a, b}},
	} {
		for _, tenant := range []query.Tenant{teamA, {}} {
			executor := query.NewExecutor(source(exchanges))
			executor.Scores = source(map[query.Tenant]rowset.Rows{tenant: {thumb(a, 0)}})
			expectUnhelpful(t, executor, 0, "same/a")
		}
	}
}
