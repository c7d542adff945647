/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head

import (
	"cmp"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	oneDay = 24 * time.Hour
	// reportInterval is how often an agent sends a report.
	reportInterval = time.Minute
	// silenceTimeout is how long an agent counts as running after its last event.
	silenceTimeout = 2 * reportInterval
)

// senderHistory sums up the events of one agent process, or the unnumbered events of one service.
type senderHistory struct {
	Namespace    string `json:"namespace"`
	Service      string `json:"service"`
	IsUnnumbered bool   `json:"unnumbered,omitempty"`
	// LastReport is the time of the latest report, and IsFinal says that it announced no more events. An agent that is
	// enabled again does send more.
	LastReport table.Timestamp `json:"last_report,omitempty"`
	IsFinal    bool            `json:"final,omitempty"`
	// Days has the UTC days on which events were sent, in chronological order. It is never empty.
	Days []senderDay `json:"days"`
}

// senderDay holds the bounds of the sequence numbers and times of one day's events.
type senderDay struct {
	Lowest    uint64          `json:"lowest"`
	Highest   uint64          `json:"highest"`
	First     table.Timestamp `json:"first"`
	Last      table.Timestamp `json:"last"`
	Conflicts uint64          `json:"conflicts,omitempty"`
	// LastExchange is Last without the reports, or 0.
	LastExchange table.Timestamp `json:"last_exchange,omitempty"`
	// FirstUnsplit is the time of the first event that told of an unsplit connection, or 0 if none did.
	FirstUnsplit table.Timestamp `json:"first_unsplit,omitempty"`
	// Shed sums the shed events for which this day's events stand.
	Shed uint64 `json:"shed,omitempty"`
	// RequestsWhileOff is the highest count in this day's reports. That count includes the agent's earlier days, so a
	// lost, repeated or reordered report changes no total.
	RequestsWhileOff uint64 `json:"requests_while_off,omitempty"`
	// Losses counts the events that have lost their body.
	Losses table.Losses `json:"losses,omitempty"`
	// IsShared means that some of the events arrived at another volume.
	IsShared bool `json:"shared,omitempty"`
}

func startOfDay(t time.Time) time.Time {
	return t.UTC().Truncate(oneDay)
}

func (h *senderHistory) add(r *receipt) {
	if r.isReport && r.sentAt >= h.LastReport {
		h.LastReport = r.sentAt
		h.IsFinal = r.isFinal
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
	day.RequestsWhileOff = max(day.RequestsWhileOff, r.requestsWhileOff)
	day.IsShared = day.IsShared || r.isImported
	if !r.isReport {
		day.LastExchange = max(day.LastExchange, r.sentAt)
	}
	if r.isConflict {
		day.Conflicts++
	}
	if !r.isLateCopy {
		day.Shed = table.SaturatingAdd(day.Shed, r.shedEvents)
	}
	if r.isUnsplit {
		day.FirstUnsplit = min(cmp.Or(day.FirstUnsplit, r.sentAt), r.sentAt)
	}
	switch count := day.Losses[r.bodyLoss]; {
	case r.bodyLoss == "":
	case r.isLateCopy:
		day.Losses = day.Losses.With(r.bodyLoss, max(count, 1)-1)
	default:
		day.Losses = day.Losses.With(r.bodyLoss, count+1)
	}
}

func (h *senderHistory) lastEvent() table.Timestamp {
	return h.Days[len(h.Days)-1].Last
}

// firstDay returns the day that has the lowest sequence number.
func (h *senderHistory) firstDay() senderDay {
	return slices.MinFunc(h.Days, func(a, b senderDay) int { return cmp.Compare(a.Lowest, b.Lowest) })
}

// sender is everything that is known about one sender.
type sender struct {
	senderHistory
	// countArrived counts the sequence numbers from first to last that have arrived.
	countArrived func(first, last uint64) uint64
}

// countMissing counts the sequence numbers in (after, upTo] that have not arrived. The range may be empty.
func (s *sender) countMissing(after, upTo uint64) uint64 {
	if upTo <= after {
		return 0
	}
	return upTo - after - s.countArrived(after+1, upTo)
}

type verdictKey struct {
	day       time.Time
	namespace string
	service   string
}

// verdicts collects the verdicts of all services. Those for the days before since may be incomplete.
type verdicts struct {
	since time.Time
	now   time.Time
	// sharedUntil is the argument of [Head.Completeness].
	sharedUntil time.Time
	byDay       map[verdictKey]*table.Completeness
}

// judge returns a verdict for each service and day since a time, the latest day first. It is a pure function.
func judge(senders []sender, lost map[table.Digest]lostRow, since, sharedUntil, now time.Time) []table.Completeness {
	v := verdicts{
		since:       startOfDay(since),
		now:         now.UTC(),
		sharedUntil: sharedUntil.UTC(),
		byDay:       make(map[verdictKey]*table.Completeness),
	}
	for i := range senders {
		v.addSender(&senders[i])
	}
	for i := range senders {
		v.addLostStart(&senders[i])
	}
	v.addLostRows(lost)

	var result []table.Completeness
	for _, verdict := range v.byDay {
		if v.sharedUntil.Before(v.now) && v.sharedUntil.Before(verdict.Day.Add(oneDay)) {
			verdict.AddProof(v.sharedUntil, table.LimitOtherServers)
			// Another server can hold an event of exactly that time, which looks like a gap here.
			if verdict.Limit == table.LimitRunning && verdict.ProvenUntil.Equal(v.sharedUntil) {
				verdict.Limit = table.LimitOtherServers
			}
		}
		if verdict.ProvenUntil.After(v.now) { // An agent's clock is ahead.
			verdict.ProvenUntil = v.now
			verdict.Limit = table.LimitRunning
		}
		if !verdict.Day.Before(v.since) {
			result = append(result, *verdict)
		}
	}
	slices.SortFunc(result, func(a, b table.Completeness) int {
		return cmp.Or(b.Day.Compare(a.Day), cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Service, b.Service))
	})
	return result
}

