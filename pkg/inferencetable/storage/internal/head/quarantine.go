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

func quarantineName(s *segment, offset int64) string {
	return filepath.Join(quarantineDir, fmt.Sprintf("%s-%d", s.id, offset))
}

func (h *Head) unreadableError(name string) *table.UnreadableError {
	return &table.UnreadableError{File: filepath.Join(h.options.Dir, name), Reason: errCorrupt.Error()}
}

// quarantineOrLog quarantines a segment's corrupt bytes. It only logs a failure, because deleteSegment tries again.
func (h *Head) quarantineOrLog(s *segment) {
	if h.options.ReadOnly {
		return
	}
	if err := h.quarantine(s); err != nil {
		h.options.Logger.Error("failed to quarantine corrupt data", zap.String("file", s.fileName()), zap.Error(err))
	}
}

// quarantine copies the corrupt bytes of a segment to files that outlive it, and stores the count of lost rows.
func (h *Head) quarantine(s *segment) error {
	for ; len(s.corrupt) > 0; s.corrupt = s.corrupt[1:] {
		corrupt := s.corrupt[0]
		name := quarantineName(s, corrupt.offset)
		if err := h.ledger.storeLost(); err != nil {
			return err
		}
		if err := fsync.MkdirAll(h.options.Syncer, filepath.Join(h.options.Dir, quarantineDir)); err != nil {
			return err
		}
		err := h.writeFile(name, func(w io.Writer) error {
			_, err := io.Copy(w, io.NewSectionReader(s.file, corrupt.offset, corrupt.size))
			return err
		})
		if err != nil {
			return err
		}
		h.counters.Quarantined++
		h.options.Logger.Error("quarantined corrupt data", zap.String("file", filepath.Join(h.options.Dir, name)))
	}
	return nil
}

func (h *Head) listQuarantine() ([]fs.DirEntry, error) {
	entries, err := os.ReadDir(filepath.Join(h.options.Dir, quarantineDir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("list quarantined data: %w", err)
	}
	return entries, nil
}

// unreadable lists the corrupt data. It reads the directory each time, so that deleting a file dismisses its report.
func (h *Head) unreadable() ([]*table.UnreadableError, error) {
	entries, err := h.listQuarantine()
	if err != nil {
		return nil, err
	}
	var names []string
	for _, entry := range entries {
		names = append(names, filepath.Join(quarantineDir, entry.Name()))
	}
	for _, s := range h.segments {
		isUnlisted := func(e extent) bool { return !slices.Contains(names, quarantineName(s, e.offset)) }
		if slices.ContainsFunc(s.corrupt, isUnlisted) {
			names = append(names, s.fileName())
		}
	}

	var unreadable []*table.UnreadableError
	for _, name := range names {
		unreadable = append(unreadable, h.unreadableError(name))
	}
	return unreadable, nil
}

// ExpireQuarantine deletes the corrupt data that was quarantined before a time, by the clock of the file system.
func (h *Head) ExpireQuarantine(before time.Time) error {
	return h.update(func() error {
		entries, err := h.listQuarantine()
		if err != nil || len(entries) == 0 {
			return err
		}
		for _, entry := range entries {
			info, err := entry.Info()
			if err == nil && info.ModTime().Before(before) {
				err = h.dir.Remove(filepath.Join(quarantineDir, entry.Name()))
			}
			if err != nil {
				return fmt.Errorf("expire quarantined data: %w", err)
			}
		}
		return h.options.Syncer.SyncDir(filepath.Join(h.options.Dir, quarantineDir))
	})
}
