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

	"github.com/sidenote-dev/sidenote/pkg/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	// tempPrefix begins with a dot, so that Parquet readers that are given the whole directory skip these files.
	tempPrefix = ".tmp-"
	// coarsestModTime is the resolution of modification times on FAT.
	coarsestModTime = 2 * time.Second
)

// Directory is a [Bucket] in a local directory. Only the owner of its files can read them, because they contain
// payloads. Any number of processes may read it, but only one Directory at a time may write to it.
type Directory struct {
	root   string
	syncer fsync.Syncer
	// parent is the directory of the table, which stores the owner. Only the parent has scores and journal set.
	parent  *Directory
	scores  *Directory
	journal *directoryJournal

	// mu makes checking a version and changing a name one step. It is not held while content is written.
	mu sync.RWMutex
	// writing holds the names of the temporary files that are in use.
	writing map[string]bool
	// recovered is set once the temporary files of earlier processes have been removed.
	recovered bool
}

var _ Bucket = (*Directory)(nil)

// NewDirectory returns the bucket of the table at path, whose objects are in [RequestsName]. Nothing is created or
// modified before the first write.
func NewDirectory(path string, syncer fsync.Syncer) *Directory {
	parent := &Directory{root: filepath.Clean(path), syncer: syncer, writing: map[string]bool{}}
	parent.journal = &directoryJournal{files: parent.newChild(JournalName)}
	parent.scores = parent.newChild(ScoresName)
	return parent.newChild(RequestsName)
}

func (d *Directory) newChild(name string) *Directory {
	return &Directory{root: d.path(name), syncer: d.syncer, parent: d, writing: map[string]bool{}}
}

// Journal implements [Bucket].
func (d *Directory) Journal() Journal {
	return d.parent.journal
}

// Scores implements [Bucket].
func (d *Directory) Scores() Bucket {
	return d.parent.scores
}

// Path implements [Bucket].
func (d *Directory) Path(object Object) string {
	return filepath.Base(d.root) + "/" + object.Name
}

// List implements [Bucket]. A directory that does not exist is empty.
func (d *Directory) List(ctx context.Context, prefix string) ([]Object, error) {
	if err := CheckNoneHidden(ctx, d.parent.listObjects); err != nil {
		return nil, err
	}
	return d.listObjects(ctx, prefix)
}

func (d *Directory) listObjects(_ context.Context, prefix string) ([]Object, error) {
	d.mu.RLock()
	defer d.mu.RUnlock()
	objects, err := d.appendObjects(nil, "", prefix)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(objects, func(a, b Object) int { return strings.Compare(a.Name, b.Name) })
	return objects, nil
}

// appendObjects appends the objects under dir, which is empty or ends in a slash. Another process can replace files by
// a new one while the directory is read, so it reads the directory until that shows nothing new.
func (d *Directory) appendObjects(objects []Object, dir, prefix string) ([]Object, error) {
	isVisited := make(map[string]bool)
	for numVisited := -1; numVisited < len(isVisited); {
		numVisited = len(isVisited)
		names, err := d.readDir(dir, prefix)
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			if isVisited[name] {
				continue
			}
			isVisited[name] = true
			if strings.HasSuffix(name, "/") {
				objects, err = d.appendObjects(objects, name, prefix)
			} else {
				objects, err = d.appendObject(objects, name)
			}
			if err != nil {
				return nil, err
			}
		}
	}
	return objects, nil
}

// appendObject appends the current version of a file, unless another process has deleted the file meanwhile.
func (d *Directory) appendObject(objects []Object, name string) ([]Object, error) {
	version, err := d.currentVersion(name)
	if err != nil || version == "" {
		return objects, err
	}
	return append(objects, Object{Name: name, Version: version}), nil
}

