/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange

import (
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// Configure sets the settings, which must be valid, and the event builder for new exchanges. In-flight exchanges are
// not affected.
func (r *Recorder) Configure(settings agentconfig.Settings, builder *event.Builder) {
	r.config.Store(newConfigSnapshot(settings, builder))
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
	r.pause.Store(&pause{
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
	p := r.pause.Swap(nil)
	if p != nil {
		close(p.resumed)
	}
	return p != nil
}

// currentConfig returns the configuration for an exchange that begins now.
func (r *Recorder) currentConfig() *configSnapshot {
	switch p := r.pause.Load(); {
	case p == nil:
		return r.config.Load()
	case float64(r.limiter.Committed()) < memory.PausedUnsampledUsage*float64(r.limiter.Limit()):
		return p.withUnsampled
	default:
		return p.config
	}
}

// buildCause returns the event.Backlog* cause of a long queue of jobs outside a pause.
func (r *Recorder) buildCause() string {
	if r.config.Load().Redact.IsZero() {
		return event.BacklogCPU
	}
	return event.BacklogRedaction
}
