/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift

import (
	"fmt"
	"slices"
)

const (
	// HistoryDays is the number of preceding days that a day is compared with.
	HistoryDays = 28
	// MinDays is the number of days of history needed to estimate the ordinary day-to-day variation.
	MinDays = 7

	// minDayRows is the number of rows that a day needs to count towards the ordinary variation.
	minDayRows = 30
	// maxFindings bounds the columns in a report. It is twice a sample's limit, because a renamed column appears twice.
	maxFindings = 2 * (MaxColumns + maxOutputs)
)

// Compare evaluates the current period against the reference: one summary for each preceding day, or a single one for a
// file or another window. Summaries without rows are ignored.
//
// Compare like with like. If the current period is a part of a day, such as midnight to 09:00, each day of the
// reference must be sampled from the same hours. Otherwise a daily pattern looks like drift.
func Compare(current *Summary, reference []*Summary) *Report {
	return compareColumns(current, reference, (*comparison).evaluate)
}

func compareColumns(current *Summary, reference []*Summary, evaluate func(*comparison) Finding) *Report {
	reference = slices.DeleteFunc(slices.Clone(reference), func(s *Summary) bool { return s.rows == 0 })
	report := &Report{Rows: current.rows, ReferencePeriods: len(reference), Findings: []Finding{}}
	days := 0
	for _, summary := range reference {
		report.ReferenceRows += summary.rows
		if summary.rows >= minDayRows {
			days++
		}
	}
	report.VariationKnown = days >= MinDays

	var columns []Column
	var areOmitted bool
	var redacted []string
	if current.rows > 0 {
		columns, areOmitted = allColumns(append([]*Summary{current}, reference...))
	}
	for _, column := range columns {
		var days pool
		for _, summary := range reference {
			if d := summary.distribution(column); d != nil {
				days = append(days, d)
			}
		}
		isOmitted := current.distribution(column) == nil || (len(days) == 0 && len(reference) > 0)
		if isOmitted {
			isRedacted := func(s *Summary) bool { return s.isRedacted(column) }
			if isRedacted(current) || slices.ContainsFunc(reference, isRedacted) {
				redacted = append(redacted, column.Name)
			}
			continue
		}
		finding := evaluate(newComparison(current.distribution(column), days, len(columns)))
		finding.Column = column
		report.Findings = append(report.Findings, finding)
	}
	report.conclude(len(columns))
	if areOmitted {
		report.skip(fmt.Sprintf(
			"Some columns were not compared. The limits are %d features, %d outputs and names of %d bytes.",
			MaxColumns, maxOutputs, maxNameBytes))
	}
	if len(redacted) > 0 {
		report.skip("Not compared, because they were redacted: " + listNames(redacted) + ".")
	}
	return report
}

// allColumns returns the union of the summaries' columns, features before outputs, and whether a limit omitted any.
func allColumns(summaries []*Summary) (columns []Column, omitted bool) {
	var outputs []Column
	seen := map[Column]bool{}
	for _, summary := range summaries {
		omitted = omitted || summary.omitted
		for _, column := range summary.columns {
			switch {
			case seen[column]:
				continue
			case len(seen) == maxFindings:
				omitted = true
				continue
			case column.Output:
				outputs = append(outputs, column)
			default:
				columns = append(columns, column)
			}
			seen[column] = true
		}
	}
	return append(columns, outputs...), omitted
}

// conclude sets the verdict and the notes.
func (r *Report) conclude(columns int) {
	verdicts := map[Status]int{}
	for _, finding := range r.Findings {
		verdicts[finding.Verdict]++
	}
	switch {
	case verdicts[Drifted] > 0:
		r.Verdict = Drifted
	case verdicts[TooFewRows] > 0 || columns == 0 || r.ReferenceRows == 0:
		r.Verdict = TooFewRows
	default:
		r.Verdict = Usual
	}

	switch {
	case r.Rows == 0:
		r.Notes = append(r.Notes, "There are no rows to compare.")
	case r.ReferenceRows == 0:
		r.Notes = append(r.Notes, "There are no reference rows to compare with.")
	case !r.VariationKnown && r.ReferencePeriods >= MinDays:
		r.Notes = append(r.Notes, fmt.Sprintf("Ordinary variation is unknown, because fewer than %d earlier days have %d "+
			"rows in these hours. An ordinary change may be reported as drift, so choose a longer period.", MinDays, minDayRows))
	case !r.VariationKnown:
		r.Notes = append(r.Notes, fmt.Sprintf(
			"Ordinary variation is unknown without %d days of history, so an ordinary change may be reported as drift.",
			MinDays))
	}
	if verdicts[TooFewRows] > 0 && r.ReferenceRows > 0 {
		r.Notes = append(r.Notes, fmt.Sprintf("There are too few rows to tell for %d of %d features and outputs.",
			verdicts[TooFewRows], len(r.Findings)))
	}
}
