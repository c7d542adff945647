/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"time"

	"github.com/sidenote-dev/sidenote/pkg/internal/retry"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

const (
	// These defaults match Knative Eventing's defaults for a Broker.
	defaultMaxRetries   = 10
	defaultBackoffDelay = 200 * time.Millisecond

	maxBackoff = 10 * time.Minute

	// noMaxAge lets events wait indefinitely for a destination that is down.
	noMaxAge time.Duration = 0
	// maxAgeFloor is the lowest maximum age. It exceeds maxCooldown, so the destination is probed before events expire.
	maxAgeFloor = 20 * time.Second
)

// retryPolicy determines how often and when an event is retried.
type retryPolicy struct {
	// maxRetries is the number of attempts after the first.
	maxRetries int
	// countAllFailures counts every failure toward maxRetries. Otherwise a failure counts only if the destination has
	// accepted another event since the event's previous failure, so that an outage does not use up its retries.
	countAllFailures bool

	// isLinear selects linear instead of exponential backoff.
	isLinear     bool
	backoffDelay time.Duration

	// maxAge is how long an event waits for a destination that is down, or noMaxAge.
	maxAge time.Duration
}

func newRetryPolicy(delivery agentconfig.Delivery) retryPolicy {
	policy := retryPolicy{
		maxRetries:   defaultMaxRetries,
		isLinear:     delivery.BackoffPolicy == agentconfig.BackoffLinear,
		backoffDelay: defaultBackoffDelay,
		maxAge:       noMaxAge,
	}
	if delivery.BackoffDelay != nil {
		policy.backoffDelay = *delivery.BackoffDelay
	}
	if delivery.Retry == nil {
		return policy
	}

	policy.maxRetries = *delivery.Retry
	policy.countAllFailures = true
	if delivery.DeadLetterSink != nil {
		// During an outage, the circuit breaker blocks most attempts. Dead-letter an event after the time that its
		// retries would have taken.
		policy.maxAge = max(policy.totalBackoff(), maxAgeFloor)
	}
	return policy
}

// backoff returns the delay after the given number of failures, which is at least 1.
func (p retryPolicy) backoff(failureCount int) time.Duration {
	if p.isLinear {
		return time.Duration(min(float64(p.backoffDelay)*float64(failureCount), float64(maxBackoff)))
	}
	return retry.Backoff(p.backoffDelay, maxBackoff, failureCount)
}

// totalBackoff returns the sum of the delays before all retries. It stops adding once the sum reaches maxBackoff.
func (p retryPolicy) totalBackoff() time.Duration {
	var total time.Duration
	for failureCount := 1; failureCount <= p.maxRetries && total < maxBackoff; failureCount++ {
		total += p.backoff(failureCount)
	}
	return total
}
