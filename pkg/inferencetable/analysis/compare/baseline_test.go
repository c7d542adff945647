/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package compare

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

func compareRevisions(t *testing.T, rows rowset.Rows, baseline, candidate string) *Comparison {
	t.Helper()
	query := usage.Query{By: []string{"revision"}, Filter: table.Filter{Since: start}}
	c, err := New(t.Context(), rowQuerier{rows: rows}, query, baseline, candidate, now)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestRevisionIsComparedWithTheBusiestEarlierOne(t *testing.T) {
	retired, serving, canary := steady("a-1", 100, 0, 300), steady("a-2", 200, 300, 900), steady("a-3", 100, 600, 900)
	for name, test := range map[string]struct {
		rows                      rowset.Rows
		baseline, candidate, want string
	}{
		"retired":        {rows: slices.Concat(retired, serving, canary), want: "a-1,a-2 a-2,a-3"},
		"named":          {slices.Concat(retired, serving, canary), "a-1", "a-3", "a-1,a-3"},
		"two canaries":   {rows: slices.Concat(steady("a-1", 900, 0, 900), serving, canary), want: "a-1,a-2 a-1,a-3"},
		"one by one":     {rows: slices.Concat(retired, steady("a-2", 99, 300, 600), canary), want: "a-1,a-2 a-2,a-3"},
		"second attempt": {rows: slices.Concat(steady("a-1", 300, 0, 900), steady("a-2", 9, 1, 99), canary), want: "a-1,a-2 a-1,a-3"},
		"tag request":    {rows: slices.Concat(retired, steady("a-1", 1, 700, 701), serving, canary), want: "a-1,a-2 a-2,a-3"},
		"later rollback": {rows: slices.Concat(retired, steady("a-1", 50, 900, 950), serving, canary), want: "a-1,a-2 a-2,a-3"},
		"after a rollback": {
			rows: slices.Concat(retired, steady("a-2", 99, 300, 400), steady("a-1", 12, 400, 600), canary),
			want: "a-1,a-2 a-1,a-3",
		},
		"instead of a split": {
			rows: slices.Concat(steady("a-1", 600, 0, 600), steady("a-2", 100, 300, 600), canary), want: "a-1,a-2 a-1,a-3",
		},
		"misleading numbers": {rows: slices.Concat(steady("a-v1-4-2", 99, 0, 900), steady("a-v1-5-1", 999, 9, 900)), want: "a-v1-4-2,a-v1-5-1"},
		"older than the period": {
			rows: slices.Concat(steady("a-2", 1, -9000, -8999), steady("a-1", 99, 0, 900), steady("a-2", 99, 9, 900)), want: "a-2,a-1",
		},
		"without numbers": {
			rows: slices.Concat(steady("a-red", 99, 0, 300), steady("a-green", 99, 300, 900), steady("a-blue", 99, 600, 900)),
			want: "a-green,a-blue a-red,a-green",
		},
	} {
		var pairs []string
		for _, pair := range compareRevisions(t, test.rows, test.baseline, test.candidate).Pairs {
			pairs = append(pairs, pair.Baseline.Value+","+pair.Candidate.Value)
		}
		slices.Sort(pairs)
		if got := strings.Join(pairs, " "); got != test.want {
			t.Errorf("%s: got the pairs %s, want %s", name, got, test.want)
		}
	}
}

func TestFindsACanaryThatOnlyBeatsARetiredRevision(t *testing.T) {
	takes := func(ms int64) func(*table.Exchange) { return func(x *table.Exchange) { x.DurationMS = &ms } }
	c := compareRevisions(t, slices.Concat(
		steady("a-1", 600, 0, 300, takes(200)), steady("a-2", 1200, 300, 900, takes(50)), steady("a-3", 600, 600, 900, takes(100)),
	), "", "")
	if got := c.Pairs[0].Summary; !strings.Contains(got, `"a-3" of "ns/a" is worse than "a-2"`) {
		t.Errorf("got %q, want a-3 to be worse than a-2", got)
	}
}

func TestVerdictDoesNotDependOnOtherServices(t *testing.T) {
	rows := slices.Concat(steady("shop-1", 1, 0, 1), revision("shop-1", 598, 2, 0), revision("shop-2", 586, 14, 0))
	alone := compareRevisions(t, rows, "", "").Pairs[0]
	for i := range 30 {
		name := "other" + strconv.Itoa(i)
		rows = slices.Concat(rows, revision(name+"-1", 5, 0, 0), revision(name+"-2", 5, 0, 0))
	}
	among := compareRevisions(t, rows, "", "")
	if alone.Verdict != Worse || among.Pairs[0].Summary != alone.Summary {
		t.Errorf("got %q alone and %q among others, want worse in both", alone.Summary, among.Pairs[0].Summary)
	}
	if notes := strings.Join(among.Notes(), " "); !strings.Contains(notes, "worse by chance") {
		t.Errorf("got the notes %q, want one about chance", notes)
	}
	for i, pair := range among.Pairs {
		if (pair.steps != nil) != (i < MaxTimelines) {
			t.Errorf("pair %d has %d steps", i, len(pair.steps))
		}
	}
	if got := among.Pairs[1].Summary; !strings.Contains(got, "nor ruled out in: failure rate") {
		t.Errorf("got %q, want the reason for too few requests", got)
	}
}

func TestLatestRolloutIsListedFirst(t *testing.T) {
	slow := func(x *table.Exchange) { x.DurationMS = new(int64(200)) }
	for name, test := range map[string]struct {
		until int
		want  string
	}{"rolled back": {300, "a-3"}, "still serves": {900, "a-2"}} {
		rows := slices.Concat(steady("a-1", 1800, 0, 900), steady("a-2", 300, 9, test.until, slow), steady("a-3", 400, 500, 900))
		if got := compareRevisions(t, rows, "", "").Pairs[0].Candidate.Value; got != test.want {
			t.Errorf("%s: got %s first, want %s", name, got, test.want)
		}
	}
}

func TestNamesAreSuggestedOnlyIfTheirOrderIsClear(t *testing.T) {
	for headStart, want := range map[int]string{minHeadStart: "a-2,a-1", minHeadStart - 1: ","} {
		rows := slices.Concat(steady("a-2", headStart, -900, -800), steady("a-2", 600, 1, 900), steady("a-1", 600, 0, 900),
			steady("b-1", 9, 0, 900))
		c := compareRevisions(t, rows, "", "")
		if isWorse, err := c.Gate(); isWorse || err == nil {
			t.Errorf("the gate gives %t and %v without names", isWorse, err)
		}
		choices, err := c.SuggestNames(t.Context(), rowQuerier{rows: rows}, 5)
		if err != nil || len(choices) != 1 || choices[0].Baseline+","+choices[0].Candidate != want {
			t.Errorf("after %d requests: got %v and %v, want %s", headStart, choices, err, want)
		}
	}
}
