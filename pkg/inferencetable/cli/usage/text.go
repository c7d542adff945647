/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package usage

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/format"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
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
		"REQUESTS", "FAILED", "CANCELLED", "INPUT", "CACHED", "OUTPUT", "P50", "P95",
		strings.TrimSpace("COST " + report.Currency()), "NO TOKENS", "NO PRICE",
	}
	hasEmptyBodies := report.Total.EmptyBodies > 0
	if hasEmptyBodies {
		headings = append(headings, "EMPTY")
	}
	for _, name := range scores {
		headings = append(headings, strings.ToUpper(name), "SCORED")
	}
	printLine(names, headings)
	// Format costs without the currency, which the column's heading already names.
	cost := usage.Cost("", report.Column()...)
	costWidth := len(cost.Describe(report.Total))
	columns := textColumns(cost, hasEmptyBodies, scores)
	for _, row := range report.Rows {
		var labels []string
		if report.Step != "" {
			labels = append(labels, formatStart(report, row))
		}
		for _, value := range row.Values {
			labels = append(labels, usage.ValueLabel(strutil.Preview(value)))
		}
		printLine(labels, formatTotals(row.Totals, columns, costWidth))
	}
	differsFromRow := len(report.Rows) > 1 || report.Total.IsEstimate() != report.Rows[0].IsEstimate()
	if (differsFromRow && report.HasTotal()) || len(report.Filter.Exclusions) > 0 {
		labels := make([]string, len(names))
		labels[0] = "TOTAL"
		printLine(labels, formatTotals(report.Total, columns, costWidth))
	}
	if err := w.Flush(); err != nil {
		return err
	}

	if note := report.LeftOutNote(); note != "" {
		fmt.Fprintln(out, note)
	}
	for _, caveat := range report.TotalCaveats() {
		fmt.Fprintln(out, caveat)
	}

	lost := "unknown"
	if count, isKnown := report.LostEvents(); isKnown {
		lost = format.Count(count)
		if until := report.CountedUntil(); !until.IsZero() {
			lost += ", counted up to " + format.Time(until)
		}
	}
	_, err := fmt.Fprintf(out, "\nEvents known to be lost: %s\n", lost)
	return err
}

func formatStart(report *usage.Report, row usage.Row) string {
	if report.Step == table.Month || report.Step == table.Day {
		return report.FormatStart(row)
	}
	return format.Time(row.Start)
}

func textColumns(cost usage.Measure, hasEmptyBodies bool, scores []string) []usage.Measure {
	columns := []usage.Measure{
		usage.Requests, usage.Failures, usage.CancelledShare, usage.InputTokens, usage.CachedTokens, usage.OutputTokens,
		usage.MedianLatency, usage.TailLatency, cost, usage.WithoutTokens, usage.WithoutPrice,
	}
	if hasEmptyBodies {
		columns = append(columns, usage.EmptyBodies)
	}
	for _, name := range scores {
		mean, count := usage.Score(name)
		columns = append(columns, mean, count)
	}
	return columns
}

func formatTotals(t usage.Totals, columns []usage.Measure, costWidth int) []string {
	cells := make([]string, len(columns))
	for i, column := range columns {
		cells[i] = unknown
		if _, isKnown := column.Value(t); isKnown {
			cells[i] = column.Describe(t)
		}
		if column.Name == usage.Cost("").Name && cells[i] != unknown {
			cells[i] = fmt.Sprintf("%*s", costWidth, cells[i])
		}
	}
	return cells
}
