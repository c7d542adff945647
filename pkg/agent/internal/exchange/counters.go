/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange

import (
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
)

// OmittedCounts returns the number of events whose body was omitted, keyed by the value of their "omitted" attribute.
func (r *Recorder) OmittedCounts() map[string]uint64 {
	return r.worker.omittedCounts()
}

// UnsplitCounts returns the number of connections whose messages were not logged one by one, keyed by the
// event.Unsplit* reason. A gRPC call counts as a connection.
func (r *Recorder) UnsplitCounts() map[string]uint64 {
	return r.unsplit.counts()
}

// TakeUnsplit reports whether a connection whose messages are not logged one by one was open since the previous call.
func (r *Recorder) TakeUnsplit() bool {
	return r.unsplit.takeHadOpen()
}

// OmittedAttributes returns the number of attributes that events have listed in omittedattributes.
func (r *Recorder) OmittedAttributes() uint64 {
	return r.worker.omittedAttributes.Load()
}

// KeptExchanges returns the number of unsampled exchanges that a condition of sampling.always has kept.
func (r *Recorder) KeptExchanges() uint64 {
	return r.worker.keptExchanges.Load()
}

// InFlight returns the number of exchanges that are being recorded, and of connections that are being watched.
func (r *Recorder) InFlight() int {
	return r.registry.count()
}

// Unbuilt describes the events that have yet to be built and redacted. The Sender does not know of them.
type Unbuilt struct {
	Events    int
	OldestAge time.Duration
	// Cause is the event.Backlog* cause that they wait for.
	Cause string
	// PausedFor is the age of the pause if Cause is event.BacklogSettings.
	PausedFor time.Duration
}

// Unbuilt returns a snapshot of the events that have yet to be built.
func (r *Recorder) Unbuilt() Unbuilt {
	unbuilt := Unbuilt{Cause: r.configs.buildCause()}
	unbuilt.Events, unbuilt.OldestAge = r.queue.unbuilt()
	if p := r.configs.pause.Load(); p != nil {
		unbuilt.Cause, unbuilt.PausedFor = event.BacklogSettings, time.Since(p.startedAt)
	}
	return unbuilt
}

// IsShedding reports whether the backlog is so large that new exchanges may be shed.
func (r *Recorder) IsShedding() bool {
	return r.shedder.backlog() > memory.FullBacklog
}

// OverloadCause returns the event.Backlog* cause that most of a full buffer waits for.
func (r *Recorder) OverloadCause() string {
	return r.shedder.overloadCause()
}

// ShedEvents returns the number of events that were shed, and the OverloadCause at the time of the last one.
func (r *Recorder) ShedEvents() (count uint64, lastCause string) {
	return r.shedder.counts()
}

// MissingRequests returns how many shed requests no logged exchange represents so far, by UTC date. It covers the day
// of the latest exchange and the day before. A count falls when an exchange takes over a weight.
func (r *Recorder) MissingRequests() map[string]int {
	return r.shedder.weights.missingByDate()
}
