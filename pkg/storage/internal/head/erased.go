/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head

import (
	"fmt"
	"maps"

	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/table/split"
)

// An orphan is an event that has not arrived yet, and whose other event was erased. It may have nothing that the
// erasure could match: a response does not name the user that the request's body does. So the ledger expects it, and it
// is dropped when it arrives. The ledger expects it only once, and at a time that fits, because a client of KServe's
// logger can reuse an ID.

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
func orphanEntry(joinKey table.Digest, erased *table.Exchange) entry {
	key := orphanKey(joinKey, !isRequestOnly(erased))
	return entry{record: record{kind: recordOrphan, key: key, storedAt: max(erased.Time, 0)}}
}

// ExpectOrphans durably makes the ledger expect the other event of each half of an exchange.
func (h *Head) ExpectOrphans(halves []*table.Exchange) error {
	oldest := table.NewTimestamp(h.options.Now().Add(-rowfilter.TombstoneLifetime))
	var orphans []entry
	for _, half := range halves {
		if half.Time >= oldest {
			orphans = append(orphans, orphanEntry(joinKey(h.tenant(half), half), half))
		}
	}
	err := h.update(func() error {
		if err := h.write(orphans...); err != nil {
			return err
		}
		if err := h.commitWrites(); err != nil {
			return err
		}
		return h.cutIfFull()
	})
	if err != nil {
		return fmt.Errorf("expect the other events of erased ones: %w", err)
	}
	return nil
}

// dropIfErased drops a new event that cannot be joined, if it is an orphan or matches an earlier erasure.
func (h *Head) dropIfErased(x *table.Exchange, joinKey table.Digest, arrival *receipt) (isDropped bool, err error) {
	key := orphanKey(joinKey, isRequestOnly(x))
	erasedTime, isExpected, err := h.ledger.expectsOrphan(key)
	switch {
	case err != nil:
		return false, err
	case isExpected && split.MayComplete(x, erasedTime):
		return true, h.drop(arrival, entry{record: record{kind: recordOrphan, key: key, storedAt: hasArrived}})
	case h.options.IsErased(x):
		return true, h.drop(arrival, orphanEntry(joinKey, x))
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
	erasure := entry{record: record{kind: recordErasure, key: update.key, replaces: update.replaces}}.carrying(&update)
	if update.kind == recordBackfill {
		return h.drop(arrival, erasure)
	}
	return h.drop(arrival, orphanEntry(update.key, update.exchange), erasure)
}

// expectsOrphan also returns the time of the erased event.
func (l *ledger) expectsOrphan(key table.Digest) (erasedTime table.Timestamp, isExpected bool, err error) {
	if since, exists := l.orphans[key]; exists {
		return since, since != hasArrived, nil
	}
	value, err := l.get(orphansBucket, key[:])
	return table.Timestamp(decodeUint(value)), value != nil, err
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
	arrival := newReceipt(h.tenant(&event.Exchange), event)

	h.mu.Lock()
	defer h.mu.Unlock()
	if h.isClosed {
		return false, ErrClosed
	}
	status, err := h.ledger.classify(arrival)
	return status == statusDuplicate, err
}
