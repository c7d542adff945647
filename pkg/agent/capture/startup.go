/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package capture

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

const (
	// maxSettingsWait is how long the events of a new pod wait for its first settings.
	maxSettingsWait = 5 * time.Minute
	// shutdownPollTimeout is how long a shutdown waits for those settings.
	shutdownPollTimeout = 5 * time.Second
)

// fileState says whether the settings store has seen what the settings file contains.
type fileState int

const (
	// fileKnown also stands for an absent file, and for a sidecar that polls none.
	fileKnown fileState = iota
	// fileUnread lasts until a read of the file ends, other than with an I/O error.
	fileUnread
	fileTooLarge
)

// currentSettings returns the settings in effect. They allow no bodies while the settings file is not known, because it
// may restrict them.
func (c *Capture) currentSettings() agentconfig.State {
	settings := c.settingsStore.Current()
	switch {
	case c.fileState == fileTooLarge:
		settings.Payload = agentconfig.PayloadNone
	case c.fileState == fileUnread && settings.Payload == agentconfig.PayloadAll:
		settings.Payload = agentconfig.PayloadUnconfirmed
	}
	// The flag shows that pseudonyms are in use, and the unknown settings may ask for them in any attribute. Without a key
	// only the user and the session are dropped, because Triggers and bills need the other attributes.
	if c.config.PseudonymKeyFile != "" && (settings.IsUnconfirmed || c.fileState != fileKnown) {
		names := []string{cloudevent.UserID, cloudevent.SessionID}
		if c.env.Pod.PseudonymKey != nil {
			names = append(names, settings.SentAttributeNames()...)
		}
		_ = settings.Restrict(agentconfig.PseudonymsFor(names)) // An error only bans bodies.
	}
	return settings
}

func (c *Capture) setFileState(state fileState) {
	if c.fileState == fileUnread {
		// A file that only turns logging off lifts no restriction, so it would keep the ban of the wait.
		c.restrictions = new(c.settingsStore.Current())
	}
	c.fileState = state
	c.settingsStatus.setTooLarge(state == fileTooLarge)
}

// pause keeps events in the pod until the first dynamic settings are known, because the arguments are as old as the
// Revision.
func (c *Capture) pause() {
	c.sender.Pause()
	c.recorder.Pause(c.config.SettingsFor(nil), func() { c.giveUpWaiting("the buffer is nearly full") })
}

// resume lets events leave by the current settings, which allow no bodies until the dynamic ones are known. It is safe
// for concurrent use, and only the first call has an effect.
func (c *Capture) resume() (wasPaused bool) {
	wasPaused = c.recorder.Resume()
	c.sender.Resume()
	return wasPaused
}

// giveUpWaiting is resume for a sidecar that may still lack its settings.
func (c *Capture) giveUpWaiting(reason string) {
	if c.resume() {
		c.logger.Warn("got no settings from --settings-url; sending no bodies until they arrive",
			zap.String("reason", reason))
	}
}

// pollAtShutdown polls once more if events wait for the first settings. The controller may be back since the last poll.
func (c *Capture) pollAtShutdown(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, shutdownPollTimeout)
	defer cancel()
	pollIfWaiting := func() {
		unbuilt, stats := c.recorder.Unbuilt(), c.sender.Stats()
		hasEvents := unbuilt.Events > 0 || stats.Pending > stats.PendingReports
		if unbuilt.Cause == event.BacklogSettings && hasEvents && ctx.Err() == nil {
			c.withRecovery(func() { c.pollSettings(ctx, pollFirstAgain) })
		}
	}

	if c.poller != nil && c.poller.isFetching() {
		pollIfWaiting() // This only collects the result of the poll that the shutdown has interrupted.
	}
	pollIfWaiting()
}
