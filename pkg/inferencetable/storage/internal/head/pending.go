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
	err := h.update(func() error {
		due = h.selectPending(func(event pendingEvent) bool {
			receivedAt := event.receivedAt.Time()
			return !receivedAt.After(before) || receivedAt.After(after)
		})
		return nil
	})
	if err == nil {
		_, err = h.expire(due)
	}
	if err == nil {
		err = h.update(h.deleteUnused)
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
	h.mu.Lock()
	if limit := h.options.MaxPending; len(h.pending) > limit {
		due = h.selectPending(anyEvent)[:len(h.pending)-limit+limit/16]
	}
	h.mu.Unlock()

	expired, err := h.expire(due)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.counters.EarlyExpiries += uint64(expired)
	return err
}

// expire makes a row of each due event that is still pending. It takes the locks for one batch at a time.
func (h *Head) expire(due []keyedEvent) (expired int, err error) {
	for len(due) > 0 && err == nil {
		var committed []entry
		err = h.update(func() (err error) {
			if committed, due, err = h.expireBatch(due); err != nil {
				return err
			}
			return h.cutIfFull()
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
		if h.pending[event.key].receivedAt != event.receivedAt {
			continue // The event was joined meanwhile, and a newer event may have reused its key.
		}
		stored, err := h.readPending(event.key)
		if err != nil {
			return nil, nil, err
		}
		if stored != nil {
			rows = append(rows, h.rowEntry(event.key, stored.exchange).carrying(stored))
			size += stored.exchange.SizeBytes()
		}
	}

	if err := h.writeDurably(rows...); err != nil {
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
	err = h.update(func() error {
		// Write an erasure record even if no event matches, so that Head.compact deletes the segment once it is flushed.
		erasures := []entry{{record: record{kind: recordErasure}}}
		// The event tombstones are written first, so that a torn write cannot erase an event without its tombstone.
		var orphans []entry
		for _, event := range h.selectPending(anyEvent) {
			stored, err := h.readPending(event.key)
			if err != nil {
				return err
			}
			if stored != nil && matches(stored.exchange) {
				erasures = append(erasures, entry{record: record{kind: recordErasure, key: event.key}}.carrying(stored))
				orphans = append(orphans, tombstoneEntry(event.key, stored.exchange))
			}
		}
		if err := h.writeDurably(append(orphans, erasures...)...); err != nil {
			return err
		}
		erased = len(erasures) - 1
		if err := h.cut(); err != nil {
			return err
		}
		return h.compact()
	})
	if err != nil {
		return erased, fmt.Errorf("erase pending events: %w", err)
	}
	return erased, nil
}
