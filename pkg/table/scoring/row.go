/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package scoring holds the rules for the table of scores: how a [table.Score] is parsed ([Parse]) and stored ([Row]),
// which of its versions counts ([Current]), and which scores an erasure deletes ([Matcher]).
package scoring

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/search"
)

// The metadata attributes of a [Row]. The first three are from OpenTelemetry's gen_ai.evaluation.result.
const (
	NameAttribute   = "gen_ai.evaluation.name"
	ValueAttribute  = "gen_ai.evaluation.score.value"
	LabelAttribute  = "gen_ai.evaluation.score.label"
	IDAttribute     = "sidenote.score.id"
	SourceAttribute = "sidenote.score.source"
	TimeAttribute   = "sidenote.score.time"
)

// scoreTimeLayout has a fixed width, so that SQL can order the versions of a score by its text.
const scoreTimeLayout = "2006-01-02T15:04:05.000000Z"

// Row returns the row that stores a valid score of an exchange. It has the time, correlation ID, namespace, service
// and team attribute of the exchange, the explanation as its output, and the rest of the score in its metadata. The
// value is rounded to six decimals, and the time of the score to microseconds.
func Row(x *table.Exchange, score table.Score, teamBy string) *table.Exchange {
	metadata := map[string]string{
		NameAttribute:   score.Name,
		LabelAttribute:  score.Label,
		IDAttribute:     score.ID,
		SourceAttribute: string(score.Source),
		TimeAttribute:   score.Time.UTC().Format(scoreTimeLayout),
	}
	if score.Value != nil {
		metadata[ValueAttribute] = table.FormatScoreValue(*score.Value)
	}
	maps.DeleteFunc(metadata, func(_, value string) bool { return value == "" })
	if teamBy != "" {
		// Store the team attribute even if it is empty: its name tells readers of the files what to join by.
		metadata[teamBy] = x.Team(teamBy)
	}
	return &table.Exchange{
		Time:          x.Time,
		CorrelationID: x.CorrelationID,
		Namespace:     x.Namespace,
		Service:       x.Service,
		Source:        x.Source,
		Output:        score.Explanation,
		SearchText:    searchText(score),
		Metadata:      metadata,
	}
}

// searchText decodes the escapes and the base64 in a score to make them searchable, as Exchange.SearchText does.
func searchText(score table.Score) string {
	lines := slices.Concat(search.Reveal(score.Explanation), search.Reveal(score.Label), search.Reveal(score.ID))
	return strings.ToValidUTF8(strings.Join(lines, "\n"), "")
}

// ParseRow is the inverse of [Row], with the correlation ID as Score.Exchange. It returns false for a row that
// is no valid score.
func ParseRow(row *table.Exchange) (table.Score, bool) {
	score := table.Score{Exchange: row.CorrelationID, Explanation: row.Output}
	for name, value := range row.Metadata {
		SetAttribute(&score, name, value)
	}
	return score, score.IsComplete()
}

// SetAttribute copies one metadata attribute of a [Row] into s. It returns false for the team attribute.
func SetAttribute(s *table.Score, name, text string) bool {
	switch name {
	case NameAttribute:
		s.Name = text
	case ValueAttribute:
		value, err := strconv.ParseFloat(text, 64)
		if err == nil && -table.MaxScoreValue <= value && value <= table.MaxScoreValue {
			s.Value = &value
		}
	case LabelAttribute:
		s.Label = text
	case IDAttribute:
		s.ID = text
	case SourceAttribute:
		s.Source = table.ScoreSource(text)
	case TimeAttribute:
		s.Time, _ = time.Parse(time.RFC3339, text) // Without a time, it is the oldest version.
	default:
		return false
	}
	return true
}

// IsWaitingRow reports whether a row holds a score that still waits for its exchange.
func IsWaitingRow(row *table.Exchange) bool {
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
