//go:build faults

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package faults

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/agent/delivery"
)

// evidence is what a scenario leaves.
type evidence struct {
	clients map[string]sent
	model   map[string]served
	// sink and letters are what the sink and the dead letter sink took.
	sink, letters []taken
	// agent is what the agent says of its events.
	agent delivery.Stats
}

func (e evidence) arrivals() []taken { return slices.Concat(e.sink, e.letters) }

// property is a claim about the evidence; nil if it holds.
type property func(evidence) error

func lost(c delivery.Stats) uint64 {
	total := uint64(0)
	for _, count := range c.Lost {
		total += count
	}
	return total
}

// theCountsAddUp: no event is without a fate.
func theCountsAddUp(e evidence) error {
	if c := e.agent; c.Numbered+c.Recovered != c.Sent+c.DeadLettered+lost(c)+c.Pending {
		return fmt.Errorf("the counts don't add up: %+v", c)
	}
	return nil
}

// nothingIsInvented: every event is of an exchange that took place, and has its body or says why not.
func nothingIsInvented(e evidence) error {
	for _, event := range e.arrivals() {
		_, known := e.clients[event.exchange]
		if event.kind == "response" {
			known = known && e.model[event.exchange].responded
		}
		if !event.sound || !known && event.kind != "report" {
			return fmt.Errorf("an event is false: %+v", event)
		}
	}
	return nil
}

// aDuplicateIsTheSame: whatever arrives twice is the same event, and no exchange has two of a side.
func aDuplicateIsTheSame(e evidence) error {
	byID, bySide := make(map[string]taken), make(map[string]taken)
	for _, event := range e.arrivals() {
		for seen, key := range map[*map[string]taken]string{&byID: event.source + event.id, &bySide: event.exchange + string(event.side())} {
			if before, twice := (*seen)[key]; twice && before != event && event.kind != "report" {
				return fmt.Errorf("two events are one: %+v and %+v", before, event)
			}
			(*seen)[key] = event
		}
	}
	return nil
}

// everyClientWasServed: no client saw anything but the model's response, and the model what it sent.
func everyClientWasServed(e evidence) error {
	for id, client := range e.clients {
		if planned, _ := planOf(id); planned.kind != endless && planned.kind != abandoned && !(client.whole && e.model[id].intact) {
			return fmt.Errorf("the client of %s got %d %s", id, client.status, client.err)
		}
	}
	return nil
}

// lossesAreGaps holds at rest: what is missing in agentsequence is exactly what the agent calls lost,
// and what it calls sent is there.
func lossesAreGaps(e evidence) error {
	seen, instances := make(map[uint64]bool), make(map[string]bool)
	highest := e.agent.Numbered // A queue-proxy doesn't say it: there it is the sum of the others.
	for _, event := range e.arrivals() {
		seen[event.sequence], instances[event.instance] = true, true
		highest = max(highest, event.sequence)
	}
	gaps := highest - uint64(len(seen))
	switch {
	case len(instances) > 1 || seen[0]:
		return errors.New("an event has no place, or one agent has two names")
	case gaps != lost(e.agent):
		return fmt.Errorf("%d gaps, and the agent says %+v", gaps, e.agent)
	case e.agent.Sent > uint64(len(e.sink)), e.agent.DeadLettered > uint64(len(e.letters)):
		return fmt.Errorf("the sinks have %d and %d events, and the agent says %+v", len(e.sink), len(e.letters), e.agent)
	}
	return nil
}

// nothingIsMissing: both events of every exchange have arrived.
func nothingIsMissing(e evidence) error {
	seen := make(map[string]bool)
	for _, event := range e.arrivals() {
		seen[event.exchange+string(event.side())] = true
	}
	for id := range e.clients {
		if !seen[id+string(request)] || !seen[id+string(response)] {
			return fmt.Errorf("the events of %s are missing: %+v", id, e.agent)
		}
	}
	return nil
}

// always are the properties that hold while one agent lives, afterAKill those without a word of it, and
// atRest those when every event has ended.
var (
	afterAKill = []property{nothingIsInvented, aDuplicateIsTheSame}
	always     = append([]property{theCountsAddUp, everyClientWasServed}, afterAKill...)
	atRest     = append([]property{lossesAreGaps}, always...)
)

// hold fails the test where a property doesn't hold.
func hold(t *testing.T, e evidence, properties ...property) {
	t.Helper()
	for _, property := range properties {
		if err := property(e); err != nil {
			t.Error(err)
		}
	}
}

// sound is evidence that every property of atRest holds for: five exchanges, one event that is lost and one
// that came twice.
func sound() evidence {
	e := evidence{
		clients: make(map[string]sent), model: make(map[string]served),
		agent: delivery.Stats{Numbered: 10, Sent: 9, Lost: map[string]uint64{"memory": 1}},
	}
	for n := range uint64(5) {
		planned := small().plan
		planned.run, planned.number = "sound", n
		id := planned.id()
		e.clients[id], e.model[id] = sent{whole: true, status: 200}, served{intact: true, responded: true}
		for i, kind := range []string{"request", "response"} {
			e.sink = append(e.sink, taken{source: "m", id: id + kind, kind: kind, exchange: id, instance: "one", sequence: 2*n + uint64(i) + 1, sound: true})
		}
	}
	e.sink = append(e.sink[:9], e.sink[3])
	return e
}

// TestPropertiesDetectFalseEvidence: each falsification breaks a property.
func TestPropertiesDetectFalseEvidence(t *testing.T) {
	hold(t, sound(), atRest...)
	first := sound().sink[0].exchange
	for name, falsify := range map[string]func(*evidence){
		"an event is dropped silently":         func(e *evidence) { e.sink = e.sink[1:] },
		"a queue-proxy drops one silently":     func(e *evidence) { e.sink, e.agent = e.sink[1:], delivery.Stats{Numbered: 8, Sent: 8} },
		"a lost event is called sent":          func(e *evidence) { e.agent.Sent, e.agent.Lost = 10, nil },
		"a sent event isn't counted":           func(e *evidence) { e.agent.Sent-- },
		"an event of nobody":                   func(e *evidence) { e.sink[0].exchange = "x.1.unary.1.1" },
		"a response that the model never gave": func(e *evidence) { delete(e.model, first) },
		"a body is another":                    func(e *evidence) { e.sink[4].sound = false },
		"a duplicate has another id":           func(e *evidence) { e.sink[9].id = "other" },
		"a duplicate has another place":        func(e *evidence) { e.sink[9].sequence = 10 },
		"two events have one id":               func(e *evidence) { e.sink[1].id = e.sink[0].id },
		"a dead letter isn't there":            func(e *evidence) { e.agent.Sent, e.agent.DeadLettered = 8, 1 },
		"a client got an error":                func(e *evidence) { e.clients[first] = sent{status: 502} },
		"the model got another body":           func(e *evidence) { e.model[first] = served{responded: true} },
		"an event has no place":                func(e *evidence) { e.sink[0].sequence = 0 },
		"an agent has two names":               func(e *evidence) { e.sink[0].instance = "two" },
	} {
		e := sound()
		e.clients, e.model = maps.Clone(e.clients), maps.Clone(e.model)
		falsify(&e)
		if !slices.ContainsFunc(atRest, func(p property) bool { return p(e) != nil }) {
			t.Errorf("no property sees it: %s", name)
		}
	}
	if nothingIsMissing(sound()) == nil {
		t.Error("a missing event isn't seen")
	}
}
