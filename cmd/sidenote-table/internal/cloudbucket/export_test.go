/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cloudbucket

import "time"

// SetClock replaces time.Now.
func (b *Bucket) SetClock(now func() time.Time) {
	b.now = now
}
