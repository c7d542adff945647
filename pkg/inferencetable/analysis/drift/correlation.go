/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift

import (
	"math"
)

// rowProperty is a binary variable of a row, such as "the value is missing". applies is false for a row on which the
// variable is undefined, such as "below the median" for a row without a number.
type rowProperty func(row int) (has, applies bool)

// isMissing returns the property "the row contains no value in this column", given the column's number in each row.
func (c *sampleColumn) isMissing(numbers []float64) rowProperty {
	return func(row int) (bool, bool) { return math.IsNaN(numbers[row]) && c.codeAt(row) == 0, true }
}

// splitAtMedian returns the property "below the median", or "above the median" if the median is also the minimum.
// numbers is indexed by row. sorted holds them without NaN, and must not be empty.
func splitAtMedian(numbers, sorted []float64) rowProperty {
	median := sorted[len(sorted)/2]
	isLowest := median == sorted[0]
	return func(row int) (bool, bool) {
		number := numbers[row]
		if isLowest {
			return number > median, !math.IsNaN(number)
		}
		return number < median, !math.IsNaN(number)
	}
}

// splitByCommonest returns the property "equal to the column's most common string".
func (c *sampleColumn) splitByCommonest(commonCodes []uint16) rowProperty {
	var commonest uint16 = otherCode
	if len(commonCodes) > 0 {
		commonest = commonCodes[0]
	}
	return func(row int) (bool, bool) {
		code := c.codeAt(row)
		return code == commonest, code != 0
	}
}

// batchCount counts the rows of one request: size those to which a property applies, and hits those for which the
// property is true.
type batchCount struct {
	size, hits uint16
}

// correlation estimates the intraclass correlation of a property within requests: 0 if the rows of a request are
// independent, and 1 if they always agree.
func (s *Sample) correlation(property rowProperty) float64 {
	counts := make([]batchCount, len(s.batchSizes))
	for row, batch := range s.batches {
		has, applies := property(row)
		// This form compiles without a branch on has, which no processor could predict.
		var hit uint16
		if has {
			hit = 1
		}
		if applies {
			counts[batch].size++
			counts[batch].hits += hit
		}
	}
	return intraclassCorrelation(counts)
}

// intraclassCorrelation is the one-way ANOVA estimator for binary data in groups of unequal size (Ridout, Demétrio and
// Firth, Biometrics 55, 1999). It returns 0 if the estimate is negative or undefined.
func intraclassCorrelation(counts []batchCount) float64 {
	var rows, hits, batches, squaredSizes, sumOfSquaresWithin float64
	for _, count := range counts {
		if count.size == 0 {
			continue
		}
		size := float64(count.size)
		batchHits := float64(count.hits)
		rows += size
		hits += batchHits
		batches++
		squaredSizes += size * size
		sumOfSquaresWithin += batchHits * (1 - batchHits/size)
	}
	hasDegreesOfFreedom := batches > 1 && batches < rows
	varies := hits > 0 && hits < rows
	if !hasDegreesOfFreedom || !varies {
		return 0
	}

	sumOfSquares := hits * (1 - hits/rows)
	meanSquareBetween := (sumOfSquares - sumOfSquaresWithin) / (batches - 1)
	meanSquareWithin := sumOfSquaresWithin / (rows - batches)
	adjustedSize := (rows - squaredSizes/rows) / (batches - 1)
	return max(0, (meanSquareBetween-meanSquareWithin)/(meanSquareBetween+(adjustedSize-1)*meanSquareWithin))
}
