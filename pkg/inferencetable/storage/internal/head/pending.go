/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head

import (
	"fmt"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// expiryBatchBytes bounds the memory of one batch of timed-out events, and so how long the batch blocks appends.
const expiryBatchBytes = 4 << 20

// ExpirePending times out the pending events that arrived outside the interval (before, after]: each becomes a row. The
// upper bound catches events that arrived while the clock was ahead. If before equals after, all events time out.
func (h *Head) ExpirePending(before, after time.Time) error {
	var due []keyedEvent
	err := h.log.update(func() error {
		due = h.log.pending.inArrivalOrder(func(event pendingEvent) bool {
			receivedAt := event.receivedAt.Time()
			return !receivedAt.After(before) || receivedAt.After(after)
		})
		return nil
	})
	if err == nil {
		_, err = h.expire(due)
	}
	if err == nil {
		err = h.log.update(h.log.deleteUnused)
	}
	if err != nil {
		return fmt.Errorf("expire pending events: %w", err)
	}
	return nil
}

// expireExcess enforces Options.MaxPending. It expires many events at once, because finding the oldest is slow.
func (h *Head) expireExcess() error {
	// Let only one append at a time enforce MaxPending. Otherwise hundreds could each build a list of all pending events.
	if !h.excessMu.TryLock() {
		return nil
	}
	defer h.excessMu.Unlock()

	var due []keyedEvent
	h.log.view(func() {
		if count, limit := h.log.pending.count(), h.options.MaxPending; count > limit {
			due = h.log.pending.inArrivalOrder(anyEvent)[:count-limit+limit/16]
		}
	})

	expired, err := h.expire(due)
	h.log.view(func() { h.counters.EarlyExpiries += uint64(expired) })
	return err
}

// expire makes a row of each due event that is still pending. It takes the locks for one batch at a time.
func (h *Head) expire(due []keyedEvent) (expired int, err error) {
	for len(due) > 0 && err == nil {
		var committed []entry
		err = h.log.update(func() (err error) {
			if committed, due, err = h.expireBatch(due); err != nil {
				return err
			}
			return h.log.cutIfFull()
		})
		for _, row := range committed {
			h.options.OnCommit(row.exchange)
		}
		expired += len(committed)
	}
	return expired, err
}

func (h *Head) expireBatch(due []keyedEvent) (committed []entry, remaining []keyedEvent, err error) {
	var rows []entry
	limit := min(expiryBatchBytes, h.options.SegmentBytes)
	for size := int64(0); len(due) > 0 && size < limit; due = due[1:] {
		event := due[0]
		if current, _ := h.log.pending.get(event.key); current.receivedAt != event.receivedAt {
			continue // The event was joined meanwhile, and a newer event may have reused its key.
		}
		stored, err := h.log.readPending(event.key)
		if err != nil {
			return nil, nil, err
		}
		if stored != nil {
			rows = append(rows, h.rowEntry(event.key, stored.exchange).carrying(stored))
			size += stored.exchange.SizeBytes()
		}
	}

	if err := h.log.writeDurably(rows...); err != nil {
		return nil, nil, err
	}
	return rows, due, nil
}

// ErasePending deletes and counts the matching pending events. Each leaves an event tombstone, which drops the other
// event of its exchange on arrival. Appends are blocked during the search. matches must not call the head.
//
// ErasePending also closes the open segment. Once all closed segments are flushed, no file of the head contains their
// rows or the erased events, except in quarantine. Call it before the flush: otherwise a matching event can be joined
// between the two, and escape the erasure.
func (h *Head) ErasePending(matches func(*table.Exchange) bool) (erased int, err error) {
	err = h.log.update(func() error {
		// Write an erasure record even if no event matches, so that wal.compact deletes the segment once it is flushed.
		erasures := []entry{{record: record{kind: recordErasure}}}
		// The event tombstones are written first, so that a torn write cannot erase an event without its tombstone.
		var orphans []entry
		for _, event := range h.log.pending.inArrivalOrder(anyEvent) {
			stored, err := h.log.readPending(event.key)
			if err != nil {
				return err
			}
			if stored != nil && matches(stored.exchange) {
				erasures = append(erasures, entry{record: record{kind: recordErasure, key: event.key}}.carrying(stored))
				orphans = append(orphans, tombstoneEntry(event.key, stored.exchange))
			}
		}
		if err := h.log.writeDurably(append(orphans, erasures...)...); err != nil {
			return err
		}
		erased = len(erasures) - 1
		if err := h.log.cut(); err != nil {
			return err
		}
		return h.log.compact()
	})
	if err != nil {
		return erased, fmt.Errorf("erase pending events: %w", err)
	}
	return erased, nil
}
