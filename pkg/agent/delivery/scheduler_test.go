/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/memory"
	"github.com/sidenote-dev/sidenote/pkg/agent/spool"
	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
)

// TestScenarios plays the stories in testdata. Their commands are:
//
//	start retry=2 policy=linear delay=1s dead-letters    an agent, with these settings
//	send 3                                               three new events
//	reply 503 to=(1,2) retry-after=5s                    the receiver's response to attempts; none is no response
//	responds 202                                         the sink gives this response to all attempts, 100 ms later.
//	                                                     The dead letter sink takes everything then
//	responds 202 but-not=3                               it fails on one of them
//	hangs                                                it gives none any more
//	wait 5s                                              the time passes, in steps of 100 ms
//	pass 5m sending=1s                                   the same with new events, and the output has no attempts
//	spill, spill short                                   the disk takes events, also if memory is short
//	read 2                                               two events come back from the disk, the newest first
//	end                                                  the agent ends, with what is left in memory
//	counts                                               what became of all events
//
// The output of each has the attempts that begin. The law of the counts is checked after each.
func TestScenarios(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		s := &story{now: start, items: make(map[string]*item)}
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			s.output.Reset()
			s.play(t, d)
			if s.core.counts.Numbered > 0 {
				holdsTheLaw(t, d.Pos, s.core.snapshot(s.now))
			}
			return s.output.String()
		})
	})
}

func holdsTheLaw(t *testing.T, where string, c Stats) {
	t.Helper()
	ended := c.Sent + c.DeadLettered + c.Pending
	for _, lost := range c.Lost {
		ended += lost
	}
	if c.Numbered+c.Recovered != ended {
		t.Errorf("%s: the counts don't add up: %+v", where, c)
	}
}

var start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

type story struct {
	core   *core
	now    time.Time
	items  map[string]*item
	disk   spool.Stats
	onDisk []*item
	// responds is the response to all attempts, if automatic says so.
	responds  result
	automatic bool
	// bad is an event that the sink can't take.
	bad    string
	output strings.Builder
}

func (s *story) play(t *testing.T, d *datadriven.TestData) {
	word := ""
	if len(d.CmdArgs) > 0 {
		word = d.CmdArgs[0].Key
	}
	number, _ := strconv.Atoi(word)
	switch d.Cmd {
	case "start":
		s.core = newCore(deliveryOf(t, d), func() float64 { return 1 })
	case "send":
		for range number {
			s.send()
		}
	case "reply":
		r := result{status: number}
		for _, argument := range d.CmdArgs[1:] {
			if argument.Key == "retry-after" {
				r.retryAfter = duration(t, argument.Vals[0])
			}
		}
		for _, argument := range d.CmdArgs[1:] {
			for _, of := range argument.Vals {
				if argument.Key == "to" {
					s.core.attempted(s.now, s.items[of], r)
				}
			}
		}
	case "responds":
		s.responds, s.automatic = result{status: number}, true
		if len(d.CmdArgs) > 1 {
			s.bad = d.CmdArgs[1].Vals[0]
		}
	case "hangs":
		s.automatic = false
	case "wait", "pass":
		for end := s.now.Add(duration(t, word)); s.now.Before(end); {
			s.now = s.now.Add(looksEvery)
			s.core.tick(s.now)
			if len(d.CmdArgs) > 1 && s.now.Sub(start)%duration(t, d.CmdArgs[1].Vals[0]) == 0 {
				s.send()
			}
			for _, i := range slices.SortedFunc(maps.Keys(s.core.inFlight), func(a, b *item) int { return int(a.number - b.number) }) {
				if s.automatic && s.items[s.bad] == i {
					s.core.attempted(s.now, i, result{status: 500})
				} else if s.automatic && i.queue == &s.core.letters {
					s.core.attempted(s.now, i, result{status: 202})
				} else if s.automatic {
					s.core.attempted(s.now, i, s.responds)
				}
			}
			s.attempts()
		}
		if d.Cmd == "pass" {
			s.output.Reset()
		}
	case "spill":
		items := s.core.spill(s.now, word == "short", 100)
		for _, i := range items {
			s.disk.Unread++
			s.onDisk = append(s.onDisk, i)
			fmt.Fprintf(&s.output, "to the disk: %d\n", i.number)
		}
		s.core.written(items, true, s.disk)
	case "read":
		for n := 0; n < number && s.core.hungry(10); n++ {
			last := len(s.onDisk) - 1
			i := &item{number: s.onDisk[last].number, since: s.now, held: memory.NewLimiter(1).Reserve(1), file: new(spool.Segment)}
			s.disk.Unread--
			s.onDisk, s.items[strconv.FormatUint(i.number, 10)] = s.onDisk[:last], i
			s.core.readDisk(s.disk)
			s.core.readBack(i)
		}
	case "end":
		s.core.close()
		s.core.loseAll()
	case "counts":
		c := s.core.snapshot(s.now)
		fmt.Fprintf(&s.output, "sent %d, dead letters %d, pending %d, retried %d\n", c.Sent, c.DeadLettered, c.Pending, c.Retried)
		for _, reason := range slices.Sorted(maps.Keys(c.Lost)) {
			fmt.Fprintf(&s.output, "lost %d: %s\n", c.Lost[reason], reason)
		}
		if c.FailingSeconds > 0 {
			fmt.Fprintf(&s.output, "the sink has taken nothing for %vs\n", c.FailingSeconds)
		}
	default:
		d.Fatalf(t, "there is no command %s", d.Cmd)
	}
	s.attempts()
}

func (s *story) send() {
	i := &item{event: event.New(nil, "", nil), held: memory.NewLimiter(1).Reserve(1), since: s.now}
	s.core.add(i)
	s.items[strconv.FormatUint(i.number, 10)] = i
}

// attempts tells which begin now.
func (s *story) attempts() {
	begun := make(map[string][]uint64)
	for i := s.core.next(s.now); i != nil; i = s.core.next(s.now) {
		to := "sink"
		if i.queue == &s.core.letters {
			to = "dead letter sink"
		}
		begun[to] = append(begun[to], i.number)
	}
	for _, to := range slices.Sorted(maps.Keys(begun)) {
		what := strings.Trim(fmt.Sprint(begun[to]), "[]")
		if len(begun[to]) > 8 {
			what = fmt.Sprintf("%d events", len(begun[to]))
		}
		fmt.Fprintf(&s.output, "%.1fs to the %s: %s\n", s.now.Sub(start).Seconds(), to, what)
	}
}

func deliveryOf(t *testing.T, d *datadriven.TestData) (settings agentconfig.Delivery) {
	for _, argument := range d.CmdArgs {
		switch argument.Key {
		case "retry":
			retry, err := strconv.Atoi(argument.Vals[0])
			if err != nil {
				t.Fatal(err)
			}
			settings.Retry = &retry
		case "policy":
			settings.BackoffPolicy = agentconfig.BackoffPolicy(argument.Vals[0])
		case "delay":
			delay := duration(t, argument.Vals[0])
			settings.BackoffDelay = &delay
		case "dead-letters":
			settings.DeadLetterSink = &agentconfig.Destination{}
		}
	}
	return settings
}

func duration(t *testing.T, text string) time.Duration {
	t.Helper()
	d, err := time.ParseDuration(text)
	if err != nil {
		t.Fatal(err)
	}
	return d
}
