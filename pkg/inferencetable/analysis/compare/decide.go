/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package compare

import (
	"cmp"
	"math"
	"slices"
	"time"
)

const (
	// minSharedIntervals is how many intervals a pass needs. Pods that drain after a switch do not give as many.
	minSharedIntervals = 10
	// minServedRequests is how many requests show that a Revision serves. Fewer may have come through its tag.
	minServedRequests = 10
	// minMissedRequests is how many requests a candidate must have been expected to get, before it can be silent.
	minMissedRequests = 20
	// minSilence is the shortest time in which a candidate can be silent. A shorter gap may be a delivery delay.
	minSilence = 10 * time.Second
	// minLoneSilence replaces minSilence if no other side shows that events still arrive.
	minLoneSilence = time.Minute
)

// decision is what a timeline shows about a pair.
type decision struct {
	verdict  Verdict
	measures []Measure
	phases   []Phase
	// compared holds the steps that the measures cover for each side. isSequential is true if those are different times.
	compared     [2]steps
	isSequential bool

	// intervals counts the shared intervals. hasOutage is true if others were left out because of an outage.
	intervals int
	hasOutage bool
	// isAllOutage is true if every shared interval was left out. More requests would not help while the outage lasts.
	isAllOutage bool
	// setback is the most serious one, or nil.
	setback *setback
	// silence describes a candidate that has stopped while others went on, or is nil.
	silence *silence
	// isQuiet is true if the candidate stopped after its promotion. Its clients may be idle, or its pods gone.
	isQuiet bool
	// needsSplit is true if the candidate has all traffic. Otherwise moreRequests estimates how many more logged requests
	// it needs for a verdict. It is 0 if it has a verdict, or if more of the same would not give one.
	needsSplit   bool
	moreRequests int
}

// silence counts the latest logged requests of a service. A sidecar cannot log the requests that fail in front of its
// pod, so a Revision whose pods are gone shows no failures, only silence.
type silence struct {
	own, all int
}

// decide compares the sides of a timeline. pairs counts the pairs of the service.
func decide(t timeline, pairs int) decision {
	s := slices.DeleteFunc(slices.Clone(t.steps), func(s *step) bool { return s.logged() == 0 })
	labels, share := labelSteps(s)
	if s.served() != Both {
		d := decision{phases: newPhases(s, labels, nil), compared: [2]steps{s, s}}
		d.verdict, d.measures = evaluate(s.sums(), samples{{}, {}}, untested)
		return d
	}

	d, shared := compareSplit(s, labels, pairs)
	isProven := d.verdict == NoDifference || d.verdict == Better
	isPromoted := len(sincePromotion(s, labels)) > 0
	setbacks := findSetbacks(s, labels, t.end, pairs)
	d.silence = findSilence(slices.Concat(t.steps, t.young), share)
	if isProven && d.silence == nil && !slices.ContainsFunc(setbacks, setback.hasWorseRates) {
		if b := judgeLatest(s, labels, shared[baselineSide], t.end, pairs); b.hasWorseRates() {
			setbacks = append(setbacks, b)
		}
	}
	d.phases, d.setback = newPhases(s, labels, setbacks), mostSerious(setbacks, isProven)
	d.isQuiet = isPromoted && d.silence == nil && hasFallenQuiet(s, t.settled)

	hasServed := s.count(ofCandidate) >= minServedRequests
	switch {
	case d.verdict == Worse:
	case d.setback != nil && !isProven && !d.setback.isOnlyUnanswered():
		d.verdict, d.isSequential = Worse, true
		d.compared, d.measures = [2]steps{d.setback.reference, s[d.setback.start:d.setback.end]}, d.setback.measures
		for i, m := range d.measures {
			if m.Verdict == Worse && !slices.Contains(d.setback.worseIn, m.Name) {
				d.measures[i].Verdict = "" // The baseline was as bad just before or after.
			}
		}
	case d.setback != nil && d.setback.hasWorseRates():
		d.verdict = WorseAlone
	case d.silence != nil && hasServed:
		d.verdict = Silent
	case isProven:
	case isPromoted && hasServed:
		d.needsSplit = true
	case !d.isAllOutage:
		d.moreRequests = estimateMoreRequests(shared, d.intervals, pairs)
	}
	return d
}

