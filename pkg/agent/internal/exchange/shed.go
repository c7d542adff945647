/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange

import (
	"math"
	"math/rand/v2"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// shedExponent sets how steeply the share of logged exchanges falls above memory.FullBacklog. With 4, a load of ten
// times the sink's capacity fills only half of the remaining buffer, which leaves room for outstanding responses.
// During an outage, ever fewer exchanges are logged, so the sample spans its whole duration.
const shedExponent = 4

// admittedShare returns the share of new exchanges to record. It is 1 up to a backlog of memory.FullBacklog (0.8), 1/16
// at a backlog of 0.9, and 0 at a backlog of 1.
func admittedShare(backlog float64) float64 {
	remainingRoom := (1 - backlog) / (1 - memory.FullBacklog)
	return math.Pow(min(max(remainingRoom, 0), 1), shedExponent)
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

// shouldRecord reports whether to record an exchange, or to drop it because of overload. hasMemory says whether its
// events fit in memory. If they do, it returns true even for a shed exchange whose outcome must still be observed: for
// its usage event, or because it is unsampled, and so counts as lost only if it fails or matches a condition.
func (r *Recorder) shouldRecord(info *event.Exchange, config *configSnapshot, hasMemory bool) bool {
	if hasMemory && rand.Float64() < admittedShare(r.backlog()) {
		if !config.isEarly { // The settings that it will get may put it in another group.
			r.shedWeights.passTo(info, config.builder)
		}
		return true
	}

	info.IsShed = true
	r.shedWeights.addExchange(info, config.builder)
	if config.UsageEvents {
		hasMemory = hasMemory && r.limiter.FreeWithHeadroom() > 0 // Open exchanges need the rest to read their tokens.
	}
	if hasMemory && !info.IsSelected() {
		return true
	}
	r.recordShedExchange(info, config.Mode)
	if hasMemory && config.UsageEvents {
		// It stays selected, and its bodies have no claim to memory.
		info.Sampled, info.IsCandidate, info.SamplesBodies = false, false, true
		return true
	}
	r.loseUsage(config, event.LostMemory)
	return false
}

// recordShedExchange counts the request and response events of an exchange that is dropped under overload. An event
// that the settings exclude anyway counts as filtered instead of lost.
func (r *Recorder) recordShedExchange(info *event.Exchange, mode agentconfig.Mode) {
	switch {
	case mode == agentconfig.ModeResponse:
		r.sender.RecordFiltered(event.FilteredMode)
	case !info.IsSelected():
		r.sender.RecordFiltered(event.FilteredSampling)
	default:
		r.recordShedEvent(info)
	}
	if mode == agentconfig.ModeRequest {
		r.sender.RecordFiltered(event.FilteredMode)
	} else {
		r.recordShedEvent(info)
	}
}

func (r *Recorder) recordShedEvent(info *event.Exchange) {
	r.sender.RecordLost(event.LostShed)
	r.shedWeights.addEvent(info)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.shedEvents++
	r.lastShedCause = r.OverloadCause()
}
