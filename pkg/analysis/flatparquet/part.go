/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package flatparquet

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"os"

	"github.com/sidenote-dev/sidenote/pkg/internal/parquetfile"
	"github.com/sidenote-dev/sidenote/pkg/payload/rows"
)

var errCorrupt = errors.New("the file is corrupt")

// part is one open file.
type part struct {
	source  *os.File
	file    *parquetfile.File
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
		p.file, err = parquetfile.Open(p.source, info.Size())
		if err != nil {
			return err
		}
		var numRows int64
		for _, group := range p.file.RowGroups {
			numRows += group.NumRows
		}
		if numRows != p.file.NumRows {
			return errCorrupt
		}
		names := make(map[string]bool)
		for _, field := range p.file.Root.Columns() {
			if pandasIndex.MatchString(field.Name()) {
				continue
			}
			if names[field.Name()] {
				return fmt.Errorf("two columns have the name %q", field.Name())
			}
			names[field.Name()] = true
			p.columns = append(p.columns, describe(field, p.file.Elements))
		}
		return nil
	})
}

func (p *part) close() {
	p.source.Close()
}

// values yields the values of a column that is supported.
func (p *part) values(ctx context.Context, column Column) iter.Seq2[rows.Cell, error] {
	return func(yield func(rows.Cell, error) bool) {
		for raw, err := range parquetfile.Values(ctx, p.source, p.file, column.leaf, new(parquetfile.Budget)) {
			var value rows.Cell
			if err != nil {
				err = fmt.Errorf("read column %q of %s: %w", column.Name, p.source.Name(), err)
			} else if !raw.IsNull() {
				value = column.convert(raw)
			}
			if !yield(value, err) {
				return
			}
		}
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
