/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift

// minTailRatio is the factor by which a tail must grow. It is above minRatio, because a mild change in the spread of the
// numbers already doubles a far tail.
const minTailRatio = 5

// tailSizes are the shares of the reference, in thousandths, that count as its highest and as its lowest numbers. The
// wide tails also show how much the column varies from day to day, for which the narrow ones have too few rows.
var tailSizes = []int{1, 3, 10, 30, 100}

// tailMeasures returns a measure for each tail of an output whose share has grown by more than minTailRatio. The
// rare high scores of a fraud model are a rare class by another name, and are tested like one.
//
// Features are left out. They are many, and their extremes come in bursts, as the delays of flights do in a storm.
func (c *comparison) tailMeasures() []measure {
	const parts = 1000
	if !c.current.hasTails || c.quantiles == nil || c.isSequence() {
		return nil
	}
	cuts := c.reference.cuts(parts)
	var tails []Condition
	for _, size := range tailSizes {
		tails = append(tails,
			Condition{Operator: OutOfRange, Max: &cuts[parts-size]}, Condition{Operator: OutOfRange, Min: &cuts[size]})
	}

	var measures []measure
	for _, tail := range tails {
		m := measure{reason: ReasonShifted, conditions: []Condition{tail}, classes: tails}
		if m.share(pool{c.current}, tail) > minTailRatio*m.share(c.reference, tail) {
			measures = append(measures, m)
		}
	}
	return measures
}
