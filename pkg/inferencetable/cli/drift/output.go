/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// maxBars is the width of a histogram.
const maxBars = 12

// formatDrift returns a heading, a line for each finding, and the notes.
func formatDrift(result *drift.Result, reference string) string {
	var text strings.Builder
	fmt.Fprintf(&text, "%s: %s\n", strutil.Preview(result.Service.String()), summarizeDrift(result))
	fmt.Fprintf(&text, "%s %s", strutil.Count(result.Rows, "row"), formatPeriod(result.Period))
	if result.ReferenceRows > 0 {
		fmt.Fprintf(&text, ", against %s %s", strutil.Count(result.ReferenceRows, "row"), reference)
	}
	text.WriteString("\n\n")

	// Omit the table if there are no reference rows, because each line would only say so.
	if len(result.Findings) > 0 && result.ReferenceRows > 0 {
		lines := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
		fmt.Fprintln(lines, "  NAME\tNOW\tUSUAL\tFINDING")
		for _, finding := range result.Findings {
			fmt.Fprintln(lines, formatFinding(finding))
		}
		_ = lines.Flush() // A strings.Builder never fails.
		text.WriteString("\n")
	}
	for _, note := range result.Notes {
		fmt.Fprintln(&text, oneLine(note))
	}
	if len(result.Notes) > 0 {
		text.WriteString("\n")
	}
	return text.String()
}

func summarizeDrift(result *drift.Result) string {
	switch {
	case result.Verdict == drift.Drifted:
		return fmt.Sprintf("drift in %d of %s", len(result.Drifted()), countColumns(len(result.Findings)))
	case result.Verdict == drift.Changing:
		return "changing in the latest hours"
	case result.Verdict == drift.Partial:
		return "compared only in part"
	case result.Verdict == drift.Usual:
		return "no drift"
	case result.Rows == 0 || result.ReferenceRows == 0:
		return "not compared"
	default:
		return "too few rows to tell"
	}
}

func formatFinding(finding drift.Finding) string {
	mark := " "
	switch finding.Verdict {
	case drift.Drifted:
		mark = "!"
	case drift.Changing:
		mark = "?"
	}
	name := strutil.Preview(finding.Name)
	if finding.Output {
		name += " (output)"
	}
	now, usual := formatHistograms(finding.Histogram)
	sentence := oneLine(finding.Sentence)
	if finding.Period != nil {
		sentence = formatPeriod(*finding.Period) + ": " + sentence
	}
	return fmt.Sprintf("%s %s\t%s\t%s\t%s", mark, name, now, usual, sentence)
}

// oneLine collapses white space, so that a name or a value cannot forge a line of the report.
func oneLine(text string) string {
	return strings.Join(strings.Fields(text), " ")
}

// formatHistograms draws the current and the reference distribution to the same scale. The bar for missing values comes
// last, after a space.
func formatHistograms(bins []drift.Bin) (now, usual string) {
	var missing []drift.Bin
	if last := len(bins) - 1; last >= 0 && bins[last].Condition.Operator == drift.IsMissing {
		bins, missing = bins[:last], bins[last:]
	}
	var bars []drift.Bin
	for group := range slices.Chunk(bins, max((len(bins)+maxBars-1)/maxBars, 1)) {
		var bar drift.Bin
		for _, bin := range group {
			bar.Current += bin.Current
			bar.Usual += bin.Usual
		}
		bars = append(bars, bar)
	}
	bars = append(bars, missing...)

	var highest float64
	for _, bar := range bars {
		highest = max(highest, bar.Current, bar.Usual)
	}
	for _, bar := range bars {
		if bar.Condition.Operator == drift.IsMissing {
			now, usual = now+" ", usual+" "
		}
		now += formatBar(bar.Current, highest)
		usual += formatBar(bar.Usual, highest)
	}
	return now, usual
}

func formatBar(share, highest float64) string {
	if share <= 0 {
		return "·"
	}
	levels := []rune("▁▂▃▄▅▆▇█")
	return string(levels[int(math.Round(share/highest*float64(len(levels)-1)))])
}

func formatPeriod(period drift.Period) string {
	since := period.Since.Local().Format(time.DateTime)
	until := period.Until.Local().Format(time.DateTime)
	day, _, _ := strings.Cut(since, " ")
	return "from " + since + " to " + strings.TrimPrefix(until, day+" ")
}
