/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rowset

import (
	"context"
	"slices"
	"sync"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// Selection is a list of row numbers in ascending order. Functions never modify a Selection that they are given.
type Selection []int

// AllRows selects every row of a set.
func AllRows(set RowSet) Selection {
	return firstRows(set.NumRows())
}

func firstRows(count int) Selection {
	rows := make(Selection, count)
	for i := range rows {
		rows[i] = i
	}
	return rows
}

const maxSharedRows = 1 << 18

var sharedRows = sync.OnceValue(func() Selection { return firstRows(maxSharedRows) })

// SharedAllRows is [AllRows] for a caller that does not modify the result. It saves the memory for most sets.
func SharedAllRows(set RowSet) Selection {
	if count := set.NumRows(); count <= maxSharedRows {
		return sharedRows()[:count:count]
	}
	return AllRows(set)
}

// Without returns the rows that are not in other. The result can share the memory of s.
func (s Selection) Without(other Selection) Selection {
	if len(other) == 0 {
		return slices.Clip(s)
	}
	remaining := make(Selection, 0, max(len(s)-len(other), 0))
	for _, row := range s {
		for len(other) > 0 && other[0] < row {
			other = other[1:]
		}
		if len(other) == 0 || other[0] != row {
			remaining = append(remaining, row)
		}
	}
	return remaining
}

// SelectSample narrows a selection to the rows that are in a sample. It may also drop the rows outside a period. It
// reads only the columns of their keys.
func SelectSample(
	ctx context.Context, set RowSet, rows Selection, s table.Sample, period table.TimeRange,
) (Selection, error) {
	if s == (table.Sample{}) || s == (table.Sample{To: 1}) || len(rows) == 0 {
		return rows, nil
	}

	times := make([]table.Timestamp, set.NumRows())
	err := set.Scan(ctx, table.TimeColumn, rows, func(row int, value table.Value) { times[row] = table.Timestamp(value.Int) })
	if err != nil {
		return nil, err
	}
	// A day is a small part of a monthly file, and hashing costs more than the rest.
	isOutside := func(row int) bool { return times[row] < period.Min || times[row] > period.Max }
	rows = slices.DeleteFunc(slices.Clone(rows), isOutside)
	var selected Selection
	err = set.Scan(ctx, table.CorrelationIDColumn, rows, func(row int, value table.Value) {
		position := table.Key{Time: times[row], CorrelationID: value.Text}.Hash(0)
		if s.From <= position && position < s.To {
			selected = append(selected, row)
		}
	})
	return selected, err
}
