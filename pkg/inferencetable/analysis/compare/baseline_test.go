/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package compare

import (
	"fmt"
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

func TestRevisionIsComparedWithTheOldestBesideIt(t *testing.T) {
	retired, serving, canary := steady("a-1", 100, 0, 300), steady("a-2", 200, 300, 900), steady("a-3", 100, 600, 900)
	for name, test := range map[string]struct {
		rows                      rowset.Rows
		baseline, candidate, want string
	}{
		"retired":        {rows: slices.Concat(retired, serving, canary), want: "a-1,a-2 a-2,a-3"},
		"named":          {slices.Concat(retired, serving, canary), "a-1", "a-3", "a-1,a-3"},
		"two canaries":   {rows: slices.Concat(steady("a-1", 300, 0, 900), serving, canary), want: "a-1,a-2 a-1,a-3"},
		"one by one":     {rows: slices.Concat(retired, steady("a-2", 99, 300, 600), canary), want: "a-1,a-2 a-2,a-3"},
		"second attempt": {rows: slices.Concat(steady("a-1", 300, 0, 900), steady("a-2", 9, 0, 99), canary), want: "a-1,a-2 a-1,a-3"},
		"quiet baseline": {rows: slices.Concat(steady("a-1", 9, 0, 900), steady("a-2", 9, 0, 99), canary), want: "a-1,a-2 a-1,a-3"},
		"stray request":  {rows: slices.Concat(retired, steady("a-1", 1, 700, 701), serving, canary), want: "a-1,a-2 a-2,a-3"},
		"later rollback": {rows: slices.Concat(retired, steady("a-1", 50, 900, 950), serving, canary), want: "a-1,a-2 a-2,a-3"},
		"after a rollback": {
			rows: slices.Concat(retired, steady("a-2", 99, 300, 400), steady("a-1", 12, 400, 600), canary),
			want: "a-1,a-2 a-1,a-3",
		},
		"instead of a split": {
			rows: slices.Concat(steady("a-1", 600, 0, 600), steady("a-2", 450, 300, 600), canary), want: "a-1,a-2 a-1,a-3",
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

func TestGateFindsACanaryThatOnlyBeatsARetiredRevision(t *testing.T) {
	takes := func(ms int64) func(*table.Exchange) { return func(x *table.Exchange) { x.DurationMS = &ms } }
	c := compareRevisions(t, slices.Concat(
		steady("a-1", 600, 0, 300, takes(200)), steady("a-2", 1200, 300, 900, takes(50)), steady("a-3", 600, 600, 900, takes(100)),
	), "", "")
	if isWorse, err := c.Gate(); !isWorse || !strings.Contains(c.Pairs[0].Summary, `"a-3" of "ns/a" is worse than "a-2"`) {
		t.Errorf("got %t, %v and %q, want a-3 to be worse than a-2", isWorse, err, c.Pairs[0].Summary)
	}
}

func TestVerdictDoesNotDependOnOtherServices(t *testing.T) {
	rows := slices.Concat(revision("shop-1", 598, 2, 0), revision("shop-2", 588, 12, 0))
	alone := compareRevisions(t, rows, "", "").Pairs[0]
	for i := range 30 {
		name := "other" + strconv.Itoa(i)
		rows = slices.Concat(rows, revision(name+"-1", 5, 0, 0), revision(name+"-2", 5, 0, 0))
	}
	among := compareRevisions(t, rows, "", "")
	if alone.Verdict != Worse || among.Pairs[0].Summary != alone.Summary {
		t.Errorf("got %q alone and %q among others, want worse in both", alone.Summary, among.Pairs[0].Summary)
	}
	if _, err := among.Gate(); err == nil || !strings.Contains(err.Error(), "namespace=ns service=shop") {
		t.Errorf("got %v, want the advice to gate the service alone", err)
	}
	if got := among.Pairs[1].Summary; !strings.Contains(got, "nor ruled out in: failure rate") {
		t.Errorf("got %q, want the reason for too few requests", got)
	}
}

func TestGateIgnoresOnlyAFinishedRollout(t *testing.T) {
	slow := func(x *table.Exchange) { x.DurationMS = new(int64(200)) }
	serving, canary := steady("a-2", 1200, 300, 900), steady("a-3", 600, 600, 900)
	for name, test := range map[string]struct {
		rows []rowset.Rows
		want string
	}{
		"replaced":               {[]rowset.Rows{steady("a-1", 600, 0, 300), serving, canary}, "false <nil>"},
		"slower, after a canary": {[]rowset.Rows{steady("a-1", 900, 0, 500, slow), serving, canary}, "false <nil>"},
		"died beside the canary": {[]rowset.Rows{steady("a-1", 700, 0, 605), serving, canary}, "false <nil>"},
		"the canary has died": {
			[]rowset.Rows{steady("a-1", 600, 0, 300), serving, steady("a-3", 400, 600, 700)}, `"a-3" has logged no request`,
		},
		"no later rollout": {[]rowset.Rows{steady("a-1", 600, 0, 300), serving}, "did not run at the same time"},
		"both are worse": {
			[]rowset.Rows{steady("a-1", 600, 0, 300), steady("a-2", 1200, 300, 900, slow), steady("a-3", 600, 600, 900, slow)},
			"true <nil>",
		},
	} {
		isWorse, err := compareRevisions(t, slices.Concat(test.rows...), "", "").Gate()
		if got := fmt.Sprint(isWorse, err); !strings.Contains(got, test.want) {
			t.Errorf("%s: got %s, want %s", name, got, test.want)
		}
	}
}
