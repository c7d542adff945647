/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"cmp"
	"maps"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/site"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/scoring"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

const (
	// maxRowScores bounds the names of scores in a row of the list, and maxScoreLabelRunes each label.
	maxRowScores       = 5
	maxScoreLabelRunes = 40
)

// rowScores are the scores in a row of the list.
type rowScores struct {
	// ID identifies the element, which a new thumb replaces.
	ID   string
	Tags []scoreTag
}

// scoreTag is a score in a row of the list. Its URL filters the list to that score's value.
type scoreTag struct {
	Name, Value, URL string
}

// scoreRanges holds the lowest and the highest value of each score among some exchanges, by the score's name.
type scoreRanges map[string][2]string

func (s scoreRanges) add(x *table.Exchange) {
	if len(x.Scores) == 0 {
		return
	}
	for name, value := range scoring.Values(x.Scores) {
		values := []string{value}
		if known, isKnown := s[name]; isKnown {
			values = append(values, known[:]...)
		}
		s[name] = [2]string{slices.MinFunc(values, compareScoreValues), slices.MaxFunc(values, compareScoreValues)}
		if len(s) > maxRowScores {
			delete(s, slices.Max(slices.Collect(maps.Keys(s))))
		}
	}
}

// compareScoreValues orders numbers by their values. A label counts as 0, and labels are in alphabetical order.
func compareScoreValues(a, b string) int {
	numberA, _ := table.ParseScoreValue(a)
	numberB, _ := table.ParseScoreValue(b)
	return cmp.Or(cmp.Compare(numberA, numberB), cmp.Compare(a, b))
}

// tags returns links that narrow the filter to each value.
func (s scoreRanges) tags(filter site.Filter) []scoreTag {
	var tags []scoreTag
	for _, name := range slices.Sorted(maps.Keys(s)) {
		values := s[name]
		for _, value := range slices.Compact(values[:]) {
			tag := filter.Link(strutil.TruncateRunes(value, maxScoreLabelRunes), table.ScorePrefix+name, value)
			tags = append(tags, scoreTag{Name: name, Value: tag.Label, URL: tag.URL})
		}
	}
	return tags
}

func newExchangeScores(filter site.Filter, x *table.Exchange) rowScores {
	ranges := make(scoreRanges)
	ranges.add(x)
	return rowScores{ID: "scores-" + x.Key().String(), Tags: ranges.tags(filter)}
}

func newConversationScores(filter site.Filter, id string, ranges scoreRanges) rowScores {
	return rowScores{ID: "conversation-scores-" + id, Tags: ranges.tags(filter)}
}

// readRowScores returns the scores for the row of x, and for the row of its conversation. It omits the latter if that
// cannot be read, because the thumb is saved already.
func readRowScores(r *site.Request, x *table.Exchange) []rowScores {
	rows := []rowScores{newExchangeScores(r.Filter, x)}
	if x.ConversationID == "" || listsExchanges(r.Filter.Filter) {
		return rows
	}
	ranges := make(scoreRanges)
	filter := r.Filter.With(table.ConversationIDColumn.Name, x.ConversationID)
	query := table.Query{Filter: filter, Projection: table.ShortColumns, WithScores: true}
	for turn, err := range r.Querier.Select(r.Context(), query) {
		if err != nil {
			return rows
		}
		ranges.add(turn)
	}
	return append(rows, newConversationScores(r.Filter, x.ConversationID, ranges))
}
