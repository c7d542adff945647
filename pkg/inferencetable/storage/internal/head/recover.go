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

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// openWAL replays the log in options.Dir.
func openWAL(options *Options) (*wal, error) {
	dir, err := openDirectory(options)
	if err != nil {
		return nil, err
	}
	w := &wal{options: options, dir: dir, syncToken: make(chan struct{}, 1)}
	w.quarantine = quarantine{dir: dir, logger: options.Logger}
	if err := w.open(); err != nil {
		return nil, errors.Join(err, w.closeFiles())
	}
	return w, nil
}

func (w *wal) open() error {
	// Check before a checkpoint is created, which the build that must flush these segments would reject.
	if err := w.dir.checkVersions(); err != nil {
		return err
	}
	if w.options.ReadOnly {
		return w.openReadOnly()
	}

	c, err := openCheckpoint(w.options)
	if err != nil {
		return err
	}
	w.ledger = newLedger(c, w.options.DuplicateWindow)
	w.quarantine.ledger = w.ledger
	names, err := w.dir.listSegments()
	if err != nil {
		return err
	}
	if err := w.replay(names); err != nil {
		return err
	}
	return w.resumeLog()
}

// openReadOnly replays the log, and starts over if a writer adds, renames or deletes a segment meanwhile.
func (w *wal) openReadOnly() error {
	const maxAttempts = 20

	for range maxAttempts {
		names, err := w.dir.listSegments()
		if err != nil {
			return err
		}
		// List twice and compare, because a listing can miss a file that is renamed meanwhile.
		confirmed, err := w.dir.listSegments()
		if err != nil {
			return err
		}
		if !slices.Equal(names, confirmed) {
			continue
		}
		if err := w.replay(names); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return table.ErrConflict
}

// replay discards the index, and rebuilds it from the given segments.
func (w *wal) replay(names []segmentName) error {
	flag := os.O_RDWR
	if w.options.ReadOnly {
		flag = os.O_RDONLY
	}
	// Open all segments before reading any, so that a concurrent writer cannot delete one before it is read.
	segments, err := w.dir.openSegments(names, flag)
	if err != nil {
		return err
	}
	found, tornBytes, err := w.rebuild(segments)
	if err != nil || w.options.ReadOnly {
		return err
	}

	if tornBytes > 0 {
		w.options.Logger.Warn("dropping an interrupted write",
			zap.String("file", w.openSegment().fileName()), zap.Int64("bytes", tornBytes))
	}
	if err := w.ledger.countCorruption(found, w.options.Now()); err != nil {
		return err
	}
	for _, s := range segments {
		w.quarantine.addOrLog(s)
	}
	return nil
}

// resumeLog prepares a replayed log for appending.
func (w *wal) resumeLog() error {
	w.lastNumber = w.ledger.lastSegment
	last := w.openSegment()
	if last == nil {
		return w.createSegment()
	}
	w.lastNumber = max(w.lastNumber, last.number)

	// Cut off any torn write, and sync the log, which the previous process may not have done. The replayed events must be
	// durable, because their redeliveries are acknowledged as duplicates without being written again.
	if err := last.file.Truncate(last.size); err != nil {
		return err
	}
	if err := w.options.Syncer.SyncFile(last.file); err != nil {
		return err
	}

	if err := w.dir.sync(); err != nil {
		return err
	}
	if isOpen := !last.isFlushed && last.size >= segmentHeaderBytes && last.number > w.ledger.lastSegment; !isOpen {
		return w.createSegment()
	}
	if !last.needsFlush() {
		// Do not append to the old segment. If the volume was restored from a backup, the bucket may already hold blocks
		// with that segment's ID, and readers would take new rows for flushed. Ignore a failure to create the new segment,
		// because the head must open on a full disk.
		_ = w.createSegment()
	}
	return nil
}

// rollBack discards everything that was written after the last successful fsync. It needs w.syncToken and w.mu.
func (w *wal) rollBack() error {
	if c := w.lastCommit; c != nil && !c.isStarted {
		c.finish(w.failure)
	}
	w.lastCommit = nil

	open := w.openSegment()
	if err := open.file.Truncate(open.durableSize); err != nil {
		return fmt.Errorf("roll back the log: %w", err)
	}
	var names []segmentName
	for _, s := range w.segments {
		if !s.isDeleted {
			names = append(names, s.segmentName)
		}
	}
	if err := w.replay(names); err != nil {
		w.openSegment().durableSize = open.durableSize // A retry of the rollback truncates to this size.
		return fmt.Errorf("roll back the log: %w", err)
	}
	w.failure = nil
	return nil
}
