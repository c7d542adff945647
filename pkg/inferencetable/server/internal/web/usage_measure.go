/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"cmp"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/internal/format"
)

// measureCell is a measure in a table. Base names the denominator of a share, unless that is obvious.
type measureCell struct {
	Value, Base string
}

func newMeasureCell(m usage.Measure, totals usage.Totals) measureCell {
	return measureCell{Value: m.Describe(totals), Base: m.DescribeBase(totals)}
}

// rankGroups sorts rows in the order of the chart's series: by [groupSize]. If the chart has no series for the others,
// the group with the highest value gets the last series, so that a small group's outage is not left out.
func rankGroups(rows []usage.Row, m usage.Measure) {
	slices.SortStableFunc(rows, func(a, b usage.Row) int {
		return cmp.Or(cmp.Compare(groupSize(m, b.Totals), groupSize(m, a.Totals)), cmp.Compare(b.Requests, a.Requests))
	})
	if len(rows) <= maxUsageGroups {
		return
	}
	if i := findHighest(rows, m); i >= maxUsageGroups {
		highest := rows[i]
		copy(rows[maxUsageGroups:], rows[maxUsageGroups-1:i])
		rows[maxUsageGroups-1] = highest
	}
}

// findHighest returns the index of the first row with the highest value. rows must not be empty.
func findHighest(rows []usage.Row, m usage.Measure) (index int) {
	var highest float64
	for i, row := range rows {
		if value, isKnown := m.Value(row.Totals); isKnown && value > highest {
			index, highest = i, value
		}
	}
	return index
}

// groupSize returns the number by which a group is ranked: the measure if it is a sum, such as tokens, or else the
// request count. Ranking by a rate or a latency would favor tiny groups.
func groupSize(m usage.Measure, totals usage.Totals) float64 {
	if !m.IsSum {
		return float64(totals.Requests)
	}
	value, _ := m.Value(totals)
	return value
}

func (s *queryPages) costMeasure(column ...usage.Totals) usage.Measure {
	if s.prices == nil {
		return usage.Cost("")
	}
	return usage.Cost(s.prices.Currency, column...)
}

// usageMeasures returns the measures that have a chart. Tokens and cost are there even if they are unknown, because
// users look for them.
func (s *queryPages) usageMeasures(total usage.Totals) []usage.Measure {
	measures := []usage.Measure{usage.Requests, usage.Tokens, s.costMeasure(), usage.FailureRate, usage.MedianLatency}
	if len(total.FirstToken) > 0 {
		measures = append(measures, usage.FirstToken)
	}
	if total.Cancelled > 0 {
		measures = append(measures, usage.CancelledShare)
	}
	return measures
}

// usageColumns returns the columns of the table. It omits those that are unknown in all rows.
func (s *queryPages) usageColumns(report *usage.Report) []usage.Measure {
	total := report.Total
	columns := []usage.Measure{
		usage.Requests, usage.FailureRate, usage.InputTokens, usage.CachedTokens, usage.OutputTokens,
		usage.MedianLatency, usage.FirstToken, s.costMeasure(report.Column()...),
	}
	if total.Cancelled > 0 {
		columns = slices.Insert(columns, 2, usage.CancelledShare)
	}
	if total.EmptyBodies > 0 {
		columns = slices.Insert(columns, 1, usage.EmptyBodies)
	}
	for _, name := range total.ScoreNames() {
		mean, count := usage.Score(name)
		columns = append(columns, mean, count)
	}
	if total.WithoutTokens > 0 {
		columns = append(columns, usage.WithoutTokens)
	}
	if total.WithoutPrice > 0 && s.prices != nil {
		columns = append(columns, usage.WithoutPrice)
	}
	return slices.DeleteFunc(columns, func(column usage.Measure) bool {
		_, isKnown := column.Value(total)
		return !isKnown
	})
}

// chooseMeasure returns the named measure. The default is cost if known, else tokens, else requests.
func (s *queryPages) chooseMeasure(measures []usage.Measure, name string, total usage.Totals) usage.Measure {
	if i := slices.IndexFunc(measures, func(m usage.Measure) bool { return m.Name == name }); i >= 0 {
		return measures[i]
	}
	for _, measure := range []usage.Measure{s.costMeasure(), usage.Tokens} {
		if _, isKnown := measure.Value(total); isKnown {
			return measure
		}
	}
	return usage.Requests
}

func (s *queryPages) formatCost(amount float64) string {
	return format.Money(amount, s.prices.Currency)
}
