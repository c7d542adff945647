/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/memory"
	"github.com/sidenote-dev/sidenote/pkg/agent/spool"
	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
)

const (
	letterPatience = 2 * time.Minute // how long an event waits for a dead letter sink that takes nothing
	spillAge       = 2 * time.Second // how long an event waits in memory alone if there is a spool
)

// Stats say what became of all events at one instant. Always
//
//	Numbered + Recovered = Sent + DeadLettered + Lost + Pending
type Stats struct {
	// Numbered is also the highest agentsequence. Recovered come from an earlier process's spool.
	Numbered  uint64 `json:"numbered"`
	Recovered uint64 `json:"recovered"`
	// Sent were taken by the sink, DeadLettered by the dead letter sink.
	Sent         uint64 `json:"sent"`
	DeadLettered uint64 `json:"deadLettered"`
	// Lost is by reason. Each of these events leaves a gap in agentsequence.
	Lost map[string]uint64 `json:"lost"`
	// Pending wait or are in flight. Spooled of them are on the disk, and survive the process.
	Pending uint64 `json:"pending"`
	Spooled uint64 `json:"spooled"`

	// Filtered is by reason. These events have no number.
	Filtered map[string]uint64 `json:"filtered"`
	// Retried counts attempts after the first ones. FailingSeconds is how long the sink has taken nothing.
	Retried        uint64  `json:"retried"`
	FailingSeconds float64 `json:"failingSeconds"`

	// SpoolBytes of SpoolLimit are in use on the disk, which has failed SpoolErrors times.
	SpoolBytes  int64  `json:"spoolBytes"`
	SpoolLimit  int64  `json:"spoolLimit"`
	SpoolErrors uint64 `json:"spoolErrors"`
}

// item is one event on its way.
type item struct {
	event     *event.Event
	held      *memory.Reservation
	number    uint64
	queue     *queue    // where it waits: for the sink, or as a dead letter
	since     time.Time // when it came there
	notBefore time.Time // when it may be tried
	tried     bool
	failures  int
	taken     uint64         // what the receiver had taken at the last failure
	era       int            // that of the gate at the last attempt
	refusal   result         // the sink's last one
	file      *spool.Segment // where it is on the disk, or nil
	ended     bool
}

// core decides what becomes of each event. It does no I/O, has no clock, and isn't safe for concurrent
// use.
//
//	add -> next -> attempted -> sent
//	  |     ^  ^       |------> again: next
//	spill   |  |       |------> dead letter: next -> attempted -> dead-lettered, lost
//	  |     |  \-------/------> lost
//	disk -> readBack
type core struct {
	counts Stats
	// events wait for the sink, and letters for the dead letter sink, if there is one.
	events, letters queue
	deadLetters     bool
	inFlight        map[*item]struct{}
	// held counts the events in memory, onDisk those on the disk alone, and both the others, which hold
	// readAhead bytes.
	held, onDisk, both uint64
	readAhead          int64
	// over has the file of each event that has ended.
	over   []*spool.Segment
	closed bool
	random func() float64
}

func newCore(d agentconfig.Delivery, random func() float64) *core {
	c := &core{random: random, inFlight: make(map[*item]struct{})}
	c.counts.Lost, c.counts.Filtered = make(map[string]uint64), make(map[string]uint64)
	c.configure(d)
	return c
}

// configure follows changed settings. A sink that failed may be another one now.
func (c *core) configure(d agentconfig.Delivery) {
	c.events.schedule, c.letters.schedule, c.deadLetters = scheduleOf(d), scheduleOf(d), d.DeadLetterSink != nil
	c.letters.schedule.patience = letterPatience
	c.events.gate.reset()
	c.letters.gate.reset()
}

// add takes a new event over, and numbers it.
func (c *core) add(i *item) {
	c.counts.Numbered++
	c.held++
	i.number, i.queue = c.counts.Numbered, &c.events
	event.SetSequence(i.event, i.number)
	if c.closed {
		c.lose(i, event.LostShutdown)
		return
	}
	c.events.fresh = append(c.events.fresh, i)
}

// next returns an event whose attempt begins now, or nil.
func (c *core) next(now time.Time) *item {
	if c.closed {
		return nil
	}
	i := c.events.next(now)
	if i == nil {
		i = c.letters.next(now)
	}
	if i != nil {
		if i.tried {
			c.counts.Retried++
		}
		i.tried = true
		c.inFlight[i] = struct{}{}
	}
	return i
}

// tick gives up the events that have waited long enough for a receiver that takes nothing.
func (c *core) tick(now time.Time) {
	for _, q := range []*queue{&c.events, &c.letters} {
		if patience := q.schedule.patience; patience > 0 && q.gate.failing() {
			for _, i := range q.take(math.MaxInt, func(i *item) bool { return now.Sub(i.since) >= patience }) {
				c.giveUp(now, i, event.LostRetries)
			}
		}
	}
}

