/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package flatparquet

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"slices"

	"github.com/parquet-go/parquet-go"
)

const readBatchValues = 1024

var errCorrupt = errors.New("the file is corrupt")

// Reader reads a file that pandas, PyArrow, Polars, DuckDB, Spark or a [Writer] has written. It reads one column at a
// time, and holds one page and one dictionary in memory.
type Reader struct {
	source  *os.File
	file    *parquet.File
	columns []Column
}

// Column is a top-level column of a file.
type Column struct {
	Name string
	// Unsupported says why the values cannot be read, such as "it holds dates or times". It is empty if they can.
	Unsupported string

	leaf    *parquet.Column
	convert converter
}

// Open reads the footer of a file. The caller must close the reader.
func Open(path string) (*Reader, error) {
	source, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	r := &Reader{source: source}
	if err := r.readFooter(); err != nil {
		source.Close()
		return nil, fmt.Errorf("read %s as Parquet: %w", path, err)
	}
	return r, nil
}

func (r *Reader) readFooter() error {
	info, err := r.source.Stat()
	if err != nil {
		return err
	}
	if info.IsDir() {
		return errors.New("it is a directory: name one file in it, or combine its files")
	}
	return catchPanic(func() error {
		r.file, err = parquet.OpenFile(r.source, info.Size(), parquet.SkipPageIndex(true), parquet.SkipBloomFilters(true))
		if err != nil {
			return err
		}
		for _, field := range r.file.Root().Columns() {
			if pandasIndex.MatchString(field.Name()) {
				continue
			}
			column, err := r.describe(field)
			if err != nil {
				return fmt.Errorf("column %q: %w", field.Name(), err)
			}
			r.columns = append(r.columns, column)
		}
		return nil
	})
}

// Close closes the file.
func (r *Reader) Close() error {
	return r.source.Close()
}

// NumRows returns the number of rows.
func (r *Reader) NumRows() int64 {
	return r.file.NumRows()
}

// Columns returns the columns in the order of the file, except for the unnamed index of a pandas data frame.
func (r *Reader) Columns() []Column {
	return slices.Clone(r.columns)
}

// Values yields one value for each row, in the order of the file. An error ends the sequence, and is all that an
// unsupported column yields. Integers and decimals are rounded to the nearest float64.
func (r *Reader) Values(ctx context.Context, column Column) iter.Seq2[Value, error] {
	return func(yield func(Value, error) bool) {
		if column.Unsupported != "" {
			yield(Value{}, fmt.Errorf("cannot read column %q: %s", column.Name, column.Unsupported))
			return
		}
		c := cursor{column: column, groups: r.file.RowGroups(), raw: make([]parquet.Value, readBatchValues)}
		defer c.closeChunk()
		var rows int64
		for {
			err := ctx.Err()
			if err == nil {
				err = catchPanic(c.next)
			}
			if errors.Is(err, errLastValue) {
				if rows == r.NumRows() {
					return
				}
				err = errCorrupt
			}
			if rows += int64(len(c.values)); rows > r.NumRows() {
				err = errCorrupt
			}
			if err != nil {
				yield(Value{}, fmt.Errorf("read column %q of %s: %w", column.Name, r.source.Name(), err))
				return
			}
			for _, value := range c.values {
				if !yield(value, nil) {
					return
				}
			}
		}
	}
}

var errLastValue = errors.New("no more values")

// cursor reads the pages of a column in all row groups.
type cursor struct {
	column Column
	groups []parquet.RowGroup
	pages  parquet.Pages
	page   parquet.Page
	reader parquet.ValueReader
	raw    []parquet.Value
	values []Value
}

// next replaces c.values with the next batch, which may be empty.
func (c *cursor) next() error {
	c.values = c.values[:0]
	if c.page == nil {
		return c.nextPage()
	}
	count, err := c.reader.ReadValues(c.raw)
	for _, raw := range c.raw[:count] {
		var value Value
		if !raw.IsNull() {
			value = c.column.convert(raw)
		}
		c.values = append(c.values, value)
	}
	switch {
	case errors.Is(err, io.EOF):
		c.releasePage()
		return nil
	case err == nil && count == 0:
		return errCorrupt
	}
	return err
}

func (c *cursor) nextPage() error {
	if c.pages == nil {
		if len(c.groups) == 0 {
			return errLastValue
		}
		group := c.groups[0]
		c.groups = c.groups[1:]
		if group.NumRows() == 0 {
			return nil
		}
		c.pages = group.ColumnChunks()[c.column.leaf.Index()].Pages()
	}
	page, err := c.pages.ReadPage()
	if errors.Is(err, io.EOF) {
		c.closeChunk()
		return nil
	}
	if err != nil {
		return err
	}
	c.page, c.reader = page, page.Values()
	return nil
}

func (c *cursor) releasePage() {
	parquet.Release(c.page)
	c.page = nil
}

func (c *cursor) closeChunk() {
	c.releasePage()
	if c.pages != nil {
		c.pages.Close()
		c.pages = nil
	}
}

// catchPanic keeps a damaged file from ending the process.
func catchPanic(read func() error) (err error) {
	defer func() {
		if recover() != nil {
			err = errCorrupt
		}
	}()
	return read()
}
