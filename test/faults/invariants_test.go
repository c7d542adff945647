//go:build faults

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package faults

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
)

// observations is a snapshot of what each component has recorded.
type observations struct {
	// clientResults and modelResults are keyed by exchange ID.
	clientResults map[string]clientResult
	modelResults  map[string]modelResult
	// sinkEvents and deadLetters are the events that the sink and the dead letter sink accepted.
	sinkEvents  []receivedEvent
	deadLetters []receivedEvent
	// stats are the agent's own delivery statistics.
	stats admin.EventStats
}

func (o observations) allEvents() []receivedEvent {
	return slices.Concat(o.sinkEvents, o.deadLetters)
}

// invariant returns an error if the observations violate a delivery guarantee.
type invariant func(observations) error

// Each set of invariants includes the previous one.
var (
	// eventInvariants do not need the agent's statistics, so they hold even after it was killed.
	eventInvariants = []invariant{eventDataIsValid, eventsMatchExchanges, duplicatesAreIdentical}
	// runningInvariants hold for a single agent process whenever no request is in flight.
	runningInvariants = slices.Concat(eventInvariants, []invariant{statsAddUp, allRequestsSucceeded})
	// idleInvariants hold when no event is pending either.
	idleInvariants = slices.Concat(runningInvariants, []invariant{
		eventsFormOneSequence,
		lossesMatchSequenceGaps,
		sinksHaveCountedEvents,
	})
	// losslessInvariants hold for an idle agent in scenarios that must not lose any event.
	losslessInvariants = slices.Concat(idleInvariants, []invariant{allEventsDelivered})
)

// checkInvariants reports each violated invariant as a test error.
func checkInvariants(t *testing.T, obs observations, invariants ...invariant) {
	t.Helper()
	// Tools such as h2spec record no client results.
	if len(obs.clientResults) == 0 && obs.stats.Numbered == 0 {
		t.Error("got neither a request nor an event, so the invariants judge nothing")
	}
	for _, check := range invariants {
		if err := check(obs); err != nil {
			t.Error(err)
		}
	}
}

func totalLost(stats admin.EventStats) uint64 {
	var total uint64
	for _, count := range stats.Lost {
		total += count
	}
	return total
}

// statsAddUp checks that every event is counted as sent, dead-lettered, lost or pending. The total consists of the
// events that this process created (Numbered) and those that an earlier process left in the spool (Recovered).
func statsAddUp(obs observations) error {
	stats := obs.stats
	got := stats.Sent + stats.DeadLettered + totalLost(stats) + stats.Pending
	want := stats.Numbered + stats.Recovered
	if got != want {
		return fmt.Errorf("got outcomes for %d events, want %d: %+v", got, want, stats)
	}
	return nil
}

// eventDataIsValid checks that the data of every event matches the expected body. See hasValidData.
func eventDataIsValid(obs observations) error {
	for _, event := range obs.allEvents() {
		if !event.validData {
			return fmt.Errorf("event data does not match the body: %+v", event)
		}
	}
	return nil
}

// eventsMatchExchanges checks that every event describes a request that a client sent, or a response that the model
// sent. Reports are exempt, because they belong to no exchange.
func eventsMatchExchanges(obs observations) error {
	for _, event := range obs.allEvents() {
		if event.kind == "report" {
			continue
		}
		if _, ok := obs.clientResults[event.exchangeID]; !ok {
			return fmt.Errorf("event for a request that no client sent: %+v", event)
		}
		if event.kind == "response" && !obs.modelResults[event.exchangeID].responded {
			return fmt.Errorf("event for a response that the model never sent: %+v", event)
		}
	}
	return nil
}

// exchangeDirection identifies the request or the response of an exchange.
type exchangeDirection struct {
	exchangeID string
	direction  direction
}

