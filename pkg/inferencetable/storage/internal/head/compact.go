/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"uuid"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
)

// The unexported methods in this file must be called through Head.update, which holds h.syncToken and h.mu.

const (
	// tempName is the temporary file that writeFile renames into place.
	tempName = "temp"
	// A segment that consists mostly of pending events is closed at maxSizeFactor times Options.SegmentBytes.
	maxSizeFactor = 4
)

func (h *Head) isSegmentFull() bool {
	s := h.openSegment()
	limit := h.options.SegmentBytes
	return s.rowBytes >= limit || s.size/maxSizeFactor >= limit || h.ledger.isOverlayFull()
}

func (h *Head) cutIfFull() error {
	if !h.isSegmentFull() {
		return nil
	}
	if err := h.cut(); err != nil {
		return err
	}
	return h.deleteUnused()
}

// cut closes the open segment unless it is empty, and brings the checkpoint up to date.
func (h *Head) cut() error {
	if s := h.openSegment(); !s.isEmpty() {
		if err := h.createSegment(); err != nil {
			return err
		}
		if s.needsFlush() {
			h.options.OnCut()
		}
	}
	// Save which events have arrived, up to the last closed segment. The open segment is empty, so none is left out.
	return h.ledger.save(h.openSegment().number - 1)
}

func (h *Head) createSegment() error {
	id := uuid.NewV7()
	if previous := h.openSegment(); previous != nil {
		id = block.WithOrigin(id, previous.id)
	}
	h.lastNumber++
	name := segmentName{number: h.lastNumber, id: id, extension: logExtension}

	var s *segment
	err := h.writeFile(name.fileName(), func(w io.Writer) error {
		_, err := w.Write(name.header())
		return err
	})
	if err == nil {
		s, err = openSegment(h.dir, name, os.O_RDWR)
	}
	if err != nil {
		// Ignore a failed removal: after a restart, the leftover file becomes the open segment, which loses nothing.
		_ = h.dir.Remove(name.fileName())
		return fmt.Errorf("create segment: %w", err)
	}

	h.segments = append(h.segments, s)
	return nil
}

// markFlushed durably renames a segment's file to .flushed, and forgets its rows.
func (h *Head) markFlushed(s *segment) error {
	if s.extension != flushedExtension {
		renamed := s.segmentName
		renamed.extension = flushedExtension
		if err := h.dir.Rename(s.fileName(), renamed.fileName()); err != nil {
			return err
		}
		s.extension = flushedExtension // Snapshots read the ID without a lock, so it must not be written.
	}
	if err := h.options.Syncer.SyncDir(h.options.Dir); err != nil {
		return err
	}
	s.isFlushed = true
	s.rows, s.notes = nil, nil
	h.evictChunks(s)
	return nil
}

// compact deletes flushed segments. Where it is worthwhile, it first copies their pending events to the open segment.
func (h *Head) compact() error {
	// Delete unused segments before copying pending events, because a full disk lacks space for the copies.
	if err := h.deleteUnused(); err != nil {
		return err
	}

	for _, s := range sparsePrefix(h.closedSegments()) {
		if s.number > h.ledger.lastSegment {
			// An earlier checkpoint failed, and lacks this segment's events. Save it again before deleting the segment.
			if err := h.cut(); err != nil {
				return err
			}
		}
		if err := h.copyPending(s); err != nil {
			return fmt.Errorf("copy pending events: %w", err)
		}
		// Delete each segment at once, to make room for the pending events of the next one.
		if err := h.deleteUnused(); err != nil {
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
func (h *Head) copyPending(s *segment) error {
	for _, event := range h.selectPending(func(event pendingEvent) bool { return event.segment() == s }) {
		stored, err := h.readPending(event.key)
		if err == nil && stored != nil {
			err = h.write(pendingEntry(event.key, stored.exchange, event.receivedAt).carrying(stored))
		}
		if err != nil {
			return err
		}
	}
	return h.commitWrites()
}

// deleteUnused deletes the closed segments that a replay does not need.
func (h *Head) deleteUnused() error {
	for _, s := range slices.Clone(h.closedSegments()) {
		isUsed := s.needsFlush() || s.pendingBytes > 0 || s.number > h.ledger.lastSegment
		// A segment with rows or erasures must outlive all older segments. Otherwise a replay would bring back the older
		// pending events that those records have replaced.
		supersedesEarlier := s != h.segments[0] && (s.rowBytes > 0 || s.hasErasure)
		if isUsed || supersedesEarlier {
			continue
		}
		if err := h.deleteSegment(s); err != nil {
			return fmt.Errorf("delete segment: %w", err)
		}
	}
	return nil
}

func (h *Head) deleteSegment(s *segment) error {
	if err := h.quarantine(s); err != nil {
		return err
	}
	if err := h.dir.Remove(s.fileName()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	s.isDeleted = true
	// Sync each deletion of a segment by itself, so that the deletions cannot reach the disk out of order.
	if err := h.options.Syncer.SyncDir(h.options.Dir); err != nil {
		return err
	}
	h.segments = slices.DeleteFunc(h.segments, func(other *segment) bool { return other == s })
	h.evictChunks(s)
	s.release()
	return nil
}
