/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange

import (
	"maps"
)

// OmittedCounts returns the number of events whose body was omitted, keyed by the value of their "omitted" attribute.
func (r *Recorder) OmittedCounts() map[string]uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.omittedCounts)
}

// UnsplitCounts returns the number of connections whose messages were not logged one by one, keyed by the
// event.Unsplit* reason. A gRPC call counts as a connection.
func (r *Recorder) UnsplitCounts() map[string]uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.unsplitCounts)
}

// TakeUnsplit reports whether a connection whose messages are not logged one by one was open since the previous call.
func (r *Recorder) TakeUnsplit() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	hadUnsplit := r.hadUnsplit
	r.hadUnsplit = r.openUnsplit > 0
	return hadUnsplit
}

// OmittedAttributes returns the number of attributes that events have listed in omittedattributes.
func (r *Recorder) OmittedAttributes() uint64 {
	return r.omittedAttributes.Load()
}

// KeptExchanges returns the number of unsampled exchanges that a condition of sampling.always has kept.
func (r *Recorder) KeptExchanges() uint64 {
	return r.keptExchanges.Load()
}

func (r *Recorder) recordExchangeFiltered(reason string) {
	r.sender.RecordFiltered(reason)
	r.sender.RecordFiltered(reason)
}

func (r *Recorder) recordOmitted(reason string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.omittedCounts[reason]++
}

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
