/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift

import (
	"maps"
	"math"
	"slices"
)

const (
	// minChange is the smallest change of a share that counts as drift.
	minChange = 0.05
	// minRatio replaces minChange for a class whose share is below minChange: the share must double or halve.
	minRatio = 2
	// falseAlarmRate bounds how often sampling noise alone makes a measure drift in any column.
	falseAlarmRate = 0.01
	// variationFactor is how many times a change must exceed the largest change of a day in the history. If that day
	// moved a share by 3 points, a period must move it by more than 6.
	variationFactor = 2
	// incidentFactor is how many times a day must exceed the weekly variation to be left out of the history.
	incidentFactor = 3
	// grossChange is the change of a share that must stand out from the noise for the verdict Usual.
	grossChange = 0.3
)

// comparison judges one column.
type comparison struct {
	current   *distribution
	reference pool
	// columns is the number of columns that are judged, each of which is a chance for a false alarm.
	columns int
	// quantiles are the reference's quantiles at 0, 1, ... 100 %.
	quantiles []float64
	// vocabulary is nil unless the column has categories.
	vocabulary *vocabulary
}

func newComparison(current *distribution, reference pool, columns int) *comparison {
	return &comparison{
		current:    current,
		reference:  reference,
		columns:    columns,
		quantiles:  reference.quantiles(),
		vocabulary: newVocabulary(current, reference),
	}
}

// measure is one way in which a period can differ from others: the largest change in the share of some conditions.
type measure struct {
	reason Reason
	// conditions apply to every period.
	conditions []Condition
	// ownConditions, if set, replaces conditions: it derives them from a period's own values. Only an increase in
	// their share counts.
	ownConditions func(*distribution) []Condition
	// size, if set, replaces both. It compares a period with the rest of the reference, and explain gives the condition
	// and the sentence for the current period.
	size    func(*distribution) float64
	explain func() (Condition, string)
	// classes is set if the only condition is a rare class. It has all classes of the column.
	classes []Condition
}

// The measures that tell of a broken column, and not of a change in the world.
var (
	missingMeasure = measure{reason: ReasonMissing, conditions: []Condition{{Operator: IsMissing}}}
	typeMeasure    = measure{reason: ReasonType, conditions: []Condition{{Operator: InRange}}}
	stuckMeasure   = measure{reason: ReasonStuck, ownConditions: commonValues}
)

// base returns the number of rows that shares refer to. Missing values do not affect the other measures.
func (m measure) base(d *distribution) int {
	if m.reason == ReasonMissing {
		return d.rows
	}
	return d.present()
}

func (m measure) share(p pool, condition Condition) float64 {
	return float64(p.count(condition)) / float64(max(1, p.sum(m.base)))
}

// difference returns how much more common a condition is in a period than in others. For a rare class, it uses the
// arcsine transformation, which gives every share the noise that one of 50 % has.
func (m measure) difference(d *distribution, others pool, condition Condition) float64 {
	share, usual := m.share(pool{d}, condition), m.share(others, condition)
	if m.classes != nil {
		return math.Asin(math.Sqrt(share)) - math.Asin(math.Sqrt(usual))
	}
	return share - usual
}

// change is a difference in the share of a condition. The condition is the one that became more common.
type change struct {
	size      float64
	condition Condition
}

func (c *comparison) judge() Finding {
	if len(c.reference) == 0 {
		return Finding{Verdict: TooFewRows, Sentence: "nothing to compare with", Histogram: c.histogram()}
	}
	if finding, isFound := c.findLastingFault(); isFound {
		return finding
	}
	outage, hasOutage := c.findOutage()
	isConstant := c.isConstant()
	c.dropIncidents()

	isVolatile := false
	for _, m := range c.measures() {
		ordinary := 0.0
		if len(c.reference.usableDays()) >= MinDays {
			ordinary = variationFactor * m.variation(c.reference)
		}
		if largest := m.largestChange(c.current, c.reference); largest.size > max(c.threshold(m), ordinary) {
			return c.drifted(m, largest)
		}
		isVolatile = isVolatile || ordinary > 0.5
	}
	if hasOutage {
		return outage
	}

	finding := Finding{Verdict: Usual, Sentence: "as usual", Histogram: c.histogram(), isConstant: isConstant}
	isText := c.current.numbers == 0 && c.current.strings > 0 && c.vocabulary == nil
	finding.isContentIgnored = isText || c.isSequence()
	missing := Condition{Operator: IsMissing}
	fewRows := c.noise(missingMeasure) > grossChange
	fewValues := c.noise(measure{reason: ReasonShifted}) > grossChange
	switch {
	case !fewRows && c.isSequence():
		finding.Sentence = "looks like a counter or a timestamp, so its growth is ignored"
	case !fewRows && fewValues && c.currentShare(missing) > 1-grossChange:
		finding.Sentence = c.shares("missing", missing) + "; too few values to compare"
	case fewRows || fewValues:
		finding.Verdict = TooFewRows
		finding.Sentence = "too few rows to tell"
		if c.current.batchSize > 1.5 && min(c.current.rows, c.reference.sum(allRows)) >= 200 {
			finding.Sentence = "too few requests to tell, because the rows of a request are alike"
		}
	case isVolatile:
		finding.Sentence = "within its usual variation, which is wide"
	case c.current.numbers == 0 && c.vocabulary == nil:
		finding.Sentence = "looks like text or IDs, whose content is not compared"
	}
	return finding
}

