/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cloudbucket

import (
	"testing"
	"time"
)

// ShortenFirstAttempt makes a stalled request end soon, until the test ends.
func ShortenFirstAttempt(t *testing.T) {
	original := attemptTimeouts[0]
	attemptTimeouts[0] = 100 * time.Millisecond
	t.Cleanup(func() { attemptTimeouts[0] = original })
}
