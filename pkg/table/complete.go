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
	"slices"
	"strings"
	"time"

	"github.com/fxamacker/cbor/v2"
	bolt "go.etcd.io/bbolt"
)

// Completeness says whether the table has every event that the agents of a service made on a day. An
// agent numbers its events before anything can be lost, so a missing number is a lost event.
type Completeness struct {
	Day                time.Time
	Namespace, Service string
	// Missing is how many events are known to be missing.
	Missing uint64
	// Conflicts is how many events have the number of another one. An agent gives each number once, so one of the two
	// is false.
	Conflicts uint64
	// Unproven are times of which nobody can tell: before the first event of an agent that had sent
	// others, and after the last one of an agent that ended without its last report.
	Unproven []Span
	// Running says that an agent still runs, and so the verdict holds for the events so far.
	Running bool
	// Unnumbered says that some events have no numbers, as those of KServe's logger.
	Unnumbered bool
}

// Span is a time from one moment to another.
type Span struct{ From, To time.Time }

// reportEvery is the time between two reports of an agent.
const reportEvery = time.Minute

// String returns the verdict in words.
func (c Completeness) String() string {
	var parts []string
	if c.Missing > 0 {
		parts = append(parts, fmt.Sprintf("%d missing", c.Missing))
	}
	if c.Conflicts > 0 {
		parts = append(parts, fmt.Sprintf("%d may be false: they have the numbers of other events", c.Conflicts))
	}
	for _, span := range c.Unproven {
		parts = append(parts, fmt.Sprintf("not provable from %s to %s", span.From.Format("15:04"), span.To.Format("15:04")))
	}
	switch {
	case c.Unnumbered:
		parts = append(parts, "unknown: KServe's logger doesn't number its events")
	case len(parts) == 0 && c.Running:
		return "complete so far"
	case len(parts) == 0:
		return "complete"
	}
	return strings.Join(parts, ", ")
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
	since = since.UTC().Truncate(24 * time.Hour)
	byDay := make(map[[3]string]*Completeness)
	err = t.db.View(func(tx *bolt.Tx) error {
		return tx.Bucket(agentsBucket).ForEach(func(name, value []byte) error {
			var about agent
			if err := cbor.Unmarshal(value, &about); err != nil {
				return err
			}
			return t.judge(tx, string(name), about, since, func(at Micros) *Completeness {
				day := at.Time().Truncate(24 * time.Hour)
				key := [3]string{day.Format(time.DateOnly), about.Namespace, about.Service}
				if byDay[key] == nil {
					byDay[key] = &Completeness{Day: day, Namespace: about.Namespace, Service: about.Service}
				}
				return byDay[key]
			})
		})
	})
	for _, c := range byDay {
		if !c.Day.Before(since) {
			slices.SortFunc(c.Unproven, func(a, b Span) int { return a.From.Compare(b.From) })
			verdicts = append(verdicts, *c)
		}
	}
	slices.SortFunc(verdicts, func(a, b Completeness) int {
		return cmp.Or(b.Day.Compare(a.Day), cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Service, b.Service))
	})
	return verdicts, err
}

// judge adds what is known of one agent to the verdicts of its days.
func (t *Table) judge(tx *bolt.Tx, name string, about agent, since time.Time, verdictOf func(Micros) *Completeness) error {
	var days []agentDay
	cursor := tx.Bucket(daysBucket).Cursor()
	prefix := []byte(name + "\x00")
	for key, value := cursor.Seek(prefix); bytes.HasPrefix(key, prefix); key, value = cursor.Next() {
		var day agentDay
		if _, err := binary.Decode(value, binary.BigEndian, &day); err != nil {
			return err
		}
		days = append(days, day)
	}
	if about.Unnumbered {
		for _, day := range days {
			verdictOf(day.First).Unnumbered = true
		}
		return nil
	}
	lowest := slices.MinFunc(days, func(a, b agentDay) int { return cmp.Compare(a.Lowest, b.Lowest) })
	if lowest.Lowest > 1 {
		c := verdictOf(lowest.First)
		c.Unproven = append(c.Unproven, Span{c.Day, lowest.First.Time()})
	}
	counted, last := lowest.Lowest-1, about.Reported
	for _, day := range days {
		last = max(last, day.Last)
		if day.Last >= MicrosOf(since) {
			c := verdictOf(day.First)
			c.Conflicts += day.Conflicts
			if day.Highest > counted {
				// False numbers can be so high that their sum begins again.
				c.Missing = max(c.Missing, c.Missing+missing(tx.Bucket(numbersBucket), name, counted, day.Highest))
			}
		}
		counted = max(counted, day.Highest)
	}
	if about.Final && last == about.Reported {
		return nil
	}
	c := verdictOf(last)
	if t.Now().Sub(last.Time()) < 2*reportEvery {
		c.Running = true
		return nil
	}
	// It would have sent a report by then.
	end := about.Reported.Time().Add(reportEvery)
	if !end.After(last.Time()) {
		end = last.Time().Add(reportEvery)
	}
	c.Unproven = append(c.Unproven, Span{last.Time(), end})
	return nil
}
