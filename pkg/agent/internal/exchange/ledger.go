/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange

import (
	"cmp"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
)

func (r *Recorder) recordExchangeFiltered(reason string) {
	r.sender.RecordFiltered(reason)
	r.sender.RecordFiltered(reason)
}

// skip releases a job that has no event, and counts that under its skipReason, or else under reason.
func (r *Recorder) skip(job *eventJob, reason string) {
	job.reservation.Release()
	switch reason = cmp.Or(job.skipReason, reason); {
	case reason == event.LostShed: // It was counted when its exchange began, together with its weight.
	case slices.Contains(event.LostReasons, reason):
		r.sender.RecordLost(reason)
	default:
		r.sender.RecordFiltered(reason)
	}
}

// dropHeldRequest frees a held request, which may be nil, and counts it. reason applies if its event was certain.
func (r *Recorder) dropHeldRequest(request *eventJob, reason string) {
	if request == nil {
		return
	}
	if !request.info.IsSelected() {
		reason = event.FilteredSampling
	}
	memory.PutBuffer(request.body.Data)
	r.skip(request, reason)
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