// duplicatesAreIdentical checks that two events are identical if they have the same source and ID, or if they describe
// the same direction of the same exchange.
func duplicatesAreIdentical(obs observations) error {
	byID := make(map[string]receivedEvent)
	byDirection := make(map[exchangeDirection]receivedEvent)

	for _, event := range obs.allEvents() {
		id := event.source + event.id
		key := exchangeDirection{event.exchangeID, event.direction()}

		if event.kind != "report" {
			if previous, ok := byID[id]; ok && previous != event {
				return fmt.Errorf("different events have the same source and ID: %+v and %+v", previous, event)
			}
			if previous, ok := byDirection[key]; ok && previous != event {
				return fmt.Errorf("different events describe the same %s: %+v and %+v", key.direction, previous, event)
			}
		}
		byID[id] = event
		byDirection[key] = event
	}
	return nil
}

// allRequestsSucceeded checks that every request and every response passed through the agent unchanged.
// Exchanges that are not meant to complete are exempt.
func allRequestsSucceeded(obs observations) error {
	for id, result := range obs.clientResults {
		plan, _ := parseExchangeID(id)
		if plan.pattern == patternEndlessGRPC || plan.pattern == patternAbandoned {
			continue
		}
		if !result.succeeded {
			return fmt.Errorf("exchange %s: got status %d and error %q, want status 200 and the planned body",
				id, result.statusCode, result.errorMessage)
		}
		if !obs.modelResults[id].requestIntact {
			return fmt.Errorf("exchange %s: the model did not receive the planned request body", id)
		}
	}
	return nil
}

// eventsFormOneSequence checks that all events come from one agent process, and that none has sequence number 0.
func eventsFormOneSequence(obs observations) error {
	instances := make(map[string]bool)
	for _, event := range obs.allEvents() {
		if event.sequenceNumber == 0 {
			return errors.New("got sequence number 0, want numbers starting at 1")
		}
		instances[event.agentInstance] = true
	}
	if len(instances) > 1 {
		return fmt.Errorf("got %d agentinstance values, want 1", len(instances))
	}
	return nil
}

// lossesMatchSequenceGaps checks that the number of missing sequence numbers equals the number of events counted as
// lost. It requires that no event is pending.
func lossesMatchSequenceGaps(obs observations) error {
	stats := obs.stats
	sequenceNumbers := make(map[uint64]bool)
	// Numbered is normally the highest sequence number. For queue-proxy, agenttest computes it as the sum of the other
	// counters, which would hide an uncounted loss, so the received events are considered too.
	highest := stats.Numbered
	for _, event := range obs.allEvents() {
		sequenceNumbers[event.sequenceNumber] = true
		highest = max(highest, event.sequenceNumber)
	}

	gaps := highest - uint64(len(sequenceNumbers))
	if gaps != totalLost(stats) {
		return fmt.Errorf("got %d missing sequence numbers, want %d: %+v", gaps, totalLost(stats), stats)
	}
	return nil
}

// sinksHaveCountedEvents checks that each sink has accepted at least as many events as the agent counts as delivered
// to it. A sink can have more, because of duplicates.
func sinksHaveCountedEvents(obs observations) error {
	stats := obs.stats
	if uint64(len(obs.sinkEvents)) < stats.Sent {
		return fmt.Errorf("got %d events at the sink, want at least %d: %+v", len(obs.sinkEvents), stats.Sent, stats)
	}
	if uint64(len(obs.deadLetters)) < stats.DeadLettered {
		return fmt.Errorf("got %d dead letters, want at least %d: %+v", len(obs.deadLetters), stats.DeadLettered, stats)
	}
	return nil
}

// allEventsDelivered checks that both events of every exchange reached the sink or the dead letter sink.
func allEventsDelivered(obs observations) error {
	isDelivered := make(map[exchangeDirection]bool)
	for _, event := range obs.allEvents() {
		isDelivered[exchangeDirection{event.exchangeID, event.direction()}] = true
	}

	for id := range obs.clientResults {
		for _, dir := range []direction{requestDirection, responseDirection} {
			if !isDelivered[exchangeDirection{id, dir}] {
				return fmt.Errorf("exchange %s: no event for the %s was delivered: %+v", id, dir, obs.stats)
			}
		}
	}
	return nil
}

