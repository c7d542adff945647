/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/fxamacker/cbor/v2"
	bolt "go.etcd.io/bbolt"
)

const (
	oneDay = 24 * time.Hour
	// reportInterval is how often an agent sends a report.
	reportInterval = time.Minute
	// silenceTimeout is how long an agent counts as running after its last event.
	silenceTimeout = 2 * reportInterval
)

// ProofLimit is the reason why completeness is not proven for the rest of a day.
type ProofLimit int

// Values of ProofLimit.
const (
	// LimitNone means that the whole day is accounted for.
	LimitNone ProofLimit = iota
	// LimitStopped means that every known agent has sent its final report.
	LimitStopped
	// LimitRunning means that an agent's next report is not overdue yet.
	LimitRunning
	// LimitSilent means that an agent sent no final report. It was killed, or its events no longer arrive.
	LimitSilent
	// LimitGap means that a gap spans midnight. It is counted on another day, but may belong to this one.
	LimitGap
)

// String describes the limit to a user.
func (l ProofLimit) String() string {
	switch l {
	case LimitStopped:
		return "every known agent has stopped"
	case LimitRunning:
		return "waiting for the next report"
	case LimitSilent:
		return "an agent went silent without a final report"
	case LimitGap:
		return "events that are counted as missing on another day may belong to this one"
	default:
		return "none"
	}
}

// Completeness says whether the table has every event that the known agents of a service created on one UTC day. An
// agent assigns a sequence number before an event can be lost, so an event proves how many preceded it. Nothing is
// known about an agent from which no event and no report has arrived.
type Completeness struct {
	Day                time.Time
	Namespace, Service string
	// Missing counts the gaps between the sequence numbers that have arrived.
	Missing uint64
	// MissingAtStart counts the sequence numbers below the lowest that has arrived from each agent. These events were
	// lost, or are older than the table. They may belong to an earlier day.
	MissingAtStart uint64
	// Conflicts counts the events that have the sequence number of another event. One of the two is not genuine.
	Conflicts uint64
	// Unnumbered is true if some events have no sequence numbers, like those of KServe's logger.
	Unnumbered bool

	// ProvenUntil is the time up to which every loss is counted. Later losses may be invisible. It is never after the
	// end of Day or in the future. It is not after Day if nothing is proven for that day.
	ProvenUntil time.Time
	// Limit is the reason why ProvenUntil is not the end of Day.
	Limit ProofLimit
}

// NeedsAttention reports whether events are missing or conflict, or whether there are signs of an uncounted loss.
func (c Completeness) NeedsAttention() bool {
	return c.Missing > 0 || c.MissingAtStart > 0 || c.Conflicts > 0 || c.Limit == LimitSilent || c.Limit == LimitGap
}

// String returns the verdict in words, with times in UTC. It says "complete" only for the period that is proven.
func (c Completeness) String() string {
	var parts []string
	if c.Missing > 0 {
		parts = append(parts, fmt.Sprintf("%d missing", c.Missing))
	}
	if c.MissingAtStart > 0 {
		const format = "%d missing before an agent's first stored event (lost, or older than the table)"
		parts = append(parts, fmt.Sprintf(format, c.MissingAtStart))
	}
	if c.Conflicts > 0 {
		parts = append(parts, fmt.Sprintf("%d may be forged (conflicting sequence numbers)", c.Conflicts))
	}

	isClean := len(parts) == 0
	provenUntil := c.ProvenUntil.UTC().Format(time.TimeOnly)
	switch {
	case c.Unnumbered:
		parts = append(parts, "unknown: KServe's logger does not number its events")
	case c.Limit == LimitNone && isClean:
		parts = append(parts, "complete")
	case c.Limit == LimitNone:
	case !c.ProvenUntil.After(c.Day):
		parts = append(parts, "unknown for the whole day: "+c.Limit.String())
	case isClean:
		parts = append(parts, "complete up to "+provenUntil, "unknown after that: "+c.Limit.String())
	default:
		parts = append(parts, "unknown after "+provenUntil+": "+c.Limit.String())
	}
	return strings.Join(parts, "; ")
}