// isConstant reports whether all values are the same, in the period and in the reference.
func (c *comparison) isConstant() bool {
	all := append(pool{c.current}, c.reference...)
	present := all.sum((*distribution).present)
	isOnlyValue := func(value Condition) bool { return all.count(value) == present }
	return present == 0 || slices.ContainsFunc(commonValues(c.current), isOnlyValue)
}

// threshold returns the smallest change that is both relevant and beyond sampling noise.
func (c *comparison) threshold(m measure) float64 {
	if m.classes != nil {
		return c.noise(m)
	}
	return max(minChange, c.noise(m))
}

func (c *comparison) drifted(m measure, found change) Finding {
	finding := Finding{Verdict: Drifted, Condition: &found.condition, Histogram: c.histogram()}
	if m.explain != nil {
		finding.Reason = m.reason
		found.condition, finding.Sentence = m.explain()
	} else {
		finding.Reason, finding.Sentence = c.describe(m, found)
	}
	return finding
}

// measures returns the measures in the order in which they explain a change best.
func (c *comparison) measures() []measure {
	measures := []measure{missingMeasure, typeMeasure, stuckMeasure}
	shift := measure{reason: ReasonShifted}
	if c.quantiles != nil && !c.isSequence() {
		// The extremes are left out, so that one outlier does not widen the range.
		low, high := c.quantiles[1], c.quantiles[99]
		outside := Condition{Operator: OutOfRange, Min: finite(low - (high - low)), Max: finite(high + (high - low))}
		measures = append(measures, measure{
			reason:        ReasonOutOfRange,
			ownConditions: func(*distribution) []Condition { return []Condition{outside} },
		})
		for i := 2; i < 100; i += 3 {
			cut := c.quantiles[i]
			isRepeated := i > 2 && cut == c.quantiles[i-3]
			if isRepeated {
				continue
			}
			shift.conditions = append(shift.conditions, Condition{Operator: OutOfRange, Max: &cut})
			if i == 2 || cut == c.quantiles[i+1] {
				shift.conditions = append(shift.conditions, Condition{Operator: OutOfRange, Min: &cut})
			}
		}
	}
	for _, category := range commonCategories(c.reference, 20) {
		shift.conditions = append(shift.conditions, Condition{Operator: IsCategory, Categories: []string{category}})
	}
	return slices.Concat(measures, []measure{shift}, c.categoryMeasures(), c.rareClassMeasures())
}

// commonValues returns a condition for each value that is common enough to have grown by minChange.
func commonValues(d *distribution) []Condition {
	var conditions []Condition
	least := int(minChange * float64(d.present()))
	for i, number := range d.points {
		if d.countBefore(i+1)-d.countBefore(i) > least {
			conditions = append(conditions, equalTo(number))
		}
	}
	for _, category := range slices.Sorted(maps.Keys(d.categories)) {
		if d.categories[category] > least {
			conditions = append(conditions, Condition{Operator: IsCategory, Categories: []string{category}})
		}
	}
	return conditions
}

func equalTo(number float64) Condition {
	condition := Condition{Operator: InRange}
	if !math.IsInf(number, -1) {
		condition.Min = finite(number)
	}
	if !math.IsInf(number, 1) {
		condition.Max = finite(number)
	}
	return condition
}

// finite clamps a bound, because JSON has no infinity.
func finite(number float64) *float64 {
	number = max(-math.MaxFloat64, min(number, math.MaxFloat64))
	return &number
}

func (m measure) largestChange(d *distribution, others pool) change {
	var largest change
	if m.base(d) == 0 || others.sum(m.base) == 0 {
		return largest
	}
	if m.size != nil {
		return change{size: m.size(d)}
	}
	conditions := m.conditions
	if m.ownConditions != nil {
		conditions = m.ownConditions(d)
	}
	for _, condition := range conditions {
		size := m.difference(d, others, condition)
		if size < 0 && m.ownConditions == nil {
			size, condition = -size, opposite(condition)
		}
		if size > largest.size {
			largest = change{size, condition}
		}
	}
	return largest
}

