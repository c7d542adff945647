/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	bolt "go.etcd.io/bbolt"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// Receipts lists the events that have left a head, by a flush or an erasure, and contains no payloads. Two lists can be
// concatenated. Each element is a recordKind, followed by an encoded receipt or by a tombstone's key and time.
type Receipts []byte

func (r Receipts) with(stored *record) Receipts {
	arrivals := decodeReceipts(stored.carried)
	if stored.receipt != nil {
		arrivals = append(arrivals, new(*stored.receipt))
	}
	for _, arrival := range arrivals {
		// If the sequence number identifies the event, other heads need only the start of its ID and the day of its
		// arrival. Zero the rest, so that it takes no space after compression.
		if arrival.ownsSequence() {
			arrival.eventID = arrival.identity().id
			arrival.receivedAt = table.NewTimestamp(startOfDay(arrival.receivedAt.Time()))
		}
		r = appendReceipt(append(r, byte(recordReceipt)), arrival)
	}
	if change, isChange := stored.tombstoneChange(); isChange {
		r = append(append(r, byte(stored.kind)), stored.key[:]...)
		r = binary.AppendVarint(r, int64(change.time))
	}
	return r
}

func (r Receipts) decode() (receipts []*receipt, tombstones timeChanges, err error) {
	tombstones = make(timeChanges)
	d := decoder{rest: string(r)}
	for d.rest != "" {
		switch kind := recordKind(d.byte()); kind {
		case recordReceipt:
			receipts = append(receipts, d.receipt())
		case recordTombstone, recordTombstoneUsed:
			var key table.Digest
			d.fill(key[:])
			tombstones[string(key[:])] = timeChange{time: table.Timestamp(d.int()), isDeleted: kind == recordTombstoneUsed}
		default:
			d.fail()
		}
	}
	return receipts, tombstones, d.err
}

// HasMissingRequests reports whether a receipt has the field that format version 3 has added.
func (r Receipts) HasMissingRequests() bool {
	receipts, _, _ := r.decode() // This package has encoded them.
	return slices.ContainsFunc(receipts, (*receipt).hasMissingRequests)
}

// Receipts returns the receipts of some rows. It reports a corrupt record as [RowSet.Read] does.
func (r *RowSet) Receipts(rows rowset.Selection) (Receipts, error) {
	var receipts Receipts
	for _, row := range rows {
		at := r.rows[row]
		stored, err := at.segment().readRecord(at.offset, at.sizes)
		if err != nil {
			return nil, r.readError(at, err)
		}
		receipts = receipts.with(&stored)
	}
	return receipts, nil
}

// ReceiptsWithoutRows returns the receipts of a segment's reports and erased events. It skips a corrupt record, so other
// heads count that record's event as missing.
func (r *RowSet) ReceiptsWithoutRows() (Receipts, error) {
	var receipts Receipts
	for _, n := range r.notes {
		stored, err := r.segment.readRecord(n.offset, n.sizes)
		if errors.Is(err, errCorrupt) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("read the head: %w", err)
		}
		receipts = receipts.with(&stored)
	}
	return receipts, nil
}

// Import reads encoded, the list of events that this or another head has flushed, and marks the journal object name as
// imported. The events then count as arrived, and their redeliveries as duplicates. If this head holds rows or pending
// events with the same events, Import drops them, and returns their number. A repeated import changes nothing. The
// error matches [table.ErrInvalid] if the receipts are corrupt.
func (h *Head) Import(name string, encoded Receipts) (dropped int, err error) {
	receipts, tombstones, err := encoded.decode()
	if err != nil {
		return 0, table.Invalidf("invalid receipts: %v", err)
	}
	err = h.log.update(func() error {
		unknown, err := h.log.ledger.selectUnknown(receipts)
		if err != nil {
			return err
		}
		if len(unknown) < len(receipts) || len(tombstones) > 0 || h.mayHaveForgotten(receipts) {
			if dropped, err = h.dropCopies(receipts, tombstones); err != nil {
				return err
			}
		}
		return h.log.ledger.addImported(name, unknown, tombstones)
	})
	return dropped, err
}

// mayHaveForgotten reports whether the head may hold one of these events without recognizing it as a duplicate. That
// happens to events without sequence numbers, whose IDs expire after the duplicate window.
func (h *Head) mayHaveForgotten(receipts []*receipt) bool {
	oldest := h.log.oldestEvent()
	knownSince := table.NewTimestamp(h.options.Now().Add(-h.options.DuplicateWindow))
	return slices.ContainsFunc(receipts, func(r *receipt) bool {
		return r.sequence == 0 && r.sentAt >= oldest && r.receivedAt < knownSince
	})
}

// MarkImported marks a journal object as imported without reading it. Use it for this head's own flushes.
func (h *Head) MarkImported(name string) error {
	return h.log.update(func() error { return h.log.ledger.addImported(name, nil, nil) })
}

// IsImported reports whether [Head.Import] or [Head.MarkImported] has succeeded for a name.
func (h *Head) IsImported(name string) (bool, error) {
	var value []byte
	err := h.log.viewLedger(func(l *ledger) (err error) {
		value, err = l.get(importedBucket, []byte(name))
		return err
	})
	return value != nil, err
}

// ForgetImported resets [Head.IsImported] to false for the journal objects whose names sort before the given name.
func (h *Head) ForgetImported(before string) error {
	return h.log.update(func() error { return h.log.ledger.deleteKeys(importedBucket, []byte(before), nil) })
}

