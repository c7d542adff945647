/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package compare

import (
	"slices"
	"time"
)

// minReference is the least number of the baseline's requests with which a solo phase is compared, if it has as many.
const minReference = 100

// setback is a run of steps in which the candidate served alone, and did worse than the baseline at another time.
type setback struct {
	run
	// reference has the baseline's requests with which the run is compared.
	reference steps
	measures  []Measure
	// worseIn lists the names of the measures that are worse.
	worseIn []string
}

// hasWorseRates reports whether more than the latency is worse. A Revision often gets slower under the full load.
func (b setback) hasWorseRates() bool {
	return slices.ContainsFunc(b.measures, func(m Measure) bool {
		return m.Unit != Milliseconds && slices.Contains(b.worseIn, m.Name)
	})
}

// isOnlyUnanswered reports whether the only sign of trouble is requests whose outcome is unknown.
func (b setback) isOnlyUnanswered() bool {
	return slices.Equal(b.worseIn, []string{unansweredMeasure})
}

// findSetbacks judges each time in which the candidate served alone. pairs counts the pairs of the service.
func findSetbacks(s steps, labels []Served, end time.Time, pairs int) (setbacks []setback) {
	solo := slices.DeleteFunc(findRuns(labels), func(r run) bool { return r.served != OnlyCandidate })
	for _, r := range solo {
		setbacks = append(setbacks, judgeSolo(s, r, end, newRigor(pairs*len(solo), true)))
	}
	// The requests after the baseline's last one count even if they are too few to show a promotion.
	if _, last := s.span(ofBaseline); last < len(s) && labels[len(s)-1] != OnlyCandidate {
		b := judgeSolo(s, run{OnlyCandidate, last, len(s)}, end, newRigor(pairs, true))
		if b.hasWorseRates() {
			setbacks = append(setbacks, b)
		}
	}
	return slices.DeleteFunc(setbacks, func(b setback) bool { return len(b.worseIn) == 0 })
}

// judgeSolo compares a run of the candidate with the baseline's preceding requests, or else with its next ones.
func judgeSolo(s steps, r run, end time.Time, level rigor) setback {
	earlier, alone, later := s[:r.start], s[r.start:r.end], s[r.end:]
	requests := alone.count(ofCandidate)
	b := setback{run: r, reference: earlier.last(max(requests, minReference), ofBaseline)}
	if b.reference.count(ofBaseline) == 0 {
		b.reference = later.first(max(requests, minReference), ofBaseline)
	}
	b.measures, b.worseIn = compareAlone(b.reference.sum(baselineSide), alone, end, level)

	// If the baseline was as bad just before or after, the trouble is probably not the candidate's.
	for _, beside := range []steps{earlier.last(requests, (*step).logged), later.first(requests, (*step).logged)} {
		if len(b.worseIn) > 0 && beside.count(ofBaseline) > 0 {
			_, stillWorse := compareAlone(beside.sum(baselineSide), alone, end, untested)
			b.worseIn = slices.DeleteFunc(b.worseIn, func(name string) bool { return !slices.Contains(stillWorse, name) })
		}
	}
	return b
}

// judgeLatest compares the latest requests of a candidate whose split has ended with the baseline's during the split.
// An outage around a promotion explains the failures at that time, but not those that continue. And a promotion that
// was rolled back within a step or two forms no solo phase.
func judgeLatest(s steps, labels []Served, baseline *sample, end time.Time, pairs int) setback {
	var requests int
	if promoted := sincePromotion(s, labels); len(promoted) > 0 {
		requests = (promoted.count(ofCandidate) + 1) / 2
	} else if labels[len(s)-1] == OnlyBaseline {
		requests = minReference / 2
	}
	_, last := s.span(ofCandidate)
	latest := s[:last].last(requests, ofCandidate)
	b := setback{run: run{OnlyCandidate, last - len(latest), last}}
	b.measures, b.worseIn = compareAlone(baseline, latest, end, newRigor(pairs, true))
	return b
}

// sincePromotion returns the steps since the candidate got all traffic, or none if the baseline serves.
func sincePromotion(s steps, labels []Served) steps {
	baselineStops := len(s) - len(s.last(minServedRequests, ofBaseline))
	if i := slices.Index(labels[baselineStops:], OnlyCandidate); i >= 0 {
		return s[baselineStops+i:]
	}
	return nil
}

// compareAlone returns the measures of the candidate's requests in some steps, and the names of the worse ones.
func compareAlone(baseline *sample, alone steps, end time.Time, level rigor) (results []Measure, worseIn []string) {
	candidate := alone.sum(candidateSide)
	_, results = evaluate(samples{baseline, candidate}, samples{baseline, candidate}, level)
	for _, m := range results {
		if m.Verdict == Worse {
			worseIn = append(worseIn, m.Name)
		}
	}
	// A candidate that has only become slower has more requests in flight, but they do not hang.
	if p99 := candidate.durations.histogram.Quantile(0.99); p99 > 0 && candidate.unanswered.weight > 0 {
		candidate = alone.before(end.Add(-time.Duration(p99)*time.Millisecond - time.Second)).sum(candidateSide)
	}
	mayHang := candidate.unanswered.weight > 0 && !slices.Contains(worseIn, failureMeasure)
	if mayHang && evaluateIfAllFail(baseline, candidate, level) == Worse {
		worseIn = append(worseIn, unansweredMeasure)
	}
	return results, worseIn
}
