/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// A page stores one slot for each of pageLength consecutive sequence numbers. A slot consists of:
//
//	state         slotAbsent, slotArrived or slotCorrupt (1 byte)
//	fingerprint   the start of the event's ID, which tells a duplicate from a conflict (4 bytes)
//	time          receipt.numberedBy, in Unix seconds (4 bytes)
const (
	pageLength       = 64
	fingerprintBytes = 4
	slotBytes        = 1 + fingerprintBytes + 4
)

const (
	slotAbsent  byte = 0
	slotArrived byte = 1
	// slotCorrupt is an event that arrived, but whose record became corrupt. The event is not a gap, and a redelivery
	// is not a duplicate.
	slotCorrupt byte = 2
)

type page [pageLength][slotBytes]byte

func (p *page) state(sequence uint64) byte {
	return p[sequence%pageLength][0]
}

func (p *page) numberedBy(sequence uint64) (unixSeconds int64) {
	return int64(binary.BigEndian.Uint32(p[sequence%pageLength][1+fingerprintBytes:]))
}

// classify reports whether an event is new, is a duplicate, or reuses the sequence number of a different event.
func (p *page) classify(r *receipt) arrivalStatus {
	switch {
	case p.state(r.sequence) != slotArrived:
		return statusNew
	case bytes.HasPrefix(p[r.sequence%pageLength][1:], r.eventID[:fingerprintBytes]):
		return statusDuplicate
	default:
		return statusConflict
	}
}

func (p *page) add(r *receipt) {
	slot := &p[r.sequence%pageLength]
	slot[0] = slotArrived
	if r.status == statusCorrupt {
		slot[0] = slotCorrupt
	}
	copy(slot[1:], r.eventID[:fingerprintBytes])
	binary.BigEndian.PutUint32(slot[1+fingerprintBytes:], uint32(r.numberedBy().Unix()))
}

// encode serializes the page. It omits trailing zeros, because a short-lived sidecar uses few sequence numbers.
func (p *page) encode() []byte {
	encoded, _ := binary.Append(nil, binary.BigEndian, p) // An array of bytes cannot fail.
	return bytes.TrimRight(encoded, "\x00")
}

func decodePage(encoded []byte) *page {
	p := new(page)
	for i := range p {
		encoded = encoded[copy(p[i][:], encoded):]
	}
	return p
}

func pageKey(sender table.Digest, number uint64) []byte {
	return binary.BigEndian.AppendUint64(sender[:], number)
}

// sequenceIndex is the part of the ledger that stores each sender's history, and its sequence numbers that arrived.
type sequenceIndex struct {
	checkpoint   *checkpoint
	overlay      map[table.Digest]*senderOverlay
	overlayBytes int
}

// senderOverlay holds a sender's unsaved history and pages of sequence numbers. They override the checkpoint.
type senderOverlay struct {
	history senderHistory
	pages   map[uint64]*page
}

// page returns a page of a sender's sequence numbers: the unsaved one in memory, or else a copy from the checkpoint.
func (s *sequenceIndex) page(sender table.Digest, number uint64) (*page, error) {
	if overlay := s.overlay[sender]; overlay != nil && overlay.pages[number] != nil {
		return overlay.pages[number], nil
	}
	stored, err := s.checkpoint.get(pagesBucket, pageKey(sender, number))
	return decodePage(stored), err
}

func (s *sequenceIndex) add(r *receipt) error {
	overlay, err := s.senderOverlay(r)
	if err != nil {
		return err
	}
	days := len(overlay.history.Days)
	overlay.history.add(r)
	s.overlayBytes += (len(overlay.history.Days) - days) * overlayEntryBytes
	if !r.ownsSequence() {
		return nil
	}

	number := r.sequence / pageLength
	if overlay.pages[number] == nil {
		if overlay.pages[number], err = s.page(r.sender, number); err != nil {
			return err
		}
		s.overlayBytes += overlayEntryBytes + pageLength*slotBytes
	}
	overlay.pages[number].add(r)
	return nil
}

