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
// compares it with the days before that. Against all days, the fault would look ordinary.
func (c *comparison) findLastingFault() (Finding, bool) {
	for _, fault := range c.possibleFaults() {
		healthy, faulty := fault.divide(c.current, c.reference)
		if len(faulty) == 0 {
			continue
		}
		before := newComparison(c.current, healthy, c.columns)
		before.dropIncidents()
		variation := fault.variation(before.reference)
		if len(healthy) < MinDays {
			// A few healthy days may be the exception. They count only if the fault is steady after its first day.
			level := measure{reason: fault.reason, conditions: []Condition{fault.condition}, classes: fault.classes}
			variation = max(variation, fault.variation(faulty[1:]), level.variation(faulty[1:]))
		}
		// divide leaves only days that vary by less than half of the change, so variationFactor would be too lenient.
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

// divide returns the days before the fault began, and the later days that have it. A day has the fault if it is closer
// to the current period than to the healthiest day. Both results are nil if the fault comes and goes, as a weekly
// pattern does.
func (f fault) divide(current *distribution, days pool) (healthy, faulty pool) {
	days = slices.DeleteFunc(slices.Clone(days), func(d *distribution) bool { return f.base(d) < minDayRows })
	size := 0.0
	for _, day := range days {
		size = max(size, f.difference(current, pool{day}, f.condition))
	}
	if size == 0 {
		return nil, nil
	}
	hasFault := func(day *distribution) bool { return f.difference(current, pool{day}, f.condition) < size/2 }
	start := slices.IndexFunc(days, func(day *distribution) bool { return !hasFault(day) })
	days = days[start:]
	onset := slices.IndexFunc(days, hasFault)
	faulty = slices.DeleteFunc(slices.Clone(days), func(day *distribution) bool { return !hasFault(day) })
	// If the history begins like today, a few different days were an incident, and no repair. For a change of type,
	// any number of days were, because neither type is known to be the right one.
	isIncident := start > 0 && (onset < MinDays || f.reason == ReasonType)
	if onset < 0 || isIncident {
		return nil, nil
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