// readDir returns the names of the objects in dir that begin with prefix, and of the directories that can have such
// objects. The names of directories end in a slash.
func (d *Directory) readDir(dir, prefix string) ([]string, error) {
	entries, err := os.ReadDir(d.path(dir))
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

// ListDirectories implements [Bucket].
func (d *Directory) ListDirectories(ctx context.Context, prefix string) ([]string, error) {
	if err := CheckNoneHidden(ctx, d.parent.listObjects); err != nil {
		return nil, err
	}
	names, err := d.readDir("", prefix)
	slices.Sort(names)
	return names, err
}

// Open implements [Bucket]. The reader keeps returning the old bytes after the object is replaced or deleted.
func (d *Directory) Open(_ context.Context, object Object) (Reader, error) {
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
func (d *Directory) Create(_ context.Context, name string, write func(io.Writer) error) error {
	if err := ValidateName(name); err != nil {
		return err
	}
	return d.put(Object{Name: name}, write)
}

// Replace implements [Bucket].
func (d *Directory) Replace(_ context.Context, object Object, write func(io.Writer) error) error {
	if err := ValidateName(object.Name); err != nil {
		return err
	}
	if object.Version == "" {
		return fmt.Errorf("replace %s without a version: %w", object.Name, table.ErrConflict)
	}
	return d.put(object, write)
}

// Delete implements [Bucket]. It also removes the directories that become empty.
func (d *Directory) Delete(_ context.Context, object Object) error {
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
func (d *Directory) PurgeVersions(_ context.Context, name string) error {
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

// AcquireOwnership implements [Bucket].
func (d *Directory) AcquireOwnership(ctx context.Context, candidate string) (string, error) {
	if err := CheckNoneMisplaced(ctx, d.parent.listObjects); err != nil {
		return "", err
	}
	owner, err := os.ReadFile(d.parent.path(OwnerName))
	if !errors.Is(err, fs.ErrNotExist) {
		return string(owner), err
	}
	err = d.parent.put(Object{Name: OwnerName}, func(w io.Writer) error {
		_, err := io.WriteString(w, candidate)
		return err
	})
	if err != nil && !errors.Is(err, table.ErrConflict) {
		return "", err
	}
	owner, err = os.ReadFile(d.parent.path(OwnerName))
	return string(owner), err
}

// TransferOwnership implements [Bucket].
func (d *Directory) TransferOwnership(_ context.Context, from, to string) (string, error) {
	path := d.parent.path(OwnerName)
	owner, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil || string(owner) != from {
		return string(owner), err
	}
	return to, fsync.WriteFile(d.syncer, path, path+".tmp", func(w io.Writer) error {
		_, err := io.WriteString(w, to)
		return err
	})
}

// put stores a file in place of the expected version. An empty version means that the name must not exist.
func (d *Directory) put(expected Object, write func(io.Writer) error) error {
	temp, err := d.createTemp()
	if err != nil {
		return err
	}
	defer d.releaseTemp(temp)

	err = write(temp)
	if err == nil {
		err = d.advanceModTime(temp.Name(), expected.Name)
	}
	if err == nil {
		err = d.syncer.SyncFile(temp)
	}
	if err := errors.Join(err, temp.Close()); err != nil {
		return fmt.Errorf("write %s: %w", expected.Name, err)
	}

	err = d.rename(temp.Name(), expected)
	if err != nil && !errors.Is(err, table.ErrConflict) {
		return err
	}
	// Sync even if the name is taken. The caller takes that for success, but the earlier attempt may not have synced.
	if err := d.syncParents(expected.Name); err != nil {
		return err
	}
	return err
}

func (d *Directory) createTemp() (*os.File, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := fsync.MkdirAll(d.syncer, d.root); err != nil {
		return nil, err
	}
	if err := d.recoverOnce(); err != nil {
		return nil, err
	}
	name := tempPrefix + rand.Text()
	temp, err := os.OpenFile(d.path(name), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	d.writing[name] = true
	return temp, nil
}

// releaseTemp removes a temporary file unless it was renamed. If that fails, PurgeVersions tries again and reports it.
func (d *Directory) releaseTemp(temp *os.File) {
	d.mu.Lock()
	defer d.mu.Unlock()
	os.Remove(temp.Name())
	delete(d.writing, filepath.Base(temp.Name()))
}

// recoverOnce removes the temporary files of earlier processes, which could fill the volume. The caller holds mu.
func (d *Directory) recoverOnce() error {
	if d.recovered {
		return nil
	}
	err := d.removeTempFiles()
	d.recovered = err == nil
	return err
}

// removeTempFiles removes the temporary files that are not in use. The caller holds mu.
func (d *Directory) removeTempFiles() error {
	entries, err := os.ReadDir(d.root)
	if err != nil {
		return ignoreNotExist(err)
	}
	for _, entry := range entries {
		if !strings.HasPrefix(entry.Name(), tempPrefix) || d.writing[entry.Name()] {
			continue
		}
		if err := os.Remove(d.path(entry.Name())); ignoreNotExist(err) != nil {
			return fmt.Errorf("remove an interrupted write: %w", err)
		}
	}
	return nil
}

// advanceModTime makes a temporary file's modification time, and so its version, differ from that of the file that it
// will replace. The kernel's timestamps advance only every few milliseconds.
func (d *Directory) advanceModTime(tempPath, name string) error {
	modTime := time.Now()
	if old, err := os.Stat(d.path(name)); err == nil && modTime.Sub(old.ModTime()) < coarsestModTime {
		modTime = old.ModTime().Add(coarsestModTime)
	}
	err := os.Chtimes(tempPath, time.Time{}, modTime)
	if errors.Is(err, fs.ErrPermission) {
		// Ignore the error: some network volumes do not let their users set modification times.
		return nil
	}
	return err
}

func (d *Directory) rename(tempPath string, expected Object) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	version, err := d.currentVersion(expected.Name)
	if err != nil {
		return err
	}
	if version != expected.Version {
		return fmt.Errorf("write %s: %w", expected.Name, table.ErrConflict)
	}
	if err := os.MkdirAll(d.path(path.Dir(expected.Name)), 0o700); err != nil {
		return err
	}
	return os.Rename(tempPath, d.path(expected.Name))
}

func (d *Directory) unlink(object Object) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.recoverOnce(); err != nil {
		return err
	}
	version, err := d.currentVersion(object.Name)
	if err != nil {
		return err
	}
	if version != "" && version != object.Version {
		return fmt.Errorf("delete %s: %w", object.Name, table.ErrConflict)
	}
	if err := os.Remove(d.path(object.Name)); ignoreNotExist(err) != nil {
		return err
	}
	for dir := path.Dir(object.Name); dir != "."; dir = path.Dir(dir) {
		// Remove fails for a directory that is not empty, as intended. Lstat protects a symbolic link.
		if info, err := os.Lstat(d.path(dir)); err == nil && info.IsDir() {
			os.Remove(d.path(dir))
		}
	}
	return nil
}

// syncParents syncs the directories that exist between a name and the root, including the root.
func (d *Directory) syncParents(name string) error {
	for dir := name; dir != "."; {
		dir = path.Dir(dir)
		if err := d.syncer.SyncDir(d.path(dir)); ignoreNotExist(err) != nil {
			return fmt.Errorf("sync the directory of %s: %w", name, err)
		}
	}
	return nil
}

// currentVersion returns the version of a file, or the empty string if the file does not exist.
func (d *Directory) currentVersion(name string) (string, error) {
	info, err := os.Stat(d.path(name))
	if err != nil {
		return "", ignoreNotExist(err)
	}
	return fileVersion(info), nil
}

func (d *Directory) path(name string) string {
	return filepath.Join(d.root, filepath.FromSlash(name))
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

type fileReader struct {
	*os.File
	size int64
}

func (r fileReader) Size() int64 { return r.size }
