/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package retry_test

import (
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/internal/retry"
)

func TestBackoff(t *testing.T) {
	for failures, want := range map[int]time.Duration{
		1:    5 * time.Second,
		2:    10 * time.Second,
		4:    40 * time.Second,
		5:    time.Minute,
		5000: time.Minute,
	} {
		if got := retry.Backoff(5*time.Second, time.Minute, failures); got != want {
			t.Errorf("%d failures: got %s, want %s", failures, got, want)
		}
	}
}

func TestParseAfter(t *testing.T) {
	const limit = time.Minute
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for value, want := range map[string]time.Duration{
		" 5 ":                           5 * time.Second,
		"1.5":                           1500 * time.Millisecond,
		"0":                             0,
		"-1":                            0,
		"NaN":                           0,
		"soon":                          0,
		"":                              0,
		"100000":                        limit,
		strings.Repeat("9", 400):        limit,
		"Thu, 01 Jan 2026 00:00:07 GMT": 7 * time.Second,
		"Thu, 01 Jan 1970 00:00:00 GMT": 0,
		"Fri, 31 Dec 9999 23:59:59 GMT": limit,
	} {
		if got := retry.ParseAfter(value, now, limit); got != want {
			t.Errorf("Retry-After %q: got %s, want %s", value, got, want)
		}
	}
}