// at returns the verdict for a sender's service on the day of a time, and creates it if necessary.
func (v *verdicts) at(s *sender, t time.Time) *table.Completeness {
	return v.get(verdictKey{day: startOfDay(t), namespace: s.Namespace, service: s.Service})
}

func (v *verdicts) get(key verdictKey) *table.Completeness {
	if v.byDay[key] == nil {
		v.byDay[key] = &table.Completeness{Day: key.day, Namespace: key.namespace, Service: key.service}
	}
	return v.byDay[key]
}

// addLostRows counts each row on its day. One that cannot be traced may be from any service on any day of its segment.
func (v *verdicts) addLostRows(lost map[table.Digest]lostRow) {
	for _, row := range lost {
		verdict := v.get(verdictKey{day: startOfDay(row.Last.Time()), namespace: row.Namespace, service: row.Service})
		verdict.Losses = verdict.Losses.Plus(table.Losses{table.LossStorage: 1})
	}
	for _, row := range lost {
		if row.IsTraced {
			continue
		}
		for key, other := range v.byDay {
			isInRange := !key.day.Before(startOfDay(row.First.Time())) && !key.day.After(row.Last.Time())
			if isInRange && key.service != "" {
				other.AddProof(key.day, table.LimitCorrupt)
			}
		}
	}
}

func (v *verdicts) addSender(s *sender) {
	for _, day := range s.Days {
		verdict := v.at(s, day.First.Time())
		if last := day.LastExchange.Time(); day.LastExchange != 0 && last.After(verdict.LastEvent) {
			verdict.LastEvent = last
		}
	}
	if s.IsUnnumbered {
		for _, day := range s.Days {
			verdict := v.at(s, day.First.Time())
			verdict.Unnumbered = true
			verdict.Losses = verdict.Losses.Plus(day.Losses)
		}
		return
	}

	firstDay := s.firstDay()
	// counted is the highest sequence number that is accounted for.
	counted := max(firstDay.Lowest, 1) - 1
	firstVerdict := v.at(s, firstDay.First.Time())
	firstVerdict.MissingAtStart = table.SaturatingAdd(firstVerdict.MissingAtStart, counted)

	for i, day := range s.Days {
		if !v.awaitsOtherServers(day, day.Last.Time()) {
			v.addLosses(s, day, counted)
		}
		counted = max(counted, day.Highest)
		if i+1 < len(s.Days) {
			v.addMidnight(s, day, s.Days[i+1], counted)
		}
	}
	v.addTail(s)
	v.addRequestsWhileOff(s)
}

// addRequestsWhileOff counts each request on the day of the first report that includes the request.
func (v *verdicts) addRequestsWhileOff(s *sender) {
	var counted uint64
	for _, day := range s.Days {
		if day.RequestsWhileOff > counted {
			verdict := v.at(s, day.First.Time())
			verdict.RequestsWhileOff = table.SaturatingAdd(verdict.RequestsWhileOff, day.RequestsWhileOff-counted)
			counted = day.RequestsWhileOff
		}
	}
}

