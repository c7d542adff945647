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

// findLastingFault looks for a fault that began during the reference and persists: the column became missing, changed
// its type or got stuck. It compares the current period with only the days before the onset, because the faulty days
// would make the fault look ordinary.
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
			// With so few days before the fault, those days may be the unusual ones. So the change must also stand out from
			// the variation among the faulty days, not counting the first faulty day.
			level := measure{reason: fault.reason, conditions: []Condition{fault.condition}, classes: fault.classes}
			variation = max(variation, fault.variation(faulty[1:]), level.variation(faulty[1:]))
		}
		// Require the change to exceed the daily variation by incidentFactor. The usual variationFactor would always be
		// met, because divide picks healthy days that vary by less than half of the change.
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

// findOutage looks for a fault that affects every row of the current period. Such an outage is drift, however much the
// column ordinarily varies.
func (c *comparison) findOutage() (Finding, bool) {
	for _, fault := range c.possibleFaults() {
		days := fault.usableDays(c.reference)
		healthy, isOrdinary := fault.daysWithoutOutage(days)
		// Require at least three healthy days. A holiday flag that follows another time zone varies only within the two
		// days on which it flips, and would look stuck on all other days.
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

// fault is one way in which a column can break. Its condition, such as IsMissing, selects the broken rows, and its
// measure tests whether their share has grown.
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
			// Every non-missing row contains this value. Test it a second time without the minChange threshold, because the
			// other values, which have vanished, may have been rare.
			only := []Condition{value}
			faults = append(faults, fault{measure{reason: ReasonStuck, conditions: only, classes: only}, value})
		}
	}
	return faults
}

func (f fault) usableDays(days pool) pool {
	return slices.DeleteFunc(slices.Clone(days), func(d *distribution) bool { return f.base(d) < minDayRows })
}

// fills reports whether the fault's condition holds in all of a period's rows that the measure counts.
func (f fault) fills(d *distribution) bool {
	return f.share(pool{d}, f.condition) == 1
}

// daysWithoutOutage returns the days before the current outage, except for earlier outages. In an outage, the fault
// affects every row. isOrdinary is true if the current outage is no evidence of a broken column: several earlier
// outages have ended, outages may recur weekly, a change of type restores the oldest day's type, or the column went
// from one constant to another.
func (f fault) daysWithoutOutage(days pool) (healthy pool, isOrdinary bool) {
	// A day that is stuck at another value belongs to the outage too, because a stale cache refreshes now and then.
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

// divide splits the days at the onset of the fault, into the healthy days before it and the faulty days from it on. A
// day is faulty if its share of the fault's condition is closer to the current period's than to the healthiest day's.
// Both results are nil without an onset, or if the fault comes and goes, as a weekly pattern does.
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
	// If the oldest days look like the current period, the days that differ may be the real incident, now over. Report no
	// fault if that incident lasted fewer than MinDays days. For a change of type, report none however long it lasted,
	// because the right type is unknown.
	isIncident := start > 0 && (onset < MinDays || f.reason == ReasonType)
	if onset < 0 || isIncident {
		return nil, nil
	}
	// Do not mistake a weekly pattern, such as a column that is missing on weekends, for a lasting fault. Such a pattern
	// shows both healthy and faulty days in every week. pauses counts the healthy days since the onset.
	pauses := len(days) - onset - len(faulty)
	isSteady := pauses < max(1, (len(days)-onset)/7)
	hasReturned := len(days)-len(faulty) >= MinDays && !slices.ContainsFunc(days[len(days)-MinDays:], lacksFault)
	isGrossAndNew := size > grossChange && onset >= MinDays
	if !isSteady && !hasReturned && !isGrossAndNew {
		return nil, nil
	}
	// Leave out the day before the onset, because the fault may have begun late on that day.
	return days[:max(onset-1, 1)], faulty
}

// hasBecomeStuck reports whether a value took over a column that used to vary. It is false for a column that was
// constant within most days of the reference, such as a month or a version.
func (c *comparison) hasBecomeStuck(grown change) bool {
	constantDays := slices.DeleteFunc(slices.Clone(c.reference), (*distribution).varies)
	hasVaried := 2*len(constantDays) <= len(c.reference)
	return hasVaried && (c.isStuck(grown.condition) || grown.size > grossChange)
}

// varies reports whether the period contains at least two distinct values.
func (d *distribution) varies() bool {
	values := commonValues(d)
	return d.present() > 0 && (len(values) == 0 || d.count(values[0]) < d.present())
}
