/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package parquetfile

import (
	"context"
	"errors"
	"io"
	"iter"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding"
)

// Values yields the value of a column in each row of a file. The column must be a leaf that is not repeated. A value is
// valid until the next. An error ends the sequence, which does not panic on a corrupt file.
func Values(
	ctx context.Context, source io.ReaderAt, file *File, column *parquet.Column, budget *Budget,
) iter.Seq2[parquet.Value, error] {
	return func(yield func(parquet.Value, error) bool) {
		yieldGroup := func(group *RowGroup) bool {
			chunk, err := group.Chunk(column.Index())
			if err != nil {
				yield(parquet.Value{}, err)
				return false
			}
			pages := NewPages(ctx, source, column, &chunk.MetaData, budget)
			defer pages.Close()
			for remaining := group.NumRows; remaining > 0; {
				page, err := pages.nextWithin(remaining)
				if err != nil {
					yield(parquet.Value{}, err)
					return false
				}
				if !page.yieldValues(byte(column.MaxDefinitionLevel()), yield) {
					return false
				}
				remaining -= int64(page.NumLevels)
			}
			return true
		}
		for i := range file.RowGroups {
			if !yieldGroup(&file.RowGroups[i]) {
				return
			}
		}
	}
}

// nextWithin returns a page with at most maxLevels. It is an error if there is none.
func (p *Pages) nextWithin(maxLevels int64) (page *Page, err error) {
	if err := p.ctx.Err(); err != nil {
		return nil, err
	}
	defer func() {
		if recover() != nil {
			err = errCorrupt
		}
	}()
	page, err = p.Next()
	if errors.Is(err, io.EOF) || err == nil && int64(page.NumLevels) > maxLevels {
		return nil, errCorrupt
	}
	return page, err
}

func (p *Page) yieldValues(setLevel byte, yield func(parquet.Value, error) bool) bool {
	index := 0
	for level := range p.NumLevels {
		value := parquet.NullValue()
		if p.Definitions == nil || p.Definitions[level] == setLevel {
			value = p.value(index)
			index++
		}
		if !yield(value, nil) {
			return false
		}
	}
	return true
}

func (p *Page) value(i int) parquet.Value {
	if p.Dictionary != nil {
		return p.Dictionary.value(int(p.Values.Int32()[i]))
	}
	switch p.Values.Kind() {
	case encoding.Boolean:
		return parquet.BooleanValue(p.Values.Boolean()[i/8]>>(i%8)&1 == 1)
	case encoding.Int32:
		return parquet.Int32Value(p.Values.Int32()[i])
	case encoding.Int64:
		return parquet.Int64Value(p.Values.Int64()[i])
	case encoding.Float:
		return parquet.FloatValue(p.Values.Float()[i])
	case encoding.Double:
		return parquet.DoubleValue(p.Values.Double()[i])
	case encoding.ByteArray:
		data, offsets := p.Values.ByteArray()
		return parquet.ByteArrayValue(data[offsets[i]:offsets[i+1]])
	case encoding.FixedLenByteArray:
		data, size := p.Values.FixedLenByteArray()
		return parquet.FixedLenByteArrayValue(data[i*size : (i+1)*size])
	default: // No caller reads the timestamps of INT96.
		return parquet.NullValue()
	}
}