// dropCopies drops the rows and pending events that another head has already flushed or erased.
func (h *Head) dropCopies(receipts []*receipt, tombstones timeChanges) (int, error) {
	isFlushed := make(map[eventIdentity]bool, len(receipts))
	for _, r := range receipts {
		isFlushed[r.identity()] = true
	}
	hasTombstone := func(joinKey table.Digest, isRequest bool) bool {
		key := tombstoneKey(joinKey, isRequest)
		change, isChanged := tombstones[string(key[:])]
		return isChanged && !change.isDeleted
	}

	return h.dropIf(func(stored *entry) (isDropped, needsTombstone bool) {
		own := decodeReceipts(stored.receipts())
		numNew := len(slices.DeleteFunc(slices.Clone(own), func(r *receipt) bool { return isFlushed[r.identity()] }))
		switch {
		case numNew == 0:
			return len(own) > 0, false
		case stored.exchange.AgentInstance != "" && hasTombstone(stored.key, isRequestOnly(stored.exchange)):
			return true, false
		case numNew == len(own):
			return false, false
		}
		// This row joins a request and a response, but another head has flushed only one of them. A row cannot be split, so
		// drop all of it. Count it as lost, unless a tombstone shows that the exchange was erased.
		if !hasTombstone(stored.key, true) && !hasTombstone(stored.key, false) {
			x := stored.exchange
			h.log.ledger.unsavedLost[stored.key] = lostRow{
				IsTraced: true, Namespace: x.Namespace, Service: x.Service, First: x.Time, Last: x.Time,
			}
		}
		return true, false
	})
}

// DropErased drops the rows and pending events that satisfy Options.IsErased. Call it after learning of
// another server's erasure. It blocks appends while it scans the head, and returns the time of each dropped row.
func (h *Head) DropErased() (dropped []table.Timestamp, err error) {
	err = h.log.update(func() error {
		_, err := h.dropIf(func(stored *entry) (isDropped, needsTombstone bool) {
			isErased := h.options.IsErased(stored.exchange)
			if isErased {
				dropped = append(dropped, stored.exchange.Time)
			}
			return isErased, true
		})
		return err
	})
	return dropped, err
}

// dropIf durably drops the rows and pending events that decide selects by their short columns. With needsTombstone, a
// dropped pending event leaves a tombstone for the other event of its exchange. Call it within wal.update.
func (h *Head) dropIf(decide func(*entry) (isDropped, needsTombstone bool)) (dropped int, err error) {
	var entries []entry
	for _, event := range h.log.pending.inArrivalOrder(anyEvent) {
		stored, err := h.log.readOrDiscard(event.location, shortSection)
		if err != nil {
			return 0, err
		}
		if stored == nil {
			continue
		}
		isDropped, needsTombstone := decide(stored)
		if isDropped && needsTombstone {
			entries = append(entries, tombstoneEntry(event.key, stored.exchange))
		}
		if isDropped {
			entries = append(entries, entry{record: record{kind: recordErasure, key: event.key}}.carrying(stored))
			dropped++
		}
	}

	for _, s := range h.log.segments {
		discard := record{kind: recordDiscard, replaces: int64(s.number)}
		var carried []byte
		for _, at := range s.rows {
			stored, err := h.log.readOrDiscard(at, shortSection)
			if err != nil {
				return 0, err
			}
			if stored == nil {
				continue
			}
			if isDropped, _ := decide(stored); isDropped {
				discard.offsets = append(discard.offsets, at.offset)
				carried = append(carried, stored.receipts()...)
			}
		}
		if len(discard.offsets) > 0 {
			discard.carried = string(carried)
			entries = append(entries, entry{record: discard})
			dropped += len(discard.offsets)
		}
	}

	if dropped == 0 {
		return 0, nil
	}
	if err := h.log.write(entries...); err != nil {
		return 0, err
	}
	return dropped, errors.Join(h.log.commitWrites(), h.log.ledger.storeLost())
}

// selectUnknown returns the receipts of the events that have not arrived, each once.
func (l *ledger) selectUnknown(receipts []*receipt) ([]*receipt, error) {
	// Cache the pages of sequence numbers, or each event would take a bbolt transaction.
	pages := make(map[eventIdentity]*page)
	readPage := func(sender table.Digest, number uint64) (_ *page, err error) {
		key := eventIdentity{sender: sender, sequence: number}
		if pages[key] == nil {
			pages[key], err = l.sequences.page(sender, number)
		}
		return pages[key], err
	}

	var unknown []*receipt
	isSelected := make(map[eventIdentity]bool, len(receipts))
	for _, r := range receipts {
		status, err := l.classify(r, readPage)
		if err != nil {
			return nil, err
		}
		if status != statusDuplicate && !isSelected[r.identity()] {
			isSelected[r.identity()] = true
			if status == statusConflict {
				r.status = statusConflict
			}
			unknown = append(unknown, r)
		}
	}
	return unknown, nil
}

// addImported writes receipts straight to the checkpoint, because they are not in the log for a replay to restore.
func (l *ledger) addImported(name string, receipts []*receipt, tombstones timeChanges) error {
	imported := newLedger(l.checkpoint, l.window)
	maps.Copy(imported.tombstones.overlay, tombstones)
	for _, r := range receipts {
		if err := imported.add(r); err != nil {
			return err
		}
	}
	err := l.update(func(tx *bolt.Tx) error {
		return errors.Join(imported.storeOverlays(tx), tx.Bucket(importedBucket).Put([]byte(name), []byte{}))
	})
	if err != nil {
		return err
	}

	// A sender's state in memory will overwrite its state in the checkpoint, so add the receipts in memory too.
	for _, r := range receipts {
		if l.sequences.overlay[r.sender] == nil {
			continue
		}
		if err := l.add(r); err != nil {
			return err
		}
	}
	return nil
}
