/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package objstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// Directory is a [Storage] in a local directory. Only the owner of its files can read them, because they contain
// payloads. Any number of processes may read it, but only one Directory at a time may write to it.
type Directory struct {
	*directoryBucket
	scores  *directoryBucket
	journal *directoryJournal
}

// directoryBucket is a [Bucket] in a subdirectory of a table.
type directoryBucket struct {
	*fileTree
	// parent is the directory of the table, which holds the owner and any misplaced files.
	parent *fileTree
}

var _ Storage = (*Directory)(nil)

// NewDirectory returns the storage of the table at path. Nothing is created or modified before the first write.
func NewDirectory(path string, syncer fsync.Syncer) *Directory {
	newTree := func(name string) *fileTree {
		return &fileTree{root: filepath.Join(filepath.Clean(path), name), syncer: syncer, writing: map[string]bool{}}
	}
	parent := newTree(".")
	return &Directory{
		directoryBucket: &directoryBucket{fileTree: newTree(RequestsName), parent: parent},
		scores:          &directoryBucket{fileTree: newTree(ScoresName), parent: parent},
		journal:         &directoryJournal{files: newTree(JournalName)},
	}
}

// Journal implements [Storage].
func (d *Directory) Journal() Journal {
	return d.journal
}

// Scores implements [Storage].
func (d *Directory) Scores() Bucket {
	return d.scores
}

// AcquireOwnership implements [Storage].
func (d *Directory) AcquireOwnership(ctx context.Context, candidate string) (string, error) {
	if err := CheckLayout(ctx, d.parent.listObjects); err != nil {
		return "", err
	}
	owner, err := os.ReadFile(d.parent.path(OwnerName))
	if !errors.Is(err, fs.ErrNotExist) {
		return string(owner), err
	}
	err = d.parent.put(Object{Name: OwnerName}, WriteBytes([]byte(candidate)))
	if err != nil && !errors.Is(err, table.ErrConflict) {
		return "", err
	}
	owner, err = os.ReadFile(d.parent.path(OwnerName))
	return string(owner), err
}

// TransferOwnership implements [Storage].
func (d *Directory) TransferOwnership(_ context.Context, from, to string) (string, error) {
	path := d.parent.path(OwnerName)
	owner, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil || string(owner) != from {
		return string(owner), err
	}
	return to, fsync.WriteFile(d.syncer, path, path+".tmp", WriteBytes([]byte(to)))
}

// Path implements [Bucket].
func (d *directoryBucket) Path(object Object) string {
	return filepath.Base(d.root) + "/" + object.Name
}

// List implements [Bucket]. A directory that does not exist is empty.
func (d *directoryBucket) List(ctx context.Context, prefix string) ([]Object, error) {
	return d.ListFiltered(ctx, prefix, keepAll)
}

// ListFiltered implements [FilteredLister].
func (d *directoryBucket) ListFiltered(ctx context.Context, prefix string, keep func(string) bool) ([]Object, error) {
	if err := CheckLayout(ctx, d.parent.listObjects); err != nil {
		return nil, err
	}
	return d.listFiltered(ctx, prefix, keep)
}

// ListDirectories implements [Bucket].
func (d *directoryBucket) ListDirectories(ctx context.Context, prefix string) ([]string, error) {
	if err := CheckLayout(ctx, d.parent.listObjects); err != nil {
		return nil, err
	}
	names, err := d.readDir("", prefix)
	slices.Sort(names)
	return names, err
}

// Open implements [Bucket]. The reader keeps returning the old bytes after the object is replaced or deleted.
func (d *directoryBucket) Open(_ context.Context, object Object) (Reader, error) {
	if err := ValidateName(object.Name); err != nil {
		return nil, err
	}
	file, err := os.Open(d.path(object.Name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("open %s: %w", object.Name, table.ErrNotFound)
	}
	if err != nil {
		return nil, err
	}
	info, err := file.Stat()
	if err == nil && fileVersion(info) != object.Version {
		err = fmt.Errorf("open a replaced version of %s: %w", object.Name, table.ErrNotFound)
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return fileReader{File: file, size: info.Size()}, nil
}

// Create implements [Bucket].
func (d *directoryBucket) Create(_ context.Context, name string, write func(io.Writer) error) error {
	if err := ValidateName(name); err != nil {
		return err
	}
	return d.put(Object{Name: name}, write)
}

// Replace implements [Bucket].
func (d *directoryBucket) Replace(_ context.Context, object Object, write func(io.Writer) error) error {
	if err := ValidateName(object.Name); err != nil {
		return err
	}
	if object.Version == "" {
		return fmt.Errorf("replace %s without a version: %w", object.Name, table.ErrConflict)
	}
	return d.put(object, write)
}

// Delete implements [Bucket]. It also removes the directories that become empty.
func (d *directoryBucket) Delete(_ context.Context, object Object) error {
	if err := ValidateName(object.Name); err != nil {
		return err
	}
	// Sync first. If a merged block's Create failed before its sync, a power failure could otherwise undo the creation
	// but keep this deletion of an input.
	if err := d.syncer.SyncDir(d.path(path.Dir(object.Name))); ignoreNotExist(err) != nil {
		return fmt.Errorf("sync the directory of %s: %w", object.Name, err)
	}
	if err := d.unlink(object); err != nil {
		return err
	}
	return d.syncParents(object.Name)
}

// PurgeVersions implements [Bucket]. It removes all temporary files that a crash has left, whichever name they were
// for.
func (d *directoryBucket) PurgeVersions(_ context.Context, name string) error {
	if err := ValidateName(name); err != nil {
		return err
	}
	d.mu.Lock()
	err := d.removeTempFiles()
	d.mu.Unlock()
	if err != nil {
		return err
	}
	return d.syncParents(name)
}

type fileReader struct {
	*os.File
	size int64
}

func (r fileReader) Size() int64 { return r.size }
