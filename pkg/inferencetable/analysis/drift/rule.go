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
	// minChange is the minimum effect size: a share must move by more than 5 percentage points to count as drift.
	minChange = 0.05
	// minRatio is the drift threshold for a rare class, whose share is below minChange: the share must double or halve.
	minRatio = 2
	// falseAlarmRate is the significance level of each measure, across all columns: it bounds the probability that
	// sampling noise alone makes the measure report drift in any column.
	falseAlarmRate = 0.01
	// variationFactor is the factor by which a change must exceed the largest daily change in the history. If one day
	// moved a share by 3 percentage points, the current period must move it by more than 6.
	variationFactor = 2
	// incidentFactor is the factor by which a day's change must exceed the change that occurs once a week, for the day to
	// be dropped from the history as an outlier.
	incidentFactor = 3
	// grossChange is the change of a share that the samples must be large enough to detect. If sampling noise exceeds
	// grossChange, the verdict is TooFewRows instead of Usual.
	grossChange = 0.3
)

// comparison evaluates one column.
type comparison struct {
	current   *distribution
	reference pool
	// columns is the number of columns that are evaluated, for the Bonferroni correction of falseAlarmRate.
	columns int
	// quantiles are the reference's quantiles at 0, 1, ... 100 %.
	quantiles []float64
	// vocabulary is nil unless the column's strings can be compared as categories.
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

// measure is a test statistic for the difference between a period and other periods: the largest change in the share of
// rows that satisfy any one of its conditions.
type measure struct {
	reason Reason
	// conditions select the rows whose shares are compared. The same conditions are used for every period.
	conditions []Condition
	// ownConditions, if set, is used instead of the conditions field. It builds conditions from the tested period, such
	// as one for each common value. The test is then one-sided: only an increase of a share counts.
	ownConditions func(*distribution) []Condition
	// size, if set, computes the test statistic directly, without conditions: how much a period differs from the rest of
	// the reference. explain must then supply the Condition and the Sentence of the current period's Finding.
	size    func(*distribution) float64
	explain func() (Condition, string)
	// classes is set if the measure tests one rare class or tail. It lists all classes or tails of the column.
	classes []Condition
}

// These measures indicate a broken column, rather than a change in the population.
var (
	missingMeasure = measure{reason: ReasonMissing, conditions: []Condition{{Operator: IsMissing}}}
	typeMeasure    = measure{reason: ReasonType, conditions: []Condition{{Operator: InRange}}}
	stuckMeasure   = measure{reason: ReasonStuck, ownConditions: commonValues}
)

// base returns the denominator of the measure's shares: all rows for ReasonMissing, and otherwise the rows with a
// value, so that missing values affect only one measure.
func (m measure) base(d *distribution) int {
	if m.reason == ReasonMissing {
		return d.rows
	}
	return d.present()
}

func (m measure) share(p pool, condition Condition) float64 {
	return float64(p.count(condition)) / float64(max(1, p.sum(m.base)))
}

// difference returns a condition's share in a period minus its share in the other periods. For a rare class, both
// shares first get the variance-stabilizing arcsine transformation, which gives every share the standard error of a
// share of 50 %.
func (m measure) difference(d *distribution, others pool, condition Condition) float64 {
	share, usual := m.share(pool{d}, condition), m.share(others, condition)
	if m.classes != nil {
		return math.Asin(math.Sqrt(share)) - math.Asin(math.Sqrt(usual))
	}
	return share - usual
}

// change is an increase in the share of rows that satisfy a condition. A decrease is stored as an increase for the
// opposite condition.
type change struct {
	size      float64
	condition Condition
}

func (c *comparison) evaluate() Finding {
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
	if placeholder, isFound := c.findPlaceholder(); isFound {
		return c.drifted(stuckMeasure, change{condition: placeholder})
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
	case c.hasUnprovenCategories():
		_, sentence := c.newCategoryMeasure().explain()
		finding.Sentence = sentence + "; too few rows to call it drift"
	case isVolatile:
		finding.Sentence = "within its usual variation, which is wide"
	case c.current.numbers == 0 && c.vocabulary == nil:
		finding.Sentence = "looks like text or IDs, whose content is not compared"
	}
	return finding
}

// isConstant reports whether the current period and the reference together contain at most one distinct value.
func (c *comparison) isConstant() bool {
	all := append(pool{c.current}, c.reference...)
	present := all.sum((*distribution).present)
	isOnlyValue := func(value Condition) bool { return all.count(value) == present }
	return present == 0 || slices.ContainsFunc(commonValues(c.current), isOnlyValue)
}

// threshold returns the size that a change must exceed: the larger of minChange and the sampling noise. For a rare
// class, only the noise applies.
func (c *comparison) threshold(m measure) float64 {
	if m.classes != nil {
		return c.noise(m)
	}
	return max(minChange, c.noise(m))
}

func (c *comparison) drifted(m measure, found change) Finding {
	if value, isCause := c.findStuckCause(m, found.condition); isCause {
		m, found.condition = stuckMeasure, value
	}
	if c.isOneOfNewCategories(found.condition) {
		m = c.newCategoryMeasure()
	}
	finding := Finding{Verdict: Drifted, Condition: &found.condition, Histogram: c.histogram()}
	if m.explain != nil {
		finding.Reason = m.reason
		found.condition, finding.Sentence = m.explain()
	} else {
		finding.Reason, finding.Sentence = c.describe(m, found)
	}
	return finding
}

// findStuckCause returns the stuck number that accounts for most of a shift into a range, if there is one. Such a value
// can be too rare for stuckMeasure, and the range would then blame the healthy values too.
func (c *comparison) findStuckCause(m measure, shifted Condition) (value Condition, isCause bool) {
	if m.explain != nil || (m.reason != ReasonShifted && m.reason != ReasonOutOfRange) {
		return Condition{}, false
	}
	growth := func(condition Condition) float64 { return stuckMeasure.difference(c.current, c.reference, condition) }
	half := growth(shifted) / 2
	for i, number := range c.current.points {
		rows := c.current.countBefore(i+1) - c.current.countBefore(i)
		if float64(rows) <= half*float64(c.current.present()) || !shifted.Matches(Number(number)) {
			continue
		}
		if value := equalTo(number); growth(value) > half && c.isStuck(value) {
			return value, true
		}
	}
	return Condition{}, false
}

// measures returns the column's measures, the most specific first. The first that detects a change explains it.
func (c *comparison) measures() []measure {
	measures := []measure{missingMeasure, typeMeasure, stuckMeasure}
	shift := measure{reason: ReasonShifted}
	if c.quantiles != nil && !c.isSequence() {
		// Use the 1st and 99th percentiles, so that one outlier does not widen the range.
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
	return slices.Concat(measures, []measure{shift}, c.categoryMeasures(), c.rareClassMeasures(), c.tailMeasures())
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

// opposite returns the complement of a measure's condition, whose share rises when the condition's share falls.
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

// variation returns the largest of the dailyChanges, or 0 without days.
func (m measure) variation(days pool) float64 {
	return slices.Max(append(m.dailyChanges(days), 0))
}

// dailyChanges returns the measure's statistic for each day against all other days (leave-one-out). It is 0 for a day
// on which the measure counts fewer than minDayRows rows.
func (m measure) dailyChanges(days pool) []float64 {
	if m.classes != nil {
		// A rare class occurs too seldom to estimate its own variation, so use the largest change of any class.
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

// dropIncidents removes outlier days from the reference. Otherwise one broken day would make the same fault look
// ordinary for four weeks. A weekly event is not an incident, so at most three days of 28 are removed.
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

// noise returns the measure's critical value: the change that sampling alone exceeds with a probability of at most
// falseAlarmRate, by the inequalities of Dvoretzky-Kiefer-Wolfowitz and of McDiarmid. It is infinite without rows.
func (c *comparison) noise(m measure) float64 {
	exponent := math.Log(2*float64(c.columns)/falseAlarmRate) / 2
	if m.classes != nil {
		// Each class is a separate test, so also divide falseAlarmRate by the number of classes (Bonferroni). The exponent
		// is not halved here, because Chernoff's bound is weaker for shares near 0.
		exponent = math.Log(2 * float64(c.columns*len(m.classes)) / falseAlarmRate)
	}
	return math.Sqrt(exponent) * c.standardError(m, c.current)
}

// standardError returns sqrt(1/n + 1/m), where n and m are the [comparison.sampleSizes].
func (c *comparison) standardError(m measure, period *distribution) float64 {
	periodRows, referenceRows := c.sampleSizes(m, period)
	return math.Sqrt(1/periodRows + 1/referenceRows)
}

// sampleSizes returns the effective sample sizes of a period and of the reference: the rows divided by Kish's design
// effect. For example, 100 identical rows of each request count as one.
func (c *comparison) sampleSizes(m measure, period *distribution) (periodRows, referenceRows float64) {
	// Estimate the correlation from the reference if possible, because a fault in some requests inflates the correlation
	// of the current period.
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
	for _, d := range c.reference {
		referenceRows += effectiveRows(d)
	}
	return effectiveRows(period), referenceRows
}

// isSequence reports whether the column is a counter or a Unix time, whose growth is not drift.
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
	// A counter exceeds all earlier values, but keeps a similar range. A change of unit would also widen the range.
	return isSerial && low > usualHigh && high-low < 10*(usualHigh-usualLow)
}