// compareSplit compares the sides within the intervals in which they shared the traffic. It also returns their
// standardized samples.
func compareSplit(s steps, labels []Served, pairs int) (d decision, shared samples) {
	start, end := s.span(ofCandidate)
	_, baselineEnd := s.span(ofBaseline)
	var split steps
	for i := start; i < min(end, baselineEnd); i++ {
		// A step next to a solo phase may straddle the change of the traffic.
		if !slices.ContainsFunc(labels[max(i-1, 0):min(i+2, len(s))], func(served Served) bool { return served != Both }) {
			split = append(split, s[i])
		}
	}
	mixed := split.mixedIntervals()
	// An interval in which everything failed says nothing about either side, and would only dilute the others.
	intervals := slices.DeleteFunc(slices.Clone(mixed), func(interval steps) bool {
		return interval.count(func(s *step) int {
			return s.logged() - s.sides[baselineSide].totals.LoggedFailures - s.sides[candidateSide].totals.LoggedFailures
		}) == 0
	})
	d.intervals, d.hasOutage = len(intervals), len(intervals) < len(mixed)
	intervals = widenForSampling(intervals)
	shared = standardize(intervals)

	shown := s
	if len(mixed) > 0 {
		shown = s[slices.Index(s, split[0]) : slices.Index(s, split[len(split)-1])+1]
	} else {
		d.isSequential = slices.Contains(labels, OnlyCandidate) && s.count(ofCandidate) >= minServedRequests
	}
	d.compared = [2]steps{shown, shown}
	d.verdict, d.measures = evaluate(shown.sums(), shared, shared.rigor(pairs))
	// A partial outage raises the rates of both sides, and the tolerances with them. The comparison without it can only
	// make the verdict more serious, because the omitted failures may be the candidate's own.
	if calm := withoutOutages(intervals, s[:start]); len(calm) < len(intervals) {
		judged := standardize(calm)
		verdict, measures := evaluate(shown.sums(), judged, judged.rigor(pairs))
		if verdict != Better && comparePrecedence(verdict, d.verdict) < 0 {
			d.verdict, d.measures, d.hasOutage, shared = verdict, measures, true, judged
			d.isAllOutage = len(calm) == 0
		} else if d.verdict != TooFewRequests && hasLongOutage(intervals, calm) {
			shared = judged // The outage must not excuse the failures of a promoted candidate either.
		}
	}
	if d.verdict != Worse && d.intervals < minSharedIntervals {
		d.verdict = TooFewRequests
	}
	return d, shared
}

func (s samples) rigor(pairs int) rigor {
	return newRigor(pairs, min(s[baselineSide].totals.Logged, s[candidateSide].totals.Logged) < plannedRequests)
}

// mostSerious returns the setback that decides the verdict, or nil.
func mostSerious(setbacks []setback, isProven bool) *setback {
	rank := func(b setback) int {
		switch {
		case b.isOnlyUnanswered() && !isProven:
			return 0
		case b.hasWorseRates():
			return 2
		default:
			return 1
		}
	}
	if len(setbacks) == 0 {
		return nil
	}
	return new(slices.MaxFunc(setbacks, func(a, b setback) int {
		return cmp.Or(rank(a)-rank(b), (a.end-a.start)-(b.end-b.start))
	}))
}

// findSilence detects that the candidate has less than an eighth of its share of the latest requests, or returns nil.
// It ignores sampling weights, so that the gaps of sampling do not look like silence.
func findSilence(all steps, share float64) *silence {
	start, end := all.span(ofCandidate)
	share *= float64(all[start:end].count((*step).logged)) / float64(all[start:end].count(ofAll))
	// If the share has grown, the latest one shows a silence sooner. The very last requests may have come through a tag.
	for _, skipped := range []int{0, minServedRequests / 2} {
		final := all[:end-len(all[:end].last(skipped, ofCandidate))].last(minMissedRequests, ofCandidate)
		if final.count(ofCandidate) >= minMissedRequests {
			share = max(share, float64(final.count(ofCandidate))/float64(final.count(ofAll)))
		}
	}

	recent := all[len(all.before(all[len(all)-1].since.Add(-minSilence))):]
	// In twice as many requests, a few that came through the candidate's tag hide nothing.
	for _, expected := range []float64{minMissedRequests, 2 * minMissedRequests} {
		recent = all.last(max(int(math.Ceil(expected/share)), recent.count(ofAll)), ofAll)
		if own, total := recent.count(ofCandidate), recent.count(ofAll); float64(own) < float64(total)*share/8 {
			return &silence{own, total}
		}
	}
	return nil
}

// hasFallenQuiet reports whether a candidate that served alone has since missed [minMissedRequests] at its own rate.
func hasFallenQuiet(s steps, settled time.Time) bool {
	start, end := s.span(ofCandidate)
	period := s[start:end].period()
	meanGap := period.Until.Sub(period.Since) / time.Duration(s.count(ofCandidate))
	return settled.Sub(period.Until) >= max(minLoneSilence, minMissedRequests*meanGap)
}

// estimateMoreRequests returns how many more logged requests the candidate needs for a verdict if both sides go on as
// they have, or 0 if no realistic number would do.
func estimateMoreRequests(shared samples, intervals, pairs int) int {
	const growth, maxRequests, roundTo = 1.2, 2e6, 50

	logged := float64(shared[candidateSide].totals.Logged)
	if intervals == 0 {
		return plannedRequests
	}
	total := logged + float64(shared[baselineSide].totals.Logged)
	for factor := max(growth, minSharedIntervals/float64(intervals)); factor*total < maxRequests; factor *= growth {
		more := samples{shared[baselineSide].repeated(factor), shared[candidateSide].repeated(factor)}
		if verdict, _ := evaluate(more, more, more.rigor(pairs)); verdict != TooFewRequests {
			return roundTo * int(math.Ceil((factor-1)*logged/roundTo))
		}
	}
	return 0
}