// opposite returns the condition that becomes more common when one of a measure's conditions becomes rarer.
func opposite(c Condition) Condition {
	switch {
	case c.Operator == IsMissing:
		c.Operator = IsPresent
	case c.Operator == OutOfRange:
		c.Operator = InRange
	case c.Min != nil || c.Max != nil:
		c.Operator = OutOfRange
	default:
		c.Operator = IsOther
	}
	return c
}

// variation returns the most that a day differs from the others.
func (m measure) variation(days pool) float64 {
	return slices.Max(append(m.dailyChanges(days), 0))
}

// dailyChanges returns how much each day differs from the others.
func (m measure) dailyChanges(days pool) []float64 {
	if m.classes != nil {
		// A rare class has too little history of its own, so all classes tell how much one can vary.
		m.conditions = m.classes
	}
	changes := make([]float64, len(days))
	others := make(pool, 0, len(days))
	for i, day := range days {
		if m.base(day) >= minDayRows {
			others = append(append(others[:0], days[:i]...), days[i+1:]...)
			changes[i] = m.largestChange(day, others).size
		}
	}
	return changes
}

// dropIncidents removes days from the reference that stand far out. Otherwise one broken day would make the same fault
// look ordinary for four weeks. What happens once a week is not an incident, so at most three days of 28 are removed.
func (c *comparison) dropIncidents() {
	weeks := len(c.reference.usableDays()) / 7
	if weeks < 2 {
		return
	}
	excess := make([]float64, len(c.reference))
	for _, m := range c.measures() {
		changes := m.dailyChanges(c.reference)
		weekly := slices.Sorted(slices.Values(changes))[len(changes)-weeks]
		for i, size := range changes {
			excess[i] = max(excess[i], size/(incidentFactor*max(weekly, minChange)))
		}
	}
	limit := max(1, slices.Sorted(slices.Values(excess))[len(excess)-weeks])
	var kept pool
	for i, day := range c.reference {
		if excess[i] <= limit {
			kept = append(kept, day)
		}
	}
	if len(kept) < len(c.reference) {
		*c = *newComparison(c.current, kept, c.columns)
	}
}

// noise returns the change that sampling alone rarely exceeds, by the inequalities of Dvoretzky-Kiefer-Wolfowitz and
// of McDiarmid. It is infinite without rows.
func (c *comparison) noise(m measure) float64 {
	exponent := math.Log(2*float64(c.columns)/falseAlarmRate) / 2
	if m.classes != nil {
		// Each class is another chance. And near a count of 0, Chernoff's bound needs twice the exponent.
		exponent = math.Log(2 * float64(c.columns*len(m.classes)) / falseAlarmRate)
	}
	return math.Sqrt(exponent) * c.standardError(m, c.current)
}

// standardError returns sqrt(1/n + 1/m) for the rows of a period and of the reference. Rows of a request count for
// less the more alike they are (Kish's design effect).
func (c *comparison) standardError(m measure, period *distribution) float64 {
	// The reference is preferred, because a fault in some requests also makes their rows alike.
	batched := slices.DeleteFunc(slices.Clone(c.reference), func(d *distribution) bool { return !d.batched })
	if len(batched) == 0 {
		batched = pool{c.current}
	}
	correlation := 0.0
	for _, d := range batched {
		if m.reason == ReasonMissing {
			correlation += d.missingCorrelation / float64(len(batched))
		} else {
			correlation += d.valueCorrelation / float64(len(batched))
		}
	}
	effectiveRows := func(d *distribution) float64 {
		return float64(m.base(d)) / (1 + max(0, d.batchSize-1)*correlation)
	}
	referenceRows := 0.0
	for _, d := range c.reference {
		referenceRows += effectiveRows(d)
	}
	return math.Sqrt(1/effectiveRows(period) + 1/referenceRows)
}

// isSequence reports whether the column is a counter or a Unix time, which grows by its nature.
func (c *comparison) isSequence() bool {
	points := c.current.points
	if c.quantiles == nil || len(points) < 2 {
		return false
	}
	low, high := points[0], points[len(points)-1]
	usualLow, usualHigh := c.quantiles[0], c.quantiles[100]
	for _, perSecond := range []float64{1, 1e3, 1e6, 1e9} {
		isTime := usualLow >= 1e9*perSecond && high < 4e9*perSecond // From 2001 to 2096.
		if isTime && low >= c.quantiles[50] {
			return true
		}
	}
	isSerial := c.current.serial && !slices.ContainsFunc(c.reference, func(d *distribution) bool { return !d.serial })
	// A change of unit also moves all values, but it widens their range.
	return isSerial && low > usualHigh && high-low < 10*(usualHigh-usualLow)
}
