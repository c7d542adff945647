//go:build !windows

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package objstore_test

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync/fsynctest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore/objstoretest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	name    = "month=2026-12/a.parquet"
	sibling = "month=2026-12/b.parquet"
)

func TestDirectory(t *testing.T) {
	objstoretest.Suite{NewBucket: func(t *testing.T) objstore.Storage {
		return objstore.NewDirectory(filepath.Join(t.TempDir(), "table"), fsync.None{})
	}}.Run(t)
}

func TestDirectoryIsOwnerOnly(t *testing.T) {
	root := t.TempDir()
	bucket := objstore.NewDirectory(filepath.Join(root, "table"), fsync.None{})
	create(t, bucket, name, "old")
	_, err := bucket.AcquireOwnership(t.Context(), "me")
	must(t, err)

	want := []string{
		"table", "table/requests", "table/requests/month=2026-12", "table/requests/" + name,
		"table/sidenote-owner",
	}
	wantPaths(t, root, want...)
	for _, path := range want {
		info, err := os.Stat(filepath.Join(root, path))
		must(t, err)
		if info.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s has mode %v", path, info.Mode())
		}
	}
}

func TestDirectoryReadsChangeNothing(t *testing.T) {
	root := t.TempDir()
	writeFile(t, root, "table/requests/.tmp-OF-A-RUNNING-SERVER")
	for _, dir := range []string{"table", "missing"} {
		bucket := objstore.NewDirectory(filepath.Join(root, dir), fsync.None{})
		if objects, err := bucket.List(t.Context(), ""); len(objects) != 0 || err != nil {
			t.Errorf("%s: got %v, %v, want an empty list", dir, objects, err)
		}
		if _, err := bucket.Open(t.Context(), objstore.Object{Name: name}); !errors.Is(err, table.ErrNotFound) {
			t.Errorf("%s: got error %v, want ErrNotFound", dir, err)
		}
	}
	wantPaths(t, root, "table", "table/requests", "table/requests/.tmp-OF-A-RUNNING-SERVER")
}

func TestDirectoryListsOnlyObjects(t *testing.T) {
	root := t.TempDir()
	for _, path := range []string{name, "head/a.log", "month=2026-12/notes.txt", ".tmp-A"} {
		writeFile(t, root, "requests/"+path)
	}
	objects, err := objstore.NewDirectory(root, fsync.None{}).List(t.Context(), "")
	if err != nil || len(objects) != 1 || objects[0].Name != name {
		t.Errorf("got %v, %v, want only %s", objects, err, name)
	}
}

func TestDirectoryRefusesAMisplacedMonth(t *testing.T) {
	root := t.TempDir()
	writeFile(t, root, name)
	writeFile(t, root, "requests/"+name)
	objstoretest.WantLayoutError(t, objstore.NewDirectory(root, fsync.None{}))
}

func TestDirectoryRemovesEmptyDays(t *testing.T) {
	root := t.TempDir()
	bucket := objstore.NewDirectory(root, fsync.None{})
	first, second := create(t, bucket, name, "old"), create(t, bucket, sibling, "old")
	must(t, bucket.Delete(t.Context(), first))
	wantPaths(t, root, "requests", "requests/month=2026-12", "requests/"+sibling)
	must(t, bucket.Delete(t.Context(), second))
	wantPaths(t, root, "requests")
}

// On a file system with coarse timestamps, the current time could give a replacement the version of the original.
func TestDirectoryReplaceAdvancesModTime(t *testing.T) {
	root := t.TempDir()
	bucket := objstore.NewDirectory(root, fsync.None{})
	create(t, bucket, name, "old")
	future := time.Now().Add(time.Hour)
	must(t, os.Chtimes(filepath.Join(root, "requests", name), future, future))
	must(t, bucket.Replace(t.Context(), objstoretest.MustFind(t, bucket, name), objstore.WriteBytes([]byte("new"))))

	info, err := os.Stat(filepath.Join(root, "requests", name))
	must(t, err)
	if !info.ModTime().After(future) {
		t.Errorf("got modification time %v, want one after %v", info.ModTime(), future)
	}
}

// The reader is a Directory of its own, as when `sidenote find` runs next to a running server.
func TestDirectoryListIsCompleteDuringDeletions(t *testing.T) {
	const count = 60
	root := t.TempDir()
	writer, reader := objstore.NewDirectory(root, fsync.None{}), objstore.NewDirectory(root, fsync.None{})
	var expired []objstore.Object
	for n := range count {
		expired = append(expired, create(t, writer, fmt.Sprintf("month=2025-01-%02d/%d.parquet", n/2, n), ""))
		create(t, writer, fmt.Sprintf("month=2026-01-%02d/%d.parquet", n/2, n), "")
	}

	deleted := make(chan error, 1)
	go func() {
		var err error
		for _, object := range expired {
			err = errors.Join(err, writer.Delete(t.Context(), object))
		}
		deleted <- err
	}()
	for done := false; !done; {
		done = len(deleted) > 0
		objects, err := reader.List(t.Context(), "month=")
		kept := slices.DeleteFunc(objects, func(o objstore.Object) bool { return strings.HasPrefix(o.Name, "month=2025") })
		if err != nil || len(kept) != count {
			t.Errorf("got %d of %d objects, %v", len(kept), count, err)
		}
	}
	must(t, <-deleted)
}

