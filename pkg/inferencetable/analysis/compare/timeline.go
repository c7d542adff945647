/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package compare

import (
	"slices"
	"time"
)

// intervalRequests is about how many logged requests an interval has. Intervals of a fixed duration would straddle
// changes of the traffic in a busy service, and have only one side's requests in a quiet one.
const intervalRequests = 20

// minOutageDrop is how far the success rate of an interval must be below the usual one to show an outage.
const minOutageDrop = 0.2

// timeline is all that [decide] knows about a pair.
type timeline struct {
	// steps ends at settled. young has the later requests, which may lack a response, but show who gets traffic.
	steps, young steps
	settled      time.Time
	// end is the time of the comparison, or the end of the query if that is earlier.
	end time.Time
}

// step counts the requests of a short time. until is exclusive.
type step struct {
	since, until time.Time
	sides        [2]sample
	// others counts the logged requests of the service's other Revisions.
	others int
}

// logged counts the logged requests of both sides.
func (s *step) logged() int {
	return s.of(baselineSide) + s.of(candidateSide)
}

func (s *step) of(side int) int {
	return s.sides[side].totals.Logged
}

func ofBaseline(s *step) int  { return s.of(baselineSide) }
func ofCandidate(s *step) int { return s.of(candidateSide) }
func ofAll(s *step) int       { return s.logged() + s.others }

// steps is in the order of time. A time without requests has no step.
type steps []*step

func (s steps) count(requests func(*step) int) (total int) {
	for _, step := range s {
		total += requests(step)
	}
	return total
}

func (s steps) sum(side int) *sample {
	total := &sample{}
	for _, step := range s {
		if step.of(side) > 0 {
			total.merge(&step.sides[side])
		}
	}
	return total
}

func (s steps) sums() samples {
	return samples{s.sum(baselineSide), s.sum(candidateSide)}
}

// first returns the fewest steps at the start that have n requests, or all steps.
func (s steps) first(n int, requests func(*step) int) steps {
	end := 0
	for ; end < len(s) && n > 0; end++ {
		n -= requests(s[end])
	}
	return s[:end]
}

// last returns the fewest steps at the end that have n requests, or all steps.
func (s steps) last(n int, requests func(*step) int) steps {
	start := len(s)
	for ; start > 0 && n > 0; start-- {
		n -= requests(s[start-1])
	}
	return s[start:]
}

// span returns the indexes from the first to the last step that has some of the requests. It is empty without any.
func (s steps) span(requests func(*step) int) (start, end int) {
	if s.count(requests) == 0 {
		return 0, 0
	}
	return len(s.first(1, requests)) - 1, len(s) - len(s.last(1, requests)) + 1
}

// before returns the steps that begin before a time.
func (s steps) before(t time.Time) steps {
	end, _ := slices.BinarySearchFunc(s, t, func(s *step, t time.Time) int { return s.since.Compare(t) })
	return s[:end]
}

func (s steps) period() Period {
	if len(s) == 0 {
		return Period{}
	}
	return Period{Since: s[0].since, Until: s[len(s)-1].until}
}

// mixedIntervals merges the steps into intervals, and returns those in which both sides have requests.
func (s steps) mixedIntervals() (intervals []steps) {
	for surplus := 0; len(s) > 0; {
		interval := s.first(intervalRequests-surplus, (*step).logged)
		if min(interval.count(ofBaseline), interval.count(ofCandidate)) > 0 {
			intervals = append(intervals, interval)
		}
		s, surplus = s[len(interval):], (surplus+interval.count((*step).logged))%intervalRequests
	}
	return intervals
}

// widenForSampling merges intervals if one side is sampled more than the other, until each has [intervalRequests] of
// that side's logged successes. Sampling spares the failures, so an interval that by chance has few of its successes
// would overstate its failure rate. Under equal sampling, that affects both sides alike.
func widenForSampling(intervals []steps) (wide []steps) {
	const minRatio = 1.5

	var successes [2]count
	for _, step := range slices.Concat(intervals...) {
		for side := range successes {
			successes[side] = successes[side].plus(step.sides[side].succeeded)
		}
	}
	for side := range successes {
		own, other := successes[side], successes[1-side]
		if own.unitWeight(other) < minRatio*other.unitWeight(own) {
			continue
		}
		var outages []steps
		missing := 0
		for _, interval := range intervals {
			// An outage stays apart, because the shares may have changed within a merged interval.
			if opposite := interval.sum(1 - side); 2*opposite.succeeded.weight < opposite.requests() {
				outages = append(outages, interval)
				continue
			}
			if missing <= 0 {
				wide, missing = append(wide, nil), intervalRequests
			}
			wide[len(wide)-1] = append(wide[len(wide)-1], interval...)
			missing -= interval.count(func(s *step) int { return int(s.sides[side].succeeded.size()) })
		}
		return append(wide, outages...)
	}
	return intervals
}

// successRate adds up both sides, so that a choice of steps by this rate favors neither. It is 0 without requests.
func (s steps) successRate() float64 {
	var succeeded, requests float64
	for _, step := range s {
		for side := range step.sides {
			succeeded += step.sides[side].succeeded.weight
			requests += step.sides[side].requests()
		}
	}
	return succeeded / max(requests, 1)
}

// withoutOutages returns the intervals in which about as many requests succeeded as usual. earlier has the steps
// before the candidate's first request.
func withoutOutages(intervals []steps, earlier steps) []steps {
	if len(intervals) == 0 {
		return nil
	}
	rates := make([]float64, len(intervals))
	for i, interval := range intervals {
		rates[i] = interval.successRate()
	}
	// The upper quartile is a usual rate even if an outage fills most of the time. Only the time before the split shows
	// an outage that fills all of it.
	usual := slices.Sorted(slices.Values(rates))[3*len(rates)/4]
	if earlier.count(ofBaseline) >= minReference {
		usual = max(usual, earlier.last(plannedRequests, ofBaseline).successRate())
	}
	var calm []steps
	for i, interval := range intervals {
		if usual-rates[i] < minOutageDrop {
			calm = append(calm, interval)
		}
	}
	return calm
}

// hasLongOutage reports whether the calm intervals did much better than all intervals. In a service that often fails,
// chance alone makes some intervals look like an outage, but leaving those out changes the rate by only a few points.
func hasLongOutage(intervals, calm []steps) bool {
	return slices.Concat(calm...).successRate()-slices.Concat(intervals...).successRate() >= minOutageDrop/2
}

// standardize sums up intervals so that both sides have the same weight in each: n0*n1/(n0+n1), after Mantel and
// Haenszel. Whatever happens to both sides in an interval then affects both sums equally.
func standardize(intervals []steps) samples {
	parts := make([]samples, len(intervals))
	for i, interval := range intervals {
		parts[i] = interval.sums()
	}
	result := samples{{}, {}}
	for side, total := range result {
		factor := func(part samples) float64 {
			return part[1-side].requests() / (part[baselineSide].requests() + part[candidateSide].requests())
		}
		// The factors get a mean of 1. Otherwise [count.unitWeight] would lend the baseline's small weight to a candidate
		// that has no failure yet, and so understate what one failure means.
		var weight, weightedFactors float64
		for _, part := range parts {
			weight += part[side].requests() * factor(part)
			weightedFactors += part[side].requests() * factor(part) * factor(part)
		}
		for _, part := range parts {
			var weighted sample
			weighted.merge(part[side])
			weighted.reweight(factor(part) * weight / weightedFactors)
			total.merge(&weighted)
		}
	}
	return result
}
