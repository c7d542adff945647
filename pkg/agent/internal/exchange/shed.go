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
// times the sink's capacity fills only half of the remaining buffer, which leaves capacity for outstanding responses.
// During an outage, ever fewer exchanges are logged, so the sample spans its whole duration.
const shedExponent = 4

// loggedShare returns the share of new exchanges to record. It is 1 up to a backlog of memory.FullBacklog (0.8), 1/16
// at a backlog of 0.9, and 0 at a backlog of 1.
func loggedShare(backlog float64) float64 {
	remainingCapacity := (1 - backlog) / (1 - memory.FullBacklog)
	return math.Pow(min(max(remainingCapacity, 0), 1), shedExponent)
}

// shedder decides which exchanges are shed under overload. It counts their events as lost, and passes their sampling
// weights to later exchanges. It is safe for concurrent use.
type shedder struct {
	sender  Sender
	limiter *memory.Limiter
	configs *configStore
	queue   *jobQueue
	ledger  *ledger
	weights shedWeights

	// mu guards the fields below.
	mu         sync.Mutex
	shedEvents uint64
	lastCause  string
}

// backlog returns the backlog by which exchanges are shed.
func (s *shedder) backlog() float64 {
	if s.configs.pause.Load().endsWhenFull() {
		return 0 // The pause frees memory by itself.
	}
	return s.sender.Backlog()
}

// overloadCause implements [Recorder.OverloadCause].
func (s *shedder) overloadCause() string {
	switch {
	case s.configs.pause.Load() != nil:
		return event.BacklogSettings
	case s.limiter.BacklogShare(s.queue.bytes.Load()) > memory.OverloadCauseBacklog:
		return s.configs.buildCause()
	default:
		return event.BacklogSink
	}
}

// shouldRecord reports whether to record an exchange, or to drop it because of overload. hasMemory says whether its
// events fit in memory. If they do, it returns true even for a shed exchange whose outcome must still be observed: for
// its usage event, or because it is unsampled, and so is counted as lost only if it fails or matches a condition.
func (s *shedder) shouldRecord(info *event.Exchange, config *configSnapshot, hasMemory bool) bool {
	if hasMemory && rand.Float64() < loggedShare(s.backlog()) {
		if !config.isEarly { // The settings that it will get may put it in another group.
			s.weights.passTo(info, config.builder)
		}
		return true
	}

	info.IsShed = true
	s.weights.addExchange(info, config.builder)
	if config.UsageEvents {
		hasMemory = hasMemory && s.limiter.FreeWithHeadroom() > 0 // Open exchanges need the rest to read their tokens.
	}
	if hasMemory && !info.IsSelected() {
		return true
	}
	s.recordShedExchange(info, config.Mode)
	if hasMemory && config.UsageEvents {
		// It remains selected, and its bodies have no claim to memory.
		info.Sampled, info.IsCandidate, info.SamplesBodies = false, false, true
		return true
	}
	s.ledger.loseUsage(config, event.LostMemory)
	return false
}

// shedUnobserved counts all events of an exchange that cannot be recorded at all.
func (s *shedder) shedUnobserved(info *event.Exchange, config *configSnapshot) {
	s.weights.addExchange(info, config.builder)
	s.recordShedExchange(info, config.Mode)
	s.ledger.loseUsage(config, event.LostMemory)
}

// recordShedExchange counts the request and response events of an exchange that is dropped under overload. An event
// that the settings exclude anyway is counted as filtered instead of lost.
func (s *shedder) recordShedExchange(info *event.Exchange, mode agentconfig.Mode) {
	switch {
	case mode == agentconfig.ModeResponse:
		s.sender.RecordFiltered(event.FilteredMode)
	case !info.IsSelected():
		s.sender.RecordFiltered(event.FilteredSampling)
	default:
		s.recordShedEvent(info)
	}
	if mode == agentconfig.ModeRequest {
		s.sender.RecordFiltered(event.FilteredMode)
	} else {
		s.recordShedEvent(info)
	}
}

func (s *shedder) recordShedEvent(info *event.Exchange) {
	s.sender.RecordLost(event.LostShed)
	s.weights.addEvent(info)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.shedEvents++
	s.lastCause = s.overloadCause()
}

func (s *shedder) counts() (events uint64, lastCause string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.shedEvents, s.lastCause
}
