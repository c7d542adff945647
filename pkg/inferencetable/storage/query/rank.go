/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package query

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// maxRankedRows bounds the rows that a sorted query keeps from one scan. A longer result takes more scans.
const maxRankedRows = 16 << 10

// rankedRow is a matching row with its position in the sort order.
type rankedRow struct {
	table.Position
	// partition is an index into plan.partitions. Together with row, it orders rows whose sort values and keys are equal.
	partition, row int
	// numRows is the partition's row count when it was ranked.
	numRows int
}

// ranker finds the matching rows in the order of a [table.Sort]. It scans all partitions once for each batch of
// results. Each such pass reads only the columns of the filter, the sort and the key, and keeps the first rows after
// the point where the previous pass ended. No partition stays open.
type ranker struct {
	plan *plan
	sort table.Sort
	// ties is the order, by time, of the rows that have the same sort value.
	ties direction
	// passRows is how many rows the ranker keeps from one scan of all partitions.
	passRows int

	// after is the last row found so far, after which the next scan continues. It is nil at the start.
	after       *rankedRow
	isExhausted bool
}

// newRanker returns a ranker for the rows that follow after, which may be nil. limit is the row count, or 0 for all.
func newRanker(p *plan, sort table.Sort, ties direction, after *table.Position, limit int) *ranker {
	// Read the newest files first, because compaction is most likely to replace those after the snapshot.
	slices.SortStableFunc(p.partitions, func(a, b Partition) int { return newestFirst.compare(a.Times.Max, b.Times.Max) })
	r := &ranker{plan: p, sort: sort, ties: ties, passRows: maxRankedRows}
	if limit > 0 && limit < maxRankedRows {
		r.passRows = limit + 1
	}
	if after != nil {
		r.after = &rankedRow{Position: *after, partition: math.MaxInt}
	}
	return r
}

// peek returns up to count of the next rows in sort order, and refills the merger's queue if needed. While more rows
// may follow, it omits the last queued row. The caller can thus always look one row ahead, to see whether its batch
// ends between two rows with the same key.
func (r *ranker) peek(ctx context.Context, m *merger, count int) ([]reference, error) {
	if len(m.queue) <= 1 && !r.isExhausted {
		rows, err := r.nextPass(ctx)
		if err != nil {
			return nil, err
		}
		m.queue = append(m.queue, r.references(rows)...)
	}
	available := len(m.queue)
	if !r.isExhausted {
		available--
	}
	return m.queue[:min(count, available)], ctx.Err()
}

func (r *ranker) nextPass(ctx context.Context) ([]rankedRow, error) {
	indexes := make(map[*Partition]int, len(r.plan.partitions))
	for i := range r.plan.partitions {
		indexes[&r.plan.partitions[i]] = i
	}
	rank := func(ctx context.Context, partition *Partition) ([]rankedRow, error) {
		return r.rankPartition(ctx, partition, indexes[partition])
	}

	var first []rankedRow
	err := mapPartitions(ctx, r.plan, r.plan.partitions, rank, func(rows []rankedRow) { first = r.merge(first, rows) })
	if err != nil {
		return nil, err
	}
	r.isExhausted = len(first) < r.passRows
	if len(first) > 0 {
		r.after = new(first[len(first)-1])
	}
	return first, nil
}

func (r *ranker) rankPartition(ctx context.Context, partition *Partition, index int) ([]rankedRow, error) {
	set, release, err := partition.open(ctx)
	if err != nil {
		return nil, err
	}
	defer release()

	matching, err := r.plan.selectRows(ctx, partition, set, rowset.AllRows(set))
	if err != nil {
		return nil, err
	}
	var first []rankedRow
	for chunk := range slices.Chunk(matching, maxRankedRows) {
		rows, err := r.scanValues(ctx, set, chunk, index)
		if err != nil {
			return nil, err
		}
		rows = r.shortlist(rows)
		if err := scanCorrelationIDs(ctx, set, rows); err != nil {
			return nil, err
		}
		rows = slices.DeleteFunc(rows, func(row rankedRow) bool {
			return r.after != nil && r.compare(row, *r.after) <= 0
		})
		slices.SortFunc(rows, r.compare)
		first = r.merge(first, rows)
	}
	return first, nil
}

// scanValues returns the rows with their sort values and times. It does not read their correlation IDs.
func (r *ranker) scanValues(
	ctx context.Context, set rowset.RowSet, selection rowset.Selection, partition int,
) ([]rankedRow, error) {
	rows := make([]rankedRow, len(selection))
	for i, row := range selection {
		rows[i] = rankedRow{partition: partition, row: row, numRows: set.NumRows()}
	}
	for _, column := range r.sort.Columns() {
		err := rowset.ScanIndexed(ctx, set, column, selection, func(i int, value table.Value) {
			r.sort.Add(&rows[i].Position, value)
		})
		if err != nil {
			return nil, err
		}
	}
	err := rowset.ScanIndexed(ctx, set, table.TimeColumn, selection, func(i int, value table.Value) {
		rows[i].Key.Time = table.Timestamp(value.Int)
	})
	return rows, err
}

