/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/internal/format"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// usageMeasure is a number that the Usage page shows for some requests.
type usageMeasure struct {
	name, label string
	value       func(usage.Totals) (value float64, isKnown bool)
	format      func(float64) string
	// unit labels the axis of a chart: count, share, ms or a currency.
	unit string
	// isSum is true if the values of groups add up, so that their bars can be stacked. Other measures are lines.
	isSum bool
}

// describe marks a sum that sampling or shedding has made an estimate.
func (m usageMeasure) describe(totals usage.Totals) string {
	value, isKnown := m.value(totals)
	switch {
	case !isKnown:
		return "unknown"
	case m.isSum && totals.IsEstimate():
		return "~" + m.format(value)
	default:
		return m.format(value)
	}
}

// size ranks the groups. A rate or a latency would put first those with hardly any requests.
func (m usageMeasure) size(totals usage.Totals) float64 {
	if !m.isSum {
		return float64(totals.Requests)
	}
	value, _ := m.value(totals)
	return value
}

func newCountMeasure(name, label string, count func(usage.Totals) table.Sum) usageMeasure {
	value := func(t usage.Totals) (float64, bool) { return float64(count(t).Total), count(t).Count > 0 }
	return usageMeasure{name: name, label: label, value: value, format: format.Count[float64], unit: "count", isSum: true}
}

func newLatencyMeasure(
	name, label string, quantile float64, histogram func(usage.Totals) table.Histogram,
) usageMeasure {
	value := func(t usage.Totals) (float64, bool) {
		return float64(histogram(t).Quantile(quantile)), len(histogram(t)) > 0
	}
	return usageMeasure{name: name, label: label, value: value, format: format.Milliseconds[float64], unit: "ms"}
}

var (
	requestCount = newCountMeasure("requests", "Requests", func(t usage.Totals) table.Sum {
		return table.Sum{Total: t.Requests, Count: t.Requests}
	})
	failureCount = newCountMeasure("", "Failures", func(t usage.Totals) table.Sum {
		return table.Sum{Total: t.Failures, Count: t.Answered()}
	})
	tokenCount = newCountMeasure("tokens", "Tokens", func(t usage.Totals) table.Sum {
		t.InputTokens.Add(t.OutputTokens)
		return t.InputTokens
	})
	failureRate = usageMeasure{
		name:  "failure_rate",
		label: "Failure rate",
		value: func(t usage.Totals) (float64, bool) {
			return float64(t.Failures) / float64(max(t.Answered(), 1)), t.Answered() > 0
		},
		format: format.Percent,
		unit:   "share",
	}
	medianLatency     = newLatencyMeasure("duration_p50_ms", "Median latency", 0.5, durations)
	tailLatency       = newLatencyMeasure("", "p95 latency", 0.95, durations)
	firstTokenLatency = newLatencyMeasure("first_token_p50_ms", "First token", 0.5, firstTokens)
)

func durations(t usage.Totals) table.Histogram   { return t.Duration }
func firstTokens(t usage.Totals) table.Histogram { return t.FirstToken }

func newScoreMeasure(name string) usageMeasure {
	value := func(t usage.Totals) (float64, bool) { return t.MeanScore(name) }
	return usageMeasure{label: "Mean " + name, value: value, format: format.Mean}
}

func (s *Server) costMeasure() usageMeasure {
	value := func(t usage.Totals) (float64, bool) { return t.Cost.Decimal.InexactFloat64(), t.Cost.Valid }
	measure := usageMeasure{name: "cost", label: "Cost", value: value, format: s.formatCost, isSum: true}
	if s.prices != nil {
		measure.unit = s.prices.Currency
	}
	return measure
}

// usageMeasures returns the measures that have a chart. Tokens and cost are there even if they are unknown, because
// users look for them.
func (s *Server) usageMeasures(total usage.Totals) []usageMeasure {
	measures := []usageMeasure{requestCount, tokenCount, s.costMeasure(), failureRate, medianLatency}
	if len(total.FirstToken) > 0 {
		measures = append(measures, firstTokenLatency)
	}
	return measures
}

// usageColumns returns the columns of the table. It omits those that are unknown in all rows.
func (s *Server) usageColumns(total usage.Totals) []usageMeasure {
	columns := []usageMeasure{
		requestCount,
		failureRate,
		newCountMeasure("", "Input tokens", func(t usage.Totals) table.Sum { return t.InputTokens }),
		newCountMeasure("", "Cached", func(t usage.Totals) table.Sum { return t.CachedTokens }),
		newCountMeasure("", "Output tokens", func(t usage.Totals) table.Sum { return t.OutputTokens }),
		medianLatency,
		firstTokenLatency,
		s.costMeasure(),
	}
	for _, name := range total.ScoreNames() {
		count := func(t usage.Totals) table.Sum { return table.Sum{Total: t.Scores[name].Count, Count: 1} }
		columns = append(columns, newScoreMeasure(name), newCountMeasure("", "Scored", count))
	}
	if total.WithoutTokens > 0 {
		count := func(t usage.Totals) table.Sum { return table.Sum{Total: t.WithoutTokens, Count: 1} }
		columns = append(columns, newCountMeasure("", "Without tokens", count))
	}
	if total.WithoutPrice > 0 && s.prices != nil {
		count := func(t usage.Totals) table.Sum { return table.Sum{Total: t.WithoutPrice, Count: 1} }
		columns = append(columns, newCountMeasure("", "Without price", count))
	}
	return slices.DeleteFunc(columns, func(column usageMeasure) bool {
		_, isKnown := column.value(total)
		return !isKnown
	})
}

// chooseMeasure returns the measure with a name, or else the first that is known of cost, tokens and requests.
func (s *Server) chooseMeasure(measures []usageMeasure, name string, total usage.Totals) usageMeasure {
	if i := slices.IndexFunc(measures, func(m usageMeasure) bool { return m.name == name }); i >= 0 {
		return measures[i]
	}
	for _, measure := range []usageMeasure{s.costMeasure(), tokenCount} {
		if _, isKnown := measure.value(total); isKnown {
			return measure
		}
	}
	return requestCount
}
