/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift

import (
	"fmt"
	"math"
	"strconv"

	"github.com/sidenote-dev/sidenote/pkg/internal/format"
)

// describe returns the reason and the sentence for a change. The reason is the measure's, except that ReasonStuck
// becomes ReasonShifted if the value only became more common.
func (c *comparison) describe(m measure, largest change) (Reason, string) {
	reason, condition := m.reason, largest.condition
	if m.classes != nil && m.conditions[0].Operator == OutOfRange {
		return reason, c.describeRange(condition)
	}
	if m.classes != nil && reason == ReasonShifted {
		return reason, c.shares("equal to "+formatValue(m.conditions[0]), m.conditions[0])
	}
	switch reason {
	case ReasonMissing:
		if c.reference.count(Condition{Operator: IsPresent}) == 0 {
			return reason, c.shares("new: present", condition)
		}
		return reason, c.shares(string(condition.Operator), condition)
	case ReasonType:
		if condition.Operator == InRange {
			return reason, c.shares("a number", condition)
		}
		return reason, c.shares("a string", condition)
	case ReasonStuck:
		if c.isStuck(condition) {
			return reason, c.shares("stuck at "+formatValue(condition), condition)
		}
		return ReasonShifted, c.shares("equal to "+formatValue(condition), condition)
	case ReasonOutOfRange:
		usual := formatApart(c.quantiles[1], c.quantiles[99])
		if usual[0] == usual[1] {
			return reason, c.shares("different from "+usual[0], condition)
		}
		return reason, c.shares(fmt.Sprintf("far outside the usual %s to %s", usual[0], usual[1]), condition)
	default:
		return reason, c.describeShift(largest)
	}
}

// isStuck reports whether a value took over the column, rather than only becoming more common, as one side of a boolean
// may. The value must fill 95 % of the rows that are not missing, or else exceed 3 times its own usual share and reach
// 1.5 times the usual share of each value that was common in the reference's last period.
func (c *comparison) isStuck(value Condition) bool {
	share := c.currentShare(value)
	if share >= 0.95*c.currentShare(Condition{Operator: IsPresent}) {
		return true
	}
	for _, common := range commonValues(c.reference[len(c.reference)-1]) {
		if share < 1.5*c.reference.share(common) {
			return false
		}
	}
	return share > 3*c.reference.share(value)
}

func (c *comparison) describeShift(largest change) string {
	condition := largest.condition
	switch condition.Operator {
	case IsCategory:
		return c.shares("equal to "+formatValue(condition), condition)
	case IsOther:
		return c.shares("other than "+formatValue(condition), condition)
	}

	// Quote the medians only if the shift shows at the median. A change of the spread or of a tail does not.
	median := c.quantiles[50]
	atMedian := measure{conditions: []Condition{{Operator: OutOfRange, Max: &median}}}
	quantiles := pool{c.current}.quantiles()
	medianMoved := atMedian.largestChange(c.current, c.reference).size > largest.size/2
	if medianMoved && quantiles != nil && quantiles[50] != median {
		medians := formatApart(quantiles[50], median)
		return fmt.Sprintf("shifted: median %s, usually %s", medians[0], medians[1])
	}
	return c.describeRange(condition)
}

// describeRange gives the shares of the numbers on one side of a bound.
func (c *comparison) describeRange(condition Condition) string {
	var side string
	bound := condition.Max
	switch {
	case condition.Operator == OutOfRange && bound != nil:
		side = "above"
	case condition.Operator == OutOfRange:
		side, bound = "below", condition.Min
	case bound != nil:
		side = "at most"
	default:
		side, bound = "at least", condition.Min
	}
	return c.shares("shifted: "+side+" "+formatApart(*bound, c.quantiles[50])[0], condition)
}

func (c *comparison) currentShare(condition Condition) float64 {
	return pool{c.current}.share(condition)
}

func (c *comparison) shares(what string, condition Condition) string {
	return fmt.Sprintf("%s in %s of rows, usually %s",
		what, format.Percent(c.currentShare(condition)), format.Percent(c.reference.share(condition)))
}

// formatValue formats the one value that a condition names.
func formatValue(c Condition) string {
	switch {
	case len(c.Categories) > 0:
		return strconv.Quote(c.Categories[0])
	case c.Max == nil:
		return "infinity"
	case c.Min == nil:
		return "-infinity"
	default:
		return formatNumber(*c.Min, 6)
	}
}

// formatApart formats two numbers with two significant digits, or with as many as distinguish them.
func formatApart(a, b float64) [2]string {
	digits := 2
	for digits < 17 && a != b && math.Abs(a-b) < max(math.Abs(a), math.Abs(b))*math.Pow10(1-digits) {
		digits++
	}
	return [2]string{formatNumber(a, digits), formatNumber(b, digits)}
}

// formatNumber rounds to significant digits, but keeps all digits before the decimal point.
func formatNumber(number float64, digits int) string {
	if size := math.Abs(number); size >= math.Pow10(digits-1) && size < 1e15 {
		return strconv.FormatFloat(number, 'f', 0, 64)
	}
	return strconv.FormatFloat(number, 'g', digits, 64)
}
