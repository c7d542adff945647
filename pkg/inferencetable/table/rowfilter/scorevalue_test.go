/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rowfilter_test

import (
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
)

func TestFilterReadsAScoreAsItWasWritten(t *testing.T) {
	for _, test := range []struct {
		score   table.Score
		operand string
		want    bool
	}{
		{table.Score{Value: new(1.0)}, "true", true},
		{table.Score{Value: new(0.0)}, "False", true},
		{table.Score{Value: new(5.0)}, "true", false},
		{table.Score{Label: "true"}, "true", true},
	} {
		test.score.Name = "toxic"
		matcher, err := rowfilter.Compile(table.Filter{}.With("score.toxic", test.operand))
		if err != nil {
			t.Fatal(err)
		}
		if got := matcher.Matches(&table.Exchange{Scores: []table.Score{test.score}}); got != test.want {
			t.Errorf("score.toxic=%s matches %s: got %t", test.operand, test.score.FormatResult(), got)
		}
	}
}
