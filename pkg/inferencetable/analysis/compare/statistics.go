/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package compare

import (
	"cmp"
	"math"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	// A change counts only if it exceeds 10 % of the compared value, however statistically significant it is. A share,
	// such as the failure rate, must change by 10 % of min(share, 1-share), plus 0.1 percentage points.
	minRelativeChange, minShareChange = 0.1, 0.001
	// The verdict "no difference" requires ruling out regressions of these sizes: 35 % more latency, 2 percentage points
	// more failures, 10 points more slow requests, and 10 points more cut-off or empty answers. See toleratedIncrease.
	latencyTolerance, failureTolerance, slowTolerance, cutOffTolerance = 0.35, 0.02, 0.1, 0.1
	// confidenceZ is the z-score for the one-sided 95 % confidence with which the tolerances are tested.
	confidenceZ = 1.645
	// A rollout Job repeats the comparison until it gets a verdict, and each run risks a false alarm. So the significance
	// levels are divided by earlyStrictness while either side has logged fewer than plannedRequests requests.
	plannedRequests, earlyStrictness = 500, 20
	// minDurations is the least sample for which the normal approximation of the rank test is used.
	minDurations = 20
)

// rigor says how much evidence a verdict needs.
type rigor struct {
	// strictness divides each significance level, to limit false alarms from multiple or repeated tests.
	strictness float64
	// minDurations is the least sample in which latencies are compared.
	minDurations float64
}

// untested accepts any difference that is large enough to matter, even if it is not significant.
var untested = rigor{strictness: 1e-9, minDurations: 1}

// newRigor applies Bonferroni's correction, which keeps the false alarm rate from growing with the number of tests.
func newRigor(tests int, isEarly bool) rigor {
	if isEarly {
		tests *= earlyStrictness
	}
	return rigor{float64(tests), minDurations}
}

// count sums the sampling weights of logged requests, and their squares for the effective sample size.
type count struct {
	weight, squaredWeight float64
}

func (c count) plus(other count) count {
	return count{c.weight + other.weight, c.squaredWeight + other.squaredWeight}
}

// weighted multiplies the weight of each request by a factor, which leaves the effective sample size unchanged.
func (c count) weighted(factor float64) count {
	return count{c.weight * factor, c.squaredWeight * factor * factor}
}

// repeated multiplies the number of requests by a factor.
func (c count) repeated(factor float64) count {
	return count{c.weight * factor, c.squaredWeight * factor}
}

// size is Kish's effective sample size. It is the number of logged requests if they all have the same weight.
func (c count) size() float64 {
	if c.weight == 0 {
		return 0
	}
	return max(math.Round(c.weight*c.weight/c.squaredWeight), 1)
}

// unitWeight returns how many real requests one observation stands for: the total sampling weight divided by the
// effective sample size. It falls back to other if c is empty, and to 1 if both are.
func (c count) unitWeight(other count) float64 {
	if c = cmp.Or(c, other); c.weight == 0 {
		return 1
	}
	return c.weight / c.size()
}

// share is a proportion, such as failed versus successful requests.
type share struct {
	bad, good count
}

func (s share) value() float64 {
	return s.bad.weight / (s.bad.weight + s.good.weight)
}

// smoothed estimates the share and its variance with one more request of each kind (Agresti and Caffo, 2000). So a
// few requests without a failure do not prove a rate of zero.
func (s share) smoothed(other share) (value, variance float64) {
	bad, good := s.bad.size()+1, s.good.size()+1
	badWeight, goodWeight := bad*s.bad.unitWeight(other.bad), good*s.good.unitWeight(other.good)
	value = badWeight / (badWeight + goodWeight)
	return value, math.Pow(value*(1-value), 2) * (1/bad + 1/good)
}

// exceeds reports whether s is higher than other, both notably and at the significance level alpha.
func (s share) exceeds(other share, alpha float64) bool {
	reference := other.value()
	isNotable := s.value()-reference > minRelativeChange*min(reference, 1-reference)+minShareChange
	return isNotable && exactTest(s, other) < alpha
}

// exactTest tests whether a has a higher share of bad requests than b, and returns the one-sided mid-p value of
// Fisher's exact test. It counts logged requests. If a and b are sampled differently, their logged shares can differ
// even though their true shares are equal. Fisher's noncentral hypergeometric distribution corrects for that.
func exactTest(a, b share) float64 {
	oddsRatio := a.good.unitWeight(b.good) / b.good.unitWeight(a.good)
	oddsRatio *= b.bad.unitWeight(a.bad) / a.bad.unitWeight(b.bad)
	observed := a.bad.size()
	bad, sizeA, sizeB := observed+b.bad.size(), observed+a.good.size(), b.bad.size()+b.good.size()

	// For each k, compute the unnormalized probability that k of the bad requests fall on side a, from the value for k-1.
	probability, total, tail := 1.0, 0.0, 0.0
	for k := max(0, bad-sizeB); k <= min(bad, sizeA); k++ {
		total += probability
		switch {
		case k == observed:
			tail += probability / 2
		case k > observed:
			tail += probability
		}
		probability *= oddsRatio * (sizeA - k) * (bad - k) / ((k + 1) * (sizeB - bad + k + 1))
		// Rescaling keeps the numbers from overflowing.
		probability, tail, total = probability/total, tail/total, 1
	}
	return tail
}

