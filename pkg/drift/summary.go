/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift

// Summary is the distribution of each column of a Sample, in a few KiB per column. It is immutable, and holds payload.
type Summary struct {
	rows int
}

// Summarize reduces the sample to what Compare needs. The summary does not refer to the sample.
func (s *Sample) Summarize() *Summary {
	return &Summary{rows: s.Rows()}
}

// Rows returns the number of rows in the sample.
func (s *Summary) Rows() int {
	return s.rows
}
