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
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// configStore holds the settings, and the pause that takes their place until they are known. Only Configure, Pause and
// Resume change it. It is safe for concurrent use.
type configStore struct {
	limiter    *memory.Limiter
	configured atomic.Pointer[configSnapshot]
	// pause is nil unless the Recorder is paused.
	pause atomic.Pointer[pause]
}

// Configure sets the settings, which must be valid, and the event builder for new exchanges. In-flight exchanges are
// not affected.
func (r *Recorder) Configure(settings agentconfig.Settings, builder *event.Builder) {
	r.configs.configured.Store(newConfigSnapshot(settings, builder))
}

// Pause makes the Recorder copy exchanges, but build no event until Resume is called. The settings of that moment then
// apply to them. Only two limits of the arguments apply meanwhile: sampling, and how much of a body is kept.
//
// Run calls onFull if a longer pause would cost exchanges. onFull must call Resume. Pause must be called before Run and
// the first request.
func (r *Recorder) Pause(arguments agentconfig.Settings, onFull func()) {
	settings := arguments
	settings.Off, settings.Mode, settings.Payload = false, agentconfig.ModeAll, agentconfig.PayloadAll
	settings.Paths = agentconfig.PathFilter{"*"}
	newConfig := func() *configSnapshot {
		config := newConfigSnapshot(settings, event.NewBuilder(settings, event.Pod{}))
		config.isEarly = true
		return config
	}
	config := newConfig()
	withUnsampled := config
	if settings.Sampling.Percent > 0 && settings.Profile != agentconfig.ProfileKServe {
		settings.UsageEvents = true
		withUnsampled = newConfig()
		withUnsampled.hasConditions = true
	}
	r.configs.pause.Store(&pause{
		arguments:     newConfigSnapshot(arguments, config.builder),
		config:        config,
		withUnsampled: withUnsampled,
		startedAt:     time.Now(),
		onFull:        onFull,
		resumed:       make(chan struct{}),
	})
}

// Resume ends a Pause, and reports whether there was one.
func (r *Recorder) Resume() (wasPaused bool) {
	p := r.configs.pause.Swap(nil)
	if p != nil {
		close(p.resumed)
	}
	return p != nil
}

// current returns the configuration for an exchange that begins now.
func (s *configStore) current() *configSnapshot {
	switch p := s.pause.Load(); {
	case p == nil:
		return s.configured.Load()
	case float64(s.limiter.Committed()) < memory.PausedUnsampledUsage*float64(s.limiter.Limit()):
		return p.withUnsampled
	default:
		return p.config
	}
}

// buildCause returns the event.Backlog* cause of a long queue of jobs outside a pause.
func (s *configStore) buildCause() string {
	if s.configured.Load().Redact.IsZero() {
		return event.BacklogCPU
	}
	return event.BacklogRedaction
}
