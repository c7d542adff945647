/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange

import (
	"context"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

const (
	// maxSpeculativeBacklog is the backlog up to which a pause copies bodies although the arguments forbid them.
	maxSpeculativeBacklog = 0.25
)

// pause is the time in which a Recorder does not know its settings yet.
type pause struct {
	// config records whatever the settings may turn out to ask for.
	config *configSnapshot
	// expectsBan is true if the arguments forbid bodies.
	expectsBan bool
	// resumed is closed when the pause ends.
	resumed chan struct{}
}

// Pause makes the Recorder copy exchanges, but build no event until Resume is called. The settings of that moment then
// apply to them. Only the limits of arguments hold meanwhile: sampling, and how much of a body is kept. Pause must be
// called before Run and the first request.
func (r *Recorder) Pause(arguments agentconfig.Settings) {
	settings := arguments
	settings.Off, settings.Mode, settings.Payload = false, agentconfig.ModeAll, agentconfig.PayloadAll
	settings.Paths = agentconfig.PathFilter{"*"}
	config := newConfigSnapshot(settings, event.NewBuilder(settings, event.Pod{}))
	config.isEarly = true
	r.pause.Store(&pause{
		config:     config,
		expectsBan: arguments.Payload != agentconfig.PayloadAll,
		resumed:    make(chan struct{}),
	})
}

// Resume ends a Pause. Without one, it does nothing.
func (r *Recorder) Resume() {
	if p := r.pause.Swap(nil); p != nil {
		close(p.resumed)
	}
}

// Held returns the number of events that wait for Resume. isPaused is false if none has to wait.
func (r *Recorder) Held() (count int, isPaused bool) {
	if r.pause.Load() == nil {
		return 0, false
	}
	return len(r.jobs), true
}

func (r *Recorder) waitForResume(ctx context.Context) {
	if p := r.pause.Load(); p != nil {
		select {
		case <-p.resumed:
		case <-ctx.Done():
		}
	}
}

// currentConfig returns the configuration for an exchange that begins now.
func (r *Recorder) currentConfig() *configSnapshot {
	p := r.pause.Load()
	switch {
	case p == nil:
		return r.config.Load()
	case p.expectsBan && r.sender.Backlog() > maxSpeculativeBacklog:
		// Bodies that are probably forbidden must not crowd out events.
		return p.config.withoutBodies()
	default:
		return p.config
	}
}
