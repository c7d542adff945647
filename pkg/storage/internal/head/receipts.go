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
	"math"
	"slices"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

// Receipts says which events have left a head, and has no payloads. Receipts can be concatenated. Each is one byte for
// its kind, and then a receipt as in the log, or the key of an orphan and its time.
type Receipts []byte

func (r Receipts) with(stored *record) Receipts {
	receipts, _ := decodeReceipts(stored.receipts()) // The record's checksum is valid.
	for _, arrival := range receipts {
		// What another head does not need is zeroed, which then takes no space after compression.
		arrival.lacksBody = false
		if arrival.sequence != 0 && !arrival.isConflict {
			arrival.eventID = arrival.identity().id
			arrival.receivedAt = 0
		}
		r = appendReceipt(append(r, byte(recordReceipt)), arrival)
	}
	if stored.kind == recordOrphan {
		r = append(append(r, byte(recordOrphan)), stored.key[:]...)
		r = binary.AppendVarint(r, int64(stored.storedAt))
	}
	return r
}

func (r Receipts) decode() (receipts []*receipt, orphans map[table.Digest]table.Timestamp, err error) {
	orphans = make(map[table.Digest]table.Timestamp)
	d := decoder{rest: string(r)}
	for d.rest != "" {
		switch recordKind(d.byte()) {
		case recordReceipt:
			receipts = append(receipts, d.receipt())
		case recordOrphan:
			var key table.Digest
			d.fill(key[:])
			orphans[key] = table.Timestamp(d.int())
		default:
			d.fail()
		}
	}
	return receipts, orphans, d.err
}

