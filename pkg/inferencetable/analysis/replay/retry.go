/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/internal/retry"
)

const (
	// DefaultMaxRetryWait is the default of Options.MaxRetryWait. Most rate limits are per minute.
	DefaultMaxRetryWait = time.Minute

	// firstBackoff is the minimum wait before the first retry. It doubles with each retry.
	firstBackoff = time.Second
	// maxRetryAfter keeps the delay that a server asks for from overflowing.
	maxRetryAfter = 365 * 24 * time.Hour
	// maxFutileWaits is how many consecutive requests may wait and still fail. Later requests skip the wait until one is
	// accepted. Otherwise an exhausted quota would delay every request by the full wait.
	maxFutileWaits = 3
)

// Refusal is a response that asks for the request to be sent again later. It contains no payload.
type Refusal struct {
	// Host is the host and port of the endpoint that refused.
	Host   string
	Status int
	// Delay is the wait before the next attempt.
	Delay time.Duration
	// GiveUpReason is a phrase that says why the request is not retried. It is empty if a retry follows.
	GiveUpReason string
}

// String returns a sentence for the user.
func (r Refusal) String() string {
	response := fmt.Sprintf("%s responded with %d %s.", r.Host, r.Status, http.StatusText(r.Status))
	if r.GiveUpReason != "" {
		return fmt.Sprintf("%s Not retrying: %s.", response, r.GiveUpReason)
	}
	return fmt.Sprintf("%s Retrying in %v.", response, r.Delay.Round(time.Second))
}

// retryPolicy decides whether the requests to one endpoint wait for a retry. It is safe for concurrent use.
type retryPolicy struct {
	maxWait time.Duration
	// futileWaits counts the requests that gave up after a wait since the server last accepted one.
	futileWaits atomic.Int64
}

// giveUpReason returns why a throttled request should not wait for another delay, or "" if it should.
func (p *retryPolicy) giveUpReason(delay, waited, timeLeft time.Duration) string {
	var reason string
	switch {
	case p.maxWait <= 0:
		reason = "retries are disabled"
	case p.futileWaits.Load() >= maxFutileWaits:
		reason = fmt.Sprintf("%d requests in a row have waited in vain", maxFutileWaits)
	case waited+delay > p.maxWait:
		reason = fmt.Sprintf("waiting for %v would exceed the limit of %v per request", delay.Round(time.Second), p.maxWait)
	case delay > timeLeft:
		reason = fmt.Sprintf("waiting for %v would exceed the timeout", delay.Round(time.Second))
	}
	if reason != "" && waited > 0 {
		p.futileWaits.Add(1)
	}
	return reason
}

// noteAccepted re-enables waiting after a response that was not throttled.
func (p *retryPolicy) noteAccepted() {
	p.futileWaits.Store(0)
}

// retryDelay reports whether a response asks for a retry: any 429, and a 503 with Retry-After. The delay is at least
// backoff.
func retryDelay(status int, header http.Header, backoff time.Duration, now time.Time) (time.Duration, bool) {
	retryAfter := header.Get("Retry-After")
	isThrottled := status == http.StatusTooManyRequests
	isTemporary := status == http.StatusServiceUnavailable && retryAfter != ""
	if !isThrottled && !isTemporary {
		return 0, false
	}
	return max(retry.ParseAfter(retryAfter, now, maxRetryAfter), backoff), true
}
