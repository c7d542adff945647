/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package scoring

import (
	"cmp"
	"math"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

// Current returns the newest version of each score of one exchange, ordered by name and ID. It reuses the slice.
// Of two versions with the same time, the one with the greater value, and then label, counts.
func Current(versions []table.Score) []table.Score {
	value := func(s table.Score) float64 { return *cmp.Or(s.Value, new(math.Inf(-1))) }
	slices.SortFunc(versions, func(a, b table.Score) int {
		return cmp.Or(
			cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID), b.Time.Compare(a.Time),
			cmp.Compare(value(b), value(a)), cmp.Compare(b.Label, a.Label), cmp.Compare(b.Explanation, a.Explanation),
		)
	})
	return slices.CompactFunc(versions, func(a, b table.Score) bool { return a.Name == b.Name && a.ID == b.ID })
}

// Values returns the value of the field score.NAME for each name among the scores of one exchange. It is the mean
// of the values, or the newest label if no score of that name has a value.
func Values(scores []table.Score) map[string]string {
	values := make(map[string]string)
	table.VisitScores(Current(slices.Clone(scores)), func(entry table.Value) {
		values[entry.Key] = cmp.Or(values[entry.Key], table.ScoresColumn.Format(entry))
	})
	delete(values, table.ScoreNamesKey)
	return values
}
