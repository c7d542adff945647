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
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// JournalName is the directory of [Storage.Journal]. Spark, Hive and pyarrow skip names that begin with an underscore.
const JournalName = "_journal"

// Journal stores the small objects that must outlive a table server's volume. Names use slashes as separators. It is
// safe for concurrent use, and several processes can write to it if each has its own names.
//
// Any method can return an error that matches table.ErrUnavailable. No call blocks without a deadline.
type Journal interface {
	// List returns the objects whose names begin with prefix, sorted by name.
	List(ctx context.Context, prefix string) ([]Object, error)
	// Get returns the current content of an object. The error matches table.ErrNotFound if there is none.
	Get(ctx context.Context, name string) ([]byte, error)
	// Put creates or replaces an object, completely or not at all. It is durable when Put returns. content must not be
	// empty.
	Put(ctx context.Context, name string, content []byte) error
	// Delete deletes an object. It returns nil if the name does not exist.
	Delete(ctx context.Context, name string) error
	// PurgeVersions deletes the noncurrent versions of the objects whose names begin with prefix, including deleted
	// objects. The error matches errors.ErrUnsupported if the store cannot list versions.
	PurgeVersions(ctx context.Context, prefix string) error
}

// directoryJournal is the [Journal] of a [Directory].
type directoryJournal struct {
	files *fileTree
	// putMu serializes calls of Put, which share one temporary file.
	putMu sync.Mutex
}

func (j *directoryJournal) List(_ context.Context, prefix string) ([]Object, error) {
	var objects []Object
	directory := prefix[:strings.LastIndex(prefix, "/")+1]
	err := filepath.WalkDir(j.files.path(directory), func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || strings.HasPrefix(entry.Name(), tempPrefix) {
			return ignoreNotExist(err)
		}
		name, err := filepath.Rel(j.files.root, path)
		if name = filepath.ToSlash(name); err == nil && strings.HasPrefix(name, prefix) {
			objects, err = j.files.appendObject(objects, name)
		}
		return err
	})
	slices.SortFunc(objects, func(a, b Object) int { return strings.Compare(a.Name, b.Name) })
	return objects, err
}

func (j *directoryJournal) Get(_ context.Context, name string) ([]byte, error) {
	content, err := os.ReadFile(j.files.path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read %s: %w", name, table.ErrNotFound)
	}
	return content, err
}

func (j *directoryJournal) Put(_ context.Context, name string, content []byte) error {
	j.putMu.Lock()
	defer j.putMu.Unlock()
	path := j.files.path(name)
	if err := fsync.MkdirAll(j.files.syncer, filepath.Dir(path)); err != nil {
		return err
	}
	tempPath := j.files.path(tempPrefix + "put")
	return fsync.WriteFile(j.files.syncer, path, tempPath, func(w io.Writer) error {
		if _, err := w.Write(content); err != nil {
			return err
		}
		return j.files.advanceModTime(tempPath, name)
	})
}

func (j *directoryJournal) Delete(_ context.Context, name string) error {
	j.putMu.Lock()
	defer j.putMu.Unlock()
	version, err := j.files.currentVersion(name)
	if err != nil {
		return err
	}
	if err := j.files.unlink(Object{Name: name, Version: version}); err != nil {
		return err
	}
	return j.files.syncParents(name)
}

func (*directoryJournal) PurgeVersions(context.Context, string) error {
	return nil
}
