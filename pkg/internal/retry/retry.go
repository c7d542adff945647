/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package retry computes how long to wait before another attempt. Only [Sleep] uses the real clock.
package retry

import (
	"context"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// Backoff returns the delay after a number of consecutive failures, which is at least 1. The delay starts at first, and
// doubles with each further failure up to limit.
func Backoff(first, limit time.Duration, failures int) time.Duration {
	const maxExponent = 63
	factor := math.Exp2(float64(min(failures-1, maxExponent)))
	return time.Duration(min(float64(first)*factor, float64(limit)))
}

// ParseAfter returns the delay that a Retry-After header asks for (RFC 9110, section 10.2.3), between 0 and limit. The
// value is a date or a number of seconds, which may have a fraction. An invalid value gives 0.
func ParseAfter(value string, now time.Time, limit time.Duration) time.Duration {
	if date, err := http.ParseTime(value); err == nil {
		return min(max(date.Sub(now), 0), limit)
	}
	// ParseFloat returns 0 for bad syntax, and an infinity for a number that is out of range.
	seconds, _ := strconv.ParseFloat(strings.TrimSpace(value), 64)
	switch {
	case seconds >= limit.Seconds():
		return limit
	case seconds > 0:
		return time.Duration(seconds * float64(time.Second))
	default:
		return 0
	}
}

// Sleep waits for a duration, and returns the context's error if it is done.
func Sleep(ctx context.Context, duration time.Duration) error {
	if duration > 0 {
		select {
		case <-time.After(duration):
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}
