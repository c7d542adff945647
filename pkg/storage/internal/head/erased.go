/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head

import (
	"maps"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

// An orphan is an event that has not arrived yet, and whose other event was erased. It may have nothing that the
// erasure could match: a response does not name the user that the request's body does. So the ledger expects it, and it
// is dropped when it arrives. The ledger expects it only once, because a client of KServe's logger can reuse an ID.

func orphanKey(joinKey table.Digest, isRequest bool) table.Digest {
	if isRequest {
		return table.NewDigest("request", string(joinKey[:]))
	}
	return table.NewDigest("response", string(joinKey[:]))
}

// isRequestOnly reports whether a single event is a request. Only a response or a failure sets Failed.
func isRequestOnly(x *table.Exchange) bool {
	return x.Failed == nil
}

// orphanEntry makes the ledger expect the other event of one that is erased.
func orphanEntry(joinKey table.Digest, erased *table.Exchange, receivedAt table.Timestamp) entry {
	key := orphanKey(joinKey, !isRequestOnly(erased))
	return entry{record: record{kind: recordOrphan, key: key, storedAt: max(receivedAt, 0)}}
}

// dropIfErased drops a new event that cannot be joined, if it is an orphan or matches an earlier erasure.
func (h *Head) dropIfErased(x *table.Exchange, joinKey table.Digest, arrival *receipt) (isDropped bool, err error) {
	key := orphanKey(joinKey, isRequestOnly(x))
	isOrphan, err := h.ledger.expectsOrphan(key)
	switch {
	case err != nil:
		return false, err
	case isOrphan:
		return true, h.drop(arrival, entry{record: record{kind: recordOrphan, key: key, storedAt: hasArrived}})
	case h.options.IsErased(x):
		return true, h.drop(arrival, orphanEntry(joinKey, x, arrival.receivedAt))
	default:
		return false, nil
	}
}

// drop writes records in place of an erased event. The last has its receipt, so that the event leaves no gap, and so
// that a redelivery after a torn write repeats them all.
func (h *Head) drop(arrival *receipt, entries ...entry) error {
	arrival.lacksBody = false
	entries[len(entries)-1].receipt = arrival
	if err := h.write(entries...); err != nil {
		return err
	}
	h.counters.ErasedEvents++
	return nil
}

// dropBackfill erases the pending event or the row that a late body has shown to match an earlier erasure.
func (h *Head) dropBackfill(update entry, arrival *receipt) error {
	erasure := entry{record: record{kind: recordErasure, key: update.key, replaces: update.replaces}}
	if update.kind == recordBackfill {
		return h.drop(arrival, erasure)
	}
	return h.drop(arrival, orphanEntry(update.key, update.exchange, arrival.receivedAt), erasure)
}

func (l *ledger) expectsOrphan(key table.Digest) (bool, error) {
	if since, exists := l.orphans[key]; exists {
		return since != hasArrived, nil
	}
	value, err := l.get(orphansBucket, key[:])
	return value != nil, err
}

func (l *ledger) setOrphan(key table.Digest, since table.Timestamp) {
	l.orphans[key] = since
	l.overlayBytes += overlayEntryBytes
}

func (l *ledger) expireOrphans(before table.Timestamp) error {
	maps.DeleteFunc(l.orphans, func(_ table.Digest, since table.Timestamp) bool {
		return since != hasArrived && since < before
	})
	return l.deleteBefore(orphansBucket, before)
}

// HasReceived reports whether Append would take an event for a duplicate.
func (h *Head) HasReceived(event *table.Event) (bool, error) {
	arrival := newReceipt(event.Exchange.Tenant(h.options.TeamBy), event)

	h.mu.Lock()
	defer h.mu.Unlock()
	if h.isClosed {
		return false, ErrClosed
	}
	status, err := h.ledger.classify(arrival)
	return status == statusDuplicate, err
}
