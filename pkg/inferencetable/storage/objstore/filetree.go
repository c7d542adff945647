/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package objstore

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	// tempPrefix begins the names of temporary files. The dot makes Parquet readers skip them.
	tempPrefix = ".tmp-"
	// coarsestModTime is the resolution of modification times on FAT.
	coarsestModTime = 2 * time.Second
)

// fileTree lists the files below a directory, and changes them atomically. It is safe for concurrent use.
type fileTree struct {
	root   string
	syncer fsync.Syncer

	// mu makes checking a version and changing a name one step. It is not held while content is written.
	mu sync.RWMutex
	// writing holds the names of the temporary files that are in use.
	writing map[string]bool
	// recovered is set once the temporary files of earlier processes have been removed.
	recovered bool
}

func (t *fileTree) listObjects(ctx context.Context, prefix string) ([]Object, error) {
	return t.listFiltered(ctx, prefix, keepAll)
}

func keepAll(string) bool { return true }

func (t *fileTree) listFiltered(ctx context.Context, prefix string, keep func(name string) bool) ([]Object, error) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	objects, err := t.appendObjects(ctx, nil, "", prefix, keep)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(objects, func(a, b Object) int { return strings.Compare(a.Name, b.Name) })
	return objects, nil
}

// appendObjects appends the objects under dir, which is empty or ends in a slash. Another process can merge files
// during the listing, so it rereads the directory until no new name appears.
func (t *fileTree) appendObjects(
	ctx context.Context, objects []Object, dir, prefix string, keep func(string) bool,
) ([]Object, error) {
	isVisited := make(map[string]bool)
	for numVisited := -1; numVisited < len(isVisited); {
		numVisited = len(isVisited)
		names, err := t.readDir(dir, prefix)
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			if err := ctx.Err(); err != nil {
				return nil, err
			}
			if isVisited[name] {
				continue
			}
			isVisited[name] = true
			if strings.HasSuffix(name, "/") {
				objects, err = t.appendObjects(ctx, objects, name, prefix, keep)
			} else if keep(name) {
				objects, err = t.appendObject(objects, name)
			}
			if err != nil {
				return nil, err
			}
		}
	}
	return objects, nil
}

// appendObject appends the current version of a file, unless another process has deleted the file meanwhile.
func (t *fileTree) appendObject(objects []Object, name string) ([]Object, error) {
	version, err := t.currentVersion(name)
	if err != nil || version == "" {
		return objects, err
	}
	return append(objects, Object{Name: name, Version: version}), nil
}

// readDir returns the names of the objects in dir that begin with prefix, and of the directories that can have such
// objects. The names of directories end in a slash.
func (t *fileTree) readDir(dir, prefix string) ([]string, error) {
	entries, err := os.ReadDir(t.path(dir))
	if ignoreNotExist(err) != nil {
		return nil, err
	}
	var names []string
	for _, entry := range entries {
		name := dir + entry.Name()
		matches := strings.HasPrefix(name, prefix)
		switch {
		case entry.IsDir() && (matches || strings.HasPrefix(prefix, name+"/")):
			names = append(names, name+"/")
		case !entry.IsDir() && matches && strings.HasSuffix(name, Extension):
			names = append(names, name)
		}
	}
	return names, nil
}

// put stores a file in place of the expected version. An empty version means that the name must not exist.
func (t *fileTree) put(expected Object, write func(io.Writer) error) error {
	temp, err := t.createTemp()
	if err != nil {
		return err
	}
	defer t.releaseTemp(temp)

	err = write(temp)
	if err == nil {
		err = t.advanceModTime(temp.Name(), expected.Name)
	}
	if err == nil {
		err = t.syncer.SyncFile(temp)
	}
	if err := errors.Join(err, temp.Close()); err != nil {
		return fmt.Errorf("write %s: %w", expected.Name, err)
	}

	err = t.rename(temp.Name(), expected)
	if err != nil && !errors.Is(err, table.ErrConflict) {
		return err
	}
	// Sync even if the name is taken: callers treat that as success, but the earlier attempt may not have synced.
	if err := t.syncParents(expected.Name); err != nil {
		return err
	}
	return err
}

