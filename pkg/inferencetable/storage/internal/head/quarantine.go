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
	"path/filepath"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const quarantineDir = "quarantine"

// quarantine keeps copies of corrupt bytes, so that deleting a segment does not hide that rows were lost. It stores the
// ledger's count of lost rows before it copies their bytes. wal.mu protects it.
type quarantine struct {
	dir *directory
	// ledger is nil if the head is read-only.
	ledger *ledger
	logger *zap.Logger
	// count is the number of runs of corrupt bytes that were copied since the head was opened.
	count uint64
}

func quarantineName(s *segment, offset int64) string {
	return filepath.Join(quarantineDir, fmt.Sprintf("%s-%d", s.id, offset))
}

func (q *quarantine) unreadableError(name string) *table.UnreadableError {
	return &table.UnreadableError{File: q.dir.join(name), Reason: errCorrupt.Error()}
}

// addOrLog quarantines a segment's corrupt bytes. It only logs a failure, because deleteSegment tries again.
func (q *quarantine) addOrLog(s *segment) {
	if err := q.add(s); err != nil {
		q.logger.Error("failed to quarantine corrupt data", zap.String("file", s.fileName()), zap.Error(err))
	}
}

// add copies the corrupt bytes of a segment to files that outlive it, and stores the count of lost rows.
func (q *quarantine) add(s *segment) error {
	for ; len(s.corrupt) > 0; s.corrupt = s.corrupt[1:] {
		corrupt := s.corrupt[0]
		name := quarantineName(s, corrupt.offset)
		if err := q.ledger.storeLost(); err != nil {
			return err
		}
		if err := fsync.MkdirAll(q.dir.syncer, q.dir.join(quarantineDir)); err != nil {
			return err
		}
		err := q.dir.writeFile(name, func(w io.Writer) error {
			_, err := io.Copy(w, io.NewSectionReader(s.file, corrupt.offset, corrupt.size))
			return err
		})
		if err != nil {
			return err
		}
		q.count++
		q.logger.Error("quarantined corrupt data", zap.String("file", q.dir.join(name)))
	}
	return nil
}

func (q *quarantine) list() ([]fs.DirEntry, error) {
	entries, err := os.ReadDir(q.dir.join(quarantineDir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("list quarantined data: %w", err)
	}
	return entries, nil
}

// report returns the error for a corrupt record. It has the name of the record's copy, or else that of its segment.
func (q *quarantine) report(at location) *table.UnreadableError {
	name := quarantineName(at.segment(), at.offset)
	if _, err := q.dir.root.Stat(name); err != nil {
		name = at.segment().fileName()
	}
	return q.unreadableError(name)
}

// unreadable lists the corrupt data. It reads the directory each time, so that deleting a file dismisses its report.
func (q *quarantine) unreadable(segments []*segment) ([]*table.UnreadableError, error) {
	entries, err := q.list()
	if err != nil {
		return nil, err
	}
	var names []string
	for _, entry := range entries {
		names = append(names, filepath.Join(quarantineDir, entry.Name()))
	}
	for _, s := range segments {
		isUnlisted := func(e extent) bool { return !slices.Contains(names, quarantineName(s, e.offset)) }
		if slices.ContainsFunc(s.corrupt, isUnlisted) {
			names = append(names, s.fileName())
		}
	}

	var unreadable []*table.UnreadableError
	for _, name := range names {
		unreadable = append(unreadable, q.unreadableError(name))
	}
	return unreadable, nil
}

func (q *quarantine) expire(before time.Time) error {
	entries, err := q.list()
	if err != nil || len(entries) == 0 {
		return err
	}
	for _, entry := range entries {
		info, err := entry.Info()
		if err == nil && info.ModTime().Before(before) {
			err = q.dir.root.Remove(filepath.Join(quarantineDir, entry.Name()))
		}
		if err != nil {
			return fmt.Errorf("expire quarantined data: %w", err)
		}
	}
	return q.dir.syncer.SyncDir(q.dir.join(quarantineDir))
}

// ExpireQuarantine deletes the corrupt data that was quarantined before a time, by the clock of the file system.
func (h *Head) ExpireQuarantine(before time.Time) error {
	return h.log.update(func() error { return h.log.quarantine.expire(before) })
}
