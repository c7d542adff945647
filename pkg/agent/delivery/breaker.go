/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import "time"

const (
	initialConcurrency = 8
	maxConcurrency     = 64
	// rampUpInterval is the minimum time between two increments of the concurrency limit.
	rampUpInterval = 100 * time.Millisecond
	// stallTimeout is the time after the latest attempt at which another may start despite the concurrency limit.
	// This detects that a hanging destination has recovered before the stalled attempts time out.
	stallTimeout = 10 * time.Second

	minFailuresToTrip = 3
	initialCooldown   = 200 * time.Millisecond
	maxCooldown       = 10 * time.Second
	// maxCooldownDoublings prevents an overflow during a long outage.
	maxCooldownDoublings = 10
)

// circuitBreaker limits the concurrent attempts to one destination, and stops them during an outage.
//
// It trips when the number of consecutive retryable failures reaches both the concurrency limit and
// minFailuresToTrip, or when a response has a Retry-After header. It then allows no attempt during a cooldown, and
// afterwards one probe at a time. Each failed probe doubles the cooldown. A probe that is delivered or rejected closes
// the breaker. The concurrency limit then grows by one per rampUpInterval, so that a Broker that has just recovered
// is not overloaded.
//
// Call reset before the first use.
type circuitBreaker struct {
	concurrencyLimit int
	inFlightCount    int
	lastAttemptAt    time.Time
	lastRampUpAt     time.Time

	consecutiveFailures int
	// consecutiveTrips is the number of cooldowns since the breaker was last closed.
	consecutiveTrips int
	// trippedAt is the time of the first of these trips.
	trippedAt     time.Time
	cooldownUntil time.Time

	// generation increases with each trip and reset. Results of attempts from earlier generations are ignored.
	generation int
}

// reset returns the breaker to its initial state, for a new destination.
func (b *circuitBreaker) reset() {
	*b = circuitBreaker{concurrencyLimit: initialConcurrency, generation: b.generation + 1}
}

// isTripped reports whether the destination is considered down.
func (b *circuitBreaker) isTripped() bool {
	return b.consecutiveTrips > 0
}

// allowsAttempt reports whether an attempt may start now.
func (b *circuitBreaker) allowsAttempt(now time.Time) bool {
	if now.Before(b.cooldownUntil) {
		return false
	}
	return b.inFlightCount < b.concurrencyLimit || now.Sub(b.lastAttemptAt) >= stallTimeout
}

// recordAttempt records the start of an attempt, and returns the generation to pass to recordResult.
func (b *circuitBreaker) recordAttempt(now time.Time) (generation int) {
	b.inFlightCount++
	b.lastAttemptAt = now
	return b.generation
}

// recordResult records the end of an attempt. jitter is a random number in [0, 1).
func (b *circuitBreaker) recordResult(now time.Time, generation int, result sendResult, jitter float64) {
	if generation != b.generation {
		return
	}
	wasAtLimit := b.inFlightCount >= b.concurrencyLimit
	b.inFlightCount--

	// A permanent failure also shows that the destination is up.
	if result.outcome() != outcomeRetryable {
		b.recordSuccess(now, wasAtLimit)
		return
	}

	b.consecutiveFailures++
	hasTooManyFailures := b.consecutiveFailures >= max(b.concurrencyLimit, minFailuresToTrip)
	if hasTooManyFailures || b.isTripped() || result.retryAfter != 0 {
		b.trip(now, result.retryAfter, jitter)
	}
}

// recordInconclusive records the end of an attempt that says nothing about the destination's health.
func (b *circuitBreaker) recordInconclusive(generation int) {
	if generation == b.generation {
		b.inFlightCount--
	}
}

func (b *circuitBreaker) recordSuccess(now time.Time, wasAtLimit bool) {
	b.consecutiveFailures = 0
	b.consecutiveTrips = 0

	// Keep one slot free, so that stalled attempts do not block the others.
	b.concurrencyLimit = max(b.concurrencyLimit, b.inFlightCount+1)

	canRampUp := b.concurrencyLimit < maxConcurrency && now.Sub(b.lastRampUpAt) >= rampUpInterval
	if wasAtLimit && canRampUp {
		b.concurrencyLimit++
		b.lastRampUpAt = now
	}
}

// trip starts a cooldown of at least retryAfter.
func (b *circuitBreaker) trip(now time.Time, retryAfter time.Duration, jitter float64) {
	if !b.isTripped() {
		b.trippedAt = now
	}

	cooldown := min(initialCooldown<<min(b.consecutiveTrips, maxCooldownDoublings), maxCooldown)
	// Wait between 50% and 100% of the cooldown.
	cooldown = time.Duration((1 + jitter) / 2 * float64(cooldown))

	*b = circuitBreaker{
		concurrencyLimit: 1,
		consecutiveTrips: b.consecutiveTrips + 1,
		trippedAt:        b.trippedAt,
		cooldownUntil:    now.Add(max(cooldown, retryAfter)),
		generation:       b.generation + 1,
	}
}
