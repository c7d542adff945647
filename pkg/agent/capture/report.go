/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package capture

import (
	"context"
	"encoding/json"
	"time"
	"uuid"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/delivery"
)

// ReportData is the JSON data of a report event. Its keys are frozen: see docs/reference/stability.md.
type ReportData struct {
	delivery.Stats
	// MissingRequests counts the shed requests that no exchange's weight includes, for today and yesterday by UTC date.
	MissingRequests map[string]int `json:"missingRequests,omitempty"`
	// Unsplit counts the WebSockets and gRPC streams whose messages were not logged one by one, by reason.
	Unsplit map[string]uint64 `json:"unsplit,omitempty"`
	// UnsplitSinceLastReport is true if a connection counted in Unsplit was open at any time since the last report.
	UnsplitSinceLastReport bool `json:"unsplitSinceLastReport,omitempty"`
	Final                  bool `json:"final"`

	Rules ReportRules `json:"rules"`
}

func (c *Capture) setReportBuilder(builder *event.Builder) {
	c.reportMu.Lock()
	defer c.reportMu.Unlock()
	c.reportBuilder = builder
	c.hasSentFinalReport = false
}

func (c *Capture) isFinalReportSent() bool {
	c.reportMu.Lock()
	defer c.reportMu.Unlock()
	return c.hasSentFinalReport
}

// sendPeriodicReport sends the delivery statistics so far. Like any event, the report is lost if memory is exhausted.
func (c *Capture) sendPeriodicReport() {
	c.reportMu.Lock()
	defer c.reportMu.Unlock()
	if c.reportBuilder == nil {
		return
	}
	reservation := c.limiter.Reserve(reportBytes)
	if reservation == nil {
		c.reports.Add(1)
		c.sender.RecordLost(event.LostMemory)
		return
	}
	c.sender.Enqueue(c.newReportLocked(c.sender.Stats()), event.Origin{}, reservation)
}

// sendFinalReport tells subscribers that no further exchanges follow, unless logging is turned on again. Without this
// report, subscribers could not detect that the last events were lost. A later call sends another final report only if
// requests were served in the meantime with logging off, so that subscribers learn how many were not logged.
//
// The report is queued even if memory is exhausted, because the sink might recover in time to receive it.
func (c *Capture) sendFinalReport() {
	c.reportMu.Lock()
	defer c.reportMu.Unlock()
	isUpToDate := c.hasSentFinalReport && c.sender.Stats().Filtered[event.FilteredOff] == c.reportedOffEvents
	if c.reportBuilder == nil || isUpToDate {
		return
	}
	c.hasSentFinalReport = true
	c.sender.Enqueue(c.newReportLocked(c.sender.Stats()), event.Origin{}, c.limiter.Reserve(reportBytes))
}

// sendLastReport tells subscribers of the events that a shutdown has lost, which the final report called pending. A
// pod's last events leave no gap. The Sender must have stopped.
func (c *Capture) sendLastReport(ctx context.Context) {
	c.reportMu.Lock()
	defer c.reportMu.Unlock()
	stats := c.sender.Stats()
	if stats.Pending > 0 && !c.deliveryConfig().IsSpoolPersistent {
		stats.Lost[event.LostShutdown] += stats.Pending
		stats.Pending, stats.Spooled = 0, 0
	}
	if c.reportBuilder == nil || stats.Lost[event.LostShutdown] == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, lastReportTimeout)
	defer cancel()
	c.sender.SendLastReport(ctx, c.newReportLocked(stats))
}

// newReportLocked returns a report of the Sender's statistics. c.reportMu must be held.
func (c *Capture) newReportLocked(stats delivery.Stats) *event.Event {
	c.reports.Add(1)
	report := ReportData{
		Stats:                  stats,
		MissingRequests:        c.recorder.MissingRequests(),
		Unsplit:                c.recorder.UnsplitCounts(),
		UnsplitSinceLastReport: c.recorder.TakeUnsplit(),
		Final:                  c.hasSentFinalReport,
	}
	report.Rules, c.areRulesReported = c.rules, true
	c.reportedOffEvents = report.Filtered[event.FilteredOff]
	data, _ := json.Marshal(report) // Cannot fail: the report contains only plain values.
	return c.reportBuilder.Report(data, uuid.New().String(), time.Now())
}
