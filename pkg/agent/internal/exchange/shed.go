/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange

import (
	"math"
	"math/rand/v2"
	"sync"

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

// shedWeights keeps totals right while exchanges are shed. An event's weight, the attribute sampledrate, is the number
// of exchanges that it represents. The weight of a shed exchange is added to the next exchange that is admitted, that
// is, not shed. It is safe for concurrent use.
//
// Failures bypass sampling, so there are two weights. With a sampling rate of 10, suppose that 29 exchanges are shed,
// of which 3 were sampled. The next admitted exchange represents 30 if it fails. The next one that is also sampled
// represents 40 if it succeeds.
type shedWeights struct {
	mu sync.Mutex
	// exchanges counts the exchanges that were shed since the last admitted one.
	exchanges int
	// sampledRate sums the sampling weights of the sampled exchanges that were dropped since the last one was logged.
	sampledRate int
	// events counts the events that were dropped under overload since the last sampled exchange was logged.
	events int
}

func (w *shedWeights) addExchange(info *event.Exchange) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.exchanges++
	if info.Sampled {
		w.sampledRate += max(info.SampledRate, 1)
	}
}

func (w *shedWeights) addEvent() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.events++
}

// passTo adds the sampling weights of the recently dropped exchanges to info, an exchange that was not dropped.
func (w *shedWeights) passTo(info *event.Exchange) {
	w.mu.Lock()
	defer w.mu.Unlock()
	info.ShedExchanges, w.exchanges = w.exchanges, 0
	if !info.Sampled {
		return
	}
	if w.sampledRate > 0 {
		info.SampledRate = max(info.SampledRate, 1) + w.sampledRate
	}
	info.ShedEvents = w.events
	w.sampledRate, w.events = 0, 0
}

// IsShedding reports whether the backlog is so large that new exchanges may be shed.
func (r *Recorder) IsShedding() bool {
	return r.backlog() > memory.FullBacklog
}

// shouldRecord reports whether to record an exchange, or to drop it because of overload. hasMemory says whether its
// events fit in memory. If they do, it returns true even for a dropped exchange that is unsampled. Such an exchange
// counts as lost only if it fails, so its outcome must still be observed.
func (r *Recorder) shouldRecord(info *event.Exchange, mode agentconfig.Mode, hasMemory bool) bool {
	if hasMemory && rand.Float64() < admittedShare(r.backlog()) {
		r.shedWeights.passTo(info)
		return true
	}

	info.IsShed = true
	r.shedWeights.addExchange(info)
	if hasMemory && !info.Sampled {
		return true
	}
	r.recordShedExchange(info, mode)
	return false
}

// recordShedExchange counts the request and response events of an exchange that is dropped under overload. An event
// that the settings exclude anyway counts as filtered instead of lost.
func (r *Recorder) recordShedExchange(info *event.Exchange, mode agentconfig.Mode) {
	switch {
	case mode == agentconfig.ModeResponse:
		r.sender.RecordFiltered(event.FilteredMode)
	case !info.Sampled:
		r.sender.RecordFiltered(event.FilteredSampling)
	default:
		r.recordShedEvent()
	}
	if mode == agentconfig.ModeRequest {
		r.sender.RecordFiltered(event.FilteredMode)
	} else {
		r.recordShedEvent()
	}
}

func (r *Recorder) recordShedEvent() {
	r.sender.RecordLost(event.LostShed)
	r.shedWeights.addEvent()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.shedEvents++
	r.lastShedCause = r.OverloadCause()
}

// ShedEvents returns the number of events that were shed, and the OverloadCause at the time of the last one.
func (r *Recorder) ShedEvents() (count uint64, lastCause string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.shedEvents, r.lastShedCause
}
