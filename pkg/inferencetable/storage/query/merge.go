/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package query

import (
	"cmp"
	"container/heap"
	"context"
	"math"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// direction is a query's time order: 1 for ascending, -1 for descending. Comparison results are multiplied by it.
type direction int

const (
	oldestFirst direction = 1
	newestFirst direction = -1
)

func (d direction) compare(a, b table.Timestamp) int {
	return int(d) * cmp.Compare(a, b)
}

// ends returns the bounds of a period in the order in which the query reaches them.
func (d direction) ends(times table.TimeRange) (first, last table.Timestamp) {
	if d == oldestFirst {
		return times.Min, times.Max
	}
	return times.Max, times.Min
}

// reference locates a matching row that has not been read yet. It is valid until merger.consume removes it.
type reference struct {
	timedRow
	cursor *cursor
	// correlationID breaks ties. It is loaded only if another row has the same time, or if the query sorts by a column.
	correlationID string
}

func (r reference) hasSameKey(other reference) bool {
	return r.time == other.time && r.correlationID == other.correlationID
}

// merger is a queue of references to the matching rows of a plan, in the order of their keys. It must be closed.
type merger struct {
	plan      *plan
	direction direction
	// after is the key (time and correlation ID) after which the queue starts. It is nil to start at the first row.
	after *table.Key

	// unopened lists the partitions that are not open yet, in the order in which the query reaches them.
	unopened []Partition
	// openCount is how many partitions are opened next. It grows, so that a short query opens few.
	openCount int
	cursors   cursorHeap
	queue     []reference
}

func newMerger(p *plan, order direction, after *table.Key) *merger {
	m := &merger{plan: p, direction: order, after: after, openCount: 2, cursors: cursorHeap{direction: order}}
	for _, partition := range p.partitions {
		if _, last := order.ends(partition.Times); after == nil || order.compare(after.Time, last) <= 0 {
			m.unopened = append(m.unopened, partition)
		}
	}
	m.sortUnopened()
	return m
}

func (m *merger) sortUnopened() {
	slices.SortStableFunc(m.unopened, func(a, b Partition) int {
		firstA, _ := m.direction.ends(a.Times)
		firstB, _ := m.direction.ends(b.Times)
		return m.direction.compare(firstA, firstB)
	})
}

// peek returns references to the next matching rows, at most count. An empty result means that no rows are left. It
// opens more partitions only if the queue is empty, so that a search can show its first results early.
func (m *merger) peek(ctx context.Context, count int) ([]reference, error) {
	for len(m.queue) == 0 && m.mustOpen() {
		if err := m.openNext(ctx); err != nil {
			return nil, err
		}
	}

	sorted := len(m.queue)
	for m.cursors.Len() > 0 && !m.mustOpen() {
		// Rows with the same time enter the queue together, so that they can be sorted by correlation ID.
		if len(m.queue) >= count && m.queue[len(m.queue)-1].time != m.cursors.nextTime() {
			break
		}
		if err := m.enqueueNext(ctx); err != nil {
			return nil, err
		}
	}
	if err := m.sortTies(ctx, m.queue[sorted:]); err != nil {
		return nil, err
	}
	return m.queue[:min(count, len(m.queue))], ctx.Err()
}

// enqueueNext moves the next row of the open partitions to the queue.
func (m *merger) enqueueNext(ctx context.Context) error {
	c := m.cursors.items[0]
	m.queue = append(m.queue, reference{timedRow: c.unmerged[0], cursor: c})
	c.queued++
	c.unmerged = c.unmerged[1:]

	var err error
	if len(c.unmerged) == 0 && c.isUnsorted != nil && !c.isUnreadable {
		err = c.sortNext(ctx, m.direction, c.unsortedRows())
		_, c.isUnreadable = table.AsUnreadable(err)
	}
	if len(c.unmerged) == 0 {
		heap.Pop(&m.cursors)
	} else {
		heap.Fix(&m.cursors, 0)
	}
	return m.plan.handleFailure(c.partition, err)
}

func (m *merger) consume(count int) {
	for _, ref := range m.queue[:count] {
		ref.cursor.queued--
		if ref.cursor.queued == 0 && len(ref.cursor.unmerged) == 0 {
			ref.cursor.release()
		}
	}
	clear(m.queue[:count])
	m.queue = m.queue[count:]
}

func (m *merger) close() {
	m.consume(len(m.queue))
	for _, c := range m.cursors.items {
		c.release()
	}
}

// mustOpen reports whether the next row can be in a partition that is not open yet.
func (m *merger) mustOpen() bool {
	if len(m.unopened) == 0 {
		return false
	}
	first, _ := m.direction.ends(m.unopened[0].Times)
	return m.cursors.Len() == 0 || m.direction.compare(first, m.cursors.nextTime()) <= 0
}

func (m *merger) openNext(ctx context.Context) error {
	// Prefetch in proportion to the partitions opened so far, because a long query probably needs many more.
	const prefetchFactor = 8
	opened := m.plan.opened
	upcoming := m.unopened[:min(*opened*prefetchFactor, len(m.unopened))]
	if err := m.plan.prefetcher.advance(upcoming); err != nil {
		return err
	}
	partitions := m.unopened[:min(m.openCount, len(m.unopened))]
	m.unopened = m.unopened[len(partitions):]
	*opened += len(partitions)
	m.openCount = min(2*m.openCount, m.plan.parallelism())

	numUnopened := len(m.unopened)
	err := mapPartitions(ctx, m.plan, partitions, m.openCursor, func(c *cursor) {
		if c.rest != nil {
			m.unopened = append(m.unopened, *c.rest)
		}
		if len(c.unmerged) == 0 {
			c.release()
			return
		}
		heap.Push(&m.cursors, c)
	})
	if len(m.unopened) > numUnopened {
		m.sortUnopened()
	}
	return err
}

// splitFirstDays divides a partition of many days into the days that the query reaches first, and the rest. A search
// for a common word fills its page from one day, and should not read the texts of a whole month. Each further split
// takes four times as many days. rest is nil if the partition stays whole.
func (m *merger) splitFirstDays(partition *Partition) (first, rest *Partition) {
	times := partition.Times.Intersect(m.plan.matcher.TimeRange())
	length := max(4*partition.splitLength, day)
	isUnbounded := times.Min == math.MinInt64 || times.Max == math.MaxInt64
	if isUnbounded || times.Max-times.Min < length {
		return partition, nil
	}
	first, rest = new(*partition), new(*partition)
	first.Times, rest.Times = times, times
	first.splitLength, rest.splitLength = length, length
	if m.direction == oldestFirst {
		first.Times.Max, rest.Times.Min = times.Min+length-1, times.Min+length
	} else {
		first.Times.Min, rest.Times.Max = times.Max-length+1, times.Max-length
	}
	return first, rest
}

func (m *merger) openCursor(ctx context.Context, partition *Partition) (*cursor, error) {
	set, release, err := m.plan.open(ctx, partition)
	if err != nil {
		return nil, err
	}
	c := &cursor{partition: partition, set: set, release: release}
	if set.NumRows() > 0 && m.plan.matcher.Filter().ReadsTexts() {
		c.partition, c.rest = m.splitFirstDays(partition)
	}
	rows, err := m.matchingRows(ctx, c.partition, set)
	if err == nil {
		err = c.sortNext(ctx, m.direction, rows)
	}
	if err != nil {
		release()
		return nil, err
	}
	return c, nil
}

func (m *merger) matchingRows(ctx context.Context, partition *Partition, set rowset.RowSet) (rowset.Selection, error) {
	rows := rowset.AllRows(set)
	var err error
	if partition.splitLength > 0 {
		rows, err = set.Match(ctx, table.TimeColumn, rows, func(value table.Value) bool {
			return partition.Times.Min <= table.Timestamp(value.Int) && table.Timestamp(value.Int) <= partition.Times.Max
		})
		if err != nil {
			return nil, err
		}
	}
	if m.after != nil {
		isAfter := func(order int) bool { return int(m.direction)*order > 0 }
		rows, err = selectByKey(ctx, partition, set, rows, *m.after, isAfter)
		if err != nil {
			return nil, err
		}
	}
	return m.plan.selectRows(ctx, partition, set, rows)
}

// sortTies orders the references that have the same time by their correlation IDs.
func (m *merger) sortTies(ctx context.Context, refs []reference) error {
	var tied []reference
	var positions []int
	for i, ref := range refs {
		tiesPrevious := i > 0 && refs[i-1].time == ref.time
		tiesNext := i+1 < len(refs) && refs[i+1].time == ref.time
		if tiesPrevious || tiesNext {
			tied = append(tied, ref)
			positions = append(positions, i)
		}
	}
	if len(tied) == 0 {
		return nil
	}

	err := m.scan(ctx, tied, table.CorrelationIDColumn, func(i int, value table.Value) {
		refs[positions[i]].correlationID = strings.Clone(value.Text)
	})
	slices.SortFunc(refs, func(a, b reference) int {
		return int(m.direction) * cmp.Or(cmp.Compare(a.time, b.time), strings.Compare(a.correlationID, b.correlationID))
	})
	return err
}

// scan calls visit with the index of each reference whose row has a value in the column. Calls for different
// references can be concurrent.
func (m *merger) scan(ctx context.Context, refs []reference, column *table.Column, visit func(int, table.Value)) error {
	return m.forEachGroup(ctx, refs, maxParallelScans, func(ctx context.Context, group *referenceGroup) error {
		return rowset.ScanIndexed(ctx, group.cursor.set, column, group.rows, func(i int, value table.Value) {
			visit(group.indexes[i], value)
		})
	})
}

// referenceGroup holds those rows of a batch that are in one partition.
type referenceGroup struct {
	cursor *cursor
	rows   rowset.Selection
	// indexes holds each row's position in the list of references.
	indexes []int
}

// forEachGroup runs a task for each readable partition that the references point to, in parallel, and starts them in
// the order of the references.
func (m *merger) forEachGroup(
	ctx context.Context, refs []reference, limit int, task func(context.Context, *referenceGroup) error,
) error {
	var groups []*referenceGroup
	byCursor := make(map[*cursor]*referenceGroup)
	for i, ref := range refs {
		if ref.cursor.isUnreadable {
			continue
		}
		group := byCursor[ref.cursor]
		if group == nil {
			group = &referenceGroup{cursor: ref.cursor}
			byCursor[ref.cursor] = group
			groups = append(groups, group)
		}
		group.indexes = append(group.indexes, i)
	}

	return inParallel(ctx, len(groups), limit, func(ctx context.Context, i int) error {
		group := groups[i]
		slices.SortFunc(group.indexes, func(a, b int) int { return cmp.Compare(refs[a].row, refs[b].row) })
		for _, index := range group.indexes {
			group.rows = append(group.rows, refs[index].row)
		}
		err := task(ctx, group)
		_, group.cursor.isUnreadable = table.AsUnreadable(err)
		return m.plan.handleFailure(group.cursor.partition, err)
	})
}

// cursorHeap implements [heap.Interface] for the open partitions with rows left, by the time of their next row.
type cursorHeap struct {
	direction direction
	items     []*cursor
}

func (h *cursorHeap) nextTime() table.Timestamp {
	return h.items[0].unmerged[0].time
}

func (h *cursorHeap) Len() int {
	return len(h.items)
}

func (h *cursorHeap) Less(i, j int) bool {
	return h.direction.compare(h.items[i].unmerged[0].time, h.items[j].unmerged[0].time) < 0
}

func (h *cursorHeap) Swap(i, j int) {
	h.items[i], h.items[j] = h.items[j], h.items[i]
}

func (h *cursorHeap) Push(item any) {
	h.items = append(h.items, item.(*cursor))
}

func (h *cursorHeap) Pop() any {
	last := len(h.items) - 1
	item := h.items[last]
	h.items = slices.Delete(h.items, last, last+1)
	return item
}
