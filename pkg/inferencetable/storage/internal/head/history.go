/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head

import (
	"cmp"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/completeness"
)

const oneDay = 24 * time.Hour

// senderHistory summarizes the events of one sidecar process, or the unnumbered events of one service.
type senderHistory struct {
	Namespace    string `json:"namespace"`
	Service      string `json:"service"`
	IsUnnumbered bool   `json:"unnumbered,omitempty"`
	// LastReport is the time of the latest report. IsFinal says that this report announced the end of the sidecar's
	// events. More events follow only if logging is switched on again.
	LastReport table.Timestamp `json:"last_report,omitempty"`
	IsFinal    bool            `json:"final,omitempty"`
	// Days lists the UTC days on which events were sent, in chronological order. It is never empty.
	Days []senderDay `json:"days"`
}

// senderDay summarizes the events that one sender sent on one UTC day.
type senderDay struct {
	// Lowest and Highest are sequence numbers. First and Last are the times at which events were sent.
	Lowest    uint64          `json:"lowest"`
	Highest   uint64          `json:"highest"`
	First     table.Timestamp `json:"first"`
	Last      table.Timestamp `json:"last"`
	Conflicts uint64          `json:"conflicts,omitempty"`
	// LastArrival is the time at which the table last received an event that was sent on this day.
	LastArrival table.Timestamp `json:"last_arrival"`
	// LastExchange is the time of the latest request or response, or 0 if there were only reports.
	LastExchange table.Timestamp `json:"last_exchange,omitempty"`
	// FirstUnsplit is when the sidecar first reported a WebSocket or gRPC stream that it could not log by message, or 0.
	FirstUnsplit table.Timestamp `json:"first_unsplit,omitempty"`
	// Shed counts the events that the sidecar dropped under overload, and made up for by raising the sampling weights of
	// the events that it sent on this day.
	Shed uint64 `json:"shed,omitempty"`
	// RequestsWhileOff counts the requests that the sidecar has served while logging was off, as of this day's reports. The
	// count includes the sidecar's earlier days, so a lost, repeated or reordered report changes no total.
	RequestsWhileOff uint64 `json:"requests_while_off,omitempty"`
	// MissingRequests is that of the day's latest report, whose sequence number is ReportSequence.
	MissingRequests [2]uint64 `json:"missing_requests,omitzero"`
	ReportSequence  uint64    `json:"report_sequence,omitempty"`
	// Losses counts the events that arrived without their body.
	Losses completeness.Losses `json:"losses,omitempty"`
}

func startOfDay(t time.Time) time.Time {
	return t.UTC().Truncate(oneDay)
}

func (h *senderHistory) add(r *receipt) {
	if r.isReport() && r.sentAt >= h.LastReport {
		h.LastReport = r.sentAt
		h.IsFinal = r.kind == kindFinalReport
	}

	compareDates := func(day senderDay, date time.Time) int { return startOfDay(day.First.Time()).Compare(date) }
	index, exists := slices.BinarySearchFunc(h.Days, startOfDay(r.sentAt.Time()), compareDates)
	if !exists {
		h.Days = slices.Insert(h.Days, index, senderDay{Lowest: r.sequence, First: r.sentAt, Last: r.sentAt})
	}
	day := &h.Days[index]
	day.Lowest = min(day.Lowest, r.sequence)
	day.Highest = max(day.Highest, r.sequence)
	day.First = min(day.First, r.sentAt)
	day.Last = max(day.Last, r.sentAt)
	day.LastArrival = max(day.LastArrival, r.receivedAt)
	day.RequestsWhileOff = max(day.RequestsWhileOff, r.requestsWhileOff)
	if !r.isReport() {
		day.LastExchange = max(day.LastExchange, r.sentAt)
	} else if r.sequence > day.ReportSequence {
		day.MissingRequests, day.ReportSequence = r.missingRequests, r.sequence
	}
	if r.status == statusConflict {
		day.Conflicts++
	}
	day.Shed = completeness.SaturatingAdd(day.Shed, r.shedEvents)
	if r.isUnsplit {
		day.FirstUnsplit = min(cmp.Or(day.FirstUnsplit, r.sentAt), r.sentAt)
	}
	if r.bodyLoss != "" {
		day.Losses = day.Losses.With(r.bodyLoss, day.Losses[r.bodyLoss]+1)
	}
}

func (h *senderHistory) lastEvent() table.Timestamp {
	return h.Days[len(h.Days)-1].Last
}

// firstDay returns the sender's day with the lowest sequence number.
func (h *senderHistory) firstDay() senderDay {
	return slices.MinFunc(h.Days, func(a, b senderDay) int { return cmp.Compare(a.Lowest, b.Lowest) })
}

// daysToKeep returns the days from the first one with an event that was sent or received since a cutoff. It also keeps
// the day before that one, because a gap at midnight is counted from the previous day's highest sequence number.
func (h *senderHistory) daysToKeep(cutoff table.Timestamp) []senderDay {
	first := slices.IndexFunc(h.Days, func(day senderDay) bool { return max(day.Last, day.LastArrival) >= cutoff })
	if first < 0 {
		return nil
	}
	return h.Days[max(first-1, 0):]
}
