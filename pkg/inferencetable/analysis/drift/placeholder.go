/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift

import "math"

// minPlaceholderShare is the share of rows from which a placeholder is drift.
const minPlaceholderShare = 0.01

// findPlaceholder returns a repeated number such as 0 or -1 in a column that has only had positive numbers. A failed
// lookup leaves such a value, so it counts below minChange too. Other new extremes do not, because they come in bursts.
func (c *comparison) findPlaceholder() (value Condition, isFound bool) {
	if c.quantiles == nil || c.reference.count(Condition{Operator: InRange, Max: new(0.0)}) > 0 {
		return Condition{}, false
	}
	most := 0
	for i, number := range c.current.points {
		if rows := c.current.countBefore(i+1) - c.current.countBefore(i); number <= 0 && rows > most {
			most, value = rows, equalTo(number)
		}
	}
	share := float64(most) / float64(max(1, c.current.present()))
	if share < minPlaceholderShare || !c.isStuck(value) {
		return Condition{}, false
	}
	// This is the probability that chance puts all rows with the value into the current period.
	current, reference := c.sampleSizes(stuckMeasure, c.current)
	chance := math.Pow(current/(current+reference), share*current)
	return value, chance < falseAlarmRate/float64(c.columns)
}
