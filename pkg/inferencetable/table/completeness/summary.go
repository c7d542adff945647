/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package completeness describes whether the inference table has stored every event of a service, and what was lost.
package completeness

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"
)

// WatermarkDelay is how long an event may be on its way before it counts as missing. The chart's Trigger retries for
// about seven minutes.
const WatermarkDelay = 10 * time.Minute

// Watermark returns the time before which absent events count as missing instead of in flight, in whole seconds.
// othersWatermark is the time up to which all other table servers have flushed, or now if there are none.
func Watermark(now, othersWatermark time.Time) time.Time {
	earlier := slices.MinFunc([]time.Time{now.Add(-WatermarkDelay), othersWatermark}, time.Time.Compare)
	return earlier.UTC().Truncate(time.Second)
}

// ProofLimit is the reason why completeness is not proven for the rest of a day.
type ProofLimit string

// Values of ProofLimit.
const (
	// LimitNone means that the whole day is accounted for.
	LimitNone ProofLimit = ""
	// LimitStopped means that every known sidecar has sent its final report.
	LimitStopped ProofLimit = "stopped"
	// LimitRunning means that a sidecar seems to be still running, because its next report is not overdue yet.
	LimitRunning ProofLimit = "running"
	// LimitInFlight means that some recent events are absent, but may still arrive: see [Summary.InFlight].
	LimitInFlight ProofLimit = "in_flight"
	// LimitSilent means that an agent sent no final report. It was killed, or its events no longer arrive.
	LimitSilent ProofLimit = "silent"
	// LimitGap means that a gap in the sequence numbers spans midnight. The missing events are counted on another day,
	// but may belong to this one.
	LimitGap ProofLimit = "gap"
	// LimitCorrupt means that a stored row of an unknown service was lost. A summary without a service name counts it.
	LimitCorrupt ProofLimit = "corrupt"
	// LimitDamaged means that a query could not read a file of the day.
	LimitDamaged ProofLimit = "damaged"
	// LimitOtherServers means that another table server has not flushed its events of the period yet.
	LimitOtherServers ProofLimit = "other_servers"
	// LimitVolume means that a table server's disk was lost or replaced, perhaps with unflushed events of the day.
	LimitVolume ProofLimit = "volume"
)

// String describes the limit to a user.
func (l ProofLimit) String() string {
	switch l {
	case LimitStopped:
		return "every known sidecar has stopped"
	case LimitRunning:
		return "waiting for the next report"
	case LimitInFlight:
		return "some events have not arrived yet, and may still be on their way"
	case LimitSilent:
		return "a sidecar went silent without a final report"
	case LimitGap:
		return "events that are counted as missing on another day may belong to this one"
	case LimitCorrupt:
		return "a row that was lost in storage may belong to this service"
	case LimitDamaged:
		return "a file of this day is unreadable, missing or altered"
	case LimitOtherServers:
		return "another table server has not flushed its events yet"
	case LimitVolume:
		return "a table server's volume was lost, replaced or restored"
	default:
		return "none"
	}
}

// Summary says whether the table has every event that the known agents of a service created on one UTC day. An
// agent assigns a sequence number before an event can be lost, so an event proves how many preceded it. Nothing is
// known about an agent from which no event and no report has arrived.
//
// An event is missing if it is absent below the watermark. The watermark is [WatermarkDelay] ago, or the oldest flush
// watermark of the other table servers if that is earlier. An absent event has no known time, so it is below the
// watermark once an event with a higher sequence number is. A late event lowers the count, for 14 days.
type Summary struct {
	Day       time.Time `json:"day"`
	Namespace string    `json:"namespace"`
	Service   string    `json:"service"`
	// LastEvent is the time of the latest event that has arrived, other than a report. It is zero if there is none.
	LastEvent time.Time `json:"last_event,omitzero"`
	// CountedUntil is the time up to which absent events count as missing, at most the end of Day. It can precede Day.
	CountedUntil time.Time `json:"counted_until"`
	// Missing counts the overdue events, which show as gaps in the sequence numbers before CountedUntil.
	Missing uint64 `json:"missing"`
	// InFlight counts the absent events that are not overdue yet. They may still arrive, or be on another server.
	InFlight uint64 `json:"in_flight,omitempty"`
	// Shed counts the missing events that an overloaded sidecar dropped on purpose, and for which it raised the
	// sampling weight of a stored exchange. A shed event whose weight no exchange has carried is only in Missing.
	Shed uint64 `json:"shed,omitempty"`
	// MissingRequests counts the shed requests that no sampling weight includes, by the sidecars' latest reports. Their
	// events are in Missing or InFlight.
	MissingRequests uint64 `json:"missing_requests,omitempty"`
	// MissingAtStart counts the sequence numbers below the lowest that has arrived from each agent. These events were
	// lost, or are older than the table. They may belong to an earlier day.
	MissingAtStart uint64 `json:"missing_at_start"`
	// RequestsWhileOff counts the requests that agents have served while logging was off, by the day of their report.
	// These requests have no events, and leave no gap.
	RequestsWhileOff uint64 `json:"requests_while_off,omitempty"`
	// SilentAgents counts the agents whose last event is from this day, and whose next report is missing. See
	// [LimitSilent].
	SilentAgents uint64 `json:"silent_agents,omitempty"`
	// Conflicts counts the events that have the sequence number of another event. One of the two is not genuine.
	Conflicts uint64 `json:"conflicts"`
	// Unnumbered is true if some events have no sequence numbers, because they come from KServe's logger.
	Unnumbered bool `json:"unnumbered"`
	// Unsplit is true if a WebSocket or a gRPC stream was open whose messages were not logged one by one. Its exchanges
	// are missing, but leave no gap.
	Unsplit bool `json:"unsplit"`
	// Losses counts the events that have arrived, but whose body or whose row the table lacks.
	Losses Losses `json:"losses,omitempty"`

	// ProvenUntil is the time up to which every loss is counted. Later losses may be invisible. It is never after the
	// end of Day or in the future. It is not after Day if nothing is proven for that day.
	ProvenUntil time.Time `json:"proven_until"`
	// Limit is the reason why ProvenUntil is not the end of Day.
	Limit ProofLimit `json:"limit"`
}