// validObservations returns observations of five exchanges that satisfy idleInvariants. The tenth event was lost and
// counted, and a duplicate of the fourth takes its place in sinkEvents.
func validObservations() observations {
	obs := observations{
		clientResults: make(map[string]clientResult),
		modelResults:  make(map[string]modelResult),
		stats:         admin.EventStats{Numbered: 10, Sent: 9, Lost: map[string]uint64{"memory": 1}},
	}
	for number := range uint64(5) {
		id := exchangePlan{prefix: "valid", number: number, pattern: patternUnary}.id()
		obs.clientResults[id] = clientResult{succeeded: true, statusCode: http.StatusOK}
		obs.modelResults[id] = modelResult{requestIntact: true, responded: true}

		for _, kind := range []string{"request", "response"} {
			obs.sinkEvents = append(obs.sinkEvents, receivedEvent{
				source:         "m",
				id:             id + kind,
				kind:           kind,
				exchangeID:     id,
				agentInstance:  "one",
				sequenceNumber: uint64(len(obs.sinkEvents)) + 1,
				validData:      true,
			})
		}
	}
	obs.sinkEvents[9] = obs.sinkEvents[3]
	return obs
}

func TestInvariantsDetectViolations(t *testing.T) {
	checkInvariants(t, validObservations(), idleInvariants...)
	if allEventsDelivered(validObservations()) == nil {
		t.Error("allEventsDelivered: got nil, want an error for the lost event")
	}

	firstID := validObservations().sinkEvents[0].exchangeID
	tests := []struct {
		name   string
		mutate func(*observations)
	}{{
		name:   "uncounted loss",
		mutate: func(o *observations) { o.sinkEvents = o.sinkEvents[1:] },
	}, {
		name: "uncounted loss in queue-proxy",
		mutate: func(o *observations) {
			o.sinkEvents = o.sinkEvents[1:]
			o.stats = admin.EventStats{Numbered: 8, Sent: 8}
		},
	}, {
		name:   "lost event counted as sent",
		mutate: func(o *observations) { o.stats = admin.EventStats{Numbered: 10, Sent: 10} },
	}, {
		name:   "sent event not counted",
		mutate: func(o *observations) { o.stats.Sent-- },
	}, {
		name:   "event for an unknown exchange",
		mutate: func(o *observations) { o.sinkEvents[0].exchangeID = "x.1.unary.1.1" },
	}, {
		name:   "response event without a response",
		mutate: func(o *observations) { delete(o.modelResults, firstID) },
	}, {
		name:   "wrong event data",
		mutate: func(o *observations) { o.sinkEvents[4].validData = false },
	}, {
		name:   "duplicate with a different ID",
		mutate: func(o *observations) { o.sinkEvents[9].id = "other" },
	}, {
		name:   "duplicate with a different sequence number",
		mutate: func(o *observations) { o.sinkEvents[9].sequenceNumber = 10 },
	}, {
		name:   "different events with the same ID",
		mutate: func(o *observations) { o.sinkEvents[1].id = o.sinkEvents[0].id },
	}, {
		name: "missing dead letter",
		mutate: func(o *observations) {
			o.stats.Sent = 8
			o.stats.DeadLettered = 1
		},
	}, {
		name:   "client received an error",
		mutate: func(o *observations) { o.clientResults[firstID] = clientResult{statusCode: http.StatusBadGateway} },
	}, {
		name:   "model received a wrong body",
		mutate: func(o *observations) { o.modelResults[firstID] = modelResult{responded: true} },
	}, {
		name:   "sequence number 0",
		mutate: func(o *observations) { o.sinkEvents[0].sequenceNumber = 0 },
	}, {
		name:   "two agent instances",
		mutate: func(o *observations) { o.sinkEvents[0].agentInstance = "two" },
	}}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			obs := validObservations()
			tt.mutate(&obs)

			isViolated := func(check invariant) bool { return check(obs) != nil }
			if !slices.ContainsFunc(idleInvariants, isViolated) {
				t.Error("got no violated invariant, want at least one")
			}
		})
	}
}
