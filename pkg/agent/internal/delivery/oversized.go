/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"time"

	"github.com/sidenote-dev/sidenote/pkg/internal/retry"
)

const (
	// minLargeBytes is the size of the data from which a 5xx status may mean that an event is too large.
	minLargeBytes = 16 << 10
	// maxSizeFailures is the number of consecutive 5xx responses after which a large event can count as too large.
	maxSizeFailures = 5
	// sizeBackoffDelay is the first retry delay for an event that may be too large. It is short to free memory soon.
	sizeBackoffDelay = 50 * time.Millisecond
)

// mayBeOversized reports whether an event may have failed because of its size. Knative's Kafka Broker answers 503 both
// to an event that is too large and during an outage. So a 5xx status for an event that is larger than any delivered
// one does not count against the destination, and cannot open its circuit breaker.
func (q *queue) mayBeOversized(e *entry, result sendResult) bool {
	isLargestSoFar := e.dataBytes() >= minLargeBytes && e.dataBytes() > q.breaker.maxDeliveredBytes
	return result.isServerError() && isLargestSoFar && !q.breaker.isTripped()
}

// scheduleSizeRetry requeues an event that may be oversized, without using up one of its retries. It returns false
// instead once the event counts as too large: it keeps failing, also in structured mode, while the destination accepts
// other events.
func (q *queue) scheduleSizeRetry(now time.Time, e *entry) bool {
	e.sizeFailures++

	isDestinationUp := e.isOvertaken() && q.breaker.consecutiveFailures == 0
	if e.sizeFailures >= maxSizeFailures && isDestinationUp && !e.awaitsFallback() {
		e.sizeFailures = 0
		return false
	}
	e.notBefore = now.Add(retry.Backoff(sizeBackoffDelay, maxCooldown, e.sizeFailures))
	q.requeue(e)
	return true
}
