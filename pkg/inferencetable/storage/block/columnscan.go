/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"context"
	"math"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// This file has the ways in which an aggregation reads whole columns. They read no page if a column has only one value.

// ReadNumbers implements [rowset.NumberReader].
func (b *Block) ReadNumbers(ctx context.Context, column *table.Column, rows rowset.Selection, numbers []int64) error {
	if b.lacksDefaults(column) {
		for i := range rows {
			numbers[i] = column.Default.Int
		}
	}
	return b.eachRowGroup(ctx, column, rows, func(reader *columnReader, selected rowset.Selection) error {
		first, _ := slices.BinarySearch(rows, selected[0])
		value, isOnly := b.onlyValue(reader.values.group, column)
		if !isOnly {
			return reader.readNumbers(selected, numbers[first:])
		}
		for i := range selected {
			numbers[first+i] = max(value.Int, 0)
		}
		return nil
	})
}

// readNumbers implements [rowset.ReadNumbers] for one row group.
func (r *columnReader) readNumbers(rows rowset.Selection, numbers []int64) error {
	values, limit := r.values, int64(math.MaxInt64)
	if r.column == table.TimeColumn {
		limit = int64(table.MaxTimestamp)
	}
	for len(rows) > 0 {
		if err := values.seek(rows[0]); err != nil {
			return err
		}
		count, _ := slices.BinarySearch(rows, values.endRow)
		if ints := values.vector.ints; values.definitions == nil && ints != nil {
			for i, row := range rows[:count] {
				numbers[i] = min(max(ints[values.vectorIndex(row-values.firstRow)], 0), limit)
			}
		} else {
			for i, row := range rows[:count] {
				if index, isSet := values.valueIn(row); isSet {
					numbers[i] = max(r.number(index), 0)
				}
			}
		}
		rows, numbers = rows[count:], numbers[count:]
	}
	return nil
}

// ScanRuns implements [rowset.RunScanner].
func (b *Block) ScanRuns(
	ctx context.Context, column *table.Column, key string, rows rowset.Selection, visit func(*rowset.Run),
) error {
	if b.lacksDefaults(column) || b.schema.mayHaveBlanks {
		return rowset.ScanSingleRuns(ctx, b, column, key, rows, visit)
	}
	firstCode := 0
	return b.eachRowGroup(ctx, column, rows, func(reader *columnReader, selected rowset.Selection) error {
		first, _ := slices.BinarySearch(rows, selected[0])
		if value, isOnly := b.onlyValue(reader.values.group, column); isOnly {
			if value.Key == key {
				visit(&rowset.Run{First: first, End: first + len(selected), Code: rowset.NoCode, Value: value})
			}
			return nil
		}
		err := reader.scanRuns(key, selected, first, firstCode, visit)
		firstCode += max(reader.values.dictionaryVector.length, numBooleans)
		return err
	})
}

const numBooleans = 2

// scanRuns implements [rowset.ScanRuns] for one row group. first is the index of rows[0] in the whole selection, and
// firstCode is the code of the first entry in the dictionary.
func (r *columnReader) scanRuns(key string, rows rowset.Selection, first, firstCode int, visit func(*rowset.Run)) error {
	// A run with a code is visited once it has ended. That is safe, because a dictionary outlives the pages.
	run := rowset.Run{Code: rowset.NoCode}
	flush := func() {
		if run.Code != rowset.NoCode {
			visit(&run)
		}
	}
	i := 0
	err := r.each(rows, func(row int, at position) {
		for rows[i] < row {
			i++
		}
		if r.keys != nil && (first+i < run.End || r.keys.vector.text(at.key) != key) {
			return
		}
		code := rowset.NoCode
		if r.column.Type == table.TypeBool {
			code = firstCode + int(r.values.vector.bit(at.value))
		} else if r.values.isIndexed {
			code = firstCode + at.value
		}
		if code == run.Code && code != rowset.NoCode && run.End == first+i {
			run.End++
			return
		}
		flush()
		run = rowset.Run{First: first + i, End: first + i + 1, Code: code, Value: r.value(at)}
		run.Value.Key = key // The keys may have no dictionary.
		if code == rowset.NoCode {
			visit(&run)
		}
	})
	if err == nil {
		flush()
	}
	return err
}
