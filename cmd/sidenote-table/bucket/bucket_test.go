/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package bucket_test

import (
	"errors"
	"io"
	"testing"

	_ "gocloud.dev/blob/memblob" // mem://

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/bucket"
	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
)

// TestFiles: a bucket and a folder keep the promises of table.Files.
func TestFiles(t *testing.T) {
	inMemory, err := bucket.Open(t.Context(), "mem://?prefix=sidenote/")
	if err != nil {
		t.Fatal(err)
	}
	for name, files := range map[string]table.Files{"bucket": inMemory, "folder": table.Directory(t.TempDir())} {
		t.Run(name, func(t *testing.T) {
			const file = "day=2026-12-21/a.b.c.parquet"
			write := func(text string, failure error) error {
				return files.Write(t.Context(), table.File{Name: file}, func(w io.Writer) error {
					_, err := io.WriteString(w, text)
					return errors.Join(err, failure)
				})
			}
			if err := write("half", errors.New("it breaks off")); err == nil {
				t.Error("a failure is not told")
			}
			if found, err := files.List(t.Context(), "day="); err != nil || len(found) != 0 {
				t.Errorf("a write that failed left %v, %v", found, err)
			}
			for _, text := range []string{"first", "second"} {
				if err := write(text, nil); err != nil {
					t.Fatal(err)
				}
			}
			found, err := files.List(t.Context(), "day=")
			if err != nil || len(found) != 1 || found[0].Name != file {
				t.Fatalf("found %v, %v", found, err)
			}
			content, size, err := files.Open(t.Context(), file)
			if err != nil {
				t.Fatal(err)
			}
			text, err := io.ReadAll(io.NewSectionReader(content, 0, size))
			if err != nil || string(text) != "second" {
				t.Errorf("read %q, %v", text, err)
			}
			for range 2 {
				if err := files.Delete(t.Context(), table.File{Name: file}); err != nil {
					t.Errorf("to delete a file, or one that isn't there: %v", err)
				}
			}
			if found, err := files.List(t.Context(), "day="); err != nil || len(found) != 0 {
				t.Errorf("after the end there are %v, %v", found, err)
			}
			if err := files.DeleteEarlier(t.Context(), file); errors.Is(err, errors.ErrUnsupported) != (name == "bucket") {
				t.Errorf("earlier versions: %v", err)
			}
		})
	}
}
