/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift

import (
	"fmt"
	"hash/crc32"
	"math"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/internal/format"
)

// categoryCount counts the rows with one string. It keeps only the string's hash, because a column can contain
// thousands of distinct strings.
type categoryCount struct {
	hash  uint32
	count uint16
}

func hashCategory(category string) uint32 {
	return crc32.ChecksumIEEE([]byte(category))
}

// vocabulary counts every distinct string of a column in the reference. It reveals changes that are spread over too
// many categories to show in any single category.
type vocabulary struct {
	days   pool
	counts map[uint32]int
	total  int
	// turnover is the expected share of a new period's string values that the reference does not contain.
	turnover float64
	// spread is the sum of the square roots of the categories' shares. The sampling noise of the total variation distance
	// is proportional to it.
	spread float64
}

// newVocabulary counts the strings in the reference. It returns nil if either side lacks allCategories, or if so many
// strings are new in every period that they must be IDs.
func newVocabulary(current *distribution, reference pool) *vocabulary {
	v := &vocabulary{counts: map[uint32]int{}}
	for _, day := range reference {
		if day.allCategories == nil {
			continue
		}
		v.days = append(v.days, day)
		v.total += day.strings
		for _, category := range day.allCategories {
			v.counts[category.hash] += int(category.count)
		}
	}
	if current.allCategories == nil || v.total == 0 {
		return nil
	}
	for _, count := range v.counts {
		v.spread += math.Sqrt(float64(count) / float64(v.total))
	}

	// Estimate which share of a period's strings is ordinarily new, by comparing each reference day with all the others.
	// If the reference is a single period, use the estimate from comparing its parts with each other.
	v.turnover = v.days[0].turnover
	if len(v.days) > 1 {
		v.turnover = 0
		for _, day := range v.days {
			unseen, _ := v.compare(day)
			v.turnover += unseen / float64(len(v.days))
		}
	}
	if v.turnover > 1-grossChange {
		return nil
	}
	return v
}

// compare returns the share of a period's string values that occur in no other period of the reference, and the summed
// increase in the shares of the remaining categories. The two add up to the total variation distance.
func (v *vocabulary) compare(d *distribution) (unseen, gained float64) {
	own := 0
	if slices.Contains(v.days, d) {
		own = 1
	}
	total, usualTotal := float64(d.strings), float64(v.total-own*d.strings)
	for _, category := range d.allCategories {
		if usual := v.counts[category.hash] - own*int(category.count); usual == 0 {
			unseen += float64(category.count)
		} else {
			gained += max(0, float64(category.count)/total-float64(usual)/usualTotal)
		}
	}
	return unseen / max(total, 1), gained
}

// categoryMeasures returns two measures: the share of new categories, and the shift among the known categories.
func (c *comparison) categoryMeasures() []measure {
	v := c.vocabulary
	if v == nil {
		return nil
	}
	_, gained := v.compare(c.current)
	otherMix := measure{
		reason: ReasonShifted,
		size: func(d *distribution) float64 {
			_, gained := v.compare(d)
			// Sampling noise alone makes the shares of some categories grow. Subtract an upper bound on the expected size of
			// that growth, which follows from Jensen's inequality.
			return gained - v.spread/2*c.standardError(measure{}, d)
		},
		explain: func() (Condition, string) {
			sentence := fmt.Sprintf("shifted: %s of the values moved to other categories", format.Percent(gained))
			return c.selectCategories(func(share, usual float64) bool { return share > usual }), sentence
		},
	}
	return []measure{c.newCategoryMeasure(), otherMix}
}

// newCategoryMeasure returns the measure of the share of new categories. The column must have a vocabulary.
func (c *comparison) newCategoryMeasure() measure {
	v := c.vocabulary
	return measure{
		reason: ReasonShifted,
		size: func(d *distribution) float64 {
			unseen, _ := v.compare(d)
			return unseen - v.turnover
		},
		explain: func() (Condition, string) {
			unseen, _ := v.compare(c.current)
			anyString := Condition{Operator: IsOther}
			sentence := fmt.Sprintf("a new category in %s of rows, usually %s",
				format.Percent(unseen*c.currentShare(anyString)), format.Percent(v.turnover*c.reference.share(anyString)))
			return c.selectCategories(func(_, usual float64) bool { return usual == 0 }), sentence
		},
	}
}

// isOneOfNewCategories reports whether a condition names a new category, and so misses the rows of other new ones. A few
// outliers do not count, so that a column that is stuck at one value is still described as that.
func (c *comparison) isOneOfNewCategories(condition Condition) bool {
	const maxMissedShare = 0.1

	if c.vocabulary == nil || condition.Operator != IsCategory || c.current.strings == 0 {
		return false
	}
	named := float64(c.current.count(condition)) / float64(c.current.strings)
	isNew := c.vocabulary.counts[hashCategory(condition.Categories[0])] == 0
	return isNew && named < (1-maxMissedShare)*c.newCategoryMeasure().size(c.current)
}

// hasUnprovenCategories reports whether new categories are common enough for drift, but the samples too small to tell.
func (c *comparison) hasUnprovenCategories() bool {
	if c.vocabulary == nil {
		return false
	}
	m := c.newCategoryMeasure()
	size := m.size(c.current) * c.currentShare(Condition{Operator: IsOther})
	return size > max(minChange, variationFactor*c.vocabulary.turnover) && size <= c.noise(m)
}

// selectCategories returns a condition that matches the current period's common categories for which hasGrown is true.
// If there are none, the condition matches all rare categories.
func (c *comparison) selectCategories(hasGrown func(share, usual float64) bool) Condition {
	common := commonCategories(pool{c.current}, keptCategories)
	grown := slices.DeleteFunc(slices.Clone(common), func(category string) bool {
		usual := float64(c.vocabulary.counts[hashCategory(category)]) / float64(c.vocabulary.total)
		return !hasGrown(float64(c.current.categories[category])/float64(c.current.strings), usual)
	})
	if len(grown) == 0 {
		return Condition{Operator: IsOther, Categories: common}
	}
	return Condition{Operator: IsCategory, Categories: grown}
}

// rareClassMeasures returns a measure for each class whose share is below minChange on either side, and changed by more
// than a factor of minRatio. The classes are the values of a column with few distinct strings or integers, such as a
// fraud flag.
func (c *comparison) rareClassMeasures() []measure {
	all := append(pool{c.current}, c.reference...)
	numbers, areFew := fewNumbers(all, keptCategories)
	categories := commonCategories(all, keptCategories)
	areAllKnown := all.count(Condition{Operator: IsOther, Categories: categories}) == 0
	isMeasurement := slices.ContainsFunc(numbers, func(number float64) bool { return number != math.Trunc(number) })
	if !areFew || !areAllKnown || isMeasurement {
		return nil
	}
	var classes []Condition
	for _, number := range numbers {
		classes = append(classes, equalTo(number))
	}
	for _, category := range categories {
		classes = append(classes, Condition{Operator: IsCategory, Categories: []string{category}})
	}

	var measures []measure
	for _, class := range classes {
		m := measure{reason: ReasonShifted, conditions: []Condition{class}, classes: classes}
		share, usual := m.share(pool{c.current}, class), m.share(c.reference, class)
		if min(share, usual) < minChange && max(share, usual) > minRatio*min(share, usual) {
			measures = append(measures, m)
		}
	}
	return measures
}
