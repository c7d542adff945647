/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift

import (
	"math"
	"slices"
)

// Summary is the distribution of each column of a Sample, in a few KiB per column and 8 bytes per distinct string.
// It is immutable, and holds payload.
type Summary struct {
	rows    int
	omitted bool
	// batchSize is the mean, over rows, of the number of rows that came in the same request.
	batchSize float64
	// batched is true if there are several requests, and one of them has several rows.
	batched bool
	columns []Column
	// byName has nil for a column that is redacted.
	byName map[Column]*distribution
}

// Summarize reduces the sample to what Compare needs. The summary does not refer to the sample.
func (s *Sample) Summarize() *Summary {
	summary := &Summary{rows: s.Rows(), omitted: s.omitted, byName: map[Column]*distribution{}}
	sizes := make([]int, s.Rows())
	for _, batch := range s.batches {
		sizes[batch]++
	}
	for _, size := range sizes {
		summary.batchSize += float64(size*size) / float64(s.Rows())
		summary.batched = summary.batched || (size > 1 && size < s.Rows())
	}

	sorted := make([]float64, 0, s.Rows())
	for _, column := range s.columns {
		summary.columns = append(summary.columns, column.Column)
		// Fewer redacted values count as missing, which cannot cause a finding by itself.
		if float64(column.redacted) > minChange*float64(s.Rows()) {
			summary.byName[column.Column] = nil
			continue
		}

		d := summary.emptyDistribution()
		sorted = slices.DeleteFunc(append(sorted[:0], column.numbers...), math.IsNaN)
		slices.Sort(sorted)
		d.setNumbers(sorted)
		commonest := d.setCategories(column, s.parts)
		if summary.batched {
			d.missingCorrelation = s.correlation(sizes, func(row int) (bool, bool) {
				return math.IsNaN(column.numberAt(row)) && column.codeAt(row) == 0, true
			})
			d.valueCorrelation = s.correlation(sizes, column.splitter(sorted, d.strings, commonest))
		}
		summary.byName[column.Column] = d
	}
	return summary
}

// Rows returns the number of rows in the sample.
func (s *Summary) Rows() int {
	return s.rows
}

func (s *Summary) emptyDistribution() *distribution {
	return &distribution{rows: s.rows, batchSize: s.batchSize, batched: s.batched}
}

func (s *Summary) isRedacted(column Column) bool {
	d, exists := s.byName[column]
	return exists && d == nil
}

// distribution returns nil if the column is redacted, or may have been omitted. Otherwise an absent column is missing
// in all rows.
func (s *Summary) distribution(column Column) *distribution {
	if d, ok := s.byName[column]; ok || s.omitted {
		return d
	}
	return s.emptyDistribution()
}