// senderOverlay returns the state in memory of a receipt's sender, and loads it from the checkpoint if necessary.
func (s *sequenceIndex) senderOverlay(r *receipt) (*senderOverlay, error) {
	if overlay, exists := s.overlay[r.sender]; exists {
		return overlay, nil
	}
	overlay := &senderOverlay{
		history: senderHistory{
			// Without the copies, these strings would keep a whole decoded journal object in memory.
			Namespace: strings.Clone(r.namespace), Service: strings.Clone(r.service), IsUnnumbered: r.sequence == 0,
		},
		pages: make(map[uint64]*page),
	}
	stored, err := s.checkpoint.get(sendersBucket, r.sender[:])
	if err == nil && stored != nil {
		overlay.history, err = decodeHistory(stored)
	}
	if err != nil {
		return nil, err
	}
	s.overlay[r.sender] = overlay
	s.overlayBytes += (4+len(overlay.history.Days))*overlayEntryBytes + len(r.namespace) + len(r.service)
	return overlay, nil
}

func (s *sequenceIndex) store(tx *bolt.Tx) error {
	pages := tx.Bucket(pagesBucket)
	pages.FillPercent = 0.9 // A new page usually sorts after its sender's other pages.
	compare := func(a, b table.Digest) int { return bytes.Compare(a[:], b[:]) }
	for _, sender := range slices.SortedFunc(maps.Keys(s.overlay), compare) {
		overlay := s.overlay[sender]
		if err := putHistory(tx, sender, overlay.history); err != nil {
			return err
		}
		for _, number := range slices.Sorted(maps.Keys(overlay.pages)) {
			if err := pages.Put(pageKey(sender, number), overlay.pages[number].encode()); err != nil {
				return err
			}
		}
	}
	return nil
}

// putHistory stores a sender's history, prefixed with its last event's time so that readers can skip old senders.
func putHistory(tx *bolt.Tx, sender table.Digest, history senderHistory) error {
	encoded, err := json.Marshal(history)
	if err != nil {
		return err
	}
	return tx.Bucket(sendersBucket).Put(sender[:], append(encodeUint(uint64(history.lastEvent())), encoded...))
}

func decodeHistory(encoded []byte) (history senderHistory, err error) {
	if len(encoded) < 8 || json.Unmarshal(encoded[8:], &history) != nil || len(history.Days) == 0 {
		return senderHistory{}, fmt.Errorf("the history of a sidecar in %s: %w (%s)",
			checkpointName, errCorrupt, checkpointRemedy)
	}
	return history, nil
}

// ForgetSequences forgets the sequence numbers of the events that were both sent and received before a midnight. A
// redelivery of such an event is then stored again, and [Head.Completeness] is wrong about the days before that
// midnight. Store the summaries of those days first.
func (h *Head) ForgetSequences(before time.Time) error {
	cutoff := table.NewTimestamp(before)
	err := h.log.update(func() error {
		// If a sender with unsaved changes has days to forget, save the checkpoint first, or log replay would restore them.
		for _, overlay := range h.log.ledger.sequences.overlay {
			if len(overlay.history.daysToKeep(cutoff)) < len(overlay.history.Days) {
				if err := h.log.cut(); err != nil {
					return err
				}
				break
			}
		}
		return h.log.ledger.update(func(tx *bolt.Tx) error { return h.log.ledger.sequences.forget(tx, cutoff) })
	})
	if err != nil {
		return fmt.Errorf("forget old sequence numbers: %w", err)
	}
	return nil
}

func (s *sequenceIndex) forget(tx *bolt.Tx, cutoff table.Timestamp) error {
	trimmed := make(map[table.Digest]senderHistory)
	err := tx.Bucket(sendersBucket).ForEach(func(sender, encoded []byte) error {
		history, err := decodeHistory(encoded)
		if kept := history.daysToKeep(cutoff); len(kept) < len(history.Days) && s.overlay[table.Digest(sender)] == nil {
			history.Days = kept
			trimmed[table.Digest(sender)] = history
		}
		return err
	})
	if err != nil {
		return err
	}

	var oldPages [][]byte
	for sender, history := range trimmed {
		firstKeptPage := uint64(math.MaxUint64)
		if len(history.Days) == 0 {
			err = tx.Bucket(sendersBucket).Delete(sender[:])
		} else {
			firstKeptPage = history.firstDay().Lowest / pageLength
			err = putHistory(tx, sender, history)
		}
		if err != nil {
			return err
		}
		end := pageKey(sender, firstKeptPage)
		cursor := tx.Bucket(pagesBucket).Cursor()
		for key, _ := cursor.Seek(sender[:]); key != nil && bytes.Compare(key, end) < 0; key, _ = cursor.Next() {
			oldPages = append(oldPages, bytes.Clone(key))
		}
	}
	return deleteAll(tx.Bucket(pagesBucket), oldPages)
}
