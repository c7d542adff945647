/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift_test

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift"
)

func TestCompareChecksTailsOfOutputs(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for the race detector")
	}
	random := rand.New(rand.NewPCG(1, 1))
	// scores returns a day on which a share of the scores is high, or with a negative sign, low.
	scores := func(rows int, share, sign float64) *drift.Summary {
		var sample drift.Sample
		for range rows {
			score := 0.3 * random.Float64()
			if random.Float64() < share {
				score = 0.35 + 0.2*random.Float64()
			}
			sample.Add("", []drift.Cell{{Column: drift.Column{Name: "p", Output: true}, Value: drift.Number(sign * score)}})
		}
		return sample.Summarize()
	}
	for _, test := range []struct {
		usual, current, sign float64
		rows                 int
		want                 string
	}{
		{0.004, 0.04, 1, 2000, "shifted: above"},
		{0.004, 0.04, -1, 2000, "shifted: below"},
		{0.001, 0.01, 1, 10_000, "shifted: above"},
		{0.004, 0.004, 1, 2000, "as usual"},
		{0.004, 0.006, 1, 10_000, "as usual"},
		{0.004, 0.01, 1, 300, "as usual"},
	} {
		for _, days := range []int{1, 7, 28} {
			var history []*drift.Summary
			for range days {
				history = append(history, scores(test.rows, test.usual, test.sign))
			}
			got := onlyFinding(t, drift.Compare(scores(test.rows, test.current, test.sign), history))
			if !strings.HasPrefix(got.Sentence, test.want) {
				t.Errorf("%+v, %d days: got %q", test, days, got.Sentence)
			}
		}
	}
}
