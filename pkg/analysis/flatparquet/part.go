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

	"github.com/parquet-go/parquet-go"
)

const readBatchValues = 1024

var errCorrupt = errors.New("the file is corrupt")

// part is one open file.
type part struct {
	source  *os.File
	file    *parquet.File
	columns []Column
}

func openPart(path string) (*part, error) {
	source, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	p := &part{source: source}
	if err := p.readFooter(); err != nil {
		source.Close()
		return nil, fmt.Errorf("read %s as Parquet: %w", path, err)
	}
	return p, nil
}

func (p *part) readFooter() error {
	info, err := p.source.Stat()
	if err != nil {
		return err
	}
	return catchPanic(func() error {
		p.file, err = parquet.OpenFile(p.source, info.Size(), parquet.SkipPageIndex(true), parquet.SkipBloomFilters(true))
		if err != nil {
			return err
		}
		names := make(map[string]bool)
		for _, field := range p.file.Root().Columns() {
			if pandasIndex.MatchString(field.Name()) {
				continue
			}
			if names[field.Name()] {
				return fmt.Errorf("two columns have the name %q", field.Name())
			}
			names[field.Name()] = true
			p.columns = append(p.columns, describe(field))
		}
		return nil
	})
}

func (p *part) close() {
	p.source.Close()
}

// values yields the values of a column that is supported.
func (p *part) values(ctx context.Context, column Column) iter.Seq2[Value, error] {
	return func(yield func(Value, error) bool) {
		c := cursor{column: column, groups: p.file.RowGroups(), raw: make([]parquet.Value, readBatchValues)}
		defer c.closeChunk()
		var rows int64
		for {
			err := ctx.Err()
			if err == nil {
				err = catchPanic(c.next)
			}
			if errors.Is(err, errLastValue) {
				if rows == p.file.NumRows() {
					return
				}
				err = errCorrupt
			}
			if rows += int64(len(c.values)); rows > p.file.NumRows() {
				err = errCorrupt
			}
			if err != nil {
				yield(Value{}, fmt.Errorf("read column %q of %s: %w", column.Name, p.source.Name(), err))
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
