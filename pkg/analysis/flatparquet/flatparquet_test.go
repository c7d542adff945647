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
)

func text(s string) Value {
	return Value{Kind: Text, Text: s}
}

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
		var values []Value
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

func encode(t *testing.T, fields []Field, rows ...[]Value) []byte {
	t.Helper()
	var file bytes.Buffer
	writer := NewWriter(&file, fields)
	for _, row := range rows {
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
	runs := func(first, last Value) []Value {
		return slices.Concat(slices.Repeat([]Value{first}, 11), make([]Value, 11), slices.Repeat([]Value{last}, 11))
	}
	for _, name := range []string{
		"pandas.parquet", "pyarrow.parquet", "pyarrow-v2.parquet", "polars.parquet", "duckdb.parquet",
		"duckdb-v2.parquet", "spark",
	} {
		want := map[string]any{
			"int":       runs(newNumber(-1), newNumber(3)),
			"int8":      runs(newNumber(-1), newNumber(3)),
			"uint32":    runs(newNumber(1), newNumber(1<<32-1)),
			"uint64":    runs(newNumber(1), newNumber(1<<63)),
			"float":     runs(newNumber(0.5), Value{}),
			"text":      runs(text("é"), text("")),
			"category":  runs(text("a"), text("b")),
			"bool":      runs(Value{Kind: Boolean, Number: 1}, Value{Kind: Boolean}),
			"decimal9":  runs(newNumber(1.1), newNumber(-2.35)),
			"decimal18": runs(newNumber(1.1), newNumber(-2.35)),
			"decimal38": runs(newNumber(1.1), newNumber(-2.35)),
			"null":      runs(Value{}, Value{}),
			"tags":      nestedReason,
			"time":      timeReason,
			"date":      timeReason,
			"bytes":     typeReason,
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
	valid := encode(t, []Field{{"a", Number}}, []Value{newNumber(1)})
	other := encode(t, []Field{{"b", Number}}, []Value{newNumber(1)})
	for _, tc := range []struct {
		files map[string][]byte
		want  string
	}{
		{map[string][]byte{"1": []byte("a,b\n1,2\n3,4\n")}, "as Parquet"},
		{map[string][]byte{"1": valid[:len(valid)-9]}, "as Parquet"},
		{map[string][]byte{"1": valid, "2": other}, "has other columns"},
		{map[string][]byte{"1": valid, "day=1/2": valid}, "has subdirectories"},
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
	long := text(strings.Repeat("a", 64<<10))
	var file bytes.Buffer
	writer := NewWriter(&file, []Field{{"z, a.b", Number}, {"a", Text}})
	var numbers, texts []Value
	for i := range rowGroupBytes/len(long.Text) + 2 {
		numbers, texts = append(numbers, newNumber(float64(i)), Value{}), append(texts, Value{}, long)
	}
	for i := range numbers {
		if err := writer.Write([]Value{numbers[i], texts[i]}); err != nil {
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
