/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift

import (
	"cmp"
	"hash/crc32"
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

func hashCategory(category string) uint32 {
	return crc32.ChecksumIEEE([]byte(category))
}

func (c *sampleColumn) numberAt(row int) float64 {
	if row >= len(c.numbers) {
		return math.NaN()
	}
	return c.numbers[row]
}

func (c *sampleColumn) codeAt(row int) uint16 {
	if row >= len(c.codes) {
		return 0
	}
	return c.codes[row]
}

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

// pool is the union of several periods.
type pool []*distribution

func (p pool) sum(count func(*distribution) int) int {
	sum := 0
	for _, d := range p {
		sum += count(d)
	}
	return sum
}

// usableDays returns the periods that are large enough to tell anything by themselves.
func (p pool) usableDays() pool {
	return slices.DeleteFunc(slices.Clone(p), func(d *distribution) bool { return d.rows < minDayRows })
}

func (p pool) count(c Condition) int {
	return p.sum(func(d *distribution) int { return d.count(c) })
}

// share returns the share of all rows that satisfy the condition.
func (p pool) share(c Condition) float64 {
	return float64(p.count(c)) / float64(max(1, p.sum(allRows)))
}

func allRows(d *distribution) int {
	return d.rows
}

// quantiles returns the quantiles of the finite numbers at 0, 1, ... 100 %, or nil if there are none.
func (p pool) quantiles() []float64 {
	type point struct {
		number float64
		count  int
	}
	points := make([]point, 0, p.sum(func(d *distribution) int { return len(d.points) }))
	total := 0
	for _, d := range p {
		for i, number := range d.points {
			if !math.IsInf(number, 0) {
				count := d.countBefore(i+1) - d.countBefore(i)
				points = append(points, point{number, count})
				total += count
			}
		}
	}
	slices.SortFunc(points, func(a, b point) int { return cmp.Compare(a.number, b.number) })

	var quantiles []float64
	seen := 0
	for _, point := range points {
		seen += point.count
		for len(quantiles)*total <= seen*100 {
			quantiles = append(quantiles, point.number)
		}
	}
	return quantiles
}
