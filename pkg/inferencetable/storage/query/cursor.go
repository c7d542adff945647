/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package query

import (
	"cmp"
	"context"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// A cursor sorts a file's rows in batches that grow from minSortedRows to maxSortedRows, because a page of results
// usually needs only a few rows of a large file.
const (
	minSortedRows = 512
	maxSortedRows = 32 << 10
)

type timedRow struct {
	time table.Timestamp
	row  int
}

// cursor iterates over an open partition's matching rows in time order. It sorts them lazily, in batches.
type cursor struct {
	// rest is the part of a split partition that remains to be opened, or nil.
	rest      *Partition
	partition *Partition
	set       rowset.RowSet
	release   func()
	// isUnsorted marks, by row number, the matching rows that are not sorted yet. It is nil once none are left.
	isUnsorted []bool
	// sortRows is about how many rows the last call of sortNext took.
	sortRows int
	// unmerged holds the sorted rows that the merger has not queued yet. All unsorted rows come later in the query's
	// order.
	unmerged []timedRow
	// queued counts this partition's rows in the merger's queue. The partition is released once it has no rows left.
	queued int
	// isUnreadable is set if the partition turns out to be corrupt. Its queued rows stay queued, but read as nil.
	isUnreadable bool
}

// sortNext sorts the rows that come first in the query's order into c.unmerged, and marks the others as unsorted.
func (c *cursor) sortNext(ctx context.Context, order direction, rows rowset.Selection) error {
	c.isUnsorted = nil
	times, err := rowset.ScanTimes(ctx, c.set, rows)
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
	// Sort ascending and reverse if needed. That is fastest, because the rows are mostly ascending already.
	slices.SortFunc(c.unmerged, func(a, b timedRow) int { return cmp.Compare(a.time, b.time) })
	if order == newestFirst {
		slices.Reverse(c.unmerged)
	}
	return nil
}

// estimateCutoff estimates from a sample which time would be at position count if times were sorted in the given order.
// It returns false if len(times) <= count.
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

func (c *cursor) unsortedRows() rowset.Selection {
	var rows rowset.Selection
	for row, isUnsorted := range c.isUnsorted {
		if isUnsorted {
			rows = append(rows, row)
		}
	}
	return rows
}