// attempted takes the result of an attempt.
func (c *core) attempted(now time.Time, i *item, r result) {
	if _, ok := c.inFlight[i]; !ok {
		return // Deliveries have ended.
	}
	delete(c.inFlight, i)
	q, sent := i.queue, &c.counts.DeadLettered
	if q == &c.events {
		sent, i.refusal = &c.counts.Sent, r
	}
	verdict := r.verdict()
	q.gate.ended(now, i.era, verdict != again, r.retryAfter, c.random())
	switch {
	case r.panicked:
		c.lose(i, event.LostPanic)
	case verdict == taken:
		q.taken++
		*sent++
		c.end(i)
	case verdict == refused:
		c.giveUp(now, i, event.LostRejected)
	case !q.failed(now, i):
		c.giveUp(now, i, event.LostRetries)
	}
}

// giveUp makes a dead letter of an event that the sink doesn't take, or loses it.
func (c *core) giveUp(now time.Time, i *item, reason string) {
	if !c.deadLetters || i.queue == &c.letters {
		c.lose(i, reason)
		return
	}
	i.queue, i.since, i.tried, i.failures = &c.letters, now, false, 0
	c.letters.fresh = append(c.letters.fresh, i)
}

// lose ends an event that nobody got.
func (c *core) lose(i *item, reason string) {
	if !i.ended {
		c.counts.Lost[reason]++
		c.end(i)
	}
}

// end gives back what an event holds.
func (c *core) end(i *item) {
	i.ended = true
	c.held--
	if i.file != nil {
		c.both--
		c.readAhead -= i.held.Bytes()
		c.over = append(c.over, i.file)
	}
	i.held.Release()
}

// spill takes out the events for a file of so many bytes, or for one that is larger by itself. They go together
// when one of them has waited for a while, or if memory is short. written takes them back.
func (c *core) spill(now time.Time, short bool, bytes int64) []*item {
	late := func(i *item) bool { return i.file == nil && now.Sub(i.since) >= spillAge }
	if !short && !c.closed && !slices.ContainsFunc(c.events.old, late) && !slices.ContainsFunc(c.events.fresh, late) {
		return nil
	}
	const atOnce = 64
	held := int64(0)
	return c.events.take(atOnce, func(i *item) bool {
		if i.file != nil || held > 0 && held+i.held.Bytes() > bytes {
			return false
		}
		held += i.held.Bytes()
		return true
	})
}

// written ends events in memory that the disk has now, or puts them back.
func (c *core) written(items []*item, ok bool, disk spool.Stats) {
	c.readDisk(disk)
	for _, i := range items {
		if ok {
			c.end(i)
		} else {
			c.events.putOld(i)
		}
	}
}

// hungry reports whether an event is to be read back from the disk. A sink that fails gets one to be
// tried with, and one that works gets as many as have room in so many bytes.
func (c *core) hungry(most int64) bool {
	return !c.closed && (c.readAhead == 0 || c.readAhead < most && !c.events.gate.failing())
}

// readBack takes an event from the disk.
func (c *core) readBack(i *item) {
	c.held++
	c.both++
	c.readAhead += i.held.Bytes()
	i.queue = &c.events
	c.events.putOld(i)
}

func (c *core) readDisk(disk spool.Stats) {
	c.counts.Recovered, c.onDisk, c.counts.SpoolBytes = disk.Recovered, disk.Unread, disk.Bytes
	if disk.Lost > 0 {
		c.counts.Lost[event.LostSpool] = disk.Lost
	}
}

// close begins no more attempts. What was in flight waits, for the disk.
func (c *core) close() {
	c.closed = true
	for i := range c.inFlight {
		i.queue.putOld(i)
	}
	clear(c.inFlight)
}

// loseAll gives up whatever is in memory alone.
func (c *core) loseAll() {
	alone := func(i *item) bool { return i.file == nil }
	for _, i := range append(c.events.take(math.MaxInt, alone), c.letters.take(math.MaxInt, alone)...) {
		c.lose(i, event.LostShutdown)
	}
}

// snapshot returns the counts.
func (c *core) snapshot(now time.Time) Stats {
	counts := c.counts
	counts.Lost, counts.Filtered = maps.Clone(counts.Lost), maps.Clone(counts.Filtered)
	counts.Pending, counts.Spooled = c.held+c.onDisk, c.both+c.onDisk
	if gate := c.events.gate; gate.failing() {
		counts.FailingSeconds = now.Sub(gate.failingSince).Seconds()
	}
	return counts
}