// Merge adds the counts and the proof of another verdict to c, for a total over several services or days.
func (c *Completeness) Merge(other Completeness) {
	c.Missing = saturatingAdd(c.Missing, other.Missing)
	c.MissingAtStart = saturatingAdd(c.MissingAtStart, other.MissingAtStart)
	c.Conflicts += other.Conflicts
	c.Unnumbered = c.Unnumbered || other.Unnumbered
	c.addProof(other.ProvenUntil, other.Limit)
}

// addProof records that one agent's events are accounted for until a time. An agent that may have sent more events
// caps the proof of the whole service. Otherwise the proof lasts as long as that of any agent.
func (c *Completeness) addProof(until time.Time, limit ProofLimit) {
	isCap := func(l ProofLimit) bool { return l != LimitNone && l != LimitStopped }

	var replaces bool
	switch {
	case isCap(limit) != isCap(c.Limit):
		replaces = isCap(limit)
	case isCap(limit):
		replaces = until.Before(c.ProvenUntil)
	default:
		replaces = until.After(c.ProvenUntil)
	}
	if replaces {
		c.ProvenUntil = until
		c.Limit = limit
	}
}

// saturatingAdd adds two counts. Forged sequence numbers can be high enough to overflow a sum.
func saturatingAdd(a, b uint64) uint64 {
	return a + min(b, math.MaxUint64-a)
}

// agent is one start of an agent, or what stands for all senders of a service without numbers.
type agent struct {
	Namespace, Service string
	Unnumbered         bool
	// Reported is the time of its last report, and Final says that it announced no more events. An agent that is
	// switched on again sends more.
	Reported Micros
	Final    bool
}

// agentDay is what came of an agent on a day, by the time of the events.
type agentDay struct {
	Lowest, Highest uint64
	First, Last     Micros
	Conflicts       uint64
}

// noteAgent notes that an event came from an agent, and whether its number is that of another event.
func noteAgent(tx *bolt.Tx, a *arrival, name string, conflicts bool) error {
	agents, days := tx.Bucket(agentsBucket), tx.Bucket(daysBucket)
	at := MicrosOf(a.at)
	if known := agents.Get([]byte(name)); known == nil || a.kind == report {
		about := agent{Namespace: a.exchange.Namespace, Service: a.exchange.Service, Unnumbered: a.number == 0}
		if known != nil {
			if err := cbor.Unmarshal(known, &about); err != nil {
				return err
			}
		}
		if a.kind == report && at >= about.Reported {
			about.Reported, about.Final = at, a.final
		}
		value, err := cbor.Marshal(about)
		if err != nil {
			return err
		}
		if err := agents.Put([]byte(name), value); err != nil {
			return err
		}
	}
	key := []byte(name + "\x00" + dayPrefix(a.at))
	day := agentDay{Lowest: a.number, Highest: a.number, First: at, Last: at}
	if conflicts {
		day.Conflicts = 1
	}
	if known := days.Get(key); known != nil {
		var before agentDay
		if _, err := binary.Decode(known, binary.BigEndian, &before); err != nil {
			return err
		}
		day = agentDay{min(day.Lowest, before.Lowest), max(day.Highest, before.Highest), min(at, before.First), max(at, before.Last), before.Conflicts + day.Conflicts}
		if day == before {
			return nil
		}
	}
	value, err := binary.Append(nil, binary.BigEndian, day)
	return errors.Join(err, days.Put(key, value))
}

// The numbers of an agent are kept in blocks. Each has the beginning of the id of its event, or zeros if none came.
const (
	blockNumbers = 128
	idBytes      = 4
)

var noID [idBytes]byte

func blockKey(agent string, number uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte(agent+"\x00"), number/blockNumbers)
}

// setNumber notes the number of an event. It is new, or that of the same event, or it conflicts with that of another.
func setNumber(numbers *bolt.Bucket, a *arrival) (isNew, conflicts bool, err error) {
	key, at := blockKey(a.exchange.Agent, a.number), a.number%blockNumbers*idBytes
	block := make([]byte, blockNumbers*idBytes)
	copy(block, numbers.Get(key))
	known, id := block[at:at+idBytes], a.id[:idBytes]
	if !bytes.Equal(known, noID[:]) {
		return false, !bytes.Equal(known, id), nil
	}
	copy(known, id)
	return true, false, numbers.Put(key, block)
}

