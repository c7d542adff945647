/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package capture

import (
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// maxSettingsWait is how long the events of a new pod wait for the controller's first answer.
const maxSettingsWait = time.Minute

// pause keeps events in the pod until the first dynamic settings are known, because the arguments are as old as the
// Revision. A file is read before the first request, so only the spool of an earlier process waits for it.
func (c *Capture) pause() {
	c.sender.Pause()
	if c.config.HasController() {
		c.recorder.Pause(c.config.SettingsFor(nil))
	}
}

// resume lets events leave by the current settings. Until a controller has answered, those allow no bodies. It is safe
// for concurrent use, and only the first call has an effect.
func (c *Capture) resume() {
	c.recorder.Resume()
	c.sender.Resume()
}

// giveUpWaiting is resume for a sidecar that may still lack its settings.
func (c *Capture) giveUpWaiting() {
	if _, isPaused := c.recorder.Held(); isPaused {
		c.logger.Warn("got no settings from the controller; sending no bodies until it answers")
	}
	c.resume()
}

// restrictPending makes the events that still wait comply with new settings.
func (c *Capture) restrictPending(settings agentconfig.Settings) {
	c.restrictions = new(restrictionsAfter(c.restrictions, settings))
	c.sender.Restrict(event.NewBuilder(*c.restrictions, c.env.Pod))
}

// restrictionsAfter returns the settings that pending events must comply with once next has arrived. previous is the
// last result, or nil. Settings that turn logging off describe no logger, so they lift nothing.
func restrictionsAfter(previous *agentconfig.Settings, next agentconfig.Settings) agentconfig.Settings {
	if previous == nil || !next.Off {
		return next
	}
	restrictions := *previous
	if next.Payload != agentconfig.PayloadAll || next.SinkRefused {
		restrictions.Payload = agentconfig.PayloadNone
	}
	restrictions.Redact = restrictions.Redact.Union(next.Redact)
	headers := slices.Concat(restrictions.MoreOptOutHeaders, next.OptOutHeaders())
	slices.Sort(headers)
	restrictions.MoreOptOutHeaders = slices.Compact(headers)
	return restrictions
}