// Compare orders summaries with the latest day first, and then by namespace and service.
func Compare(a, b Summary) int {
	return cmp.Or(b.Day.Compare(a.Day), cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Service, b.Service))
}

// NeedsAttention reports whether anything is known to be wrong, or whether there are signs of an uncounted loss.
func (s Summary) NeedsAttention() bool {
	signsOfLoss := []ProofLimit{LimitSilent, LimitGap, LimitCorrupt, LimitDamaged, LimitVolume}
	return len(s.Findings()) > 0 || slices.Contains(signsOfLoss, s.Limit)
}

// String returns the summary in words, with times in UTC. It says "complete" only for the period that is proven.
func (s Summary) String() string {
	parts := s.Findings()
	isClean := len(parts) == 0
	provenUntil := s.ProvenUntil.UTC().Format(time.TimeOnly)
	switch {
	case s.Unnumbered && s.Limit != LimitDamaged:
		parts = append(parts, "unknown: KServe's logger does not number its events")
	case s.Limit == LimitNone && isClean:
		parts = append(parts, "complete")
	case s.Limit == LimitNone:
	case !s.ProvenUntil.After(s.Day):
		parts = append(parts, "unknown for the whole day: "+s.Limit.String())
	case isClean:
		parts = append(parts, "complete up to "+provenUntil, "unknown after that: "+s.Limit.String())
	default:
		parts = append(parts, "unknown after "+provenUntil+": "+s.Limit.String())
	}
	return strings.Join(parts, "; ")
}

// Merge adds other's counts to s and combines their ProvenUntil, for a total over several services or days.
func (s *Summary) Merge(other Summary) {
	if other.LastEvent.After(s.LastEvent) {
		s.LastEvent = other.LastEvent
	}
	if other.CountedUntil.After(s.CountedUntil) {
		s.CountedUntil = other.CountedUntil
	}
	s.Missing = SaturatingAdd(s.Missing, other.Missing)
	s.InFlight = SaturatingAdd(s.InFlight, other.InFlight)
	s.Shed = SaturatingAdd(s.Shed, other.Shed)
	s.MissingRequests = SaturatingAdd(s.MissingRequests, other.MissingRequests)
	s.MissingAtStart = SaturatingAdd(s.MissingAtStart, other.MissingAtStart)
	s.RequestsWhileOff = SaturatingAdd(s.RequestsWhileOff, other.RequestsWhileOff)
	s.SilentAgents += other.SilentAgents
	s.Conflicts += other.Conflicts
	s.Unnumbered = s.Unnumbered || other.Unnumbered
	s.Unsplit = s.Unsplit || other.Unsplit
	s.Losses = s.Losses.Plus(other.Losses)
	s.AddProof(other.ProvenUntil, other.Limit)
}

// AddProof records that one agent's events are accounted for until a time. An agent that may have sent more events
// caps the proof of the whole service. Otherwise the agent with the longest proof decides.
//
// For example, agents that stopped at 10:00 and 14:00 prove the day until 14:00. If the first went silent instead, the
// day is proven only until 10:00.
func (s *Summary) AddProof(until time.Time, limit ProofLimit) {
	isCap := func(l ProofLimit) bool { return l != LimitNone && l != LimitStopped }

	var replaces bool
	switch {
	case isCap(limit) != isCap(s.Limit):
		replaces = isCap(limit)
	case isCap(limit):
		replaces = until.Before(s.ProvenUntil)
	default:
		replaces = until.After(s.ProvenUntil)
	}
	if replaces {
		s.ProvenUntil = until
		s.Limit = limit
	}
}

// SaturatingAdd returns a+b, capped at the largest uint64, because forged sequence numbers can overflow a sum.
func SaturatingAdd(a, b uint64) uint64 {
	return a + min(b, math.MaxUint64-a)
}
