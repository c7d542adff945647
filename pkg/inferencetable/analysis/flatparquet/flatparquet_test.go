/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package flatparquet

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/rows"
)

// readAll returns the values of each column, or why it is unsupported.
func readAll(ctx context.Context, path string) (map[string]any, error) {
	reader, err := Open(path)
	if err != nil {
		return nil, err
	}
	defer reader.Close()
	columns := make(map[string]any)
	for _, column := range reader.Columns() {
		if column.Unsupported != "" {
			columns[column.Name] = column.Unsupported
			continue
		}
		var values []rows.Cell
		for value, err := range reader.Values(ctx, column) {
			if err != nil {
				return nil, err
			}
			values = append(values, value)
		}
		if int64(len(values)) != reader.NumRows() {
			return nil, errors.New("NumRows is wrong")
		}
		columns[column.Name] = values
	}
	return columns, nil
}

func writeFile(t *testing.T, path string, content []byte) string {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, content, 0o600)); err != nil {
		t.Fatal(err)
	}
	return path
}

func encode(t *testing.T, fields []Field, lines ...[]Value) []byte {
	t.Helper()
	var file bytes.Buffer
	writer := NewWriter(&file, fields)
	for _, row := range lines {
		if err := writer.Write(row); err != nil {
			t.Fatal(err)
		}
	}
	if err := writer.Close(); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

// The files come from testdata/generate.py.
func TestReadsOtherWriters(t *testing.T) {
	runs := func(first, last rows.Cell) []rows.Cell {
		return slices.Concat(
			slices.Repeat([]rows.Cell{first}, 11), make([]rows.Cell, 11), slices.Repeat([]rows.Cell{last}, 11))
	}
	number := rows.NumberCell
	for _, name := range []string{
		"pandas.parquet", "pyarrow.parquet", "pyarrow-v2.parquet", "polars.parquet", "duckdb.parquet",
		"duckdb-v2.parquet", "spark",
	} {
		want := map[string]any{
			"int":       runs(number(-1), number(3)),
			"int8":      runs(number(-1), number(3)),
			"uint32":    runs(number(1), number(1<<32-1)),
			"uint64":    runs(number(1), textCell("9223372036854775808")),
			"float":     runs(number(0.5), rows.Cell{}),
			"text":      runs(textCell("é"), textCell("")),
			"category":  runs(textCell("a"), textCell("b")),
			"bool":      runs(number(1), number(0)),
			"decimal9":  runs(number(1.1), number(-2.35)),
			"decimal18": runs(number(1.1), number(-2.35)),
			"decimal38": runs(number(1.1), number(-2.35)),
			"null":      runs(rows.Cell{}, rows.Cell{}),
			"tags":      nestedReason,
			"time":      slices.Repeat([]rows.Cell{textCell("2026-01-01T00:00:00Z")}, 33),
			"date":      slices.Repeat([]rows.Cell{textCell("2026-01-01T00:00:00Z")}, 33),
			"bytes":     typeReason,
		}
		switch name {
		case "pyarrow-v2.parquet":
			want["time"] = timeReason
		case "pandas.parquet": // It makes floats of integers with a missing value.
			want["uint64"] = runs(number(1), number(1<<63))
		}
		got, err := readAll(t.Context(), filepath.Join("testdata", name))
		if err != nil {
			t.Errorf("%s: %v", name, err)
		} else if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestReadErrors(t *testing.T) {
	valid := encode(t, []Field{{Name: "a", Kind: Number}}, []Value{{}})
	other := encode(t, []Field{{Name: "b", Kind: Number}}, []Value{{}})
	for _, tc := range []struct {
		files map[string][]byte
		want  string
	}{
		{map[string][]byte{"1": []byte("a,b\n1,2\n3,4\n")}, "as Parquet"},
		{map[string][]byte{"1": valid[:len(valid)-9]}, "as Parquet"},
		{map[string][]byte{"1": valid, "2": other}, "has other columns"},
		{map[string][]byte{"1": valid, "month=1/2": valid}, "has subdirectories"},
		{map[string][]byte{"_SUCCESS": nil}, "has no Parquet files"},
	} {
		dir := t.TempDir()
		for name, content := range tc.files {
			writeFile(t, filepath.Join(dir, name), content)
		}
		if _, err := readAll(t.Context(), dir); err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("got error %v, want %q", err, tc.want)
		}
	}

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := readAll(ctx, "testdata/pandas.parquet"); !errors.Is(err, context.Canceled) {
		t.Errorf("got error %v after a cancellation", err)
	}
}

func TestWritesRowGroupsAsItGoes(t *testing.T) {
	long := textCell(strings.Repeat("a", 64<<10))
	var file bytes.Buffer
	writer := NewWriter(&file, []Field{{Name: "z, a.b", Kind: Number}, {Name: "a", Kind: Text}})
	var numbers, texts []rows.Cell
	for i := range rowGroupBytes/len(long.Category) + 2 {
		numbers, texts = append(numbers, rows.NumberCell(float64(i)), rows.Cell{}), append(texts, rows.Cell{}, long)
	}
	for i := range numbers {
		row := []Value{{Kind: Number, Number: numbers[i].Number}, {}}
		if i%2 == 1 {
			row = []Value{{}, {Kind: Text, Text: long.Category}}
		}
		if err := writer.Write(row); err != nil {
			t.Fatal(err)
		}
	}
	if file.Len() == 0 {
		t.Error("the writer keeps all rows until Close")
	}
	if err := writer.Close(); err != nil {
		t.Fatal(err)
	}

	got, err := readAll(t.Context(), writeFile(t, filepath.Join(t.TempDir(), "rows.parquet"), file.Bytes()))
	if err != nil || !cmp.Equal(got, map[string]any{"z, a.b": numbers, "a": texts}) {
		t.Errorf("got other values than were written, and error %v", err)
	}
}