// Receipts returns the receipts of some rows. It reports a corrupt record as [RowSet.Read] does.
func (r *RowSet) Receipts(rows table.Selection) (Receipts, error) {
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

// ReceiptsWithoutRows returns the receipts of a segment's reports and erased events. It omits a corrupt record, whose
// event is then a gap for other heads.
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

// Import takes the receipts of a segment that any head has flushed, and remembers a name for them. Their events are
// duplicates from then on, and count as arrived. The rows and pending events that this head has of them are dropped.
// Repeating it changes nothing. The error matches [table.ErrInvalid] if the receipts are corrupt.
func (h *Head) Import(name string, encoded Receipts) (dropped int, err error) {
	receipts, orphans, err := encoded.decode()
	if err != nil {
		return 0, table.Invalidf("invalid receipts: %v", err)
	}
	err = h.update(func() error {
		unknown, err := h.ledger.selectUnknown(receipts)
		if err != nil {
			return err
		}
		if len(unknown) < len(receipts) || len(orphans) > 0 || h.mayHaveForgotten(receipts) {
			if dropped, err = h.dropCopies(receipts, orphans); err != nil {
				return err
			}
		}
		return h.ledger.addImported(name, unknown, orphans)
	})
	return dropped, err
}

// mayHaveForgotten reports whether the head may hold one of some unnumbered events for longer than the ledger knows it.
func (h *Head) mayHaveForgotten(receipts []*receipt) bool {
	oldest := h.oldestEvent()
	knownSince := table.NewTimestamp(h.options.Now().Add(-h.options.DuplicateWindow))
	return slices.ContainsFunc(receipts, func(r *receipt) bool {
		return r.sequence == 0 && r.sentAt >= oldest && r.receivedAt < knownSince
	})
}

// MarkImported remembers the name of receipts that are from this head.
func (h *Head) MarkImported(name string) error {
	return h.update(func() error { return h.ledger.addImported(name, nil, nil) })
}

// IsImported reports whether [Head.Import] or [Head.MarkImported] has succeeded for a name.
func (h *Head) IsImported(name string) (bool, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.isClosed {
		return false, ErrClosed
	}
	value, err := h.ledger.get(importedBucket, []byte(name))
	return value != nil, err
}

// ForgetImported forgets the names that sort before a name.
func (h *Head) ForgetImported(before string) error {
	return h.update(func() error {
		return h.ledger.deleteKeys(importedBucket, func(cursor *bolt.Cursor, collect func([]byte) bool) {
			key, _ := cursor.First()
			for key != nil && string(key) < before && collect(key) {
				key, _ = cursor.Next()
			}
		})
	})
}

// dropCopies drops what has one of some events, or belongs to an exchange that another head has erased.
func (h *Head) dropCopies(receipts []*receipt, orphans map[table.Digest]table.Timestamp) (int, error) {
	isFlushed := make(map[eventIdentity]bool, len(receipts))
	for _, r := range receipts {
		isFlushed[r.identity()] = true
	}
	isOrphan := func(key table.Digest, isRequest bool) bool {
		since, isListed := orphans[orphanKey(key, isRequest)]
		return isListed && since != hasArrived
	}

	return h.dropIf(func(stored *entry) (isDropped, expectsOther bool) {
		own, _ := decodeReceipts(stored.receipts()) // The record's checksum is valid.
		numNew := len(slices.DeleteFunc(slices.Clone(own), func(r *receipt) bool { return isFlushed[r.identity()] }))
		switch {
		case numNew == 0:
			return len(own) > 0, false
		case stored.exchange.Agent != "" && isOrphan(stored.key, isRequestOnly(stored.exchange)):
			return true, false
		case numNew == len(own):
			return false, false
		}
		// One event was flushed alone, and was joined here before that was known. A row cannot be divided.
		if !isOrphan(stored.key, true) && !isOrphan(stored.key, false) {
			x := stored.exchange
			h.ledger.lost[stored.key] = lostRow{
				IsTraced: true, Namespace: x.Namespace, Service: x.Service, First: x.Time, Last: x.Time,
			}
		}
		return true, false
	})
}

// DropErased drops the rows and pending events that satisfy Options.IsErased. It is for an erasure that became known
// after they had arrived. It blocks appends while it reads the short columns of all of them.
// It returns the time of each.
func (h *Head) DropErased() (dropped []table.Timestamp, err error) {
	err = h.update(func() error {
		_, err := h.dropIf(func(stored *entry) (isDropped, expectsOther bool) {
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

// dropIf durably drops rows and pending events, of which decide gets the short columns. With expectsOther, the other
// event of a pending event becomes an orphan. It needs both locks.
func (h *Head) dropIf(decide func(*entry) (isDropped, expectsOther bool)) (dropped int, err error) {
	var entries []entry
	for _, event := range h.selectPending(anyEvent) {
		stored, err := h.readOrDiscard(event.location, shortSection)
		if err != nil {
			return 0, err
		}
		if stored == nil {
			continue
		}
		isDropped, expectsOther := decide(stored)
		if isDropped && expectsOther {
			entries = append(entries, orphanEntry(event.key, stored.exchange))
		}
		if isDropped {
			entries = append(entries, entry{record: record{kind: recordErasure, key: event.key}}.carrying(stored))
			dropped++
		}
	}

	for _, s := range h.segments {
		discard := record{kind: recordDiscard, replaces: int64(s.number)}
		var carried []byte
		for _, at := range s.rows {
			stored, err := h.readOrDiscard(at, shortSection)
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
	if err := h.write(entries...); err != nil {
		return 0, err
	}
	return dropped, errors.Join(h.commitWrites(), h.ledger.storeLost())
}

// selectUnknown returns the receipts of the events that have not arrived, each once.
func (l *ledger) selectUnknown(receipts []*receipt) ([]*receipt, error) {
	// Without this, each event would take a transaction.
	pages := make(map[eventIdentity]*page)
	readPage := func(sender table.Digest, number uint64) (_ *page, err error) {
		key := eventIdentity{sender: sender, sequence: number}
		if pages[key] == nil {
			pages[key], err = l.page(sender, number)
		}
		return pages[key], err
	}

	var unknown []*receipt
	isSelected := make(map[eventIdentity]bool, len(receipts))
	for _, r := range receipts {
		status, err := l.classifyWith(r, readPage)
		if err != nil {
			return nil, err
		}
		if status != statusDuplicate && !isSelected[r.identity()] {
			isSelected[r.identity()] = true
			r.isImported = true
			r.isConflict = r.isConflict || status == statusConflict
			unknown = append(unknown, r)
		}
	}
	return unknown, nil
}

// addImported writes to the checkpoint at once, because no replay would restore these receipts.
func (l *ledger) addImported(name string, receipts []*receipt, orphans map[table.Digest]table.Timestamp) error {
	imported := &ledger{db: l.db, window: l.window}
	imported.resetOverlay()
	maps.Copy(imported.orphans, orphans)
	for _, r := range receipts {
		if err := imported.add(r, table.Digest{}); err != nil {
			return err
		}
	}
	err := l.update(func(tx *bolt.Tx) error {
		return errors.Join(imported.storeOverlay(tx), tx.Bucket(importedBucket).Put([]byte(name), []byte{}))
	})
	if err != nil {
		return err
	}

	// The overlay of a sender hides its checkpoint, and will replace it.
	for _, r := range receipts {
		if l.senders[r.sender] == nil {
			continue
		}
		if err := l.add(r, table.Digest{}); err != nil {
			return err
		}
	}
	return nil
}

// OldestEvent returns a time that is not after any event that has yet to be flushed, or false if there is none.
func (h *Head) OldestEvent() (_ time.Time, exists bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	oldest := h.oldestEvent()
	return oldest.Time(), oldest != math.MaxInt64
}

func (h *Head) oldestEvent() table.Timestamp {
	oldest := table.Timestamp(math.MaxInt64)
	for _, event := range h.pending {
		oldest = min(oldest, event.time)
	}
	for _, s := range h.segments {
		if len(s.rows) > 0 {
			oldest = min(oldest, s.times.Min)
		}
		if len(s.notes) > 0 {
			oldest = min(oldest, s.firstNoteAt)
		}
	}
	return oldest
}
