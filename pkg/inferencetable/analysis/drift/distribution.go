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
	// resolution is the number of quantiles that a distribution keeps. The share of rows in a range of numbers is
	// accurate to about 1/resolution.
	resolution = 256
	// tailResolution refines the tails of an output: the share of rows beyond a number is accurate to this fraction of
	// that share.
	tailResolution = 8
	// keptCategories is how many of the most common strings a distribution keeps. Any other string fills under 2 % of the
	// rows.
	keptCategories = 50
	// A numeric value is counted exactly if it makes up more than minExactShare of a column's numbers. Rarer values may
	// be rounded, because their share cannot have grown by minChange.
	minExactShare = minChange
	// maxUnknownShare bounds the share of a column's strings that are stored as otherCode. From this share on, the
	// vocabulary is not compared, because the unidentified strings could hide a change.
	maxUnknownShare = minChange
)

// distribution is a sketch of one column in one period.
type distribution struct {
	rows, numbers, strings int
	// points and atMost are the empirical distribution function: points ascend, and atMost[i] counts the rows whose
	// number is at most points[i]. Rare numbers are rounded up to the next point.
	points []float64
	atMost []uint16
	// hasTails is true if the points are denser towards both ends, as [comparison.tailMeasures] needs them.
	hasTails bool
	// isRounded is true if there are too many distinct numbers for each to keep its own point.
	isRounded  bool
	categories map[string]int
	// allCategories counts each distinct string. It is nil without strings, or if maxUnknownShare is reached.
	allCategories []categoryCount
	// turnover is the share of the string values whose category occurs in only one part of the period. It is near 1 for
	// IDs, and near 0 for a fixed set of categories. See periodParts.
	turnover float64
	// serial is true if the numbers are integers, and none repeats.
	serial bool

	batchSize float64
	batched   bool
	// These are intraclass correlations between the rows of one request, from 0 to 1: of whether the value is missing,
	// and of the value itself.
	missingCorrelation, valueCorrelation float64
}

// setNumbers reduces the sorted numbers to about resolution points. It also keeps the minimum, the maximum, and the
// points that make the counts of common numbers exact.
func (d *distribution) setNumbers(sorted []float64) {
	isFraction := func(number float64) bool { return number != math.Trunc(number) }
	d.numbers, d.serial = len(sorted), !slices.ContainsFunc(sorted, isFraction)
	distinct := min(len(sorted), 1)
	for i := 1; i < len(sorted) && (d.serial || distinct <= keptCategories); i++ {
		if sorted[i] == sorted[i-1] {
			d.serial = false
		} else {
			distinct++
		}
	}

	// With few distinct numbers, each may be a class label, so even a rare number keeps its own point.
	d.isRounded = distinct > keptCategories
	atMost := make([]uint16, 0, 2*resolution)
	isLowest, lastPoint := true, 0
	for i, number := range sorted {
		next := i + 1
		isLast := next == len(sorted)
		if !isLast && sorted[next] == number {
			continue
		}
		isHighest := isLast || math.IsInf(sorted[next], 1)
		rowsSinceLastPoint := next - lastPoint
		completesQuantile := rowsSinceLastPoint*resolution >= len(sorted) ||
			(d.hasTails && rowsSinceLastPoint*tailResolution >= min(next, len(sorted)-next))
		if !d.isRounded || isLowest || isHighest || completesQuantile || isCommon(sorted, next) {
			atMost = append(atMost, uint16(next))
			isLowest, lastPoint = math.IsInf(number, -1), next
		}
	}
	// The summaries of all days are held at once, so they get no spare capacity.
	d.points, d.atMost = make([]float64, len(atMost)), make([]uint16, len(atMost))
	for i, count := range atMost {
		d.points[i], d.atMost[i] = sorted[count-1], count
	}
}

// isCommon reports whether the value sorted[i] makes up more than minExactShare of sorted. i must be the value's first
// index. setNumbers never rounds smaller values up to such a value, so its count stays exact.
func isCommon(sorted []float64, i int) bool {
	end := i + int(minExactShare*float64(len(sorted)))
	return end < len(sorted) && sorted[end] == sorted[i]
}

// codeCounts counts the strings of a sampleColumn.
type codeCounts struct {
	// byCode[code] is the number of rows with that category's code.
	byCode []int
	// known is the sum of byCode, and unknown the number of rows with otherCode.
	known, unknown int
}

func (c *sampleColumn) countCodes() codeCounts {
	counts := codeCounts{byCode: make([]int, len(c.categories)+1)}
	for _, code := range c.codes {
		if code == otherCode {
			counts.unknown++
		} else if code != 0 {
			counts.byCode[code]++
			counts.known++
		}
	}
	return counts
}

// commonCodes returns the codes of at most keptCategories strings, the most common first.
func (c *sampleColumn) commonCodes(counts codeCounts) []uint16 {
	minCount := 1
	if len(c.categories) > keptCategories {
		minCount = 2 // Among many strings, a string that occurs once is an ID or free text.
	}
	var codes []uint16
	for code, count := range counts.byCode {
		if count >= minCount {
			codes = append(codes, uint16(code))
		}
	}
	slices.SortStableFunc(codes, func(a, b uint16) int { return cmp.Compare(counts.byCode[b], counts.byCode[a]) })
	return codes[:min(len(codes), keptCategories)]
}

// recurringCodes reports, indexed by code, whether a category occurs in more than one part of the period. parts holds
// the part of each row.
func (c *sampleColumn) recurringCodes(parts []uint16) []bool {
	recurs := make([]bool, len(c.categories)+1)
	isSeen := make([]bool, len(recurs))
	firstPart := make([]uint16, len(recurs))
	for row, code := range c.codes {
		if code == 0 || code == otherCode {
			continue
		}
		if !isSeen[code] {
			isSeen[code] = true
			firstPart[code] = parts[row]
		}
		if parts[row] != firstPart[code] {
			recurs[code] = true
		}
	}
	return recurs
}

func (d *distribution) setCategories(column *sampleColumn, counts codeCounts, commonCodes []uint16) {
	d.strings = counts.known + counts.unknown
	if len(commonCodes) == 0 {
		return
	}
	d.categories = make(map[string]int, len(commonCodes))
	for _, code := range commonCodes {
		d.categories[column.categories[code-1]] = counts.byCode[code]
	}
}

// setAllCategories sets allCategories and turnover, unless the share of otherCode reaches maxUnknownShare.
func (d *distribution) setAllCategories(column *sampleColumn, counts codeCounts, parts []uint16) {
	total := float64(counts.known + counts.unknown)
	if float64(counts.known) <= (1-maxUnknownShare)*total {
		return
	}
	recurs := column.recurringCodes(parts)
	d.allCategories = make([]categoryCount, len(column.categories))
	for i, category := range column.categories {
		code := i + 1
		d.allCategories[i] = categoryCount{hash: hashCategory(category), count: uint16(counts.byCode[code])}
		if !recurs[code] {
			d.turnover += float64(counts.byCode[code]) / total
		}
	}
}

// present returns the number of rows whose value is not missing.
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

// countBefore returns the number of rows whose value is at most d.points[i-1], or 0 if i is 0.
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
