//go:build !windows

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table_test

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
)

// TestFilesAreTheOwnersAlone, and so are their folders.
func TestFilesAreTheOwnersAlone(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "table")
	to, _ := open(t, func(o *table.Options) { o.Dir, o.Files = dir, table.Directory(dir) })
	add(t, to, event("request", 1, noon, "{}"), event("response", 1, noon, "{}"))
	write(t, to)
	seen := 0
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		about, err := entry.Info()
		if err == nil && about.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s has %v", path, about.Mode())
		}
		seen++
		return err
	})
	if err != nil || seen < 4 { // Two folders, the store and a file.
		t.Errorf("%d files and folders, %v", seen, err)
	}
}

// TestAListIsWhole, although other days are deleted meanwhile.
func TestAListIsWhole(t *testing.T) {
	const days = 100
	files := table.Directory(t.TempDir())
	name := func(year, n int) string { return fmt.Sprintf("day=%d-01-%02d/a.b.%d.parquet", year, n%30+1, n) }
	for n := range days {
		for _, year := range []int{2025, 2026} {
			if err := files.Write(t.Context(), table.File{Name: name(year, n)}, func(io.Writer) error { return nil }); err != nil {
				t.Fatal(err)
			}
		}
	}
	deleted := make(chan error)
	go func() {
		var err error
		for n := range days {
			err = errors.Join(err, files.Delete(t.Context(), table.File{Name: name(2025, n)}))
		}
		deleted <- err
	}()
	for lists := 1; ; lists++ {
		found, err := files.List(t.Context(), "day=")
		if err != nil || len(found) < days {
			t.Errorf("list %d has %d of %d files, %v", lists, len(found), days, err)
		}
		select {
		case err := <-deleted:
			if err != nil {
				t.Error(err)
			}
			return
		default:
		}
	}
}
