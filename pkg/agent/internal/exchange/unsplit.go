/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange

// recordUnsplit counts a connection whose messages are not logged one by one. Call it once for each connection and
// event.Unsplit* reason, whether or not the connection has events. Call onClose once the connection has closed.
func (r *Recorder) recordUnsplit(reason string) (onClose func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.unsplitCounts[reason]++
	r.openUnsplit++
	r.hadUnsplit = true
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.openUnsplit--
	}
}
