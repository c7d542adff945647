/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package fsync makes files durable. All fsync calls of the inference table go through a [Syncer], so that a test can
// simulate a power failure, and so that local development can skip them.
package fsync

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
)

// Syncer flushes the operating system's caches to the disk.
type Syncer interface {
	// SyncFile makes the content of a file durable, but not its name.
	SyncFile(file *os.File) error
	// SyncDir makes the creations, renames and deletions in a directory durable.
	SyncDir(path string) error
}

// Disk is the Syncer for production.
type Disk struct{}

// SyncFile implements [Syncer].
func (Disk) SyncFile(file *os.File) error {
	return file.Sync()
}

// SyncDir implements [Syncer]. Windows cannot sync a directory, and journals its entries by itself.
func (Disk) SyncDir(path string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// None is a Syncer that does nothing. Data then survives a crash of the process, but not of the machine.
type None struct{}

// SyncFile implements [Syncer].
func (None) SyncFile(*os.File) error { return nil }

// SyncDir implements [Syncer].
func (None) SyncDir(string) error { return nil }

// MkdirAll durably creates a directory and its parents. Only their owner can read them.
func MkdirAll(syncer Syncer, path string) error {
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		return nil
	}
	parent := filepath.Dir(filepath.Clean(path))
	if parent != path {
		if err := MkdirAll(syncer, parent); err != nil {
			return err
		}
	}
	if err := os.MkdirAll(path, 0o700); err != nil {
		return err
	}
	if err := syncer.SyncDir(parent); err != nil {
		// Remove the directory after a failed sync, or a retry would find the directory and skip the sync.
		return errors.Join(err, os.Remove(path))
	}
	return nil
}

// WriteFile durably creates or replaces a file that only its owner can read. The content is first written to tempPath,
// which must be on the same file system. A crash can leave that file behind, and the next call with the same tempPath
// replaces it.
func WriteFile(syncer Syncer, path, tempPath string, write func(io.Writer) error) error {
	temp, err := os.OpenFile(tempPath, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	file := &AtomicFile{File: temp, syncer: syncer, path: path}
	if err := write(temp); err != nil {
		file.Discard()
		return err
	}
	return file.Commit()
}

// AtomicFile is a temporary file that gets its final name only when it is complete. After a crash, the file with that
// name has either its old or its new content. End the writing with Commit or Discard.
type AtomicFile struct {
	*os.File
	syncer Syncer
	path   string
}

// TempPattern matches the names of the temporary files of [CreateAtomic].
const TempPattern = ".sidenote-*.tmp"

// CreateAtomic starts a file that only its owner can read. The temporary file is beside path, and has a random name, so
// that several processes can write at the same time. A crash leaves the temporary file behind.
func CreateAtomic(syncer Syncer, path string) (*AtomicFile, error) {
	temp, err := os.CreateTemp(filepath.Dir(path), TempPattern)
	if err != nil {
		// Remove the temporary file's name from the error, because that name means nothing to the user.
		if pathErr, isPathErr := errors.AsType[*os.PathError](err); isPathErr {
			err = pathErr.Err
		}
		return nil, fmt.Errorf("create %s: %w", path, err)
	}
	return &AtomicFile{File: temp, syncer: syncer, path: path}, nil
}

// Commit durably creates or replaces the file. The temporary file is gone afterwards, even after an error.
func (f *AtomicFile) Commit() error {
	err := errors.Join(f.syncer.SyncFile(f.File), f.Close())
	if err == nil {
		err = os.Rename(f.Name(), f.path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	if err := f.syncer.SyncDir(filepath.Dir(f.path)); err != nil {
		return fmt.Errorf("sync the directory of %s: %w", f.path, err)
	}
	return nil
}

// Discard removes the temporary file. That file is gone after Commit, so Discard can be deferred.
func (f *AtomicFile) Discard() {
	f.Close()
	os.Remove(f.Name())
}
