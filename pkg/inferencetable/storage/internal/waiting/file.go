/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package waiting

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
)

// logFile is a file of lines. It is open only during a call.
type logFile struct {
	path   string
	syncer fsync.Syncer
	// size is the length of the lines that were acknowledged.
	size int64
	// isSettled means that the file ends at size, and that its name is durable.
	isSettled bool
}

// read visits each line. An incomplete one at the end is a write that a crash has interrupted.
func (f *logFile) read(visit func(line []byte)) error {
	content, err := os.ReadFile(f.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	content = content[:bytes.LastIndexByte(content, '\n')+1]
	f.size = int64(len(content))
	for line := range bytes.Lines(content) {
		visit(line)
	}
	return nil
}

// append returns once the lines are durable. The next call overwrites what a failed call has written.
func (f *logFile) append(lines []byte) error {
	file, err := os.OpenFile(f.path, os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	if !f.isSettled {
		err = errors.Join(file.Truncate(f.size), f.syncer.SyncDir(filepath.Dir(f.path)))
	}
	if err == nil {
		_, err = file.WriteAt(lines, f.size)
	}
	if err == nil {
		err = f.syncer.SyncFile(file)
	}
	err = errors.Join(err, file.Close())
	f.isSettled = err == nil
	if err != nil {
		return fmt.Errorf("append to %s: %w", f.path, err)
	}
	f.size += int64(len(lines))
	return nil
}

func (f *logFile) rewrite(entries []entryState) error {
	before, _ := os.Stat(f.path) // A file that does not exist is the same as no other.
	err := fsync.WriteFile(f.syncer, f.path, f.path+".tmp", func(w io.Writer) error {
		buffered := bufio.NewWriter(w)
		encoder := json.NewEncoder(buffered)
		for _, e := range entries {
			if err := encoder.Encode(e); err != nil {
				return err
			}
		}
		return buffered.Flush()
	})
	// Check which file exists: the rename may have succeeded although the directory's sync failed.
	after, statErr := os.Stat(f.path)
	if statErr == nil && !os.SameFile(before, after) {
		f.size = after.Size()
		f.isSettled = err == nil
	}
	if err := errors.Join(err, statErr); err != nil {
		return fmt.Errorf("rewrite %s: %w", f.path, err)
	}
	return nil
}
