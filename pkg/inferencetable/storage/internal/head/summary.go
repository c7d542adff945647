/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head

import (
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/completeness"
)

const (
	// reportInterval is how often a sidecar sends a report: a numbered event without an exchange, which reveals gaps.
	reportInterval = time.Minute
	// silenceTimeout is the longest time between two events of a running sidecar.
	silenceTimeout = 2 * reportInterval
)

// arrivalVisitor receives an arrived event's sequence number, and the Unix time by which the sidecar had assigned it.
type arrivalVisitor func(sequence uint64, numberedBy int64)

// sender holds the daily summaries of one sender's events, and the sequence numbers that have arrived.
type sender struct {
	senderHistory
	// visitArrived visits the events with the sequence numbers from first to last, in no particular order.
	visitArrived func(first, last uint64, visit arrivalVisitor)
}

// countGaps counts the sequence numbers in (after, upTo] that have not arrived. The range may be empty.
func (s *sender) countGaps(after, upTo uint64) uint64 {
	if upTo <= after {
		return 0
	}
	gaps := upTo - after
	s.visitArrived(after+1, upTo, func(uint64, int64) { gaps-- })
	return gaps
}

// lastBelow returns the highest sequence number among a day's received events that the sidecar numbered before
// watermark, or 0 if there is none. Lower numbers that have not arrived count as missing. All events with higher
// numbers were sent after sentAt.
func (s *sender) lastBelow(day senderDay, watermark time.Time) (highest uint64, sentAt time.Time) {
	if day.Last.Time().Add(maxUploadTime).Before(watermark) {
		return day.Highest, day.Last.Time()
	}
	s.visitArrived(day.Lowest, day.Highest, func(sequence uint64, numberedBy int64) {
		if numberedBy < watermark.Unix() && sequence > highest {
			highest = sequence
			sentAt = time.Unix(numberedBy, 0).UTC().Add(-maxUploadTime)
		}
	})
	return highest, sentAt
}

type summaryKey struct {
	day       time.Time
	namespace string
	service   string
}

// summaries computes the completeness summary of each service and day from the events that arrived, without I/O.
type summaries struct {
	// since is the first day to report. The summaries of earlier days are incomplete, and are discarded.
	since           time.Time
	now             time.Time
	othersWatermark time.Time
	watermark       time.Time
	byDay           map[summaryKey]*completeness.Summary
	// lostStarts lists the sidecars whose first events have not arrived.
	lostStarts []lostStart
}

// lostStart describes the earliest event that has arrived from a sidecar, if its sequence number is not 1.
type lostStart struct {
	namespace, service string
	sequence           uint64
	time               time.Time
	// limit is LimitInFlight if the events with lower sequence numbers may still arrive, or LimitGap if they count as
	// missing.
	limit completeness.ProofLimit
}

func newSummaries(since, othersWatermark, now time.Time) *summaries {
	return &summaries{
		since:           startOfDay(since),
		now:             now.UTC(),
		othersWatermark: othersWatermark.UTC(),
		watermark:       completeness.Watermark(now, othersWatermark),
		byDay:           make(map[summaryKey]*completeness.Summary),
	}
}

// finish adds the rows lost in storage, and returns the summaries, latest day first. Add all senders before.
func (v *summaries) finish(lost map[table.Digest]lostRow) []completeness.Summary {
	for _, start := range v.lostStarts {
		v.addLostStart(start)
	}
	v.addLostRows(lost)

	var result []completeness.Summary
	for _, summary := range v.byDay {
		end := summary.Day.Add(oneDay)
		summary.CountedUntil = slices.MinFunc([]time.Time{v.watermark, end}, time.Time.Compare)
		if v.othersWatermark.Before(v.now) && v.othersWatermark.Before(end) {
			summary.AddProof(v.othersWatermark, completeness.LimitOtherServers)
			// Limit says why the count is certain only up to ProvenUntil. If both a running sidecar and the other servers
			// limit it to the same instant, name the servers: they may hold an unflushed event from that instant.
			if summary.Limit == completeness.LimitRunning && summary.ProvenUntil.Equal(v.othersWatermark) {
				summary.Limit = completeness.LimitOtherServers
			}
		}
		if summary.ProvenUntil.After(v.now) { // A sidecar's clock is ahead.
			summary.ProvenUntil = v.now
			summary.Limit = completeness.LimitRunning
		}
		if !summary.Day.Before(v.since) {
			result = append(result, *summary)
		}
	}
	slices.SortFunc(result, completeness.Compare)
	return result
}

