/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange

import "github.com/sidenote-dev/sidenote/pkg/agent/event"

// sendUsage sends the usage event of a response's job, if it has one. Both bodies must have been processed.
func (r *Recorder) sendUsage(job *eventJob) {
	reservation := job.usageReservation
	if !job.info.HasUsageEvent {
		reservation.Release()
		return
	}
	if reservation == nil {
		reservation = r.limiter.Reserve(0) // The setting has arrived after the exchange.
	}
	lose := func(reason string) {
		reservation.Release()
		r.sender.RecordLostUsage(reason, 1)
	}
	defer func() {
		if recover() != nil {
			r.panics.Log("recovered from a panic while building a usage event; the event is lost")
			lose(event.LostPanic)
		}
	}()

	switch e := job.builder.Usage(job.info, job.response); {
	case e == nil:
		lose(event.LostPanic) // Nothing else leaves a response unread.
	case !reservation.Resize(job.info.BuiltEventOverhead(e) + int64(cap(e.Data()))):
		lose(event.LostMemory)
	default:
		reservation.MarkUndelivered()
		r.send(e, job, reservation)
	}
}

// loseUsage counts the usage event of an exchange that leaves no job for its response, if config asks for that event.
func (r *Recorder) loseUsage(config *configSnapshot, reason string) {
	switch {
	case config.isEarly:
		r.earlyWithoutUsage.Add(1)
	case config.UsageEvents:
		r.sender.RecordLostUsage(reason, 1)
	}
}

// countEarlyWithoutUsage completes loseUsage for early exchanges. The pause must be over.
func (r *Recorder) countEarlyWithoutUsage() {
	if count := r.earlyWithoutUsage.Swap(0); count > 0 && r.config.Load().UsageEvents {
		r.sender.RecordLostUsage(event.LostSettings, count)
	}
}
