/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/completeness"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
)

// summaryBytes estimates the memory for computing the completeness summary of one service and day.
const summaryBytes = 512

var errTooManySummaries = errors.New("too many services have sent events: " +
	"choose a shorter period, raise the memory limit, or restrict the senders with --routes")

// Completeness returns a summary for each service and UTC day since a time, the latest day first. It fails if the
// summaries take more than Options.MaxCompletenessBytes.
//
// othersWatermark is the oldest flush watermark of the other servers, or now if there are no other servers. The head
// must have imported all receipts below that watermark.
func (h *Head) Completeness(ctx context.Context, since, othersWatermark, now time.Time) ([]completeness.Summary, error) {
	if err := membudget.Reserve(ctx, h.estimateCountBytes()); err != nil {
		return nil, err
	}
	var snapshot *sequenceSnapshot
	var lost map[table.Digest]lostRow
	err := h.log.update(func() (err error) {
		if lost, err = h.log.ledger.lostRows(); err != nil {
			return err
		}
		snapshot, err = h.log.ledger.sequences.snapshot()
		return err
	})
	if err != nil {
		return nil, err
	}
	defer func() { _ = snapshot.tx.Rollback() }()

	v := newSummaries(since, othersWatermark, now)
	// Start a day early: a sidecar last heard from on that day may still be running, which affects the first summary.
	err = snapshot.forEachSender(table.NewTimestamp(v.since.Add(-oneDay)), func(s *sender) error {
		v.addSender(s)
		if int64(len(v.byDay))*summaryBytes > h.options.MaxCompletenessBytes {
			return errTooManySummaries
		}
		return ctx.Err()
	})
	if err != nil {
		return nil, err
	}
	return v.finish(lost), nil
}

// estimateCountBytes estimates the memory of Head.Completeness, assuming a summary for each day of each sender.
func (h *Head) estimateCountBytes() int64 {
	var size int
	// Ignore an error here: Head.Completeness reads the checkpoint again, and reports it.
	_ = h.log.viewLedger(func(l *ledger) error {
		if l == nil {
			return ErrReadOnly
		}
		size = l.sequences.overlayBytes
		return l.db.View(func(tx *bolt.Tx) error {
			size += tx.Bucket(sendersBucket).Stats().LeafInuse
			return nil
		})
	})
	return min(2*int64(size), h.options.MaxCompletenessBytes)
}

// sequenceSnapshot holds the arrived sequence numbers at one moment, so that counting gaps does not block appends.
type sequenceSnapshot struct {
	tx      *bolt.Tx
	overlay map[table.Digest]senderOverlay
}

func (s *sequenceIndex) snapshot() (*sequenceSnapshot, error) {
	tx, err := s.checkpoint.db.Begin(false)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", checkpointName, err)
	}
	snapshot := &sequenceSnapshot{tx: tx, overlay: make(map[table.Digest]senderOverlay, len(s.overlay))}
	for id, overlay := range s.overlay {
		clone := senderOverlay{history: overlay.history, pages: make(map[uint64]*page, len(overlay.pages))}
		clone.history.Days = slices.Clone(clone.history.Days)
		for number, p := range overlay.pages {
			clone.pages[number] = new(*p)
		}
		snapshot.overlay[id] = clone
	}
	return snapshot, nil
}

// forEachSender visits, in any order, each sender with an event at or after since. It may also visit older senders.
func (s *sequenceSnapshot) forEachSender(since table.Timestamp, visit func(*sender) error) error {
	visitHistory := func(id table.Digest, history senderHistory) error {
		visitArrived := func(first, last uint64, visitor arrivalVisitor) { s.visitArrived(id, first, last, visitor) }
		return visit(&sender{senderHistory: history, visitArrived: visitArrived})
	}
	for id, overlay := range s.overlay {
		if err := visitHistory(id, overlay.history); err != nil {
			return err
		}
	}
	return s.tx.Bucket(sendersBucket).ForEach(func(id, encoded []byte) error {
		if _, isReplaced := s.overlay[table.Digest(id)]; isReplaced || table.Timestamp(decodeUint(encoded)) < since {
			return nil
		}
		history, err := decodeHistory(encoded)
		if err != nil {
			return err
		}
		return visitHistory(table.Digest(id), history)
	})
}

// visitArrived calls visit for each sequence number from first to last that has arrived from a sender. It iterates over
// the stored data instead of the whole range, because a forged sequence number can make the range huge.
func (s *sequenceSnapshot) visitArrived(id table.Digest, first, last uint64, visit arrivalVisitor) {
	visitPage := func(number uint64, p *page) {
		for i := range uint64(pageLength) {
			if sequence := number*pageLength + i; first <= sequence && sequence <= last && p.state(i) != slotAbsent {
				visit(sequence, p.numberedBy(i))
			}
		}
	}

	replaced := s.overlay[id].pages
	for number, p := range replaced {
		if first/pageLength <= number && number <= last/pageLength {
			visitPage(number, p)
		}
	}
	lastKey := pageKey(id, last/pageLength)
	cursor := s.tx.Bucket(pagesBucket).Cursor()
	key, stored := cursor.Seek(pageKey(id, first/pageLength))
	for ; key != nil && bytes.Compare(key, lastKey) <= 0; key, stored = cursor.Next() {
		if number := decodeUint(key[len(id):]); replaced[number] == nil {
			visitPage(number, decodePage(stored))
		}
	}
}