// toleratedIncrease returns by how much a rate may rise: tolerance, or half of the baseline's rate if that is more.
func toleratedIncrease(baseline, tolerance float64) float64 {
	return max(tolerance, baseline/2)
}

func evaluateShares(baseline, candidate share, alpha, tolerance float64) Verdict {
	before, varianceBefore := baseline.smoothed(candidate)
	after, varianceAfter := candidate.smoothed(baseline)
	maxIncrease := after - before + confidenceZ*math.Sqrt(varianceBefore+varianceAfter)
	switch {
	case baseline == share{} || candidate == share{}:
		return TooFewRequests
	case candidate.exceeds(baseline, alpha):
		return Worse
	case baseline.exceeds(candidate, alpha):
		return Better
	case maxIncrease < toleratedIncrease(baseline.value(), tolerance):
		return NoDifference
	default:
		return TooFewRequests
	}
}

// durations is a sample of latencies in milliseconds. The histogram's counts are proportional to the weights.
type durations struct {
	count
	histogram table.Histogram
}

// histogramTotal returns the sum of the histogram's counts.
func (d durations) histogramTotal() (total float64) {
	for _, bucket := range d.histogram {
		total += float64(bucket.Count)
	}
	return total
}

// rankTest returns the z-score of the Mann-Whitney U test, with the correction for ties. It is positive if a is slower
// than b would be if it took factor times as long.
func rankTest(a, b durations, factor float64) float64 {
	// least returns a histogram's shortest duration times factor. It first adds half a millisecond, because durations are
	// rounded down, and a duration of 0 could not be scaled.
	least := func(h table.Histogram, factor float64) float64 {
		if len(h) == 0 {
			return math.Inf(1)
		}
		return (float64(h[0].Min) + 0.5) * factor
	}
	var u, fasterB, ties float64
	unitA, unitB := a.size()/a.histogramTotal(), b.size()/b.histogramTotal()
	for restA, restB := a.histogram, b.histogram; len(restA)+len(restB) > 0; {
		leastA, leastB := least(restA, 1), least(restB, factor)
		var sizeA, sizeB float64
		if leastA <= leastB {
			sizeA, restA = float64(restA[0].Count)*unitA, restA[1:]
		}
		if leastB <= leastA {
			sizeB, restB = float64(restB[0].Count)*unitB, restB[1:]
		}
		u += sizeA * (fasterB + sizeB/2)
		fasterB += sizeB
		ties += math.Pow(sizeA+sizeB, 3)
	}
	n, pairs := a.size()+b.size(), a.size()*b.size()
	variance := pairs * (n*n*n - ties) / (12 * n * (n - 1))
	if variance <= 0 {
		return 0
	}
	return (u - pairs/2) / math.Sqrt(variance)
}

// exceeds reports whether d is slower than other, both notably and at the significance level alpha.
func (d durations) exceeds(other durations, alpha float64) bool {
	isNotable := rankTest(d, other, 1+minRelativeChange) > 0
	return isNotable && math.Erfc(rankTest(d, other, 1)/math.Sqrt2)/2 < alpha
}

// evaluateLatency compares typical latencies with a rank test. evaluateTail covers the slowest requests.
func evaluateLatency(baseline, candidate durations, alpha float64, r rigor) Verdict {
	switch alpha /= r.strictness; {
	case min(baseline.size(), candidate.size()) < r.minDurations:
		return TooFewRequests
	case candidate.exceeds(baseline, alpha):
		return Worse
	case baseline.exceeds(candidate, alpha):
		return Better
	case rankTest(candidate, baseline, 1+latencyTolerance) < -confidenceZ:
		return NoDifference
	default:
		return TooFewRequests
	}
}

// slowerThan returns the share of the requests that took longer than a limit.
func (d durations) slowerThan(limit int64) share {
	var slow, fast float64
	for _, bucket := range d.histogram {
		if bucket.Min > limit {
			slow += float64(bucket.Count)
		} else {
			fast += float64(bucket.Count)
		}
	}
	return share{bad: d.repeated(slow / (slow + fast)), good: d.repeated(fast / (slow + fast))}
}

// evaluateTail compares the shares of requests above the smaller of both p95s. The rank test misses a slow tail.
func evaluateTail(baseline, candidate durations, r rigor) Verdict {
	if min(baseline.size(), candidate.size()) < r.minDurations {
		return TooFewRequests
	}
	before, after := baseline.histogram.Quantile(0.95), candidate.histogram.Quantile(0.95)
	low, high := min(before, after), max(before, after)
	verdict := evaluateShares(baseline.slowerThan(low), candidate.slowerThan(low), tailAlpha/r.strictness, slowTolerance)
	// Require one extra millisecond of difference, because rounding alone can cause that much.
	isNotable := float64(high) > float64(low)*(1+minRelativeChange)+1
	if !isNotable && verdict != TooFewRequests {
		return NoDifference
	}
	return verdict
}
