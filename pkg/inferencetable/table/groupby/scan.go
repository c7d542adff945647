/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package groupby

import (
	"context"
	"fmt"
	"math/bits"
	"slices"
	"sync"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// aggregateScan is the progress of one call of scan. All rows begin in one group, which is split field by field.
type aggregateScan struct {
	*Aggregator
	*buffers
	set     rowset.RowSet
	rows    rowset.Selection
	partial *Partial
	// suffix holds the values of the latest fields that are the same in all rows. The next split adds them to the keys.
	suffix []byte
	// counted lists the distinct groups, by partialGroup.index. ends says where the rows of each end in order.
	counted []*partialGroup
	ends    []int32
	// tokenColumns lists the columns that hasCounts covers.
	tokenColumns []*table.Column
}

// buffers is the memory of a scan that grows with its rows. Scans reuse it, because fresh memory is slow.
type buffers struct {
	// These hold each row's group, its value in the column that was read last, and its sampling weight.
	groups           []*partialGroup
	numbers, weights []int64
	// hasCounts is true for a row with a token count above 0.
	hasCounts []bool
	// order has the indexes of the rows, sorted by group.
	order []int32
	// subgroups is a cache, which saves building and looking up a key for each row. Its length is a power of two.
	subgroups []subgroup

	histogram table.HistogramBuilder
}

// subgroup says where the rows of parent go that have the value or the time step with a code.
type subgroup struct {
	parent, child *partialGroup
	code          int
}

// bufferPools has a pool for each power of two, so that small files do not take the buffers that large ones need.
var bufferPools [maxScanBits + 1]sync.Pool

func newBuffers(rows int) *buffers {
	const maxSubgroups = 1 << 13
	class := bits.Len(uint(rows - 1))
	b, _ := bufferPools[class].Get().(*buffers)
	if size := 1 << class; b == nil {
		b = &buffers{
			groups: make([]*partialGroup, size), numbers: make([]int64, size), weights: make([]int64, size),
			hasCounts: make([]bool, size), order: make([]int32, size), subgroups: make([]subgroup, min(size, maxSubgroups)),
		}
	}
	b.groups, b.numbers, b.weights, b.hasCounts = b.groups[:rows], b.numbers[:rows], b.weights[:rows], b.hasCounts[:rows]
	return b
}

func (b *buffers) release() {
	clear(b.groups)
	clear(b.subgroups)
	clear(b.hasCounts)
	bufferPools[bits.Len(uint(len(b.order)-1))].Put(b)
}

func fill[T any](buffer []T, value T) {
	for i := range buffer {
		buffer[i] = value
	}
}

func (a *Aggregator) scan(ctx context.Context, set rowset.RowSet, rows rowset.Selection) (*Partial, error) {
	s := &aggregateScan{Aggregator: a, buffers: newBuffers(len(rows)), set: set, rows: rows, partial: a.NewPartial()}
	defer s.release()
	fill(s.groups, s.partial.lookup(groupKey{}))
	for _, name := range a.query.GroupBy {
		if err := s.splitByField(ctx, table.ParseField(name)); err != nil {
			return nil, fmt.Errorf("group by %s: %w", name, err)
		}
	}
	if err := s.splitByStep(ctx); err != nil {
		return nil, fmt.Errorf("group by time: %w", err)
	}
	if err := s.count(ctx); err != nil {
		return nil, fmt.Errorf("count requests: %w", err)
	}
	for n, name := range a.query.Sums {
		if err := s.sum(ctx, n, name); err != nil {
			return nil, fmt.Errorf("sum up %s: %w", name, err)
		}
	}
	for n, name := range a.query.Histograms {
		if err := s.observe(ctx, n, name); err != nil {
			return nil, fmt.Errorf("count %s in buckets: %w", name, err)
		}
	}
	return s.partial, nil
}

// beginSplit starts the next level of groups.
func (s *aggregateScan) beginSplit() {
	s.partial = newPartial(s.query.Limit, s.partial.cutoff)
	clear(s.subgroups)
}

// split moves the rows from first to end into subgroups. It calls find unless it remembers the result for the code.
func (s *aggregateScan) split(first, end, code int, find func(parent *partialGroup) *partialGroup) {
	const prime = 97
	var parent, child *partialGroup
	groups := s.groups[first:end]
	for i, group := range groups {
		if group != parent {
			cached := &s.subgroups[(group.index*prime+code)&(len(s.subgroups)-1)]
			if cached.parent != group || cached.code != code {
				*cached = subgroup{parent: group, child: find(group), code: code}
			}
			parent, child = group, cached.child
		}
		groups[i] = child
	}
}

func (s *aggregateScan) splitByField(ctx context.Context, field table.Field) error {
	column := field.Columns[0]
	// text returns the value of the rows that are being split.
	var run *rowset.Run
	text := func() string {
		if run == nil {
			return ""
		}
		return column.Format(run.Value)
	}
	var values []byte
	find := func(parent *partialGroup) *partialGroup {
		if parent.isOther {
			return parent
		}
		values = appendValue(append(append(values[:0], parent.values...), s.suffix...), text())
		return s.partial.lookup(groupKey{values: string(values)})
	}
	next := 0
	advance := func(end, code int) {
		switch {
		case end == next:
		case end-next == len(s.rows):
			s.suffix = appendValue(s.suffix, text())
		default:
			if next == 0 {
				s.beginSplit()
			}
			if s.split(next, end, code, find); end == len(s.rows) {
				s.suffix = s.suffix[:0]
			}
		}
		next = end
	}

	// NULL and the values without a code get negative ones. Consecutive rows often repeat a value, and then share its code.
	const nullCode = -1
	lastCode, lastText, lastInt := nullCode, []byte(nil), int64(0)
	err := rowset.ScanRuns(ctx, s.set, column, field.MetadataKey, s.rows, func(visited *rowset.Run) {
		advance(visited.First, nullCode)
		run = visited
		code := run.Code
		if code == rowset.NoCode {
			if lastCode == nullCode || run.Value.Int != lastInt || run.Value.Text != string(lastText) {
				lastCode, lastText, lastInt = lastCode-1, append(lastText[:0], run.Value.Text...), run.Value.Int
			}
			code = lastCode
		}
		advance(run.End, code)
		run = nil
	})
	advance(len(s.rows), nullCode)
	return err
}

// splitByStep completes the keys of the groups. For a query with steps, it leaves each row's time in s.numbers.
func (s *aggregateScan) splitByStep(ctx context.Context) error {
	var start table.Timestamp
	find := func(parent *partialGroup) *partialGroup {
		if parent.isOther {
			return s.partial.other(start)
		}
		return s.partial.lookup(groupKey{parent.values + string(s.suffix), start})
	}
	if len(s.steps) == 0 {
		if len(s.suffix) > 0 {
			s.beginSplit()
			s.split(0, len(s.rows), 0, find)
		}
		return nil
	}

	times := s.numbers
	clear(times)
	if err := rowset.ReadNumbers(ctx, s.set, table.TimeColumn, s.rows, times); err != nil {
		return err
	}
	s.beginSplit()
	for first, end := 0, 0; first < len(times); first = end {
		// Find the step that contains the time, or else the nearest step. A row can be outside all steps only if its file's
		// name states the wrong time range.
		step, _ := slices.BinarySearch(s.steps[1:len(s.steps)-1], table.Timestamp(times[first])+1)
		start = s.steps[step]
		for end++; end < len(times) && times[end] >= int64(start) && times[end] < int64(s.steps[step+1]); {
			end++
		}
		s.split(first, end, step, find)
	}
	return nil
}
