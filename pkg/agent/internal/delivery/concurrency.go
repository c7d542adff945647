/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"math"
	"time"
)

const (
	initialConcurrency = 8
	// baseConcurrency is the number of concurrent attempts that need no memory reservation.
	baseConcurrency = 64
	// maxConcurrency is the hard limit on concurrent attempts to one destination.
	maxConcurrency = 1024
	// maxEventsPerSecond is more than a sidecar produces. By Little's law, it bounds the concurrency that is useful
	// at a given latency.
	maxEventsPerSecond = 10_000

	// minRoundDuration is the minimum time between two increases of the limit.
	minRoundDuration = 100 * time.Millisecond
	// A measurement round with too few results ends after maxRoundDuration, or after maxRoundLatencies times the
	// latency if that is longer.
	maxRoundDuration  = time.Second
	maxRoundLatencies = 4
	// idleRestartTimeout is the idle time after which the concurrency limit drops back to initialConcurrency.
	idleRestartTimeout = 10 * time.Second

	// toleratedOverloadShare is the share of a round's attempts that may fail without an effect on the limit.
	toleratedOverloadShare = 0.05
	// toleratedLatencyRatio is the multiple of the base latency above which requests are presumably queuing.
	toleratedLatencyRatio = 2
	// slowStartLatencyRatio is the multiple of the base latency up to which the concurrency limit may double.
	slowStartLatencyRatio = 1.25

	// earlySlowStartFactor multiplies the concurrency limit in each round from initialConcurrency to baseConcurrency,
	// where the backlog grows fastest and attempts cost no additional memory.
	earlySlowStartFactor = 4
	slowStartFactor      = 2
	increaseFactor       = 1.25
	decreaseFactor       = 2.0 / 3
	// unchangedLatencyShare is the relative change in latency that is treated as noise after the limit was lowered.
	unchangedLatencyShare = 0.15
)

// concurrencyLimiter adapts the number of concurrent attempts to a destination, as TCP's congestion control adapts its
// window. It decides once per round, which lasts for about one result per concurrent attempt:
//
//   - Overload responses and timeouts reduce the limit in proportion to their share, as in DCTCP (RFC 8257).
//   - A limit that is not reached shrinks to twice what is in use (compare RFC 7661).
//   - Latency above twice the base latency reduces the limit, as in TCP Vegas, until the latency no longer follows.
//     What remains is not caused by queuing, and is the new base.
//   - Otherwise the limit grows: it doubles (slow start), or grows by a quarter near the destination's capacity.
type concurrencyLimiter struct {
	// limit is between 1 and maxLimit.
	limit    int
	maxLimit int

	// wasOverloaded slows the growth of the concurrency limit. It is set after overload responses, and cleared after a
	// measurement round in which the limit was not reached.
	wasOverloaded bool
	// baseLatency is a high estimate of the mean latency without queuing, or 0 before the first round.
	baseLatency time.Duration
	// isDecreasing is true if the previous round reduced the limit because of its latency, which was previousLatency.
	isDecreasing    bool
	previousLatency time.Duration

	round round
}

// round collects the results of the attempts that have started since the last decision.
type round struct {
	startedAt    time.Time
	peakInFlight int

	results   int
	overloads int
	// latencies summarizes the latency of the attempts that were delivered or failed permanently.
	latencies latencySummary
}

// latencySummary accumulates the count, the sum and the sum of squares of latencies in seconds.
type latencySummary struct {
	count        int
	sum          float64
	sumOfSquares float64
}

func (s *latencySummary) add(latency time.Duration) {
	seconds := latency.Seconds()
	s.count++
	s.sum += seconds
	s.sumOfSquares += seconds * seconds
}

// estimate returns the mean, and two standard errors as its margin. The summary must not be empty.
func (s *latencySummary) estimate() (mean, margin time.Duration) {
	count := float64(s.count)
	meanSeconds := s.sum / count
	variance := max(s.sumOfSquares/count-meanSeconds*meanSeconds, 0)
	marginSeconds := 2 * math.Sqrt(variance/count)
	return time.Duration(meanSeconds * float64(time.Second)), time.Duration(marginSeconds * float64(time.Second))
}

func newConcurrencyLimiter(limit, maxLimit int) concurrencyLimiter {
	return concurrencyLimiter{limit: min(limit, maxLimit), maxLimit: maxLimit}
}