// at returns the completeness summary of a sender's service on the day of t, and creates it if necessary.
func (v *summaries) at(s *sender, t time.Time) *completeness.Summary {
	return v.get(summaryKey{day: startOfDay(t), namespace: s.Namespace, service: s.Service})
}

func (v *summaries) get(key summaryKey) *completeness.Summary {
	if v.byDay[key] == nil {
		v.byDay[key] = &completeness.Summary{Day: key.day, Namespace: key.namespace, Service: key.service}
	}
	return v.byDay[key]
}

// addLostRows counts each lost row on its day. A row whose service and time are unreadable also makes the summary of
// every service uncertain, on every day that the row's segment covers.
func (v *summaries) addLostRows(lost map[table.Digest]lostRow) {
	for _, row := range lost {
		summary := v.get(summaryKey{day: startOfDay(row.Last.Time()), namespace: row.Namespace, service: row.Service})
		summary.Losses = summary.Losses.Plus(completeness.Losses{completeness.LossStorage: 1})
	}
	for _, row := range lost {
		if row.IsTraced {
			continue
		}
		for key, other := range v.byDay {
			isInRange := !key.day.Before(startOfDay(row.First.Time())) && !key.day.After(row.Last.Time())
			if isInRange && key.service != "" {
				other.AddProof(key.day, completeness.LimitCorrupt)
			}
		}
	}
}

func (v *summaries) addSender(s *sender) {
	// A sidecar reports a running total of the requests served while logging was off. Each day gets only the increase.
	var requestsWhileOff uint64
	for _, day := range s.Days {
		summary := v.at(s, day.First.Time())
		if last := day.LastExchange.Time(); day.LastExchange != 0 && last.After(summary.LastEvent) {
			summary.LastEvent = last
		}
		summary.Unnumbered = summary.Unnumbered || s.IsUnnumbered
		summary.Unsplit = summary.Unsplit || day.FirstUnsplit != 0
		summary.Conflicts += day.Conflicts
		summary.Losses = summary.Losses.Plus(day.Losses)
		if day.RequestsWhileOff > requestsWhileOff {
			summary.RequestsWhileOff = completeness.SaturatingAdd(summary.RequestsWhileOff, day.RequestsWhileOff-requestsWhileOff)
			requestsWhileOff = day.RequestsWhileOff
		}
	}
	if s.IsUnnumbered {
		return
	}
	v.addMissingRequests(s)

	// counted is the highest sequence number up to which gaps have been counted.
	counted := v.addStart(s)
	for i, day := range s.Days {
		v.addGaps(s, day, counted)
		counted = max(counted, day.Highest)
		if i+1 < len(s.Days) {
			v.addMidnight(s, day, s.Days[i+1], counted)
		}
	}
	v.addTail(s)
}

// addMissingRequests adds to each day what the sender's latest report on that day says, which may be from the next day.
func (v *summaries) addMissingRequests(s *sender) {
	byDate := make(map[time.Time]uint64)
	for _, day := range s.Days {
		if date := startOfDay(day.First.Time()); day.ReportSequence > 0 {
			byDate[date], byDate[date.Add(-oneDay)] = day.MissingRequests[0], day.MissingRequests[1]
		}
	}
	for date, count := range byDate {
		if count > 0 {
			summary := v.at(s, date)
			summary.MissingRequests = completeness.SaturatingAdd(summary.MissingRequests, count)
		}
	}
}

// addStart counts the sequence numbers below the lowest one that has arrived from a sidecar, and returns the count.
func (v *summaries) addStart(s *sender) uint64 {
	day := s.firstDay()
	if day.Lowest <= 1 {
		return 0
	}
	gaps := day.Lowest - 1
	summary := v.at(s, day.First.Time())
	limit := v.gapLimit(s, day)
	if limit == completeness.LimitInFlight {
		addInFlight(summary, gaps, summary.Day)
	} else {
		summary.MissingAtStart = completeness.SaturatingAdd(summary.MissingAtStart, gaps)
	}
	v.lostStarts = append(v.lostStarts,
		lostStart{namespace: s.Namespace, service: s.Service, sequence: day.Lowest, time: day.First.Time(), limit: limit})
	return gaps
}

