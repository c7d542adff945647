/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift

import (
	"cmp"
	"maps"
	"math"
	"slices"
)

const (
	// maxSteps is the maximum number of equal-width bins for numbers. Each end of the range may add an open-ended bin.
	maxSteps = 14
	// maxCategoryBins is the number of strings that get a bin of their own.
	maxCategoryBins = 8
)

// histogram returns disjoint bins that cover all values of the current period and of the reference.
func (c *comparison) histogram() []Bin {
	all := append(pool{c.current}, c.reference...)
	bins := c.numberBins(all)

	// Pick the current period's categories first, so that the larger reference does not crowd out a new category.
	categories := commonCategories(pool{c.current}, maxCategoryBins/2)
	for _, category := range commonCategories(all, maxCategoryBins) {
		if len(categories) < maxCategoryBins && !slices.Contains(categories, category) {
			categories = append(categories, category)
		}
	}
	for _, category := range categories {
		condition := Condition{Operator: IsCategory, Categories: []string{category}}
		bins = append(bins, Bin{Label: category, Condition: condition})
	}
	rest := []Bin{
		{Label: "other", Condition: Condition{Operator: IsOther, Categories: categories}},
		{Label: "missing", Condition: Condition{Operator: IsMissing}},
	}
	for _, bin := range rest {
		if all.count(bin.Condition) > 0 {
			bins = append(bins, bin)
		}
	}
	for i := range bins {
		bins[i].Current = c.currentShare(bins[i].Condition)
		bins[i].Usual = c.reference.share(bins[i].Condition)
	}
	return bins
}

func (c *comparison) numberBins(all pool) []Bin {
	var bins []Bin
	if numbers, ok := fewNumbers(all, maxSteps); ok {
		for _, number := range numbers {
			bins = append(bins, Bin{Label: formatValue(equalTo(number)), Condition: equalTo(number)})
		}
		return bins
	}

	low, high := math.Inf(1), math.Inf(-1)
	for _, quantiles := range [][]float64{c.quantiles, pool{c.current}.quantiles()} {
		if quantiles != nil {
			low, high = min(low, quantiles[1]), max(high, quantiles[99])
		}
	}
	edges, digits := roundEdges(low, high)
	below := func(edge float64) *float64 { return finite(math.Nextafter(edge, math.Inf(-1))) }
	for i, edge := range edges {
		label := formatNumber(edge, digits)
		if i == 0 && edge > -math.MaxFloat64 {
			bins = append(bins, Bin{Label: "below " + label, Condition: Condition{Operator: InRange, Max: below(edge)}})
		}
		bin := Bin{Label: label + " or more", Condition: Condition{Operator: InRange, Min: &edge}}
		if edge == -math.MaxFloat64 {
			bin.Condition.Min = nil
		}
		if i+1 < len(edges) {
			bin.Label = label + " to " + formatNumber(edges[i+1], digits)
			bin.Condition.Max = below(edges[i+1])
		}
		bins = append(bins, bin)
	}
	return bins
}

// fewNumbers returns the distinct numbers in ascending order, unless there are more than limit.
func fewNumbers(p pool, limit int) ([]float64, bool) {
	numbers := map[float64]bool{}
	for _, d := range p {
		// Amounts that are mostly zero have few points, but each point stands for a range of numbers.
		if d.isRounded {
			return nil, false
		}
		for _, number := range d.points {
			numbers[number] = true
			if len(numbers) > limit {
				return nil, false
			}
		}
	}
	return slices.Sorted(maps.Keys(numbers)), true
}

// roundEdges returns bin edges from low to high, and the number of significant digits that distinguishes them. The
// edges are ascending multiples of a round step, such as 0.2 or 50.
func roundEdges(low, high float64) (edges []float64, digits int) {
	least := high/maxSteps - low/maxSteps
	size := max(math.Abs(low), math.Abs(high))
	if least <= size*1e-14 || least < 1e-290 {
		return []float64{low}, 6
	}
	exponent := int(math.Floor(math.Log10(least)))
	var step float64
	for _, step = range []float64{1, 2, 5, 10} {
		if step*math.Pow10(exponent) >= least {
			break
		}
	}
	first := math.Ceil(low / (step * math.Pow10(exponent)))
	for i := range maxSteps + 1 {
		// Divide for a negative exponent: 3/10 gives 0.3, whereas 3*0.1 gives 0.30000000000000004.
		edge := (first + float64(i)) * step * math.Pow10(max(0, exponent)) / math.Pow10(max(0, -exponent))
		if i == 0 || edge <= high {
			edges = append(edges, *finite(edge))
		}
	}
	return edges, int(math.Floor(math.Log10(size))) - exponent + 1
}

// commonCategories returns up to limit strings, the most common first.
func commonCategories(p pool, limit int) []string {
	counts := map[string]int{}
	for _, d := range p {
		for category, count := range d.categories {
			counts[category] += count
		}
	}
	categories := slices.SortedFunc(maps.Keys(counts), func(a, b string) int {
		return cmp.Or(cmp.Compare(counts[b], counts[a]), cmp.Compare(a, b))
	})
	return categories[:min(len(categories), limit)]
}
