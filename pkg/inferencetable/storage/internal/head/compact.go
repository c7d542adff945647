/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"uuid"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
)

// The methods in this file must be called through wal.update, which holds w.syncToken and w.mu.

// A segment that consists mostly of pending events is closed at maxSizeFactor times Options.SegmentBytes.
const maxSizeFactor = 4

func (w *wal) isSegmentFull() bool {
	s := w.openSegment()
	limit := w.options.SegmentBytes
	return s.rowBytes >= limit || s.size/maxSizeFactor >= limit || w.ledger.isOverlayFull()
}

func (w *wal) cutIfFull() error {
	if !w.isSegmentFull() {
		return nil
	}
	if err := w.cut(); err != nil {
		return err
	}
	return w.deleteUnused()
}

// cut closes the open segment unless it is empty, and brings the checkpoint up to date.
func (w *wal) cut() error {
	if s := w.openSegment(); !s.isEmpty() {
		if err := w.createSegment(); err != nil {
			return err
		}
		if s.needsFlush() {
			w.options.OnCut()
		}
	}
	// Save which events have arrived, up to the last closed segment. The open segment is empty, so none is left out.
	return w.ledger.save(w.openSegment().number - 1)
}

func (w *wal) createSegment() error {
	id := uuid.NewV7()
	if previous := w.openSegment(); previous != nil {
		id = block.WithOrigin(id, previous.id)
	}
	w.lastNumber++
	s, err := w.dir.createSegment(segmentName{number: w.lastNumber, id: id, extension: logExtension})
	if err != nil {
		return err
	}
	w.segments = append(w.segments, s)
	return nil
}

// markFlushed durably renames a segment's file to .flushed, and forgets its rows.
func (w *wal) markFlushed(s *segment) error {
	if s.extension != flushedExtension {
		renamed := s.segmentName
		renamed.extension = flushedExtension
		if err := w.dir.root.Rename(s.fileName(), renamed.fileName()); err != nil {
			return err
		}
		s.extension = flushedExtension // Snapshots read the ID without a lock, so it must not be written.
	}
	if err := w.dir.sync(); err != nil {
		return err
	}
	s.isFlushed = true
	s.rows, s.notes = nil, nil
	s.evictChunks(w.options.Cache)
	return nil
}

// compact deletes flushed segments. Where it is worthwhile, it first copies their pending events to the open segment.
func (w *wal) compact() error {
	// Delete unused segments before copying pending events, because a full disk has no space for the copies.
	if err := w.deleteUnused(); err != nil {
		return err
	}

	for _, s := range sparsePrefix(w.closedSegments()) {
		if s.number > w.ledger.lastSegment {
			// An earlier checkpoint failed, so this segment's events are not saved. Save them before deleting the segment.
			if err := w.cut(); err != nil {
				return err
			}
		}
		if err := w.copyPending(s); err != nil {
			return fmt.Errorf("copy pending events: %w", err)
		}
		// Delete each segment at once, to free space for the pending events of the next one.
		if err := w.deleteUnused(); err != nil {
			return err
		}
	}
	return nil
}

// sparsePrefix returns the oldest flushed segments that are worth deleting. Their pending events must be copied first,
// so it chooses the longest prefix in which pending events take at most half of the bytes. A prefix that ends in a
// segment with an erasure qualifies at any cost, because erased data must leave the disk.
func sparsePrefix(closed []*segment) []*segment {
	var size, pendingBytes int64
	length := 0
	for i, s := range closed {
		if s.needsFlush() {
			break
		}
		size += s.size
		pendingBytes += s.pendingBytes
		if s.hasErasure || 2*pendingBytes <= size {
			length = i + 1
		}
	}
	return slices.Clone(closed[:length])
}

// copyPending durably moves the pending events of a segment to the open one.
func (w *wal) copyPending(s *segment) error {
	for _, event := range w.pending.inArrivalOrder(func(event pendingEvent) bool { return event.segment() == s }) {
		stored, err := w.readPending(event.key)
		if err == nil && stored != nil {
			err = w.write(pendingEntry(event.key, stored.exchange, event.receivedAt).carrying(stored))
		}
		if err != nil {
			return err
		}
	}
	return w.commitWrites()
}

// deleteUnused deletes the closed segments that a replay does not need.
func (w *wal) deleteUnused() error {
	for _, s := range slices.Clone(w.closedSegments()) {
		isUsed := s.needsFlush() || s.pendingBytes > 0 || s.number > w.ledger.lastSegment
		// A segment with rows or erasures must outlive all older segments. Otherwise a replay would bring back the older
		// pending events that those records have replaced.
		supersedesEarlier := s != w.segments[0] && (s.rowBytes > 0 || s.hasErasure)
		if isUsed || supersedesEarlier {
			continue
		}
		if err := w.deleteSegment(s); err != nil {
			return fmt.Errorf("delete segment: %w", err)
		}
	}
	return nil
}

func (w *wal) deleteSegment(s *segment) error {
	if err := w.quarantine.add(s); err != nil {
		return err
	}
	if err := w.dir.root.Remove(s.fileName()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	s.isDeleted = true
	// Sync each deletion of a segment by itself, so that the deletions cannot reach the disk out of order.
	if err := w.dir.sync(); err != nil {
		return err
	}
	w.segments = slices.DeleteFunc(w.segments, func(other *segment) bool { return other == s })
	s.evictChunks(w.options.Cache)
	s.release()
	return nil
}
