/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
)

// ScoresColumn holds the fields score.NAME. It is a map column that is not stored, and not among [Columns]: a query
// engine joins it to the rows, and rowset.Rows derives it from Exchange.Scores. For each name, an exchange has up to two
// entries, in this order:
//
//   - the number: the mean of the current scores' values in Value.Int, rounded to a unit of [ScoreScale]
//   - the label: the newest label among the current scores, in Value.Text
//
// Equal matches either. The other operators, sorts and sums see only the number. A group has the number, or else the
// label.
var ScoresColumn = &Column{Name: "scores", Type: TypeMap, Class: ClassLabel}

// ScoreNamesKey is the NAME of the special field score.*, which lists an exchange's score names, comma-separated.
const ScoreNamesKey = "*"

// IsScore reports whether the name of a field, a sort or a sum has the form score.NAME.
func IsScore(name string) bool {
	return strings.HasPrefix(name, ScorePrefix)
}

// checkScoreName validates NAME in a field of the form score.NAME. Other fields always pass.
func checkScoreName(field string) error {
	name, isScore := strings.CutPrefix(field, ScorePrefix)
	if isScore && name != ScoreNamesKey && !scoreNamePattern.MatchString(name) {
		return Invalidf("invalid score %.100q: write its name after the dot, as in score.helpful", field)
	}
	return nil
}

// ScoreNames returns the sorted names of the scores of the matching exchanges, without [ScorePrefix].
func ScoreNames(ctx context.Context, querier Querier, filter Filter) ([]string, error) {
	const field = ScorePrefix + ScoreNamesKey

	// With this condition, the engine reads only the partitions that have scores.
	if filter.Where[field] == nil {
		filter = filter.With(field, AnyValue)
	}
	result, err := querier.Aggregate(ctx, AggregateQuery{Filter: filter, GroupBy: []string{field}})
	if err != nil {
		return nil, fmt.Errorf("list the names of scores: %w", err)
	}
	var names []string
	for _, group := range result.Groups {
		names = append(names, strings.Split(group.Values[0], ",")...)
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// VisitScores calls visit with the mean value and the newest label for each score name, and then with the list of
// names. scores must come from scoring.Current. A withdrawn one adds only its name, so that filters stay valid.
func VisitScores(scores []Score, visit func(Value)) {
	var names []string
	for len(scores) > 0 {
		name := scores[0].Name
		names = append(names, name)
		var total, count float64
		var labeled Score
		for ; len(scores) > 0 && scores[0].Name == name; scores = scores[1:] {
			score := scores[0]
			if score.Value != nil {
				total += math.Round(*score.Value * ScoreScale)
				count++
			}
			if score.Label != "" && !score.IsWithdrawn() && !score.Time.Before(labeled.Time) {
				labeled = score
			}
		}
		if count > 0 {
			visit(Value{Key: name, Int: int64(math.Round(total / count))})
		}
		if labeled.Label != "" {
			visit(Value{Key: name, Text: labeled.Label})
		}
	}
	if len(names) > 0 {
		visit(Value{Key: ScoreNamesKey, Text: strings.Join(names, ",")})
	}
}

// IsScoreNumber reports whether an entry of [ScoresColumn] is the number of the field score.NAME.
func IsScoreNumber(entry Value, field string) bool {
	return entry.Text == "" && entry.Key == field[len(ScorePrefix):]
}

// ScoreNumber parses c.Value, multiplies it by [ScoreScale] and rounds it, all as for a stored score. For
// example, score.helpful>0.5 gives 500000. It returns false if the value is not a number.
func (c Comparison) ScoreNumber() (float64, bool) {
	number, isValue := ParseScoreValue(c.Value)
	return math.Round(number * ScoreScale), isValue && !math.IsNaN(number)
}

// ScoreConditions returns the conditions on scores from both f.Where and f.Comparisons.
func (f Filter) ScoreConditions() []Comparison {
	return slices.DeleteFunc(f.Conditions(), func(c Comparison) bool { return !IsScore(c.Field) })
}

// WithoutScores returns the filter without its conditions on scores.
func (f Filter) WithoutScores() Filter {
	f.Where = maps.Clone(f.Where)
	maps.DeleteFunc(f.Where, func(name string, _ []string) bool { return IsScore(name) })
	f.Comparisons = slices.DeleteFunc(slices.Clone(f.Comparisons), func(c Comparison) bool { return IsScore(c.Field) })
	return f
}

// HasScores reports whether the query groups by a score or sums one up.
func (q AggregateQuery) HasScores() bool {
	return slices.ContainsFunc(q.GroupBy, IsScore) || slices.ContainsFunc(q.Sums, IsScore)
}
