/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head

import (
	"cmp"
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

func (h *Head) removePending(key table.Digest) {
	if event, exists := h.pending[key]; exists {
		event.segment().pendingBytes -= event.sizes.recordBytes()
		delete(h.pending, key)
	}
}

// selectPending returns the pending events that satisfy a predicate, in the order of their arrival.
func (h *Head) selectPending(predicate func(pendingEvent) bool) []keyedEvent {
	var events []keyedEvent
	for key, event := range h.pending {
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
