/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift

import (
	"fmt"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// findLastingFault looks for a column that became missing, of another type or stuck on a day of the reference, and
// compares it with the days before that. All days together would make the fault look ordinary.
func (c *comparison) findLastingFault() (Finding, bool) {
	days := c.reference.usableDays()
	for _, fault := range c.possibleFaults() {
		healthy, faulty := fault.divide(c.current, days)
		if len(faulty) == 0 {
			continue
		}
		before := newComparison(c.current, healthy, c.columns)
		before.dropIncidents()
		variation := fault.variation(before.reference)
		if len(healthy) < MinDays {
			// So few days may be the odd ones, unless the fault is the same on each day after its first.
			level := measure{reason: fault.reason, conditions: []Condition{fault.condition}, classes: fault.classes}
			variation = max(variation, fault.variation(faulty[1:]), level.variation(faulty[1:]))
		}
		// The days were divided at half of the change, so any of them would meet variationFactor.
		found := change{fault.difference(c.current, before.reference, fault.condition), fault.condition}
		if found.size <= max(before.threshold(fault.measure), incidentFactor*variation) {
			continue
		}
		if fault.reason == ReasonStuck && !before.hasBecomeStuck(found) {
			continue
		}
		finding := before.drifted(fault.measure, found)
		finding.Sentence += fmt.Sprintf("; also on %s. If this is intended, accept it with --reference",
			strutil.Count(len(faulty), "earlier day"))
		return finding, true
	}
	return Finding{}, false
}

// fault is a condition whose growth means that something is broken, and the measure that judges it.
type fault struct {
	measure
	condition Condition
}

func (c *comparison) possibleFaults() []fault {
	faults := []fault{
		{missingMeasure, Condition{Operator: IsMissing}},
		{typeMeasure, Condition{Operator: InRange}},
		{typeMeasure, Condition{Operator: IsOther}},
	}
	for _, value := range commonValues(c.current) {
		faults = append(faults, fault{stuckMeasure, value})
		if c.current.count(value) == c.current.present() {
			// All other values are gone, and they may have been rare.
			only := []Condition{value}
			faults = append(faults, fault{measure{reason: ReasonStuck, conditions: only, classes: only}, value})
		}
	}
	return faults
}

// divide returns the days before the fault began, and the days that have it: they are more like the current period than
// like the oldest day. It returns none if the fault comes and goes, as a weekly pattern does.
func (f fault) divide(current *distribution, days pool) (healthy, faulty pool) {
	if len(days) == 0 || f.base(days[0]) == 0 {
		return nil, nil
	}
	size := f.difference(current, days[:1], f.condition)
	if size <= 0 {
		return nil, nil
	}
	onset := 0
	for i, day := range days {
		if f.difference(day, days[:1], f.condition) > size/2 {
			faulty = append(faulty, day)
		} else if len(faulty) == 0 {
			onset = i + 1
		}
	}
	// A weekly pattern pauses in every week, and is never absent for a whole one.
	pauses := len(days) - onset - len(faulty)
	isSteady := pauses < max(1, (len(days)-onset)/7)
	isGrossAndNew := size > grossChange && onset >= MinDays
	if !isSteady && !isGrossAndNew {
		return nil, nil
	}
	// The fault may have begun late on the day before.
	return days[:max(onset-1, 1)], faulty
}

// hasBecomeStuck is false for a column that had one value before too, such as a month or a version.
func (c *comparison) hasBecomeStuck(grown change) bool {
	hasVaried := slices.ContainsFunc(c.reference, func(d *distribution) bool {
		values := commonValues(d)
		return d.present() > 0 && (len(values) == 0 || d.count(values[0]) < d.present())
	})
	return hasVaried && (c.isStuck(grown.condition) || grown.size > grossChange)
}
