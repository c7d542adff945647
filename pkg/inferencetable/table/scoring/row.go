/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package scoring holds the rules for the table of scores: how a [table.Score] is parsed ([Parse]) and stored ([Row]),
// which of its versions counts ([Current]), and which scores an erasure deletes ([Matcher]).
//
// An erasure passes scores as a [Version], and says with [Targets] which scores it wants. No type of this package
// changes after it is created, so there are no locks.
package scoring

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/search"
)

// The columns of a [Row] that hold the score.
var (
	NameColumn        = table.MustColumn("score_name")
	ValueColumn       = table.MustColumn("score_value")
	LabelColumn       = table.MustColumn("score_label")
	ExplanationColumn = table.MustColumn("score_explanation")
	IDColumn          = table.MustColumn("score_id")
	SourceColumn      = table.MustColumn("score_source")
	TimeColumn        = table.MustColumn("score_time")
)

// Row returns the row of a [table.ScoreFile] that stores a valid score of an exchange. Its metadata has only the
// exchange's team attribute. The value is rounded to six decimals, and the time of the score to microseconds.
func Row(x *table.Exchange, score table.Score, teamBy string) *table.Exchange {
	row := &table.Exchange{
		Time:             x.Time,
		CorrelationID:    x.CorrelationID,
		Namespace:        x.Namespace,
		Service:          x.Service,
		Source:           x.Source,
		SearchText:       searchText(score),
		ScoreName:        score.Name,
		ScoreLabel:       score.Label,
		ScoreExplanation: score.Explanation,
		ScoreID:          score.ID,
		ScoreSource:      string(score.Source),
		ScoreTime:        new(table.NewTimestamp(score.Time)),
	}
	if score.Value != nil {
		row.ScoreValue = StoredValue(*score.Value)
	}
	if teamBy != "" {
		// Store the team attribute even if it is empty: its name tells readers of the files what to join by.
		row.Metadata = map[string]string{teamBy: x.Team(teamBy)}
	}
	return row
}

// StoredValue rounds a score's value to six decimals. It returns nil for a number that no score can have.
func StoredValue(value float64) *float64 {
	if math.IsNaN(value) || math.Abs(value) > table.MaxScoreValue {
		return nil
	}
	millionths := int64(math.Round(value * table.ScoreScale))
	return new(float64(millionths) / table.ScoreScale)
}

// searchText decodes the escapes and the base64 in a score to make them searchable, as Exchange.SearchText does.
func searchText(score table.Score) string {
	lines := slices.Concat(search.Reveal(score.Explanation), search.Reveal(score.Label), search.Reveal(score.ID))
	return strings.ToValidUTF8(strings.Join(lines, "\n"), "")
}

// ParseRow is the inverse of [Row], with the correlation ID as Score.Exchange. It returns false for a row that
// is no valid score.
func ParseRow(row *table.Exchange) (table.Score, bool) {
	score := table.Score{
		Exchange:    row.CorrelationID,
		Name:        row.ScoreName,
		Value:       row.ScoreValue,
		Label:       row.ScoreLabel,
		Explanation: row.ScoreExplanation,
		ID:          row.ScoreID,
		Source:      table.ScoreSource(row.ScoreSource),
	}
	if row.ScoreTime != nil {
		score.Time = row.ScoreTime.Time()
	}
	return score, score.IsComplete()
}

// isWaitingRow reports whether a row holds a score that still waits for its exchange.
func isWaitingRow(row *table.Exchange) bool {
	return row.Time == 0
}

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
