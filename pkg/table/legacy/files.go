/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
)

// Files is where the files of a table are: a folder or a bucket. Names have slashes.
type Files interface {
	// Claim makes the files those of an owner if they have none, and returns whose they are.
	Claim(ctx context.Context, owner string) (string, error)
	// List returns the files whose names begin with a prefix, by name.
	List(ctx context.Context, prefix string) ([]File, error)
	// Write writes a file whole or not at all, in the place of an earlier one. It is on the disk when Write returns. Only one
	// file is written or deleted at a time. If other processes change files, too, one with a version is written only as long as
	// it has that version, because the new content was made from it. The error is ErrChanged otherwise.
	Write(ctx context.Context, file File, write func(io.Writer) error) error
	// Open returns what reads a file as it is now. Reading may fail once the file is written again. An error is
	// fs.ErrNotExist if there is no such file, and ErrAway if that says nothing about the file.
	Open(ctx context.Context, name string) (content io.ReaderAt, size int64, err error)
	// Delete deletes a file if it is there. A version means the same as for Write.
	Delete(ctx context.Context, file File) error
	// DeleteEarlier deletes what a bucket still has of a file that was written again or deleted. The error says
	// what remains, and why. It is errors.ErrUnsupported if nobody can tell.
	DeleteEarlier(ctx context.Context, name string) error
}

// ErrChanged is the error for a file that somebody else has changed meanwhile.
var ErrChanged = errors.New("the file was modified concurrently, try again")

// ErrAway is the error for files that can't be reached now.
var ErrAway = errors.New("the table's storage is unavailable, try again")

// File is one of Files. Version is another one each time the file is written.
type File struct{ Name, Version string }

// Directory is a folder of Files. They have what people asked, so only their owner can read them.
type Directory string

// Claim implements Files. A folder has its owner's store, which only one process can open.
func (f Directory) Claim(_ context.Context, owner string) (string, error) { return owner, nil }

// List implements Files.
func (f Directory) List(_ context.Context, prefix string) (files []File, err error) {
	root := filepath.Join(string(f), filepath.Dir(filepath.FromSlash(prefix+"x")))
	err = filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil // It was deleted meanwhile.
		}
		if err != nil || entry.IsDir() {
			return err
		}
		name, err := filepath.Rel(string(f), path)
		if name = filepath.ToSlash(name); err != nil || !strings.HasPrefix(name, prefix) || !strings.HasSuffix(name, ".parquet") {
			return err
		}
		about, err := entry.Info()
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err == nil {
			files = append(files, File{name, about.ModTime().String()})
		}
		return err
	})
	return files, err
}

// Write implements Files.
func (f Directory) Write(_ context.Context, file File, write func(io.Writer) error) error {
	path := filepath.Join(string(f), filepath.FromSlash(file.Name))
	folder := filepath.Dir(path)
	if err := os.MkdirAll(folder, 0o700); err != nil {
		return err
	}
	unfinished := f.unfinished()
	content, err := os.OpenFile(unfinished, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	err = write(content)
	if err == nil {
		err = content.Sync()
	}
	if err = errors.Join(err, content.Close()); err != nil {
		return errors.Join(err, os.Remove(unfinished))
	}
	if err := os.Rename(unfinished, path); err != nil {
		return err
	}
	return errors.Join(syncFolder(folder), syncFolder(filepath.Dir(folder)))
}

// unfinished is the one file that is being written. The next one replaces what a crash left of it.
func (f Directory) unfinished() string { return filepath.Join(string(f), "unfinished") }

// syncFolder puts the names in a folder on the disk. Windows does that by itself.
func syncFolder(path string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	folder, err := os.Open(path)
	if err != nil {
		return err
	}
	defer folder.Close()
	return folder.Sync()
}

// Open implements Files. The file is closed when nothing uses it any more.
func (f Directory) Open(_ context.Context, name string) (io.ReaderAt, int64, error) {
	file, err := os.Open(filepath.Join(string(f), filepath.FromSlash(name)))
	if err != nil {
		return nil, 0, err
	}
	about, err := file.Stat()
	if err != nil {
		file.Close()
		return nil, 0, err
	}
	return file, about.Size(), nil
}

// Delete implements Files. It also deletes the folder of a day that is empty.
func (f Directory) Delete(_ context.Context, file File) error {
	path := filepath.Join(string(f), filepath.FromSlash(file.Name))
	for _, path := range []string{path, f.unfinished()} {
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	folder := filepath.Dir(path)
	_ = os.Remove(folder) // It fails if there are other files.
	err := syncFolder(folder)
	if errors.Is(err, fs.ErrNotExist) {
		return syncFolder(filepath.Dir(folder))
	}
	return err
}

// DeleteEarlier implements Files: a folder has no earlier versions.
func (f Directory) DeleteEarlier(context.Context, string) error { return nil }
