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
		scan := reader.scanRuns
		if column.Type == table.TypeMap {
			scan = reader.scanEntryRuns
		}
		err := scan(&runScan{key: key, rows: selected, first: first, firstCode: firstCode, visit: visit})
		firstCode += max(reader.values.dictionaryVector.length, numBooleans)
		return err
	})
}

const numBooleans = 2

// runScan is the part of [rowset.ScanRuns] that concerns one row group.
type runScan struct {
	key  string
	rows rowset.Selection
	// first is the index of rows[0] in the whole selection, and firstCode is the code of the dictionary's first entry.
	first, firstCode int
	run              rowset.Run
	visit            func(*rowset.Run)
}

// code returns the [rowset.Run.Code] of a value, by its index in the decoded page or dictionary.
func (r *columnReader) code(firstCode, index int) int {
	switch {
	case r.column.Type == table.TypeBool:
		return firstCode + int(r.values.vector.bit(index))
	case r.values.isIndexed:
		return firstCode + index
	default:
		return rowset.NoCode
	}
}

func (r *columnReader) scanRuns(s *runScan) error {
	values, rows := r.values, s.rows
	for first, end := 0, 0; first < len(rows); first = end {
		if err := values.seek(rows[first]); err != nil {
			return err
		}
		end++
		index, isSet := values.valueIn(rows[first])
		if !isSet {
			continue
		}
		code := r.code(s.firstCode, index)
		for ; code != rowset.NoCode && end < len(rows) && rows[end] < values.endRow; end++ {
			if next, isSet := values.valueIn(rows[end]); !isSet || r.code(s.firstCode, next) != code {
				break
			}
		}
		s.run.First, s.run.End, s.run.Code, s.run.Value = s.first+first, s.first+end, code, r.value(position{value: index})
		s.visit(&s.run)
	}
	return nil
}

func (r *columnReader) scanEntryRuns(s *runScan) error {
	// A run with a code is visited once it has ended. That is safe, because a dictionary outlives the pages.
	run, i := &s.run, 0
	run.Code = rowset.NoCode
	flush := func() {
		if run.Code != rowset.NoCode {
			s.visit(run)
		}
	}
	err := r.eachEntry(s.rows, func(row int, at position) {
		for s.rows[i] < row {
			i++
		}
		if s.first+i < run.End || r.keys.vector.text(at.key) != s.key {
			return
		}
		code := r.code(s.firstCode, at.value)
		if code == run.Code && code != rowset.NoCode && run.End == s.first+i {
			run.End++
			return
		}
		flush()
		value := table.Value{Key: s.key, Text: r.values.vector.text(at.value)}
		if *run = (rowset.Run{First: s.first + i, End: s.first + i + 1, Code: code, Value: value}); code == rowset.NoCode {
			s.visit(run)
		}
	})
	if err == nil {
		flush()
	}
	return err
}
