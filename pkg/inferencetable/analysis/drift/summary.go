/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift

import (
	"math"
	"slices"
)

// maxRedactedShare is the share of a column's rows that may be redacted before the column is no longer evaluated. Fewer
// redacted values count as missing, which cannot cause a finding by itself.
const maxRedactedShare = minChange

// Summary is the distribution of each column of a Sample, in a few KiB per column and 8 bytes per distinct string. It
// is immutable, and contains names and values from payloads.
type Summary struct {
	rows    int
	omitted bool
	// batchSize is the size-weighted mean of the rows per request. Requests of 1 and 3 rows give (1*1 + 3*3) / 4.
	batchSize float64
	// batched is true if the sample spans several requests, and at least one request contributes several rows.
	batched bool
	columns []Column
	// byName holds each column's distribution, or nil for a redacted column.
	byName map[Column]*distribution
}

// Summarize reduces the sample to what Compare needs. The summary does not refer to the sample.
func (s *Sample) Summarize() *Summary {
	summary := &Summary{rows: s.Rows(), omitted: s.omitted, byName: map[Column]*distribution{}}
	for _, size := range s.batchSizes {
		summary.batchSize += float64(size) * float64(size) / float64(s.Rows())
		if size > 1 && int(size) < s.Rows() {
			summary.batched = true
		}
	}

	var sorter numberSorter
	for column, numbers := range s.numbersByColumn {
		summary.columns = append(summary.columns, column.Column)
		if float64(column.redacted) > maxRedactedShare*float64(s.Rows()) {
			summary.byName[column.Column] = nil
			continue
		}

		sorted := sorter.sort(numbers)
		counts := column.countCodes()
		commonCodes := column.commonCodes(counts)

		d := summary.emptyDistribution()
		d.hasTails = column.Output
		d.setNumbers(sorted)
		d.setCategories(column, counts, commonCodes)
		d.setAllCategories(column, counts, s.parts)
		if summary.batched {
			if d.present() < d.rows {
				d.missingCorrelation = s.correlation(column.isMissing(numbers))
			}
			if d.numbers > d.strings {
				d.valueCorrelation = s.correlation(splitAtMedian(numbers, sorted))
			} else {
				d.valueCorrelation = s.correlation(column.splitByCommonest(commonCodes))
			}
		}
		summary.byName[column.Column] = d
	}
	return summary
}

// numbersByColumn yields each column with its number in each row, or NaN. The numbers are valid until the next column.
func (s *Sample) numbersByColumn(yield func(*sampleColumn, []float64) bool) {
	// The rows are scattered in memory, so each pass over them copies as many columns as share a cache line.
	const width = 8

	rows := s.Rows()
	buffer := make([]float64, min(width, len(s.columns))*rows)
	for columns := range slices.Chunk(s.columns, width) {
		first := columns[0].index
		for row, numbers := range s.numbers {
			for i := range columns {
				number := math.NaN()
				if first+i < len(numbers) {
					number = numbers[first+i] + 0 // The sum drops the sign of -0.
				}
				buffer[i*rows+row] = number
			}
		}
		for i, column := range columns {
			if !yield(column, buffer[i*rows:][:rows]) {
				return
			}
		}
	}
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

// distribution returns a column's distribution, or nil if the column is redacted or may have been omitted. Any other
// column that the summary lacks counts as missing in all rows.
func (s *Summary) distribution(column Column) *distribution {
	if d, ok := s.byName[column]; ok || s.omitted {
		return d
	}
	return s.emptyDistribution()
}
