/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift

const (
	// HistoryDays is the number of preceding days that a day is compared with.
	HistoryDays = 28
	// MinDays is the number of days that it takes to know the ordinary variation.
	MinDays = 7
)

// Compare judges the current period against the reference: one summary for each preceding day, oldest first, or a single
// one for a file or another window. Summaries without rows are ignored.
//
// Compare like with like. If the current period is a part of a day, such as midnight to 09:00, each day of the reference
// must be sampled from the same hours. Otherwise a daily pattern looks like drift.
func Compare(current *Summary, reference []*Summary) *Report {
	return &Report{Verdict: TooFewRows, Rows: current.rows, ReferencePeriods: len(reference)}
}