// restart lowers the limit after a pause.
func (c *concurrencyLimiter) restart() {
	if c.limit > initialConcurrency {
		*c = newConcurrencyLimiter(initialConcurrency, c.maxLimit)
	}
}

// recordAttempt records the start of an attempt. inFlight includes it.
func (c *concurrencyLimiter) recordAttempt(now time.Time, inFlight int) {
	if c.round.startedAt.IsZero() {
		c.round.startedAt = now
	}
	c.round.peakInFlight = max(c.round.peakInFlight, inFlight)
}

// recordResult records the end of an attempt, and adjusts the limit if that completes a round.
func (c *concurrencyLimiter) recordResult(now, attemptedAt time.Time, result sendResult) {
	r := &c.round
	if attemptedAt.Before(r.startedAt) {
		// Ignore an attempt that started in an earlier round, under the previous limit.
		return
	}

	r.results++
	if result.isOverload() {
		r.overloads++
	}
	if result.outcome() != outcomeRetryable {
		r.latencies.add(now.Sub(attemptedAt))
	}
	isOverdue := now.Sub(r.startedAt) >= max(maxRoundDuration, maxRoundLatencies*now.Sub(attemptedAt))
	if r.results < r.peakInFlight && !isOverdue {
		return
	}

	overloadShare := float64(r.overloads) / float64(r.results)
	switch {
	case overloadShare > toleratedOverloadShare:
		c.adjustToOverload(overloadShare)
	case r.latencies.count > 0 && now.Sub(r.startedAt) >= minRoundDuration:
		c.adjustToLatency(r.latencies.estimate())
	default:
		return
	}
	c.round = round{startedAt: now}
}

// adjustToOverload sets the concurrency limit to limit*(1-share/2) + sqrt(limit), where share is the fraction of
// overload responses. The square root keeps a constant failure rate from driving the limit down to 1. The limit settles
// at 4/share² instead: for example, at 16 if half of all attempts fail.
func (c *concurrencyLimiter) adjustToOverload(share float64) {
	limit := float64(c.limit)
	newLimit := limit*(1-share/2) + math.Sqrt(limit)
	if !c.wasLimitReached() {
		newLimit = min(newLimit, limit)
	}
	c.setLimit(newLimit)
	c.wasOverloaded = true
	c.isDecreasing = false
}

func (c *concurrencyLimiter) adjustToLatency(latency, margin time.Duration) {
	noise := max(margin, time.Duration(unchangedLatencyShare*float64(c.previousLatency)))
	hasBottomedOut := c.isDecreasing && (latency-c.previousLatency).Abs() <= noise
	isNewMinimum := c.round.latencies.count >= initialConcurrency && latency+margin < c.baseLatency
	if hasBottomedOut || isNewMinimum || c.limit <= initialConcurrency {
		c.baseLatency = latency + margin
		c.isDecreasing = c.isDecreasing && !hasBottomedOut && c.limit > initialConcurrency
	}
	c.previousLatency = latency

	limit := float64(c.limit)
	switch {
	case !c.wasLimitReached():
		c.setLimit(min(limit, float64(max(2*c.round.peakInFlight, initialConcurrency))))
		c.wasOverloaded = false
		c.isDecreasing = false
	case c.isDecreasing, latency-margin > toleratedLatencyRatio*c.baseLatency:
		c.setLimit(limit * decreaseFactor)
		c.isDecreasing = true
	default:
		factor := increaseFactor
		if !c.wasOverloaded && float64(latency-margin) <= slowStartLatencyRatio*float64(c.baseLatency) {
			factor = slowStartFactor
			if c.limit >= initialConcurrency && c.limit < baseConcurrency {
				factor = earlySlowStartFactor
			}
		}
		usefulLimit := max(c.baseLatency.Seconds()*maxEventsPerSecond, baseConcurrency)
		c.setLimit(min(math.Ceil(limit*factor), usefulLimit))
	}
}

func (c *concurrencyLimiter) wasLimitReached() bool {
	return c.round.peakInFlight >= c.limit
}

func (c *concurrencyLimiter) setLimit(limit float64) {
	c.limit = min(max(int(math.Round(limit)), 1), c.maxLimit)
}