func (t *fileTree) createTemp() (*os.File, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := fsync.MkdirAll(t.syncer, t.root); err != nil {
		return nil, err
	}
	if err := t.recoverOnce(); err != nil {
		return nil, err
	}
	name := tempPrefix + rand.Text()
	temp, err := os.OpenFile(t.path(name), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	t.writing[name] = true
	return temp, nil
}

// releaseTemp removes a temporary file unless it was renamed. If that fails, PurgeVersions tries again and reports it.
func (t *fileTree) releaseTemp(temp *os.File) {
	t.mu.Lock()
	defer t.mu.Unlock()
	os.Remove(temp.Name())
	delete(t.writing, filepath.Base(temp.Name()))
}

// recoverOnce removes the temporary files of earlier processes, which could fill the volume. The caller holds mu.
func (t *fileTree) recoverOnce() error {
	if t.recovered {
		return nil
	}
	err := t.removeTempFiles()
	t.recovered = err == nil
	return err
}

// removeTempFiles removes the temporary files that are not in use. The caller holds mu.
func (t *fileTree) removeTempFiles() error {
	entries, err := os.ReadDir(t.root)
	if err != nil {
		return ignoreNotExist(err)
	}
	for _, entry := range entries {
		if !strings.HasPrefix(entry.Name(), tempPrefix) || t.writing[entry.Name()] {
			continue
		}
		if err := os.Remove(t.path(entry.Name())); ignoreNotExist(err) != nil {
			return fmt.Errorf("remove an interrupted write: %w", err)
		}
	}
	return nil
}

// advanceModTime gives a temporary file a different modification time, and so a different version, than the file that
// it will replace. The kernel's timestamps advance only every few milliseconds.
func (t *fileTree) advanceModTime(tempPath, name string) error {
	modTime := time.Now()
	if old, err := os.Stat(t.path(name)); err == nil && modTime.Sub(old.ModTime()) < coarsestModTime {
		modTime = old.ModTime().Add(coarsestModTime)
	}
	err := os.Chtimes(tempPath, time.Time{}, modTime)
	if errors.Is(err, fs.ErrPermission) {
		// Ignore the error: some network volumes do not let their users set modification times.
		return nil
	}
	return err
}

func (t *fileTree) rename(tempPath string, expected Object) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	version, err := t.currentVersion(expected.Name)
	if err != nil {
		return err
	}
	if version != expected.Version {
		return fmt.Errorf("write %s: %w", expected.Name, table.ErrConflict)
	}
	if err := os.MkdirAll(t.path(path.Dir(expected.Name)), 0o700); err != nil {
		return err
	}
	return os.Rename(tempPath, t.path(expected.Name))
}

func (t *fileTree) unlink(object Object) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := t.recoverOnce(); err != nil {
		return err
	}
	version, err := t.currentVersion(object.Name)
	if err != nil {
		return err
	}
	if version != "" && version != object.Version {
		return fmt.Errorf("delete %s: %w", object.Name, table.ErrConflict)
	}
	if err := os.Remove(t.path(object.Name)); ignoreNotExist(err) != nil {
		return err
	}
	for dir := path.Dir(object.Name); dir != "."; dir = path.Dir(dir) {
		// Remove the parent directories that are now empty, but no symbolic link. Remove fails for the others, as intended.
		if info, err := os.Lstat(t.path(dir)); err == nil && info.IsDir() {
			os.Remove(t.path(dir))
		}
	}
	return nil
}

// syncParents syncs the directories that exist between a name and the root, including the root.
func (t *fileTree) syncParents(name string) error {
	for dir := name; dir != "."; {
		dir = path.Dir(dir)
		if err := t.syncer.SyncDir(t.path(dir)); ignoreNotExist(err) != nil {
			return fmt.Errorf("sync the directory of %s: %w", name, err)
		}
	}
	return nil
}

// currentVersion returns the version of a file, or the empty string if the file does not exist.
func (t *fileTree) currentVersion(name string) (string, error) {
	info, err := os.Stat(t.path(name))
	if err != nil {
		return "", ignoreNotExist(err)
	}
	return fileVersion(info), nil
}

func (t *fileTree) path(name string) string {
	return filepath.Join(t.root, filepath.FromSlash(name))
}

func fileVersion(info fs.FileInfo) string {
	return fmt.Sprintf("%x-%x", info.ModTime().UnixNano(), info.Size())
}

func ignoreNotExist(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