func TestDirectoryRemovesInterruptedWrites(t *testing.T) {
	tests := map[string]func(*testing.T, objstore.Bucket) error{
		"PurgeVersions": func(t *testing.T, b objstore.Bucket) error { return b.PurgeVersions(t.Context(), name) },
		"Delete": func(t *testing.T, b objstore.Bucket) error {
			return b.Delete(t.Context(), objstore.Object{Name: name})
		},
		"Create": func(t *testing.T, b objstore.Bucket) error {
			return b.Create(t.Context(), name, objstore.WriteBytes(nil))
		},
	}
	for method, call := range tests {
		t.Run(method, func(t *testing.T) {
			root := t.TempDir()
			writeFile(t, root, "requests/.tmp-A")
			syncer := fsynctest.New(t, root)
			must(t, call(t, objstore.NewDirectory(root, syncer)))
			if _, err := os.Stat(filepath.Join(syncer.Crash(), "requests/.tmp-A")); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("got error %v, want the temporary file to be gone", err)
			}
		})
	}
}

func TestDirectoryPurgeSparesRunningWrites(t *testing.T) {
	bucket := objstore.NewDirectory(t.TempDir(), fsync.None{})
	must(t, bucket.Create(t.Context(), name, func(io.Writer) error { return bucket.PurgeVersions(t.Context(), sibling) }))
}

// change is an operation on the object called name, with the content before and after it. Empty means absent.
type change struct {
	name          string
	withSibling   bool
	before, after string
}

var changes = []change{
	{name: "create in a new directory", after: "new"},
	{name: "create next to another object", withSibling: true, after: "new"},
	{name: "replace", before: "old", after: "new"},
	{name: "delete the last object of a day", before: "old"},
	{name: "delete next to another object", withSibling: true, before: "old"},
}

// prepare returns a Syncer for a directory whose subdirectory "table" has the state before the change, and the change.
func (c change) prepare(t *testing.T) (*fsynctest.Syncer, func() error) {
	root := t.TempDir()
	syncer := fsynctest.New(t, root)
	bucket := objstore.NewDirectory(filepath.Join(root, "table"), syncer)
	if c.withSibling {
		create(t, bucket, sibling, "other")
	}
	write := objstore.WriteBytes([]byte(c.after))
	if c.before == "" {
		return syncer, func() error { return bucket.Create(t.Context(), name, write) }
	}
	object := create(t, bucket, name, c.before)
	if c.after == "" {
		return syncer, func() error { return bucket.Delete(t.Context(), object) }
	}
	return syncer, func() error { return bucket.Replace(t.Context(), object, write) }
}

func TestDirectoryPowerFailure(t *testing.T) {
	for _, tc := range changes {
		t.Run(tc.name, func(t *testing.T) {
			syncer, apply := tc.prepare(t)
			before := syncer.Syncs()
			must(t, apply())
			if got := recoveredContent(t, syncer.Crash()); got != tc.after {
				t.Fatalf("after success: got %q, want %q", got, tc.after)
			}

			for n := range syncer.Syncs() - before {
				for seed := range uint64(4) {
					syncer, apply := tc.prepare(t)
					syncer.CrashAt(n+1, rand.New(rand.NewPCG(seed, uint64(n))))
					if err := apply(); !errors.Is(err, fsynctest.ErrPowerFailure) {
						t.Errorf("sync %d: got error %v, want the power failure", n+1, err)
					}
					if got := recoveredContent(t, syncer.Crash()); got != tc.before && got != tc.after {
						t.Errorf("sync %d, seed %d: got %q, want %q or %q", n+1, seed, got, tc.before, tc.after)
					}
				}
			}
		})
	}
}

// A caller takes ErrConflict on a retry to mean that its first attempt took effect, and then drops its own copy.
func TestDirectoryRetryAfterFailedSyncIsDurable(t *testing.T) {
	for _, tc := range changes {
		t.Run(tc.name, func(t *testing.T) {
			for n := 1; ; n++ {
				syncer, apply := tc.prepare(t)
				syncer.FailAt(n)
				if err := apply(); err == nil && n > 1 {
					return
				} else if !errors.Is(err, fsynctest.ErrInjected) {
					t.Fatalf("sync %d: got error %v, want the injected one", n, err)
				}
				if err := apply(); err != nil && !errors.Is(err, table.ErrConflict) {
					t.Fatalf("sync %d: retry: %v", n, err)
				}
				if got := recoveredContent(t, syncer.Crash()); got != tc.after {
					t.Errorf("sync %d: got %q, want %q", n, got, tc.after)
				}
			}
		})
	}
}

// recoveredContent returns the content of the object called name in a crash image, or "" if it does not exist.
func recoveredContent(t *testing.T, image string) string {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(image, "table", "requests", name))
	if errors.Is(err, fs.ErrNotExist) {
		return ""
	}
	if err != nil || len(content) == 0 {
		t.Fatalf("got an empty or unreadable file: %v", err)
	}
	return string(content)
}

func create(t *testing.T, bucket objstore.Bucket, name, content string) objstore.Object {
	t.Helper()
	must(t, bucket.Create(t.Context(), name, objstore.WriteBytes([]byte(content))))
	return objstoretest.MustFind(t, bucket, name)
}

func writeFile(t *testing.T, root, name string) {
	t.Helper()
	path := filepath.Join(root, name)
	must(t, os.MkdirAll(filepath.Dir(path), 0o700))
	must(t, os.WriteFile(path, []byte("content"), 0o600))
}

func wantPaths(t *testing.T, root string, want ...string) {
	t.Helper()
	var got []string
	must(t, fs.WalkDir(os.DirFS(root), ".", func(path string, _ fs.DirEntry, err error) error {
		got = append(got, path)
		return err
	}))
	if !slices.Equal(got[1:], want) {
		t.Errorf("got paths %q, want %q", got[1:], want)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