// shortlist drops the rows that, by sort value and time alone, cannot be among the next r.passRows results.
func (r *ranker) shortlist(rows []rankedRow) []rankedRow {
	// Collect the rows that sort strictly after r.after, where the previous scan ended. Rows that tie with r.after may
	// already have been returned, so they are kept, but do not count toward the limit r.passRows.
	var later []*rankedRow
	if r.after != nil {
		rows = slices.DeleteFunc(rows, func(row rankedRow) bool { return r.compareRoughly(&row, r.after) < 0 })
	}
	for i := range rows {
		if r.after == nil || r.compareRoughly(&rows[i], r.after) > 0 {
			later = append(later, &rows[i])
		}
	}
	if len(later) <= r.passRows {
		return rows
	}
	slices.SortFunc(later, r.compareRoughly)
	last := *later[r.passRows-1]
	return slices.DeleteFunc(rows, func(row rankedRow) bool { return r.compareRoughly(&row, &last) > 0 })
}

func scanCorrelationIDs(ctx context.Context, set rowset.RowSet, rows []rankedRow) error {
	selection := make(rowset.Selection, len(rows))
	for i, row := range rows {
		selection[i] = row.row
	}
	return rowset.ScanIndexed(ctx, set, table.CorrelationIDColumn, selection, func(i int, value table.Value) {
		rows[i].Key.CorrelationID = strings.Clone(value.Text)
	})
}

// compareRoughly orders two rows by sort value and then by time. It ignores their correlation IDs.
func (r *ranker) compareRoughly(a, b *rankedRow) int {
	return cmp.Or(r.sort.CompareValues(a.Position, b.Position), r.ties.compare(a.Key.Time, b.Key.Time))
}

func (r *ranker) compare(a, b rankedRow) int {
	return cmp.Or(
		r.compareRoughly(&a, &b),
		int(r.ties)*strings.Compare(a.Key.CorrelationID, b.Key.CorrelationID),
		cmp.Compare(a.partition, b.partition),
		cmp.Compare(a.row, b.row),
	)
}

// merge merges two sorted lists of rows, and returns at most the first r.passRows.
func (r *ranker) merge(a, b []rankedRow) []rankedRow {
	isUnchanged := len(b) == 0 || (len(a) == r.passRows && r.compare(a[len(a)-1], b[0]) < 0)
	if isUnchanged {
		return a
	}
	merged := make([]rankedRow, min(len(a)+len(b), r.passRows))
	for i := range merged {
		if len(a) == 0 || (len(b) > 0 && r.compare(b[0], a[0]) < 0) {
			a, b = b, a
		}
		merged[i] = a[0]
		a = a[1:]
	}
	return merged
}

func (r *ranker) references(rows []rankedRow) []reference {
	cursors := make(map[int]*cursor)
	refs := make([]reference, len(rows))
	for i, row := range rows {
		c := cursors[row.partition]
		if c == nil {
			partition := &r.plan.partitions[row.partition]
			c = &cursor{partition: partition, set: reopenedRows{partition, row.numRows}, release: func() {}}
			cursors[row.partition] = c
		}
		c.queued++
		refs[i] = reference{
			timedRow:      timedRow{time: row.Key.Time, row: row.row},
			cursor:        c,
			correlationID: row.Key.CorrelationID,
		}
	}
	return refs
}

// reopenedRows is a row set that opens its partition for each call, because a sorted result can span thousands of
// files. Rewrites only remove rows, so an unchanged row count proves that the row numbers are still valid.
type reopenedRows struct {
	partition *Partition
	numRows   int
}

func (r reopenedRows) NumRows() int {
	return r.numRows
}

func (r reopenedRows) Match(
	ctx context.Context, column *table.Column, rows rowset.Selection, predicate func(table.Value) bool,
) (rowset.Selection, error) {
	return rowset.MatchByScan(ctx, r, column, rows, predicate)
}

func (r reopenedRows) Scan(
	ctx context.Context, column *table.Column, rows rowset.Selection, visit func(int, table.Value),
) error {
	return r.use(ctx, func(set rowset.RowSet) error { return set.Scan(ctx, column, rows, visit) })
}

func (r reopenedRows) Read(
	ctx context.Context, rows rowset.Selection, projection table.Projection,
) (exchanges []*table.Exchange, err error) {
	err = r.use(ctx, func(set rowset.RowSet) error {
		exchanges, err = set.Read(ctx, rows, projection)
		return err
	})
	return exchanges, err
}

func (r reopenedRows) use(ctx context.Context, read func(rowset.RowSet) error) error {
	set, release, err := r.partition.open(ctx)
	if err != nil {
		return err
	}
	defer release()
	if set.NumRows() != r.numRows {
		return fmt.Errorf("rows were removed after sorting: %w", table.ErrConflict)
	}
	return read(set)
}
