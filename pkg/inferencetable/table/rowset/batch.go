/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rowset

import (
	"context"
	"fmt"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// BodySizeColumns record the sizes of a row's bodies, so that its memory is known before it is read.
var BodySizeColumns = []*table.Column{table.MustColumn("request_bytes"), table.MustColumn("response_bytes")}

// These bound a batch of [ReadEach], in which each row counts as at least minRowBytes.
const (
	minBatchBytes = 4 << 20
	maxBatchBytes = 16 << 20
	minRowBytes   = 1 << 10
)

// ReadEach calls visit with each of the rows, in the given order, and stops at the first error. It reads whole rows in
// batches of about 4 MiB, or up to 16 MiB if they are not ascending. Before each batch it calls throttle with the size
// of the largest row, and after the batch it calls the returned release function.
func ReadEach(
	ctx context.Context, set RowSet, rows []int,
	throttle func(ctx context.Context, rowBytes int64) (release func()), visit func(row int, x *table.Exchange) error,
) error {
	ascending := slices.Sorted(slices.Values(rows))
	sizes, err := scanRowSizes(ctx, set, ascending)
	if err != nil {
		return err
	}
	batchBytes := int64(minBatchBytes)
	if !slices.Equal(rows, ascending) {
		// The rows are out of order, so each batch may have to decode every Parquet page. Aim for few batches.
		const wantedBatches = 16
		var totalBytes int64
		for _, row := range ascending {
			totalBytes += max(sizes[row], minRowBytes)
		}
		batchBytes = min(max(totalBytes/wantedBatches, minBatchBytes), maxBatchBytes)
	}

	for len(rows) > 0 {
		length := 0
		var largest int64
		for size := int64(0); length < len(rows) && size < batchBytes; length++ {
			size += max(sizes[rows[length]], minRowBytes)
			largest = max(largest, sizes[rows[length]])
		}
		release := throttle(ctx, largest)
		err := visitBatch(ctx, set, rows[:length], visit)
		release()
		if err != nil {
			return err
		}
		rows = rows[length:]
	}
	return nil
}

func visitBatch(ctx context.Context, set RowSet, rows []int, visit func(row int, x *table.Exchange) error) error {
	ascending := slices.Sorted(slices.Values(rows))
	exchanges, err := set.Read(ctx, ascending, table.AllColumns)
	if err != nil {
		return fmt.Errorf("read rows: %w", err)
	}
	for _, row := range rows {
		position, _ := slices.BinarySearch(ascending, row)
		if err := visit(row, exchanges[position]); err != nil {
			return err
		}
	}
	return nil
}

// scanRowSizes returns the bytes of the bodies and the short strings of some rows, indexed by their numbers.
func scanRowSizes(ctx context.Context, set RowSet, rows Selection) ([]int64, error) {
	sizes := make([]int64, set.NumRows())
	for _, column := range table.Columns {
		var add func(row int, value table.Value)
		switch {
		case slices.Contains(BodySizeColumns, column):
			add = func(row int, size table.Value) { sizes[row] += min(max(size.Int, 0), maxBatchBytes) }
		case column.Type == table.TypeMap:
			add = func(row int, entry table.Value) {
				sizes[row] += int64(table.MetadataEntryBytes + len(entry.Key) + len(entry.Text))
			}
		case column.Type == table.TypeString && column.IsShort():
			add = func(row int, value table.Value) { sizes[row] += int64(len(value.Text)) }
		default:
			continue
		}
		if err := set.Scan(ctx, column, rows, add); err != nil {
			return nil, fmt.Errorf("scan column %s: %w", column.Name, err)
		}
	}
	return sizes, nil
}
