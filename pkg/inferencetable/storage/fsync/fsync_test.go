//go:build !windows

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package fsync_test

import (
	"errors"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync/fsynctest"
)

func TestMkdirAll(t *testing.T) {
	// A retry must be durable too, whichever sync has failed.
	for failAt := range 4 {
		root := t.TempDir()
		path := filepath.Join(root, "a", "b", "c")
		syncer := fsynctest.New(t, root)
		if failAt > 0 {
			syncer.FailAt(failAt)
			wantError(t, fsync.MkdirAll(syncer, path), fsynctest.ErrInjected)
		}
		wantError(t, fsync.MkdirAll(syncer, path), nil)

		if _, err := os.Stat(filepath.Join(syncer.Crash(), "a", "b", "c")); err != nil {
			t.Errorf("failure at sync %d: %v", failAt, err)
		}
		wantMode(t, path, 0o700)
	}
}

func TestWriteFile(t *testing.T) {
	root, syncer := newOldFile(t)
	wantError(t, os.WriteFile(filepath.Join(root, "temp"), []byte("left by a crash"), 0o600), nil)
	wantError(t, writeFile(syncer, root, "new", nil), nil)
	if got := readFile(t, syncer.Crash()); got != "new" {
		t.Errorf("got %q after a crash, want the new content", got)
	}
	wantMode(t, filepath.Join(root, "file"), 0o600)
}

func TestWriteFileIsAtomic(t *testing.T) {
	for crashAt := 1; crashAt <= 2; crashAt++ {
		for seed := range uint64(10) {
			root, syncer := newOldFile(t)
			syncer.CrashAt(crashAt, rand.New(rand.NewPCG(seed, 0)))
			wantError(t, writeFile(syncer, root, "new", nil), fsynctest.ErrPowerFailure)
			if got := readFile(t, syncer.Crash()); got != "old" && got != "new" {
				t.Errorf("sync %d, seed %d: got %q, want the old or the new content", crashAt, seed, got)
			}
		}
	}
}

func TestFailedWriteFileChangesNothing(t *testing.T) {
	root, syncer := newOldFile(t)
	wantError(t, writeFile(syncer, root, "new", io.ErrShortWrite), io.ErrShortWrite)
	syncer.FailAt(1)
	wantError(t, writeFile(syncer, root, "new", nil), fsynctest.ErrInjected)

	if got := readFile(t, root); got != "old" {
		t.Errorf("got %q, want the old content", got)
	}
	_, err := os.Stat(filepath.Join(root, "temp"))
	wantError(t, err, fs.ErrNotExist)
}

func TestDiskReportsErrors(t *testing.T) {
	root := t.TempDir()
	wantError(t, writeFile(fsync.Disk{}, root, "new", nil), nil)
	wantError(t, fsync.Disk{}.SyncDir(filepath.Join(root, "missing")), fs.ErrNotExist)

	file, err := os.Open(filepath.Join(root, "file"))
	wantError(t, err, nil)
	file.Close()
	wantError(t, fsync.Disk{}.SyncFile(file), os.ErrClosed)
}

func newOldFile(t *testing.T) (string, *fsynctest.Syncer) {
	root := t.TempDir()
	wantError(t, writeFile(fsync.None{}, root, "old", nil), nil)
	return root, fsynctest.New(t, root)
}

func writeFile(syncer fsync.Syncer, root, content string, failure error) error {
	return fsync.WriteFile(syncer, filepath.Join(root, "file"), filepath.Join(root, "temp"), func(w io.Writer) error {
		_, err := io.WriteString(w, content)
		return errors.Join(err, failure)
	})
}

func readFile(t *testing.T, root string) string {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(root, "file"))
	wantError(t, err, nil)
	return string(content)
}

func wantMode(t *testing.T, path string, want fs.FileMode) {
	t.Helper()
	info, err := os.Stat(path)
	wantError(t, err, nil)
	if info.Mode().Perm() != want {
		t.Errorf("%s: got mode %v, want %v", path, info.Mode().Perm(), want)
	}
}

func wantError(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("got error %v, want %v", got, want)
	}
}
