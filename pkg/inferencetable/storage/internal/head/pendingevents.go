/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// pendingEvent is an event that waits for the other event of its exchange.
type pendingEvent struct {
	location
	time       table.Timestamp
	receivedAt table.Timestamp
}

type keyedEvent struct {
	key table.Digest
	pendingEvent
}

// pendingEvents locates the pending events by their join keys. It keeps the field pendingBytes of each segment equal to
// the size of the segment's pending events, which decides when the segment can be deleted.
type pendingEvents struct {
	byKey map[table.Digest]pendingEvent
}

func newPendingEvents() pendingEvents {
	return pendingEvents{byKey: make(map[table.Digest]pendingEvent)}
}

func (p *pendingEvents) count() int {
	return len(p.byKey)
}

func (p *pendingEvents) get(key table.Digest) (event pendingEvent, exists bool) {
	event, exists = p.byKey[key]
	return event, exists
}

// all yields the events in no particular order.
func (p *pendingEvents) all() iter.Seq2[table.Digest, pendingEvent] {
	return maps.All(p.byKey)
}

// put adds an event, which replaces any event with the same key.
func (p *pendingEvents) put(key table.Digest, event pendingEvent) {
	p.remove(key)
	p.byKey[key] = event
	event.segment().pendingBytes += event.sizes.recordBytes()
}

func (p *pendingEvents) remove(key table.Digest) {
	if event, exists := p.byKey[key]; exists {
		event.segment().pendingBytes -= event.sizes.recordBytes()
		delete(p.byKey, key)
	}
}

// inArrivalOrder returns the pending events that satisfy a predicate, in the order of their arrival.
func (p *pendingEvents) inArrivalOrder(predicate func(pendingEvent) bool) []keyedEvent {
	var events []keyedEvent
	for key, event := range p.byKey {
		if predicate(event) {
			events = append(events, keyedEvent{key: key, pendingEvent: event})
		}
	}
	slices.SortFunc(events, func(a, b keyedEvent) int {
		return cmp.Or(cmp.Compare(a.receivedAt, b.receivedAt), a.compare(b.location))
	})
	return events
}

func anyEvent(pendingEvent) bool {
	return true
}