// addGaps adds a sender's absent sequence numbers to a day's summary, as either missing or still in flight. It skips
// the numbers up to counted, which are already accounted for.
func (v *summaries) addGaps(s *sender, day senderDay, counted uint64) {
	summary := v.at(s, day.First.Time())
	if summary.Day.Before(v.since) {
		return
	}
	boundary, provenUntil := s.lastBelow(day, v.watermark)
	boundary = max(boundary, counted)
	missing := s.countGaps(counted, boundary)
	summary.Missing = completeness.SaturatingAdd(summary.Missing, missing)
	summary.Shed = completeness.SaturatingAdd(summary.Shed, min(day.Shed, missing))
	addInFlight(summary, s.countGaps(boundary, day.Highest), provenUntil)

	// The sequence numbers of two days can overlap, because a request is numbered once its body has been read. Gaps in
	// the overlap were counted on the earlier day.
	if s.countGaps(day.Lowest, min(counted, day.Highest)) > 0 {
		summary.AddProof(summary.Day, v.gapLimit(s, day))
	}
}

// addInFlight adds gaps to the count of events that may still arrive, and marks the time after provenUntil as unknown.
func addInFlight(summary *completeness.Summary, gaps uint64, provenUntil time.Time) {
	if gaps > 0 {
		summary.InFlight = completeness.SaturatingAdd(summary.InFlight, gaps)
		summary.AddProof(slices.MaxFunc([]time.Time{provenUntil, summary.Day}, time.Time.Compare), completeness.LimitInFlight)
	}
}

// gapLimit says whether the events absent at the start of a day may still arrive (LimitInFlight) or not (LimitGap).
func (v *summaries) gapLimit(s *sender, day senderDay) completeness.ProofLimit {
	if highest, _ := s.lastBelow(day, v.watermark); highest == 0 {
		return completeness.LimitInFlight
	}
	return completeness.LimitGap
}

// addMidnight marks a day's count of missing events as certain up to midnight, unless sequence numbers are absent
// between that day and the next day on which the sender sent events.
func (v *summaries) addMidnight(s *sender, day, nextDay senderDay, counted uint64) {
	date := startOfDay(day.First.Time())
	// An unsplit stream is a WebSocket or gRPC stream whose messages were not logged one by one. If one was reported just
	// after midnight, it may have been open before midnight, so flag the earlier day too.
	if nextDay.FirstUnsplit != 0 && nextDay.FirstUnsplit.Time().Before(date.Add(oneDay+silenceTimeout)) {
		v.at(s, date).Unsplit = true
	}
	if s.countGaps(counted, nextDay.Lowest) == 0 {
		v.at(s, date).AddProof(date.Add(oneDay), completeness.LimitNone)
		return
	}
	// A gap across midnight is counted on the later day, but can begin at any time after the earlier day's last event.
	if date.Before(v.since) {
		date = v.since
	}
	limit := v.gapLimit(s, nextDay)
	for end := startOfDay(nextDay.First.Time()); date.Before(end); date = date.Add(oneDay) {
		v.at(s, date).AddProof(day.Last.Time(), limit)
	}
}

// addTail records that the count is certain only up to the sidecar's last event or report. A sidecar that went silent
// affects only the day of that event. Otherwise a single killed sidecar would leave every later day uncertain.
func (v *summaries) addTail(s *sender) {
	last := s.lastEvent().Time()
	switch {
	case s.IsFinal && s.LastReport == s.lastEvent():
		v.at(s, last).AddProof(last, completeness.LimitStopped)
	case last.Add(silenceTimeout).After(v.watermark):
		v.at(s, last).AddProof(last, completeness.LimitRunning)
		v.at(s, v.now).AddProof(last, completeness.LimitRunning) // A new day may have begun.
	default:
		v.at(s, last).AddProof(last, completeness.LimitSilent)
		v.at(s, last).SilentAgents++
	}
}

// addLostStart marks as uncertain the earlier days on which a sidecar's first events may have been lost. A sidecar
// sends a numbered report every minute. So if number 10 is the first to arrive, it had run for at most 10 minutes.
func (v *summaries) addLostStart(start lostStart) {
	if start.time.Before(v.since) {
		return
	}
	earliest := v.since
	if start.sequence <= uint64(start.time.Sub(v.since)/reportInterval) {
		earliest = start.time.Add(-time.Duration(start.sequence) * reportInterval)
	}

	date := startOfDay(earliest)
	if oldest := startOfDay(table.MinPlausibleTime); date.Before(oldest) {
		date = oldest
	}
	for ; date.Before(startOfDay(start.time)); date = date.Add(oneDay) {
		// Update only an existing summary, because the day may predate the table.
		if summary := v.byDay[summaryKey{day: date, namespace: start.namespace, service: start.service}]; summary != nil {
			summary.AddProof(earliest, start.limit)
		}
	}
}
