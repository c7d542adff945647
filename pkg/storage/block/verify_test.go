/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"crypto/sha256"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

func visitFile(t *testing.T, name string, content []byte, visit func(*table.Exchange) error) (FileReport, error) {
	t.Helper()
	bucket := objstore.NewDirectory(t.TempDir(), fsync.None{})
	check(t, bucket.Create(t.Context(), name, func(w io.Writer) error {
		_, err := w.Write(content)
		return err
	}))
	objects, err := bucket.List(t.Context(), name)
	check(t, err)
	return ReadFile(t.Context(), bucket, objects[0], visit)
}

func readFile(t *testing.T, name string, content []byte) (table.Rows, FileReport) {
	t.Helper()
	var rows table.Rows
	report, err := visitFile(t, name, content, func(x *table.Exchange) error {
		copied := new(table.Exchange)
		for _, column := range table.Columns {
			column.Values(x, func(value table.Value) {
				value.Text = strings.Clone(value.Text)
				column.Set(copied, value)
			})
		}
		rows = append(rows, copied)
		return nil
	})
	check(t, err)
	return rows, report
}

func TestReadFile(t *testing.T) {
	for seed, numRows := range []int{1, 10, 300} {
		want := randomRows(newRandom(uint64(seed)), numRows)
		content := appendRows(t, want, int64(numRows)*800)
		// The footer of the second copy points into the first. It begins in one read of the file, and ends in the next.
		padding := make([]byte, hashReadBytes+100-2*len(content))
		for _, file := range [][]byte{content, slices.Concat(content, padding, content)} {
			got, report := readFile(t, "day=any/test.parquet", file)
			assertRows(t, got, want)
			if wantReport := (FileReport{SHA256: sha256.Sum256(file)}); report != wantReport {
				t.Errorf("%d bytes: got %v, want %v", len(file), report, wantReport)
			}
		}
	}
}

func TestReadFileChecksTheName(t *testing.T) {
	risk := map[string]string{"team": "risk"}
	other := map[string]string{"team": "other"}
	tests := map[string]struct {
		row       table.Exchange
		wantMatch bool
	}{
		"same partition":  {table.Exchange{Time: noon + second - 1, Namespace: "a", Metadata: risk}, true},
		"later":           {table.Exchange{Time: noon + second, Namespace: "a", Metadata: risk}, false},
		"earlier":         {table.Exchange{Time: noon - 1, Namespace: "a", Metadata: risk}, false},
		"other namespace": {table.Exchange{Time: noon, Namespace: "b", Metadata: risk}, false},
		"no namespace":    {table.Exchange{Time: noon, Metadata: risk}, false},
		"other team":      {table.Exchange{Time: noon, Namespace: "a", Metadata: other}, false},
		"no team":         {table.Exchange{Time: noon, Namespace: "a"}, false},
	}
	first := &table.Exchange{Time: noon, Namespace: "a", Metadata: risk}
	file := nameOf(first, "team")
	merged, err := ParseName(strings.Replace(file.String(), "_risk.", "_risk.m0002.", 1))
	if err != nil || merged.Kind() != KindMerged {
		t.Fatalf("got %v, %v, want a merged name", merged, err)
	}
	for name, tc := range tests {
		for _, file := range []Name{file, merged} {
			_, report := readFile(t, file.String(), appendRows(t, table.Rows{first, &tc.row}, maxRowGroupBytes))
			if report.IsMisnamed == tc.wantMatch {
				t.Errorf("%s in %s: got IsMisnamed %t", name, file, report.IsMisnamed)
			}
		}
	}
}
