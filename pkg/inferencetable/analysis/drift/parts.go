/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/internal/format"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// LatestHours is the end of a period that is also evaluated by itself, because a fault that has just begun is a small
// share of the period.
const LatestHours = 3 * time.Hour

// partFinder looks for drift that the whole period dilutes: in one of its days, or in its latest hours.
type partFinder struct {
	period Period
	// usesHistory is true if the reference is the preceding days. Each part then has its own history, as it would if it
	// were the period. Otherwise all parts share the period's reference.
	usesHistory bool

	// onDays has the findings of each day with rows, the oldest first, and inHours those of the latest hours.
	onDays  [][]Finding
	inHours []Finding
}

func (f *partFinder) latestHours() (hours Period, isPart bool) {
	until := f.period.Until.In(f.period.Since.Location())
	hours = Period{Since: until.Add(-LatestHours), Until: until}
	return hours, hours.Since.After(f.period.Since)
}

// readDataset returns the sides of the whole period, whose rows are in current. It evaluates the parts on those rows,
// because only they are aligned with the data set.
func (f *partFinder) readDataset(
	ctx context.Context, s *sampler, dataset *Dataset, current *reservoir, result *Result,
) (columnSides, error) {
	reference, isMatched, err := dataset.match(ctx, s, current, result)
	if err != nil {
		return columnSides{}, err
	}
	for _, day := range f.period.days() {
		f.addDay(day, reference.withCurrent(current.summarizeDuring(isMatched, day)))
	}
	if hours, isPart := f.latestHours(); isPart {
		f.addHours(hours, reference.withCurrent(current.summarizeDuring(isMatched, hours)))
	}
	return reference.withCurrent(current.summarize(isMatched)), nil
}

// readBaseline returns the sides of the whole period, whose rows are in r, and evaluates the latest hours. It reuses r,
// so only one period's rows are in memory at a time.
func (f *partFinder) readBaseline(
	ctx context.Context, s *sampler, baseline []Period, r *reservoir,
) (whole columnSides, err error) {
	hours, hasHours := f.latestHours()
	hasRows := len(r.rows) > 0
	var latest columnSides
	if hasHours {
		latest = latest.withCurrent(r.summarizeDuring(nil, hours))
		s.memory.keep(latest.features.current, latest.outputs.current)
		hasHours = latest.features.current.rows+latest.outputs.current.rows > 0
	}
	whole = whole.withCurrent(r.summarize(nil))
	s.memory.keep(whole.features.current, whole.outputs.current)
	if !hasRows {
		return whole, nil
	}

	for _, period := range baseline {
		r.reset()
		if _, _, err := s.visit(ctx, period, s.fill(ctx, r)); err != nil {
			return columnSides{}, err
		}
		if hasHours && f.usesHistory {
			features, outputs := r.summarizeDuring(nil, hours.sameHours(period)...)
			s.memory.keep(features, outputs)
			latest.addReference(features, outputs)
		}
		features, outputs := r.summarize(nil)
		s.memory.keep(features, outputs)
		whole.addReference(features, outputs)
	}
	s.memory.forget(slices.Concat(latest.features.reference, latest.outputs.reference)...)
	if !f.usesHistory {
		latest = whole.withCurrent(latest.features.current, latest.outputs.current)
	}
	if hasHours {
		f.addHours(hours, latest)
	}
	return whole, nil
}

// readDays samples and evaluates each day. It overwrites the reference of whole, and reuses r.
func (f *partFinder) readDays(ctx context.Context, s *sampler, whole columnSides, r *reservoir) error {
	days := f.period.days()
	for i, day := range days {
		r.reset()
		if _, _, err := s.visit(ctx, day, s.fill(ctx, r)); err != nil {
			return err
		}
		features, outputs := r.summarize(nil)
		f.addDay(day, whole.withCurrent(features, outputs))

		if precedesNext := i+1 < len(days) && !day.Until.After(days[i+1].Since); precedesNext && f.usesHistory {
			s.memory.forget(whole.features.reference[0], whole.outputs.reference[0])
			s.memory.keep(features, outputs)
			whole.features.reference = append(slices.Delete(whole.features.reference, 0, 1), features)
			whole.outputs.reference = append(slices.Delete(whole.outputs.reference, 0, 1), outputs)
		}
	}
	return nil
}

func (f *partFinder) addDay(day Period, c columnSides) {
	if c.features.current.rows+c.outputs.current.rows == 0 {
		return
	}
	f.onDays = append(f.onDays, c.findDrift(day, func(s sides) []Finding {
		findings := Compare(s.current, s.reference).Drifted()
		for i, finding := range findings {
			now, usually := s.shares(finding)
			findings[i].usualRatio = usually / now
		}
		return findings
	}))
}

