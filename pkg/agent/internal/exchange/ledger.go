/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange

import (
	"cmp"
	"slices"
	"sync/atomic"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
)

// ledger counts the events that are never built, as filtered or as lost, and frees the memory of their jobs. It is safe
// for concurrent use.
type ledger struct {
	sender  Sender
	configs *configStore
	// earlyWithoutUsage counts the early exchanges that can have no usage event, until the settings say whether they
	// need one.
	earlyWithoutUsage atomic.Uint64
}

func (l *ledger) recordExchangeFiltered(reason string) {
	l.sender.RecordFiltered(reason)
	l.sender.RecordFiltered(reason)
}

// skip releases a job that has no event, and counts that under its skipReason, or else under reason.
func (l *ledger) skip(job *eventJob, reason string) {
	job.reservation.Release()
	switch reason = cmp.Or(job.skipReason, reason); {
	case reason == event.LostShed: // It was counted when its exchange began, together with its weight.
	case slices.Contains(event.LostReasons, reason):
		l.sender.RecordLost(reason)
	default:
		l.sender.RecordFiltered(reason)
	}
}

// dropHeldRequest frees a held request, which may be nil, and counts it. reason applies if its event was certain.
func (l *ledger) dropHeldRequest(request *eventJob, reason string) {
	if request == nil {
		return
	}
	if !request.info.IsSelected() {
		reason = event.FilteredSampling
	}
	memory.PutBuffer(request.body.Data)
	l.skip(request, reason)
}

// loseUsage counts the usage event of an exchange that leaves no job for its response, if config asks for that event.
func (l *ledger) loseUsage(config *configSnapshot, reason string) {
	switch {
	case config.isEarly:
		l.earlyWithoutUsage.Add(1)
	case config.UsageEvents:
		l.sender.RecordLostUsage(reason, 1)
	}
}

// countEarlyWithoutUsage completes loseUsage for early exchanges. The pause must be over.
func (l *ledger) countEarlyWithoutUsage() {
	if count := l.earlyWithoutUsage.Swap(0); count > 0 && l.configs.configured.Load().UsageEvents {
		l.sender.RecordLostUsage(event.LostSettings, count)
	}
}
