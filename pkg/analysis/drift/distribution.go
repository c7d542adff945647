/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift

import (
	"cmp"
	"math"
	"slices"
	"sort"
)

const (
	// resolution is the number of quantiles in a summary. The share of a range is exact to 1/resolution.
	resolution = 256
	// keptCategories is the number of most common strings in a summary. Any other fills under 2 % of the rows.
	keptCategories = 50
)

// distribution describes one column in one period.
type distribution struct {
	rows, numbers, strings int
	// points are ascending numbers, and atMost[i] counts the rows up to points[i]. Rare numbers are rounded up to the
	// next point.
	points     []float64
	atMost     []uint16
	categories map[string]int
	// allCategories is nil if there are no strings, or if the sample did not tell many of them apart.
	allCategories []categoryCount
	// turnover is the share of the strings that occur in only one part of the period.
	turnover float64
	// serial is true if the numbers are integers, and none repeats.
	serial bool

	batchSize float64
	batched   bool
	// These are the correlations between rows of one request, from 0 to 1: of being missing, and of the values.
	missingCorrelation, valueCorrelation float64
}

func (d *distribution) setNumbers(sorted []float64) {
	d.numbers = len(sorted)
	d.serial = true
	kept := 0
	// A rare class must keep its own point.
	areClasses := len(slices.Compact(slices.Clone(sorted))) <= keptCategories
	for i, number := range sorted {
		isLast := i == len(sorted)-1
		if !isLast && sorted[i+1] == number {
			d.serial = false
			continue
		}
		d.serial = d.serial && number == math.Trunc(number)
		isLowest := len(d.points) == 0 || math.IsInf(d.points[len(d.points)-1], -1)
		isHighest := isLast || math.IsInf(sorted[i+1], 1)
		if areClasses || isLowest || isHighest || (i+1-kept)*resolution >= len(sorted) || isCommon(sorted, i+1) {
			kept = i + 1
			d.points = append(d.points, number)
			d.atMost = append(d.atMost, uint16(kept))
		}
	}
}

// isCommon reports whether the number that starts at index i fills 5 % of the rows. Nothing is rounded up to such a
// number, so that its share is exact.
func isCommon(sorted []float64, i int) bool {
	end := i + int(minChange*float64(len(sorted)))
	return end < len(sorted) && sorted[end] == sorted[i]
}

// setCategories returns the code of the most common string.
func (d *distribution) setCategories(column *sampleColumn, parts []uint16) uint16 {
	counts := make([]int, len(column.categories)+1)
	lastPart, recurs := make([]uint16, len(counts)), make([]bool, len(counts))
	known := 0
	for row, code := range column.codes {
		if code != 0 {
			d.strings++
		}
		if code != 0 && code != otherCode {
			recurs[code] = recurs[code] || counts[code] > 0 && lastPart[code] != parts[row]
			lastPart[code] = parts[row]
			counts[code]++
			known++
		}
	}
	if float64(known) > (1-minChange)*float64(d.strings) {
		d.allCategories = make([]categoryCount, len(column.categories))
		for i, category := range column.categories {
			d.allCategories[i] = categoryCount{hashCategory(category), uint16(counts[i+1])}
			if !recurs[i+1] {
				d.turnover += float64(counts[i+1]) / float64(d.strings)
			}
		}
	}

	var codes []uint16
	for code, count := range counts {
		// Among many strings, one that occurs once is an ID or text.
		if count > 1 || (count == 1 && len(column.categories) <= keptCategories) {
			codes = append(codes, uint16(code))
		}
	}
	if len(codes) == 0 {
		return otherCode
	}
	slices.SortStableFunc(codes, func(a, b uint16) int { return cmp.Compare(counts[b], counts[a]) })
	d.categories = map[string]int{}
	for _, code := range codes[:min(len(codes), keptCategories)] {
		d.categories[column.categories[code-1]] = counts[code]
	}
	return codes[0]
}

func (d *distribution) present() int {
	return d.numbers + d.strings
}

// count returns the number of rows that satisfy the condition.
func (d *distribution) count(c Condition) int {
	switch c.Operator {
	case IsMissing:
		return d.rows - d.present()
	case IsPresent:
		return d.present()
	case InRange:
		return d.countRange(c)
	case OutOfRange:
		return d.numbers - d.countRange(c)
	case IsCategory:
		return d.countCategories(c)
	default:
		return d.strings - d.countCategories(c)
	}
}

func (d *distribution) countRange(c Condition) int {
	start, end := 0, len(d.points)
	if c.Min != nil {
		start = sort.SearchFloat64s(d.points, *c.Min)
	}
	if c.Max != nil {
		end = sort.Search(len(d.points), func(i int) bool { return d.points[i] > *c.Max })
	}
	return d.countBefore(end) - d.countBefore(start)
}

// countBefore returns the number of rows at the points before index i.
func (d *distribution) countBefore(i int) int {
	if i == 0 {
		return 0
	}
	return int(d.atMost[i-1])
}

func (d *distribution) countCategories(c Condition) int {
	count := 0
	for _, category := range c.Categories {
		count += d.categories[category]
	}
	return count
}