func (f *partFinder) addHours(hours Period, c columnSides) {
	f.inHours = c.findDrift(hours, func(s sides) []Finding {
		findings := CompareHours(s.current, s.reference)
		if f.usesHistory {
			return findings
		}
		// This reference has all hours of the day, so a daily pattern would look like drift.
		return slices.DeleteFunc(findings, func(finding Finding) bool { return !s.isBroken(finding) })
	})
}

func (c columnSides) findDrift(part Period, compare func(sides) []Finding) []Finding {
	findings := slices.Concat(compare(c.features), compare(c.outputs))
	for i := range findings {
		findings[i].Period = &part
	}
	return findings
}

// CompareHours returns the gross changes in a few hours, against the same hours of earlier days. A smaller change is
// left to the whole day, because hours vary far more than days do.
func CompareHours(current *Summary, reference []*Summary) []Finding {
	// Estimating the daily variation takes most of the time, and is needless for a column that has hardly changed.
	evaluate := func(c *comparison) Finding {
		mayBeGross := func(m measure) bool { return m.largestChange(c.current, c.reference).size > grossChange/2 }
		if len(c.reference) == 0 || !slices.ContainsFunc(c.measures(), mayBeGross) {
			return Finding{Verdict: Usual}
		}
		return c.evaluate()
	}
	s := sides{current, reference}
	return slices.DeleteFunc(compareColumns(current, reference, evaluate).Drifted(), func(finding Finding) bool {
		now, usually := s.shares(finding)
		return now-usually <= grossChange
	})
}

// shares returns the share of the rows that a drifted finding describes, in the current period and in the reference.
func (s sides) shares(finding Finding) (now, usually float64) {
	var days pool
	for _, summary := range s.reference {
		if d := summary.distribution(finding.Column); d != nil {
			days = append(days, d)
		}
	}
	return pool{s.current.distribution(finding.Column)}.share(*finding.Condition), days.share(*finding.Condition)
}

// isBroken reports whether a drifted finding describes values that the reference hardly has. A value that fills only
// some rows may be the hour itself.
func (s sides) isBroken(finding Finding) bool {
	now, usually := s.shares(finding)
	isGradual := finding.Reason == ReasonShifted || (finding.Reason == ReasonStuck && now < 1-grossChange)
	return !isGradual && usually < minChange
}

// addTo gives each column that has not drifted in the whole period the finding of its latest unusual part.
func (f *partFinder) addTo(report *Report) {
	driftedDays := map[Column][]*Period{}
	for _, finding := range slices.Concat(f.onDays...) {
		driftedDays[finding.Column] = append(driftedDays[finding.Column], finding.Period)
	}
	// The last day comes before its latest hours, because it shows more of the requests behind the drift.
	latestFirst := slices.Clone(f.onDays)
	slices.Reverse(latestFirst)
	latestFirst = slices.Insert(latestFirst, min(len(latestFirst), 1), f.inHours)

	for _, finding := range slices.Concat(latestFirst...) {
		i := slices.IndexFunc(report.Findings, func(whole Finding) bool { return whole.Column == finding.Column })
		if i < 0 || report.Findings[i].Verdict == Drifted {
			continue
		}
		whole, days := &report.Findings[i], len(driftedDays[finding.Column])
		isDay := finding.Period.Until.Sub(finding.Period.Since) > LatestHours
		// A column such as the day of the week differs from a fixed reference on every day, and not in their sum.
		// The reference then has a day's values about as often as the period does. Far rarer values are a fault.
		isNew := finding.usualRatio*float64(days) < 0.5
		isPattern := isDay && !f.usesHistory && days > 1 && days == len(f.onDays) && whole.Verdict == Usual && !isNew
		switch {
		case !isDay && whole.isContentIgnored && finding.Reason == ReasonShifted:
			// The few session IDs of some hours look like categories.
		case isPattern:
			whole.Sentence = "varies from day to day, but the whole period is like the reference"
		case len(f.onDays) == 0:
			*whole = finding
			whole.Verdict = Changing
			if report.Verdict == Usual || report.Verdict == Partial {
				report.Verdict = Changing
			}
		default:
			*whole, report.Verdict = finding, Drifted
		}
	}

	for _, finding := range report.Drifted() {
		// The finding of a single day names its time itself.
		if days := driftedDays[finding.Column]; len(days) > 1 || (len(days) == 1 && finding.Period == nil) {
			// With a short history, the day after a fault can look unusual too, so the last day alone could mislead.
			report.Notes = append(report.Notes, fmt.Sprintf("%s has drifted on %s of the period, between %s and %s.",
				finding.Name, strutil.Count(len(days), "day"), format.Time(days[0].Since), format.Time(days[len(days)-1].Until)))
		}
	}
}
