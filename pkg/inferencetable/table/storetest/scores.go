/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package storetest

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/scoring"
)

// scoreFields are the scores of a dataset. The first has only values, and the second has values, labels and both.
var scoreFields = []string{"score.helpful", "score.Tone.v2"}

// addScores scores half of the rows. Two people give scores, and change them. The versions arrive in any order.
func (g *generator) addScores() {
	for i, record := range g.data {
		if record.IsPending || oneIn(g.random, 2) {
			continue
		}
		for _, age := range g.random.Perm(pick(g.random, 1, 2, 5)) {
			field := pick(g.random, scoreFields...)
			score := table.Score{
				Exchange:    record.Exchange.RequestID,
				Name:        strings.TrimPrefix(field, "score."),
				Value:       new(pick(g.random, -2, 0, 0.000001, 0.5, 1, 10)),
				Explanation: pick(g.random, "", "Too\nshort."),
				Source:      pick(g.random, "", table.ScoreSourceHuman),
				ID:          pick(g.random, "first", "second"),
				Time:        Now.Add(-time.Hour - time.Duration(age)*time.Microsecond),
			}
			if field == scoreFields[1] && !oneIn(g.random, 4) {
				score.Label = pick(g.random, "polite", "rude")
				score.Value = pick(g.random, nil, nil, score.Value)
			}
			g.data[i].scores = append(g.data[i].scores, score)
		}
	}
}

// ScoreRows returns the scores as stored rows, for a backend that is loaded with rows instead of events.
func (d Dataset) ScoreRows() rowset.Rows {
	var rows rowset.Rows
	for _, record := range d {
		for _, score := range record.scores {
			rows = append(rows, scoring.Row(record.Exchange, score, TeamAttribute))
		}
	}
	return rows
}

// setScores stores the newest version of each score in r, and the mean value and newest label for each score name.
func (r *row) setScores(versions []table.Score) {
	byTime := func(a, b table.Score) int { return a.Time.Compare(b.Time) }
	newest := make(map[string]table.Score)
	for _, score := range slices.SortedFunc(slices.Values(versions), byTime) {
		score.Exchange = r.CorrelationID
		newest[score.Name+" "+score.ID] = score
	}
	for _, key := range slices.Sorted(maps.Keys(newest)) {
		r.scores = append(r.scores, newest[key])
	}

	r.labels = make(map[string]string)
	totals, counts := make(map[string]float64), make(map[string]float64)
	for _, score := range slices.SortedFunc(maps.Values(newest), byTime) {
		field := "score." + score.Name
		r.labels[field] = cmp.Or(score.Label, r.labels[field])
		if score.Value != nil {
			totals[field] += float64(millionths(*score.Value))
			counts[field]++
			r.columns[field] = math.Round(totals[field]/counts[field]) / 1e6
		}
	}
}

func millionths(number float64) int64 {
	return int64(math.Round(number * 1e6))
}

func returnsScores(query table.Query) bool {
	return query.WithScores || slices.Contains(scoreFields, query.Sort.By)
}

func (s *suite) addScoreCondition(filter *table.Filter, anchor *row) {
	c := table.Comparison{Field: pick(s.random, scoreFields...)}
	c.Operator = pick(s.random, table.Equal, table.Equal, table.NotEqual, table.Less, table.GreaterOrEqual)
	c.Value = s.operand(c.Field, anchor)
	if c.Value == "1" {
		c.Value = "true"
	}
	if c.Operator == table.Equal || c.Operator == table.NotEqual {
		c.Value = pick(s.random, c.Value, cmp.Or(anchor.labels[c.Field], table.AnyValue))
	}
	if c.Operator == table.Equal {
		filter.Where[c.Field] = []string{c.Value}
	} else {
		filter.Comparisons = append(filter.Comparisons, c)
	}
}

func (s *suite) checkScoreNames() error {
	// Few random filters leave only one of the names.
	withOneScore := s.model.keep(func(r *row) bool { return len(r.scores) == 1 })
	newFilter := func() table.Filter {
		if len(withOneScore) > 0 && oneIn(s.random, 8) {
			return table.Filter{}.With(table.CorrelationIDColumn.Name, pick(s.random, withOneScore...).CorrelationID)
		}
		return s.randomFilter()
	}
	return repeat(s, newFilter, func(filter table.Filter) error {
		rows := s.model.matching(filter)
		want := make(map[string]bool)
		for _, r := range rows {
			for _, score := range r.scores {
				want[score.Name] = true
			}
		}
		s.coverRows(rows)
		s.cover("only some of the scores", len(want) == 1)
		got, err := table.ScoreNames(s.t.Context(), s.querier, filter)
		if err != nil {
			return err
		}
		return compare("scores", got, slices.Sorted(maps.Keys(want)))
	})
}
