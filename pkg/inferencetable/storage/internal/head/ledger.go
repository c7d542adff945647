/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head

import (
	"errors"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
)

const (
	// maxOverlayBytes is the estimated size at which the ledger's changes in memory are written to the checkpoint.
	maxOverlayBytes = 16 << 20
	// overlayEntryBytes estimates the memory of one entry of a map.
	overlayEntryBytes = 64
)

// ledger records which events have arrived. Each of its three indexes is stored in the checkpoint, a bbolt file, with
// an overlay in memory for the changes since. A replay of the log rebuilds the overlays. wal.mu protects it.
type ledger struct {
	*checkpoint
	// window is how long, at least, the ID of an event without a sequence number is remembered.
	window time.Duration

	// sequences finds duplicates and gaps by sequence numbers.
	sequences *sequenceIndex
	// recentIDs finds duplicates among the events that no sequence number identifies.
	recentIDs *timeSet
	// tombstones lists the events to drop on arrival, because the other event of their exchange was erased.
	tombstones *timeSet

	// unsavedLost describes the rows that were lost, usually to corruption, until the checkpoint file records the loss.
	// Replaying the log does not clear this map.
	unsavedLost map[table.Digest]lostRow
}

func newLedger(c *checkpoint, window time.Duration) *ledger {
	l := &ledger{checkpoint: c, window: window, unsavedLost: make(map[table.Digest]lostRow)}
	l.resetOverlays()
	return l
}

func (l *ledger) resetOverlays() {
	l.sequences = &sequenceIndex{checkpoint: l.checkpoint, overlay: make(map[table.Digest]*senderOverlay)}
	l.recentIDs = newTimeSet(l.checkpoint, recentIDsBucket)
	l.tombstones = newTimeSet(l.checkpoint, tombstonesBucket)
}

func (l *ledger) isOverlayFull() bool {
	entries := len(l.recentIDs.overlay) + len(l.tombstones.overlay)
	return l.sequences.overlayBytes+entries*overlayEntryBytes >= maxOverlayBytes
}

// recentKey returns an event's key in recentIDs. The key begins with the period of arrival, so expired keys sort first.
func (l *ledger) recentKey(receivedAt time.Time, eventID table.Digest) []byte {
	window := max(receivedAt.Unix(), 0) / int64(l.window/time.Second)
	return append(encodeUint(uint64(window)), eventID[:]...)
}

// classify reports whether an event is new, is a duplicate, or reuses another event's sequence number. It changes
// nothing. readPage is sequenceIndex.page, or a cache of it.
func (l *ledger) classify(r *receipt, readPage func(table.Digest, uint64) (*page, error)) (arrivalStatus, error) {
	status := statusNew
	if r.sequence != 0 {
		p, err := readPage(r.sender, r.sequence/pageLength)
		if err != nil {
			return 0, err
		}
		if status = p.classify(r); status != statusConflict {
			return status, nil
		}
	}

	// Event IDs are grouped by arrival time, into periods of length l.window. Check the previous period, and also the
	// next one: a concurrent delivery of the same event can arrive later, and yet be stored first.
	for _, shift := range []time.Duration{0, -l.window, l.window} {
		_, isKnown, err := l.recentIDs.get(l.recentKey(r.receivedAt.Time().Add(shift), r.eventID))
		if isKnown || err != nil {
			return statusDuplicate, err
		}
	}
	return status, nil
}

// add records a receipt in memory. ledger.save later writes it to the checkpoint.
func (l *ledger) add(r *receipt) error {
	if err := l.sequences.add(r); err != nil {
		return err
	}
	if !r.ownsSequence() {
		l.recentIDs.overlay[string(l.recentKey(r.receivedAt.Time(), r.eventID))] = timeChange{time: r.receivedAt}
	}
	return nil
}

// save moves the ledger's changes from memory to the checkpoint. The changes must cover the receipts of all segments up
// to lastSegment, and of no later segment.
func (l *ledger) save(lastSegment uint64) error {
	if lastSegment <= l.lastSegment {
		return nil
	}
	err := l.update(func(tx *bolt.Tx) error {
		return errors.Join(l.storeOverlays(tx), tx.Bucket(metaBucket).Put(lastSegmentKey, encodeUint(lastSegment)))
	})
	if err != nil {
		return err
	}
	l.lastSegment = lastSegment
	l.resetOverlays()
	return nil
}

func (l *ledger) storeOverlays(tx *bolt.Tx) error {
	return errors.Join(l.sequences.store(tx), l.recentIDs.store(tx), l.tombstones.store(tx))
}

// ExpireDuplicates forgets the IDs of the unnumbered events that arrived before the previous dedup window,
// and the event tombstones that are older than rowfilter.TombstoneLifetime.
// Call it regularly, with a time that is not in the future.
func (h *Head) ExpireDuplicates(now time.Time) error {
	return h.log.update(func() error {
		l := h.log.ledger
		// IDs expire in whole periods. With a duplicate window of an hour, the IDs from 11:00 on are kept at 12:30.
		end := l.recentKey(now.Add(-l.window), table.Digest{})
		windowStart := time.Unix(int64(decodeUint(end))*int64(l.window/time.Second), 0)
		return errors.Join(
			l.recentIDs.expire(table.NewTimestamp(windowStart), end),
			l.tombstones.expire(table.NewTimestamp(now.Add(-rowfilter.TombstoneLifetime)), nil),
		)
	})
}

// HasReceived reports whether [Head.Append] would drop an event as a duplicate.
func (h *Head) HasReceived(event *table.Event) (isDuplicate bool, err error) {
	arrival := newReceipt(h.tenant(&event.Exchange), event)
	err = h.log.viewLedger(func(l *ledger) error {
		status, err := l.classify(arrival, l.sequences.page)
		isDuplicate = status == statusDuplicate
		return err
	})
	return isDuplicate, err
}
