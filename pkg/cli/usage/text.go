/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package usage

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/sidenote-dev/sidenote/pkg/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/internal/format"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

const unknown = "-"

// writeText prints the rows and their total as a table.
func writeText(out io.Writer, report *usage.Report) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	printLine := func(labels, cells []string) { fmt.Fprintln(w, strings.Join(slices.Concat(labels, cells), "\t")) }

	var names []string
	if report.Step != "" {
		names = append(names, "START")
	}
	for _, name := range report.By {
		names = append(names, strings.ToUpper(name))
	}
	scores := report.Total.ScoreNames()
	headings := []string{
		"REQUESTS", "FAILED", "INPUT", "CACHED", "OUTPUT", "P50", "P95",
		strings.TrimSpace("COST " + report.Currency()), "NO TOKENS", "NO PRICE",
	}
	for _, name := range scores {
		headings = append(headings, strings.ToUpper(name), "SCORED")
	}
	printLine(names, headings)
	for _, row := range report.Rows {
		var labels []string
		if report.Step != "" {
			labels = append(labels, report.FormatStart(row))
		}
		for _, value := range row.Values {
			labels = append(labels, cmp.Or(strutil.Preview(value), usage.NullLabel))
		}
		printLine(labels, formatTotals(row.Totals, scores))
	}
	if len(report.Rows) > 1 {
		labels := make([]string, len(names))
		labels[0] = "TOTAL"
		printLine(labels, formatTotals(report.Total, scores))
	}
	if err := w.Flush(); err != nil {
		return err
	}

	lost := "unknown"
	if count, isKnown := report.LostEvents(); isKnown {
		lost = format.Count(count)
	}
	_, err := fmt.Fprintf(out, "\nEvents known to be lost: %s\n", lost)
	return err
}

func formatTotals(t usage.Totals, scores []string) []string {
	var mark string
	if t.IsEstimate() {
		mark = "~"
	}
	count := format.Count[int64]
	sum := func(s table.Sum) string {
		if s.Count == 0 {
			return unknown
		}
		return mark + count(s.Total)
	}
	latency := func(quantile float64) string {
		if len(t.Duration) == 0 {
			return unknown
		}
		return format.Milliseconds(t.Duration.Quantile(quantile))
	}
	cost := unknown
	if t.Cost.Valid {
		cost = mark + format.Money(t.Cost.Decimal.InexactFloat64(), "")
	}
	failures := unknown
	if t.Answered() > 0 {
		failures = count(t.Failures)
	}
	// Failures bypass sampling, so only shedding makes their number an estimate.
	if t.Failures != int64(t.LoggedFailures) {
		failures = mark + failures
	}
	cells := []string{
		mark + count(t.Requests), failures, sum(t.InputTokens), sum(t.CachedTokens), sum(t.OutputTokens),
		latency(0.5), latency(0.95), cost, count(t.WithoutTokens), count(t.WithoutPrice),
	}
	for _, name := range scores {
		if mean, isKnown := t.MeanScore(name); isKnown {
			cells = append(cells, format.Mean(mean), mark+count(t.Scores[name].Count))
		} else {
			cells = append(cells, unknown, "0")
		}
	}
	return cells
}
