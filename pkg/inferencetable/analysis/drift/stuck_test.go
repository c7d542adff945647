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
