/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package query

import (
	"cmp"
	"context"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

// A merged file has a whole day, of which a page needs the last rows. So a cursor sorts about minSortedRows at first,
// and more each time that they are used up.
const (
	minSortedRows = 512
	maxSortedRows = 32 << 10
)

type timedRow struct {
	time table.Timestamp
	row  int
}

// cursor is an open partition. Its matching rows are first unsorted, then unmerged, and then in the merger's queue.
type cursor struct {
	partition *Partition
	set       table.RowSet
	release   func()
	// isUnsorted is indexed by row. It is nil once no such rows are left.
	isUnsorted []bool
	// sortRows is about how many rows the last call of sortNext took.
	sortRows int
	// unmerged is in the order of the query. All unsorted rows have times that come after it.
	unmerged []timedRow
	// queued counts the references in the merger's queue. The partition is released once it has no rows left.
	queued int
	// isUnreadable is set if the partition turns out to be corrupt. Its references stay, but give no values or rows.
	isUnreadable bool
}

// sortNext makes the first of some rows unmerged, and the others unsorted.
func (c *cursor) sortNext(ctx context.Context, order direction, rows table.Selection) error {
	c.isUnsorted = nil
	times := make([]table.Timestamp, len(rows))
	err := table.ScanIndexed(ctx, c.set, table.TimeColumn, rows, func(i int, value table.Value) {
		times[i] = table.Timestamp(value.Int)
	})
	if err != nil {
		return err
	}

	c.sortRows = min(max(batchGrowth*c.sortRows, minSortedRows), maxSortedRows)
	cutoff, hasCutoff := estimateCutoff(times, order, c.sortRows)
	for i, row := range rows {
		if !hasCutoff || order.compare(times[i], cutoff) <= 0 {
			c.unmerged = append(c.unmerged, timedRow{time: times[i], row: row})
			continue
		}
		if c.isUnsorted == nil {
			c.isUnsorted = make([]bool, c.set.NumRows())
		}
		c.isUnsorted[row] = true
	}
	// Rows are mostly in ascending order already, which is the best case of the sort.
	slices.SortFunc(c.unmerged, func(a, b timedRow) int { return cmp.Compare(a.time, b.time) })
	if order == newestFirst {
		slices.Reverse(c.unmerged)
	}
	return nil
}

// estimateCutoff returns one of the times, up to which about count of them come in an order. It returns false if there
// are no more than that.
func estimateCutoff(times []table.Timestamp, order direction, count int) (table.Timestamp, bool) {
	const samplesUpToCutoff = 8

	if len(times) <= count {
		return 0, false
	}
	var sample []table.Timestamp
	for i := 0; i < len(times); i += count / samplesUpToCutoff {
		sample = append(sample, times[i])
	}
	slices.SortFunc(sample, order.compare)
	return sample[samplesUpToCutoff], true
}

func (c *cursor) unsortedRows() table.Selection {
	var rows table.Selection
	for row, isUnsorted := range c.isUnsorted {
		if isUnsorted {
			rows = append(rows, row)
		}
	}
	return rows
}
