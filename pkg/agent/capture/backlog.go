/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package capture

import (
	"context"
	"time"

	"go.uber.org/zap"
	"golang.org/x/time/rate"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/delivery"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/exchange"
	"github.com/sidenote-dev/sidenote/pkg/internal/retry"
)

const (
	// backlogAge is the wait from which events count as a backlog.
	backlogAge = time.Minute

	backlogCheckInterval = time.Second
	backlogLogInterval   = time.Minute
)

// backlogExplanations has the cause in words, and its remedy, for each event.Backlog* cause.
var backlogExplanations = map[string]string{
	event.BacklogSettings:  `the sidecar has no settings from --settings-url yet; "sidenote check" reports the cause`,
	event.BacklogRedaction: "redaction does not keep up; give the sidecar more CPU, or use fewer patterns or sampling",
	event.BacklogCPU:       "the sidecar does not have enough CPU time to build events; give it more CPU, or use sampling",
	event.BacklogSink:      "the sink is down or too slow; repair or speed up the sink, or use sampling",
}

// backlogCause returns the value of admin.Status.Backlog. overloadCause counts only if isShedding.
func backlogCause(unbuilt exchange.Unbuilt, stats delivery.Stats, isShedding bool, overloadCause string) string {
	isSenderLate := stats.OldestPendingSeconds >= backlogAge.Seconds()
	switch {
	case isShedding:
		return overloadCause
	case max(unbuilt.OldestAge, unbuilt.PausedFor) >= backlogAge:
		return unbuilt.Cause
	case isSenderLate && unbuilt.Cause == event.BacklogSettings: // The spool of an earlier process waits too.
		return event.BacklogSettings
	case isSenderLate:
		return event.BacklogSink
	default:
		return ""
	}
}

// logBacklog warns of shed exchanges, and of events that are late before they reach the Sender, until ctx is done. The
// Sender has its own warnings about the sink.
func (c *Capture) logBacklog(ctx context.Context) {
	shedWarnings := rate.Sometimes{Interval: backlogLogInterval}
	waitWarnings := rate.Sometimes{Interval: backlogLogInterval}
	var loggedShed uint64
	for retry.Sleep(ctx, backlogCheckInterval) == nil {
		if shed, cause := c.recorder.ShedEvents(); shed > loggedShed {
			shedWarnings.Do(func() {
				c.logger.Warn("shedding exchanges because "+backlogExplanations[cause], zap.Uint64("events", shed-loggedShed))
				loggedShed = shed
			})
		}
		if unbuilt := c.recorder.Unbuilt(); max(unbuilt.OldestAge, unbuilt.PausedFor) >= backlogAge {
			waitWarnings.Do(func() {
				c.logger.Warn("events are waiting because "+backlogExplanations[unbuilt.Cause],
					zap.Int("pendingEvents", unbuilt.Events))
			})
		}
	}
}
