/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package capture

import (
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
	"github.com/sidenote-dev/sidenote/pkg/agent/event"
)

// Status returns a snapshot of the event statistics and the memory usage. The fields that describe the proxy, such as
// Ready and RequestLimit, are left unset.
//
// The snapshot is not atomic. It reads the stages in the order in which events pass through them, so an event that
// moves on in the meantime is still seen. If no request is open, no memory is used and no event is pending, the
// counters therefore include all earlier requests.
func (c *Capture) Status() admin.Status {
	openRequests := c.recorder.InFlight()
	memoryUsed := c.limiter.Used()
	settings := c.settingsStatus.snapshot()
	unbuilt := c.recorder.Unbuilt()
	settings.Waiting, settings.WaitingSeconds = unbuilt.Cause == event.BacklogSettings, unbuilt.PausedFor.Seconds()
	stats := c.sender.Stats()
	isShedding := c.recorder.IsShedding()
	omitted := c.recorder.OmittedCounts()
	for reason, count := range stats.OmittedLater {
		omitted[reason] += count
	}

	return admin.Status{
		Time:              time.Now(),
		Revision:          c.env.Pod.Revision,
		Events:            stats,
		Unbuilt:           admin.UnbuiltEvents{Count: uint64(unbuilt.Events), OldestSeconds: unbuilt.OldestAge.Seconds()},
		Backlog:           backlogCause(unbuilt, stats, isShedding, c.recorder.OverloadCause()),
		Reports:           c.reports.Load(),
		Sink:              c.sender.SinkStatus(),
		Settings:          settings,
		Omitted:           omitted,
		OmittedAttributes: c.recorder.OmittedAttributes(),
		KeptExchanges:     c.recorder.KeptExchanges(),
		Redacted:          c.redacted.snapshot(),
		Unsplit:           c.recorder.UnsplitCounts(),
		Shedding:          isShedding,
		LastLoss:          stats.LastLoss,
		SpoolFailing:      stats.IsSpoolFailing,
		MemoryUsed:        memoryUsed,
		MemoryLimit:       c.limiter.Limit(),
		OpenRequests:      int64(openRequests),
		SettingsErrors:    c.settingsErrors.Load(),
	}
}
