/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange

import (
	"sync/atomic"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
)

// Unbuilt describes the events that have yet to be built and redacted. The Sender does not know of them.
type Unbuilt struct {
	Events    int
	OldestAge time.Duration
	// Cause is the event.Backlog* cause that they wait for.
	Cause string
	// PausedFor is the age of the pause if Cause is event.BacklogSettings.
	PausedFor time.Duration
}

// unbuiltCounter counts the jobs from their entry into the queue until their events are handed over. It is safe for
// concurrent use.
type unbuiltCounter struct {
	events, bytes atomic.Int64
	// oldest is when the job at the head of the queue was queued, as the time since epoch, or 0 if there is none.
	oldest atomic.Int64
	epoch  time.Time
}

func (c *unbuiltCounter) now() time.Duration { return max(time.Since(c.epoch), 1) }

func (c *unbuiltCounter) setOldest(queuedAt time.Duration) { c.oldest.Store(int64(queuedAt)) }

func (c *unbuiltCounter) add(events, bytes int64) {
	c.events.Add(events)
	c.bytes.Add(bytes)
}

// Unbuilt returns a snapshot of the events that have yet to be built.
func (r *Recorder) Unbuilt() Unbuilt {
	unbuilt := Unbuilt{Events: int(r.unbuilt.events.Load()), Cause: r.buildCause()}
	if queuedAt := time.Duration(r.unbuilt.oldest.Load()); queuedAt > 0 && unbuilt.Events > 0 {
		unbuilt.OldestAge = r.unbuilt.now() - queuedAt
	}
	if p := r.pause.Load(); p != nil {
		unbuilt.Cause, unbuilt.PausedFor = event.BacklogSettings, time.Since(p.startedAt)
	}
	return unbuilt
}

// buildCause returns the event.Backlog* cause of a long queue of jobs outside a pause.
func (r *Recorder) buildCause() string {
	if r.config.Load().Redact.IsZero() {
		return event.BacklogCPU
	}
	return event.BacklogRedaction
}

// backlog returns the backlog by which exchanges are shed.
func (r *Recorder) backlog() float64 {
	if r.pause.Load().endsWhenFull() {
		return 0 // The pause makes room by itself.
	}
	return r.sender.Backlog()
}

// OverloadCause returns the event.Backlog* cause that most of a full buffer waits for.
func (r *Recorder) OverloadCause() string {
	switch {
	case r.pause.Load() != nil:
		return event.BacklogSettings
	case r.limiter.BacklogShare(r.unbuilt.bytes.Load()) > memory.OverloadCauseBacklog:
		return r.buildCause()
	default:
		return event.BacklogSink
	}
}
