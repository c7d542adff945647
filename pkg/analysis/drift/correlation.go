/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift

import (
	"math"
)

// splitter returns a property that divides the values in two: at the median, or by the most common string.
func (c *sampleColumn) splitter(sorted []float64, strings int, commonest uint16) func(int) (has, applies bool) {
	if len(sorted) <= strings {
		return func(row int) (bool, bool) { return c.codeAt(row) == commonest, c.codeAt(row) != 0 }
	}
	median := sorted[len(sorted)/2]
	return func(row int) (bool, bool) {
		number := c.numberAt(row)
		if median == sorted[0] {
			return number > median, !math.IsNaN(number)
		}
		return number < median, !math.IsNaN(number)
	}
}

// correlation estimates the intraclass correlation of a property within requests, by one-way analysis of variance.
func (s *Sample) correlation(batchSizes []int, property func(row int) (has, applies bool)) float64 {
	counts := make([]struct{ size, hits uint16 }, len(batchSizes))
	for row, batch := range s.batches {
		has, applies := property(row)
		if applies {
			counts[batch].size++
		}
		if applies && has {
			counts[batch].hits++
		}
	}
	var rows, hits, batches, squaredSizes, within float64
	for _, count := range counts {
		if count.size == 0 {
			continue
		}
		size, batchHits := float64(count.size), float64(count.hits)
		rows += size
		hits += batchHits
		batches++
		squaredSizes += size * size
		within += batchHits * (1 - batchHits/size)
	}
	if batches < 2 || batches == rows || hits == 0 || hits == rows {
		return 0
	}
	between := (hits*(1-hits/rows) - within) / (batches - 1)
	within /= rows - batches
	size := (rows - squaredSizes/rows) / (batches - 1)
	return max(0, (between-within)/(between+(size-1)*within))
}
