/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift

import (
	"cmp"
	"math"
	"slices"
)

// pool combines one column's distributions from several periods, such as the days of the reference.
type pool []*distribution

func (p pool) sum(count func(*distribution) int) int {
	sum := 0
	for _, d := range p {
		sum += count(d)
	}
	return sum
}

// usableDays returns the periods with at least minDayRows rows.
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

// quantiles returns the 101 percentiles of the finite numbers, from 0 to 100 %, or nil without finite numbers.
func (p pool) quantiles() []float64 {
	return p.cuts(100)
}

// cuts returns the bounds that divide the finite numbers into equal parts, or nil without finite numbers.
func (p pool) cuts(parts int) []float64 {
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
		for len(quantiles)*total <= seen*parts {
			quantiles = append(quantiles, point.number)
		}
	}
	return quantiles
}
