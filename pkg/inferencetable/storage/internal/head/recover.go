/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

func (h *Head) open() (err error) {
	if !h.options.ReadOnly {
		if err := fsync.MkdirAll(h.options.Syncer, h.options.Dir); err != nil {
			return err
		}
	}
	if h.dir, err = os.OpenRoot(h.options.Dir); err != nil {
		return err
	}
	// Check before a checkpoint is created, which the build that must flush these segments would refuse.
	if err := h.checkVersions(); err != nil {
		return err
	}
	if h.options.ReadOnly {
		return h.openReadOnly()
	}

	c, err := openCheckpoint(&h.options)
	if err != nil {
		return err
	}
	h.ledger = newLedger(c, h.options.DuplicateWindow)
	names, err := h.listSegments()
	if err != nil {
		return err
	}
	if err := h.replay(names); err != nil {
		return err
	}
	return h.resumeLog()
}

// openReadOnly replays the log, and starts over if a writer adds, renames or deletes a segment meanwhile.
func (h *Head) openReadOnly() error {
	const maxAttempts = 20

	for range maxAttempts {
		names, err := h.listSegments()
		if err != nil {
			return err
		}
		// List twice and compare, because a listing can miss a file that is renamed meanwhile.
		confirmed, err := h.listSegments()
		if err != nil {
			return err
		}
		if !slices.Equal(names, confirmed) {
			continue
		}
		if err := h.replay(names); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return table.ErrConflict
}

// replay discards the state in memory, and rebuilds it from the given segments.
func (h *Head) replay(names []segmentName) error {
	flag := os.O_RDWR
	if h.options.ReadOnly {
		flag = os.O_RDONLY
	}
	// Open all segments before reading any, so that a concurrent writer cannot delete one before it is read.
	var segments []*segment
	for _, name := range names {
		s, err := openSegment(h.dir, name, flag)
		if err != nil {
			releaseAll(segments)
			return err
		}
		segments = append(segments, s)
	}

	releaseAll(h.segments)
	h.segments = segments
	h.pending = make(map[table.Digest]pendingEvent)
	if h.ledger != nil {
		h.ledger.resetOverlays()
	}
	found := &corruption{byKey: make(map[table.Digest]*corruptRecord)}
	for _, s := range segments {
		err := s.replay(found, func(r *record, offset int64, sizes sectionSizes) error {
			found.supersede(s, r)
			return h.apply(s, r, offset, sizes)
		})
		if err != nil {
			return fmt.Errorf("replay %s: %w", s.fileName(), err)
		}
		if s == h.openSegment() {
			if size := s.dropTornTail(); size > 0 && !h.options.ReadOnly {
				h.options.Logger.Warn("dropping an interrupted write",
					zap.String("file", s.fileName()), zap.Int64("bytes", size))
			}
		}
		s.durableSize = s.size
		if s.isFlushed {
			s.rows, s.notes = nil, nil
		}
	}

	if h.options.ReadOnly {
		return nil
	}
	if err := h.countCorruption(found); err != nil {
		return err
	}
	for _, s := range segments {
		h.quarantineOrLog(s)
	}
	return nil
}

// resumeLog prepares a replayed log for appending.
func (h *Head) resumeLog() error {
	h.lastNumber = h.ledger.lastSegment
	last := h.openSegment()
	if last == nil {
		return h.createSegment()
	}
	h.lastNumber = max(h.lastNumber, last.number)

	// Cut off any torn write, and sync the log, which the previous process may not have done. The replayed events must be
	// durable, because their redeliveries are acknowledged as duplicates without being written again.
	if err := last.file.Truncate(last.size); err != nil {
		return err
	}
	if err := h.options.Syncer.SyncFile(last.file); err != nil {
		return err
	}

	if err := h.options.Syncer.SyncDir(h.options.Dir); err != nil {
		return err
	}
	if isOpen := !last.isFlushed && last.size >= segmentHeaderBytes && last.number > h.ledger.lastSegment; !isOpen {
		return h.createSegment()
	}
	if !last.needsFlush() {
		// Do not append to the old segment. If the volume was restored from a backup, the bucket may already hold blocks
		// with that segment's ID, and readers would take new rows for flushed. Ignore a failure to create the new segment,
		// because the head must open on a full disk.
		_ = h.createSegment()
	}
	return nil
}

// rollBack discards everything that was written after the last successful fsync. It needs h.syncToken and h.mu.
func (h *Head) rollBack() error {
	if c := h.lastCommit; c != nil && !c.isStarted {
		c.finish(h.failure)
	}
	h.lastCommit = nil

	open := h.openSegment()
	if err := open.file.Truncate(open.durableSize); err != nil {
		return fmt.Errorf("roll back the log: %w", err)
	}
	var names []segmentName
	for _, s := range h.segments {
		if !s.isDeleted {
			names = append(names, s.segmentName)
		}
	}
	if err := h.replay(names); err != nil {
		h.openSegment().durableSize = open.durableSize // A retry of the rollback truncates to this size.
		return fmt.Errorf("roll back the log: %w", err)
	}
	h.failure = nil
	return nil
}
