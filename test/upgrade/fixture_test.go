//go:build upgrade

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package upgrade

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

// The entries of a fixture's archive.
const (
	dataDir    = "data"
	recordFile = "record.json"
)

// storedData is data that an earlier commit stores. T is what a test must know of it, such as the commit's answers.
type storedData[T any] struct {
	// name is that of the fixtures, which are the files testdata/COMMIT/NAME.zip.
	name  string
	write func(t *testing.T, writer Build, dir string) T
}

// forEach runs a subtest on the fixture of each commit, and one on new data of each commit that this run builds.
func (s storedData[T]) forEach(t *testing.T, commits []Build, test func(t *testing.T, dir string, record T)) {
	s.forEachFixture(t, commits, test)
	forEachBuilt(t, commits, func(t *testing.T, old Build) {
		dir := t.TempDir()
		test(t, dir, s.write(t, old, dir))
	})
}

// forEachFixture runs a subtest on a copy of the fixture of each commit.
func (s storedData[T]) forEachFixture(t *testing.T, commits []Build, test func(t *testing.T, dir string, record T)) {
	for _, old := range commits {
		t.Run("fixture of "+old.String(), func(t *testing.T) {
			path := filepath.Join("testdata", old.String(), s.name+".zip")
			if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
				s.writeFixture(t, old, path)
				t.Errorf("test/upgrade/%s was missing, so %s has written it: commit it", path, old)
			}
			archive, err := zip.OpenReader(path)
			must(t, err)
			defer archive.Close()
			dir := t.TempDir()
			must(t, os.CopyFS(dir, archive))

			content, err := os.ReadFile(filepath.Join(dir, recordFile))
			must(t, err)
			var record T
			must(t, json.Unmarshal(content, &record))
			test(t, filepath.Join(dir, dataDir), record)
		})
	}
}

func (s storedData[T]) writeFixture(t *testing.T, writer Build, path string) {
	toolchain := writer.toolchain(t)
	if toolchain == localToolchain {
		t.Fatalf("cannot write test/upgrade/%s without the toolchain in the go.mod of %s", path, writer)
	}
	dir := t.TempDir()
	must(t, os.Mkdir(filepath.Join(dir, dataDir), 0o700))
	record, err := json.MarshalIndent(s.write(t, writer, filepath.Join(dir, dataDir)), "", " ")
	must(t, err)
	must(t, os.WriteFile(filepath.Join(dir, recordFile), record, 0o600))
	if t.Failed() {
		t.FailNow()
	}

	var content bytes.Buffer
	archive := zip.NewWriter(&content)
	must(t, archive.SetComment("Written by "+writer.commit+", built with "+toolchain+"."))
	must(t, archive.AddFS(os.DirFS(dir)))
	must(t, archive.Close())
	must(t, os.MkdirAll(filepath.Dir(path), 0o755))
	must(t, os.WriteFile(path, content.Bytes(), 0o644))
}
