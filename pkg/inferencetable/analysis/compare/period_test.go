/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package compare

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// The promise: what one Revision meets while it serves alone changes no verdict, and a canary that has stopped never
// passes. A few stray requests to the other Revision change neither.
func TestOnlyTheCommonTimeDecides(t *testing.T) {
	takes := func(ms int64) func(*table.Exchange) { return func(x *table.Exchange) { x.DurationMS = &ms } }
	random := rand.New(rand.NewPCG(1, 2))
	for range 16 {
		isSlower, isPromoted := random.IntN(2) == 0, random.IntN(2) == 0
		canaryMS, survivor, stopped := int64(50), "a-1", "a-2"
		if isSlower {
			canaryMS = 100
		}
		if isPromoted {
			survivor, stopped = stopped, survivor
		}
		earlierMS, laterMS := []int64{10, 50, 900}[random.IntN(3)], []int64{10, 50, 900}[random.IntN(3)]
		rows := slices.Concat(
			steady("a-1", 900, 0, 400, takes(earlierMS)),
			steady("a-1", 250, 400, 450, takes(50)), steady("a-2", 250, 400, 450, takes(canaryMS)),
			steady(survivor, 900, 450, 900, takes(laterMS)),
		)
		earlyStrays, lateStrays := random.IntN(3), random.IntN(3)
		for i := range earlyStrays {
			rows = append(rows, steady("a-2", 1, 150*i, 150*i+1)...)
		}
		for i := range lateStrays {
			rows = append(rows, steady(stopped, 1, 899-150*i, 900)...)
		}

		want := map[[2]bool]Verdict{{false, false}: Silent, {false, true}: NoDifference}[[2]bool{isSlower, isPromoted}]
		if isSlower {
			want = Worse
		}
		for _, names := range [][2]string{{}, {"a-1", "a-2"}} {
			c := compareRevisions(t, rows, names[0], names[1])
			isWorse, err := c.Gate()
			if got := c.Pairs[0]; got.Verdict != want || isWorse != isSlower || (err != nil) != (want == Silent) {
				t.Errorf("%d ms before, %d ms after, %d and %d strays: got %q, %s and %v, want %q",
					earlierMS, laterMS, earlyStrays, lateStrays, got.Summary, got.Period, err, want)
			}
		}
	}
}

func TestStoppedBaselineOfUnknownAgeDoesNotPass(t *testing.T) {
	version := func(name string) func(*table.Exchange) {
		return func(x *table.Exchange) { x.Metadata = map[string]string{"version": name} }
	}
	// The busiest value is the baseline, but is really the canary.
	rows := slices.Concat(steady("a-1", 1200, 0, 300, version("new")), steady("a-1", 900, 0, 900, version("old")))
	c, err := New(t.Context(), rowQuerier{rows: rows}, usage.Query{By: []string{"version"}}, "", "", now)
	if err != nil || c.Pairs[0].Verdict != Silent {
		t.Errorf("got %+v and %v, want the verdict silent", c, err)
	}
}
