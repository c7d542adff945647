/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package flatparquet

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/parquet-go/parquet-go"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/rows"
)

// Reader reads a data frame that pandas, PyArrow, Polars, DuckDB, Spark or a [Writer] has written. It reads one column
// at a time, and holds one page and one dictionary in memory.
type Reader struct {
	paths   []string
	columns []Column
	rows    int64
	// current is the file at paths[currentIndex], or nil. Only one file is open at a time.
	current      *part
	currentIndex int
}

// Column is a top-level column of a data frame.
type Column struct {
	Name string
	// Unsupported says why the values cannot be read, and begins with "it holds". It is empty if they can.
	Unsupported string
	// IsDecimal is true for the logical type DECIMAL.
	IsDecimal bool
	// IsExtra is true if the column was written from a [Field] with IsExtra.
	IsExtra bool

	leaf    *parquet.Column
	convert converter
}

// Open reads the footer of a file, or of each file in a directory as Spark writes it. These must have the same columns.
// The caller must close the reader.
func Open(path string) (*Reader, error) {
	paths, err := listParts(path)
	if err != nil {
		return nil, err
	}
	r := &Reader{paths: paths}
	for i := range paths {
		if err := r.open(i); err != nil {
			return nil, err
		}
		r.rows += r.current.file.NumRows()
		for j, column := range r.current.columns {
			r.columns[j].Unsupported = cmp.Or(r.columns[j].Unsupported, column.Unsupported)
		}
	}
	return r, nil
}

func listParts(path string) ([]string, error) {
	info, err := os.Stat(path)
	if err != nil || !info.IsDir() {
		return []string{path}, err
	}
	entries, err := os.ReadDir(path)
	if err != nil {
		return nil, err
	}
	var paths []string
	for _, entry := range entries {
		switch name := entry.Name(); {
		case strings.HasPrefix(name, "."), strings.HasPrefix(name, "_"): // Checksums, and markers such as _SUCCESS.
		case entry.IsDir():
			return nil, fmt.Errorf("%s has subdirectories: write the data without partitions", path)
		default:
			paths = append(paths, filepath.Join(path, name))
		}
	}
	if len(paths) == 0 {
		return nil, fmt.Errorf("the directory %s has no Parquet files", path)
	}
	return paths, nil
}

// open makes a file the current one. After an error, no file is open.
func (r *Reader) open(index int) error {
	if r.current != nil && r.currentIndex == index {
		return nil
	}
	r.Close()
	opened, err := openPart(r.paths[index])
	if err != nil {
		return err
	}
	if r.columns == nil {
		r.columns = slices.Clone(opened.columns)
	}
	if !slices.EqualFunc(r.columns, opened.columns, func(a, b Column) bool { return a.Name == b.Name }) {
		opened.source.Close()
		return fmt.Errorf("%s has other columns than %s", r.paths[index], r.paths[0])
	}
	r.current, r.currentIndex = opened, index
	return nil
}

// Close closes the open file. It never fails, because nothing was written.
func (r *Reader) Close() error {
	if r.current != nil {
		r.current.source.Close()
		r.current = nil
	}
	return nil
}

// NumRows returns the number of rows.
func (r *Reader) NumRows() int64 {
	return r.rows
}

// Columns returns the columns in the order of the file, except for the unnamed index of a pandas data frame.
func (r *Reader) Columns() []Column {
	return slices.Clone(r.columns)
}

// Values yields a column's value in each row, in the order of the files. An error ends the sequence. An unsupported
// column yields only an error. Values get the types that they would have in an inference request, so a date or a
// timestamp becomes RFC 3339 text in UTC. Finish one sequence before starting the next.
func (r *Reader) Values(ctx context.Context, column Column) iter.Seq2[rows.Cell, error] {
	return func(yield func(rows.Cell, error) bool) {
		for i := range r.paths {
			current, err := r.findColumn(i, column)
			if err != nil {
				yield(rows.Cell{}, err)
				return
			}
			for value, err := range r.current.values(ctx, current) {
				if !yield(value, err) || err != nil {
					return
				}
			}
		}
	}
}

// findColumn opens the file r.paths[index], and returns its column with the same name as wanted.
func (r *Reader) findColumn(index int, wanted Column) (Column, error) {
	if err := r.open(index); err != nil {
		return Column{}, err
	}
	position := slices.IndexFunc(r.current.columns, func(column Column) bool { return column.Name == wanted.Name })
	if position < 0 {
		return Column{}, fmt.Errorf("%s has no column %q", r.paths[index], wanted.Name)
	}
	column := r.current.columns[position]
	if reason := cmp.Or(wanted.Unsupported, column.Unsupported); reason != "" {
		return Column{}, fmt.Errorf("cannot read column %q: %s", column.Name, reason)
	}
	return column, nil
}
