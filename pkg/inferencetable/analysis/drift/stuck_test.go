/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift_test

import (
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift"
)

func TestShiftIsExplainedByAStuckValue(t *testing.T) {
	const rows = 5000
	// Four percent are below the threshold for a stuck value.
	withZeros := func(rest generator) generator {
		return func(i int) drift.Value {
			if i%25 == 0 {
				return drift.Number(0)
			}
			return rest(i)
		}
	}
	for want, current := range map[string]generator{
		"stuck at 0 in 4 % of rows, usually 0 %": withZeros(spread(3.96, 5.96)),
		"shifted: median 5.46":                   withZeros(spread(4.5, 6.5)),
	} {
		reference := []*drift.Summary{summarizeColumn(rows, 1, ordinary)}
		finding := onlyFinding(t, drift.Compare(summarizeColumn(rows, 1, current), reference))
		if !strings.HasPrefix(finding.Sentence, want) {
			t.Fatalf("got %q, want %q", finding.Sentence, want)
		}
		if finding.Reason == drift.ReasonStuck && finding.Condition.Matches(drift.Number(4.1)) {
			t.Errorf("%q blames a healthy value", finding.Sentence)
		}
	}
}

func TestRarePlaceholderIsStuck(t *testing.T) {
	for name, test := range map[string]struct {
		usual          generator
		rows, repeated int
		value          float64
		want           string
	}{
		"zeros":           {ordinary, 299, 12, 0, "stuck at 0 in 4 % of rows"},
		"half of them":    {ordinary, 150, 12, -1, "stuck at -1 in 8 % of rows"},
		"could be chance": {ordinary, 299, 6, 0, "as usual"},
		"one percent":     {ordinary, 2000, 20, 0, "stuck at 0 in 1 % of rows"},
		"fewer":           {ordinary, 2000, 19, 0, "as usual"},
		"a new extreme":   {ordinary, 299, 12, 7, "as usual"},
		"has both signs":  {spread(-1, 1), 299, 12, 0, "as usual"},
	} {
		current := summarizeColumn(test.rows, 1, func(i int) drift.Value {
			if i >= test.rows-test.repeated {
				return drift.Number(test.value)
			}
			return test.usual(i)
		})
		finding := onlyFinding(t, drift.Compare(current, []*drift.Summary{summarizeColumn(test.rows, 1, test.usual)}))
		if !strings.HasPrefix(finding.Sentence, test.want) {
			t.Errorf("%s: got %q, want %q", name, finding.Sentence, test.want)
		}
	}
}
