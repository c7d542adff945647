/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

// Completeness returns a verdict for each service and UTC day since a time, the latest day first. It fails if
// that takes more than Options.MaxCompletenessBytes.
//
// The events that other servers have received are imported up to sharedUntil, which is now if there are none.
func (h *Head) Completeness(since, sharedUntil, now time.Time) ([]table.Completeness, error) {
	if h.CompletenessBytes() > h.options.MaxCompletenessBytes {
		return nil, errors.New("check completeness: too many agents and services have sent events: " +
			"raise the memory limit, or restrict the senders with --routes")
	}
	var view *ledgerView
	var lost map[table.Digest]lostRow
	err := h.update(func() (err error) {
		if lost, err = h.ledger.lostRows(); err != nil {
			return err
		}
		view, err = h.ledger.view()
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("check completeness: %w", err)
	}
	defer view.close()

	senders, err := view.senders()
	if err != nil {
		return nil, fmt.Errorf("check completeness: %w", err)
	}
	return judge(senders, lost, since, sharedUntil, now), nil
}

// CompletenessBytes estimates the memory of [Head.Completeness], which grows with every agent that has sent an event.
func (h *Head) CompletenessBytes() (bytes int64) {
	// decodedCopies is the memory for a history and its verdicts, in multiples of its stored size.
	const decodedCopies = 4

	h.mu.Lock()
	if h.ledger == nil || h.isClosed {
		h.mu.Unlock()
		return 0
	}
	bytes = 2 * int64(h.ledger.overlayBytes)
	tx, err := h.ledger.db.Begin(false)
	h.mu.Unlock()
	if err != nil {
		return bytes // Completeness reports it.
	}
	defer func() { _ = tx.Rollback() }()
	stats := tx.Bucket(sendersBucket).Stats()
	return bytes + decodedCopies*int64(stats.LeafInuse)
}

// ledgerView is a snapshot of the ledger, so that counting does not block appends.
type ledgerView struct {
	tx       *bolt.Tx
	overlays map[table.Digest]senderOverlay
}

func (l *ledger) view() (*ledgerView, error) {
	tx, err := l.db.Begin(false)
	if err != nil {
		return nil, err
	}
	view := &ledgerView{tx: tx, overlays: make(map[table.Digest]senderOverlay, len(l.senders))}
	for id, overlay := range l.senders {
		clone := senderOverlay{history: overlay.history, pages: make(map[uint64]*page, len(overlay.pages))}
		clone.history.Days = slices.Clone(clone.history.Days)
		for number, p := range overlay.pages {
			clone.pages[number] = new(*p)
		}
		view.overlays[id] = clone
	}
	return view, nil
}

func (v *ledgerView) close() {
	_ = v.tx.Rollback() // It fails only for a transaction that is closed.
}

// senders returns all senders in a fixed order. They are valid until the view is closed.
func (v *ledgerView) senders() ([]sender, error) {
	histories := make(map[table.Digest]senderHistory)
	err := v.tx.Bucket(sendersBucket).ForEach(func(id, encoded []byte) (err error) {
		histories[table.Digest(id)], err = decodeHistory(encoded)
		return err
	})
	if err != nil {
		return nil, err
	}
	for id, overlay := range v.overlays {
		histories[id] = overlay.history
	}

	var senders []sender
	for _, id := range slices.SortedFunc(maps.Keys(histories), compareDigests) {
		countArrived := func(first, last uint64) uint64 { return v.countArrived(id, first, last) }
		senders = append(senders, sender{senderHistory: histories[id], countArrived: countArrived})
	}
	return senders, nil
}

// countArrived visits only the pages that exist, because a forged sequence number can make the range huge.
func (v *ledgerView) countArrived(id table.Digest, first, last uint64) (arrived uint64) {
	countPage := func(number uint64, p *page) {
		for i := range uint64(pageLength) {
			if sequence := number*pageLength + i; first <= sequence && sequence <= last && *p.at(i) != (fingerprint{}) {
				arrived++
			}
		}
	}

	replaced := v.overlays[id].pages
	for number, p := range replaced {
		if first/pageLength <= number && number <= last/pageLength {
			countPage(number, p)
		}
	}
	lastKey := pageKey(id, last/pageLength)
	cursor := v.tx.Bucket(pagesBucket).Cursor()
	key, stored := cursor.Seek(pageKey(id, first/pageLength))
	for ; key != nil && bytes.Compare(key, lastKey) <= 0; key, stored = cursor.Next() {
		if number := decodeUint(key[len(id):]); replaced[number] == nil && len(stored) == len(page{}) {
			countPage(number, (*page)(stored))
		}
	}
	return arrived
}
