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
		return before.driftedSince(len(faulty), fault.measure, found), true
	}
	return Finding{}, false
}

// findOutage looks for a fault in all rows, which is a finding however much the column ordinarily varies.
func (c *comparison) findOutage() (Finding, bool) {
	for _, fault := range c.possibleFaults() {
		days := fault.usableDays(c.reference)
		healthy, isOrdinary := fault.daysWithoutOutage(days)
		// Two days are no proof: a calendar feature in another time zone varies on the days on which it changes.
		if !fault.fills(c.current) || isOrdinary || len(days) < MinDays || len(healthy) <= 2 {
			continue
		}
		before := newComparison(c.current, healthy, c.columns)
		found := change{fault.difference(c.current, healthy, fault.condition), fault.condition}
		if found.size > before.threshold(fault.measure) {
			return before.driftedSince(len(days)-len(healthy), fault.measure, found), true
		}
	}
	return Finding{}, false
}

func (c *comparison) driftedSince(earlierDays int, m measure, found change) Finding {
	finding := c.drifted(m, found)
	if earlierDays > 0 {
		finding.Sentence += fmt.Sprintf("; also on %s. If this is intended, accept it with --reference",
			strutil.Count(earlierDays, "earlier day"))
	}
	return finding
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

func (f fault) usableDays(days pool) pool {
	return slices.DeleteFunc(slices.Clone(days), func(d *distribution) bool { return f.base(d) < minDayRows })
}

func (f fault) fills(d *distribution) bool {
	return f.share(pool{d}, f.condition) == 1
}

// daysWithoutOutage returns the days that the fault does not fill. The fault is ordinary if it has ended more than
// once, may be weekly, or is a change from one constant to another.
func (f fault) daysWithoutOutage(days pool) (healthy pool, isOrdinary bool) {
	// A stale cache has another value now and then.
	isConstant := func(d *distribution) bool { return f.reason == ReasonStuck && !d.varies() }
	onset := len(days)
	for onset > 0 && (f.fills(days[onset-1]) || isConstant(days[onset-1])) {
		onset--
	}
	healthy = slices.DeleteFunc(slices.Clone(days[:onset]), f.fills)
	isOrdinary = slices.ContainsFunc(healthy, isConstant)
	if start := slices.IndexFunc(days[:onset], f.fills); start >= 0 {
		end := start + onset - len(healthy)
		isFrequent := slices.ContainsFunc(days[end:onset], f.fills)
		isWeekly := max(start, end-start, onset-end, len(days)+1-onset) < MinDays
		isRepair := start == 0 && f.reason == ReasonType
		isOrdinary = isOrdinary || isFrequent || isWeekly || isRepair
	}
	return healthy, isOrdinary
}

// divide returns the days before the fault began, and the later days that have it. A day has the fault if it is closer
// to the current period than to the healthiest day. Both results are nil if the fault comes and goes, as a weekly
// pattern does.
func (f fault) divide(current *distribution, days pool) (healthy, faulty pool) {
	days = f.usableDays(days)
	size := 0.0
	for _, day := range days {
		size = max(size, f.difference(current, pool{day}, f.condition))
	}
	if size == 0 {
		return nil, nil
	}
	hasFault := func(day *distribution) bool { return f.difference(current, pool{day}, f.condition) < size/2 }
	lacksFault := func(day *distribution) bool { return !hasFault(day) }
	start := slices.IndexFunc(days, lacksFault)
	days = days[start:]
	onset := slices.IndexFunc(days, hasFault)
	faulty = slices.DeleteFunc(slices.Clone(days), lacksFault)
	// If the history begins like today, a few different days were an incident, and no repair. For a change of type,
	// any number of days were, because neither type is known to be the right one.
	isIncident := start > 0 && (onset < MinDays || f.reason == ReasonType)
	if onset < 0 || isIncident {
		return nil, nil
	}
	// A weekly pattern pauses in every week, and is never absent for a whole one.
	pauses := len(days) - onset - len(faulty)
	isSteady := pauses < max(1, (len(days)-onset)/7)
	hasReturned := len(days)-len(faulty) >= MinDays && !slices.ContainsFunc(days[len(days)-MinDays:], lacksFault)
	isGrossAndNew := size > grossChange && onset >= MinDays
	if !isSteady && !hasReturned && !isGrossAndNew {
		return nil, nil
	}
	// The fault may have begun late on the day before.
	return days[:max(onset-1, 1)], faulty
}

// hasBecomeStuck is false for a column that mostly had one value before too, such as a month or a version.
func (c *comparison) hasBecomeStuck(grown change) bool {
	constantDays := slices.DeleteFunc(slices.Clone(c.reference), (*distribution).varies)
	hasVaried := 2*len(constantDays) <= len(c.reference)
	return hasVaried && (c.isStuck(grown.condition) || grown.size > grossChange)
}

func (d *distribution) varies() bool {
	values := commonValues(d)
	return d.present() > 0 && (len(values) == 0 || d.count(values[0]) < d.present())
}
