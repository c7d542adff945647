/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package flatparquet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"

	"github.com/parquet-go/parquet-go"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/rows"
)

var errCorrupt = errors.New("the file is corrupt")

// part is one open Parquet file of a data frame, which may span several files.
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
		var numRows int64
		for _, group := range p.file.RowGroups() {
			numRows += group.NumRows()
		}
		if numRows != p.file.NumRows() {
			return errCorrupt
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
			column := describe(field)
			_, column.IsExtra = p.file.Lookup(extraKeyPrefix + field.Name())
			p.columns = append(p.columns, column)
		}
		return nil
	})
}

// values yields the values of a column that is supported. An error ends the sequence.
func (p *part) values(ctx context.Context, column Column) iter.Seq2[rows.Cell, error] {
	const batchValues = 1024

	return func(yield func(rows.Cell, error) bool) {
		var chunks []parquet.ColumnChunk
		for _, group := range p.file.RowGroups() {
			if group.NumRows() > 0 {
				chunks = append(chunks, group.ColumnChunks()[column.leaf.Index()])
			}
		}
		reader := &valueReader{chunks: chunks}
		defer reader.close()

		batch := make([]parquet.Value, batchValues)
		for remaining := p.file.NumRows(); remaining > 0; {
			count, err := reader.read(batch[:min(remaining, batchValues)])
			if err := cmp.Or(ctx.Err(), err); err != nil {
				yield(rows.Cell{}, fmt.Errorf("read column %q of %s: %w", column.Name, p.source.Name(), err))
				return
			}
			for _, raw := range batch[:count] {
				var value rows.Cell
				if !raw.IsNull() {
					value = column.convert(raw)
				}
				if !yield(value, nil) {
					return
				}
			}
			remaining -= int64(count)
		}
	}
}

// valueReader reads the chunks of a column one after the other.
type valueReader struct {
	chunks []parquet.ColumnChunk
	// current reads chunks[0], or is nil.
	current parquet.ColumnChunkValueReader
}

// read fills values, which stay valid until the next call, and returns their number. The count may be 0 at the end of a
// chunk. Reading beyond the last chunk is an error.
func (r *valueReader) read(values []parquet.Value) (count int, err error) {
	if len(r.chunks) == 0 {
		return 0, errCorrupt
	}
	err = catchPanic(func() error {
		if r.current == nil {
			r.current = parquet.NewColumnChunkValueReader(r.chunks[0])
		}
		count, err = r.current.ReadValues(values)
		return err
	})
	if !errors.Is(err, io.EOF) {
		return count, err
	}
	r.close()
	r.chunks = r.chunks[1:]
	return count, nil
}

func (r *valueReader) close() {
	if r.current != nil {
		_ = r.current.Close() // It only returns buffers to their pools.
		r.current = nil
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
