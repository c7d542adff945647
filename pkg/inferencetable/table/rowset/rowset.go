/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package rowset defines [RowSet], the interface through which filters and aggregations read stored rows by column.
package rowset

import (
	"context"
	"fmt"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// RowSet is an immutable set of rows that can be read by column: a block, or a snapshot of the head. Filters and
// aggregations are written once, against this interface. Rows are numbered from 0, in no particular order.
//
// A RowSet is safe for concurrent use. Its methods return an [table.UnreadableError] if the data is corrupt.
type RowSet interface {
	// NumRows returns the number of rows.
	NumRows() int
	// Match narrows a selection to the rows in which the column has a value that satisfies the predicate. NULL satisfies
	// none. The predicate's result must depend on the value alone, because it may be called only once for each distinct
	// value. It is not called concurrently, and its argument is valid only during the call.
	Match(ctx context.Context, column *table.Column, rows Selection, predicate func(table.Value) bool) (Selection, error)
	// Scan calls visit with the column's values in the given rows, in ascending order of rows. It skips NULL. A value is
	// valid only during the call.
	Scan(ctx context.Context, column *table.Column, rows Selection, visit func(row int, value table.Value)) error
	// Read returns one sanitized exchange for each of the given rows, in the same order. The caller owns them.
	Read(ctx context.Context, rows Selection, projection table.Projection) ([]*table.Exchange, error)
}

// NumberReader is a [RowSet] with a faster way than Scan to do what [ReadNumbers] does.
type NumberReader interface {
	ReadNumbers(ctx context.Context, column *table.Column, rows Selection, numbers []int64) error
}

// ReadNumbers sets numbers[i] to the value of an integer, boolean or time column in rows[i], or to 0 if that is negative.
// For NULL, it leaves the element as it is.
func ReadNumbers(ctx context.Context, set RowSet, column *table.Column, rows Selection, numbers []int64) error {
	if reader, isReader := set.(NumberReader); isReader {
		return reader.ReadNumbers(ctx, column, rows, numbers)
	}
	return ScanIndexed(ctx, set, column, rows, func(i int, value table.Value) { numbers[i] = max(value.Int, 0) })
}

// MatchByScan implements [RowSet.Match] by scanning the column and testing every value.
func MatchByScan(
	ctx context.Context, set RowSet, column *table.Column, rows Selection, predicate func(table.Value) bool,
) (Selection, error) {
	var matched Selection
	err := set.Scan(ctx, column, rows, func(row int, value table.Value) {
		// Add a row only once, although a map column yields several values for it.
		isMatched := len(matched) > 0 && matched[len(matched)-1] == row
		if !isMatched && predicate(value) {
			matched = append(matched, row)
		}
	})
	if err != nil {
		return nil, fmt.Errorf("scan column %s: %w", column.Name, err)
	}
	return matched, nil
}

// ScanIndexed is [RowSet.Scan], but gives visit the index in rows instead of the row number.
func ScanIndexed(ctx context.Context, set RowSet, column *table.Column, rows Selection, visit func(int, table.Value)) error {
	if len(rows) == 0 {
		return nil
	}
	if hasNoGaps := rows[len(rows)-1] == len(rows)-1; hasNoGaps {
		return set.Scan(ctx, column, rows, visit)
	}
	i := 0
	return set.Scan(ctx, column, rows, func(row int, value table.Value) {
		for rows[i] < row {
			i++
		}
		visit(i, value)
	})
}

// ScanTimes returns the time of each of the given rows.
func ScanTimes(ctx context.Context, set RowSet, rows Selection) ([]table.Timestamp, error) {
	times := make([]table.Timestamp, len(rows))
	err := ScanIndexed(ctx, set, table.TimeColumn, rows, func(i int, value table.Value) {
		times[i] = table.Timestamp(value.Int)
	})
	return times, err
}

// MatchByRead returns the rows whose exchange satisfies predicate. It reads the projected columns in batches.
func MatchByRead(
	ctx context.Context, set RowSet, rows Selection, projection table.Projection, predicate func(*table.Exchange) bool,
) (Selection, error) {
	const batchRows = 1024
	var matched Selection
	for batch := range slices.Chunk(rows, batchRows) {
		exchanges, err := set.Read(ctx, batch, projection)
		if err != nil {
			return nil, err
		}
		for i, x := range exchanges {
			if predicate(x) {
				matched = append(matched, batch[i])
			}
		}
	}
	return matched, nil
}

// Rows is a [RowSet] in memory.
type Rows []*table.Exchange

// NumRows implements [RowSet].
func (r Rows) NumRows() int {
	return len(r)
}

// Match implements [RowSet].
func (r Rows) Match(
	ctx context.Context, column *table.Column, rows Selection, predicate func(table.Value) bool,
) (Selection, error) {
	return MatchByScan(ctx, r, column, rows, predicate)
}

// Scan implements [RowSet].
func (r Rows) Scan(
	ctx context.Context, column *table.Column, rows Selection, visit func(row int, value table.Value),
) error {
	for _, row := range rows {
		column.Values(r[row], func(value table.Value) { visit(row, value) })
	}
	return ctx.Err()
}

// Read implements [RowSet].
func (r Rows) Read(ctx context.Context, rows Selection, projection table.Projection) ([]*table.Exchange, error) {
	exchanges := make([]*table.Exchange, len(rows))
	for i, row := range rows {
		exchanges[i] = projection.Apply(r[row])
	}
	return exchanges, ctx.Err()
}