// ownsSequenceNumber reports whether an event was the first to arrive with its sequence number.
func ownsSequenceNumber(numbers *bolt.Bucket, a *arrival) bool {
	block := numbers.Get(blockKey(a.exchange.Agent, a.number))
	offset := a.number % blockNumbers * idBytes
	return len(block) == blockNumbers*idBytes && bytes.Equal(block[offset:offset+idBytes], a.id[:idBytes])
}

// missing counts the numbers of an agent after one and up to another that never came.
func missing(numbers *bolt.Bucket, agent string, after, upTo uint64) uint64 {
	came, last := uint64(0), blockKey(agent, upTo)
	cursor := numbers.Cursor()
	for key, block := cursor.Seek(blockKey(agent, after+1)); key != nil && bytes.Compare(key, last) <= 0; key, block = cursor.Next() {
		first := binary.BigEndian.Uint64(key[len(key)-8:]) * blockNumbers
		for n := max(first, after+1); n <= min(first+blockNumbers-1, upTo); n++ {
			if at := n % blockNumbers * idBytes; !bytes.Equal(block[at:at+idBytes], noID[:]) {
				came++
			}
		}
	}
	return upTo - after - came
}

// Completeness returns a verdict for each service and day since a time, the latest day first.
func (t *Table) Completeness(since time.Time) (verdicts []Completeness, err error) {
	now := t.Now().UTC()
	since = since.UTC().Truncate(oneDay)
	byDay := make(map[[3]string]*Completeness)
	var lostStarts []lostStart
	err = t.db.View(func(tx *bolt.Tx) error {
		return tx.Bucket(agentsBucket).ForEach(func(name, value []byte) error {
			history, err := loadAgentHistory(tx, string(name), value)
			if err != nil {
				return fmt.Errorf("read history of agent %q: %w", name, err)
			}
			history.judge(since, now, func(at time.Time) *Completeness {
				day := at.Truncate(oneDay)
				key := [3]string{day.Format(time.DateOnly), history.Namespace, history.Service}
				if byDay[key] == nil {
					byDay[key] = &Completeness{Day: day, Namespace: history.Namespace, Service: history.Service}
				}
				return byDay[key]
			})
			if start, isLost := history.lostStart(since); isLost {
				lostStarts = append(lostStarts, start)
			}
			return nil
		})
	})
	for _, start := range lostStarts {
		// A day without a verdict gets none, because it may be older than the table.
		for day := start.earliest.Truncate(oneDay); day.Before(start.countedOn); day = day.Add(oneDay) {
			if c := byDay[[3]string{day.Format(time.DateOnly), start.namespace, start.service}]; c != nil {
				c.addProof(start.earliest, LimitGap)
			}
		}
	}
	for _, c := range byDay {
		if c.ProvenUntil.After(now) { // An agent's clock is ahead.
			c.ProvenUntil = now
			c.Limit = LimitRunning
		}
		if !c.Day.Before(since) {
			verdicts = append(verdicts, *c)
		}
	}
	slices.SortFunc(verdicts, func(a, b Completeness) int {
		return cmp.Or(b.Day.Compare(a.Day), cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Service, b.Service))
	})
	return verdicts, err
}

// agentHistory is what has arrived from one agent. It is valid only during the transaction that loaded it.
type agentHistory struct {
	agent
	name string
	// days is in chronological order, and has only the days with events.
	days    []agentDay
	numbers *bolt.Bucket
}

func loadAgentHistory(tx *bolt.Tx, name string, encodedAgent []byte) (*agentHistory, error) {
	history := &agentHistory{name: name, numbers: tx.Bucket(numbersBucket)}
	if err := cbor.Unmarshal(encodedAgent, &history.agent); err != nil {
		return nil, err
	}

	cursor := tx.Bucket(daysBucket).Cursor()
	prefix := []byte(name + "\x00")
	for key, value := cursor.Seek(prefix); bytes.HasPrefix(key, prefix); key, value = cursor.Next() {
		var day agentDay
		if _, err := binary.Decode(value, binary.BigEndian, &day); err != nil {
			return nil, err
		}
		history.days = append(history.days, day)
	}
	return history, nil
}

