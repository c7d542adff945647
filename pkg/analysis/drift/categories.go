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

// categoryCount is the number of rows with one string. Only its hash is kept, because a column can have thousands.
type categoryCount struct {
	hash  uint32
	count uint16
}

func hashCategory(category string) uint32 {
	return crc32.ChecksumIEEE([]byte(category))
}

// vocabulary is all strings of a reference. It finds changes that are spread over too many categories to show in one.
type vocabulary struct {
	days   pool
	counts map[uint32]int
	total  int
	// turnover is the share of strings that is expected to be new in another period.
	turnover float64
	// spread is the sum of the square roots of all shares.
	spread float64
}

// newVocabulary returns nil if the strings cannot be compared, or if they are IDs: so many of them are new in every
// period that even a gross change would not stand out.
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

	// Cross-validation estimates the turnover: each day is held out, or else each part of the only period.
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

// compare returns the share of a period's strings that no other period has, and the sum of the shares that the other
// categories have gained. Together they are the total variation distance.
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

// categoryMeasures returns a measure of new categories, and one of all the others together.
func (c *comparison) categoryMeasures() []measure {
	v := c.vocabulary
	if v == nil {
		return nil
	}
	unseen, gained := v.compare(c.current)
	newCategories := measure{
		reason: ReasonShifted,
		size: func(d *distribution) float64 {
			unseen, _ := v.compare(d)
			return unseen - v.turnover
		},
		explain: func() (Condition, string) {
			anyString := Condition{Operator: IsOther}
			sentence := fmt.Sprintf("a new category in %s of rows, usually %s",
				format.Percent(unseen*c.currentShare(anyString)), format.Percent(v.turnover*c.reference.share(anyString)))
			return c.selectCategories(func(_, usual float64) bool { return usual == 0 }), sentence
		},
	}
	otherMix := measure{
		reason: ReasonShifted,
		size: func(d *distribution) float64 {
			_, gained := v.compare(d)
			// Each category adds its own noise. By Jensen's inequality, their sum is at most this on average.
			return gained - v.spread/2*c.standardError(measure{}, d)
		},
		explain: func() (Condition, string) {
			sentence := fmt.Sprintf("shifted: %s of the values moved to other categories", format.Percent(gained))
			return c.selectCategories(func(share, usual float64) bool { return share > usual }), sentence
		},
	}
	return []measure{newCategories, otherMix}
}

// selectCategories returns a condition that matches the common categories whose share has grown. If there are none, it
// matches all rare categories.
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

// rareClassMeasures returns a measure for each rare value of a column with few strings or integers, such as a flag.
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