// awaitsOtherServers reports whether another server may hold a day's events up to a time, which then look like gaps.
func (v *verdicts) awaitsOtherServers(day senderDay, until time.Time) bool {
	return day.IsShared && v.sharedUntil.Before(v.now) && !until.Before(v.sharedUntil)
}

// addLosses counts the conflicts of a day, and its gaps above the sequence numbers that earlier days have counted.
func (v *verdicts) addLosses(s *sender, day senderDay, counted uint64) {
	verdict := v.at(s, day.First.Time())
	if verdict.Day.Before(v.since) {
		return
	}
	verdict.Conflicts += day.Conflicts
	verdict.Losses = verdict.Losses.Plus(day.Losses)
	verdict.Unsplit = verdict.Unsplit || day.FirstUnsplit != 0
	missing := s.countMissing(counted, day.Highest)
	verdict.Missing = table.SaturatingAdd(verdict.Missing, missing)
	verdict.Shed = table.SaturatingAdd(verdict.Shed, min(day.Shed, missing))
	// The sequence numbers of two days can overlap, because a request is numbered once its body has been read. Gaps in
	// the overlap were counted on the earlier day.
	if s.countMissing(day.Lowest, min(counted, day.Highest)) > 0 {
		verdict.AddProof(verdict.Day, table.LimitGap)
	}
}

// addMidnight proves a day to its end, unless events are missing between it and the sender's next day.
func (v *verdicts) addMidnight(s *sender, day, nextDay senderDay, counted uint64) {
	date := startOfDay(day.First.Time())
	// The first report after midnight also tells of the connections before it.
	if nextDay.FirstUnsplit != 0 && nextDay.FirstUnsplit.Time().Before(date.Add(oneDay+silenceTimeout)) {
		v.at(s, date).Unsplit = true
	}
	if s.countMissing(counted, nextDay.Lowest) == 0 {
		v.at(s, date).AddProof(date.Add(oneDay), table.LimitNone)
		return
	}
	// The gap is counted on nextDay, but it can begin at any time after this day's last event.
	if date.Before(v.since) {
		date = v.since
	}
	for end := startOfDay(nextDay.First.Time()); date.Before(end); date = date.Add(oneDay) {
		v.at(s, date).AddProof(day.Last.Time(), table.LimitGap)
	}
}

// addTail ends the proof at the agent's last event or report. An agent that went silent limits only the day of that
// event. Otherwise a single killed agent would leave every later day unproven.
func (v *verdicts) addTail(s *sender) {
	last := s.lastEvent().Time()
	switch {
	case s.IsFinal && s.LastReport == s.lastEvent():
		v.at(s, last).AddProof(last, table.LimitStopped)
	case v.awaitsOtherServers(s.Days[len(s.Days)-1], last.Add(silenceTimeout)):
		v.at(s, last).AddProof(last, table.LimitOtherServers)
	case v.now.Sub(last) < silenceTimeout:
		v.at(s, last).AddProof(last, table.LimitRunning)
		v.at(s, v.now).AddProof(last, table.LimitRunning) // A new day may have begun.
	default:
		v.at(s, last).AddProof(last, table.LimitSilent)
		v.at(s, last).SilentAgents++
	}
}

// addLostStart limits the proof of the days on which an agent's first events may have been lost. Each report takes a
// sequence number, so the lowest number that has arrived bounds how long the agent had been running.
func (v *verdicts) addLostStart(s *sender) {
	day := s.firstDay()
	first := day.First.Time()
	if day.Lowest <= 1 || first.Before(v.since) {
		return
	}
	earliest := v.since
	if day.Lowest <= uint64(first.Sub(v.since)/reportInterval) {
		earliest = first.Add(-time.Duration(day.Lowest) * reportInterval)
	}

	date := startOfDay(earliest)
	if oldest := startOfDay(table.MinPlausibleTime); date.Before(oldest) {
		date = oldest
	}
	for ; date.Before(startOfDay(first)); date = date.Add(oneDay) {
		// A day without a verdict gets none, because it may be older than the table.
		if verdict := v.byDay[verdictKey{day: date, namespace: s.Namespace, service: s.Service}]; verdict != nil {
			verdict.AddProof(earliest, table.LimitGap)
		}
	}
}