// countMissing counts the sequence numbers in (after, upTo] that have not arrived. The range may be empty.
func (h *agentHistory) countMissing(after, upTo uint64) uint64 {
	if upTo <= after {
		return 0
	}
	return missing(h.numbers, h.name, after, upTo)
}

// firstDay returns the day that has the agent's lowest sequence number.
func (h *agentHistory) firstDay() agentDay {
	return slices.MinFunc(h.days, func(a, b agentDay) int { return cmp.Compare(a.Lowest, b.Lowest) })
}

// lostStart is the period of the events that are missing before an agent's first stored event.
type lostStart struct {
	namespace string
	service   string
	// earliest is the earliest time that these events can have.
	earliest time.Time
	// countedOn is the day whose verdict counts them.
	countedOn time.Time
}

// lostStart returns the period, since a time, in which the agent's first events may have been lost. Each report takes
// a sequence number, so the lowest number that has arrived bounds how long the agent had been running.
func (h *agentHistory) lostStart(since time.Time) (start lostStart, isLost bool) {
	day := h.firstDay()
	first := day.First.Time()
	if day.Lowest <= 1 || first.Before(since) {
		return lostStart{}, false
	}

	start = lostStart{namespace: h.Namespace, service: h.Service, earliest: since, countedOn: first.Truncate(oneDay)}
	if day.Lowest <= uint64(first.Sub(since)/reportInterval) {
		start.earliest = first.Add(-time.Duration(day.Lowest) * reportInterval)
	}
	return start, true
}

// judge adds the agent's history to the verdicts of its days. Verdicts for the days before since may be incomplete.
func (h *agentHistory) judge(since, now time.Time, verdictAt func(time.Time) *Completeness) {
	if h.Unnumbered {
		for _, day := range h.days {
			verdictAt(day.First.Time()).Unnumbered = true
		}
		return
	}

	firstDay := h.firstDay()
	// counted is the highest sequence number that is accounted for.
	counted := max(firstDay.Lowest, 1) - 1
	firstVerdict := verdictAt(firstDay.First.Time())
	firstVerdict.MissingAtStart = saturatingAdd(firstVerdict.MissingAtStart, counted)

	for i, day := range h.days {
		countedBefore := counted
		counted = max(counted, day.Highest)
		verdict := verdictAt(day.First.Time())

		if !verdict.Day.Before(since) {
			verdict.Conflicts += day.Conflicts
			verdict.Missing = saturatingAdd(verdict.Missing, h.countMissing(countedBefore, day.Highest))
			// The sequence numbers of two days can overlap, because a request is numbered once its body has been
			// read. Gaps in the overlap were counted on the earlier day.
			if h.countMissing(day.Lowest, min(countedBefore, day.Highest)) > 0 {
				verdict.addProof(verdict.Day, LimitGap)
			}
		}

		if i == len(h.days)-1 {
			h.judgeTail(day.Last, now, verdictAt)
			break
		}
		nextDay := h.days[i+1]
		if h.countMissing(counted, nextDay.Lowest) == 0 {
			verdict.addProof(verdict.Day.Add(oneDay), LimitNone)
			continue
		}
		// The gap is counted on nextDay, but it can begin at any time after this day's last event.
		date := verdict.Day
		if date.Before(since) {
			date = since
		}
		for end := nextDay.First.Time().Truncate(oneDay); date.Before(end); date = date.Add(oneDay) {
			verdictAt(date).addProof(day.Last.Time(), LimitGap)
		}
	}
}

// judgeTail ends the proof at the agent's last event or report. An agent that went silent limits only the day of that
// event. Otherwise a single killed agent would leave every later day unproven.
func (h *agentHistory) judgeTail(lastEvent Micros, now time.Time, verdictAt func(time.Time) *Completeness) {
	last := lastEvent.Time()
	switch {
	case h.Final && h.Reported == lastEvent:
		verdictAt(last).addProof(last, LimitStopped)
	case now.Sub(last) < silenceTimeout:
		verdictAt(last).addProof(last, LimitRunning)
		verdictAt(now).addProof(last, LimitRunning) // A new day may have begun.
	default:
		verdictAt(last).addProof(last, LimitSilent)
	}
}
