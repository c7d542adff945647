/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package groupby evaluates a [table.AggregateQuery]. An [Aggregator] reduces the rows of each [rowset.RowSet] to a
// [Partial], and partials merge exactly.
package groupby

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"math/bits"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// nullNumber stands for NULL among the results of [rowset.ReadNumbers], which are never negative.
const nullNumber = -1

// second is one second in microseconds, the unit of [table.Timestamp].
const second = 1_000_000

var sampledRateColumn = table.MustColumn("sampled_rate")

// Aggregator is a compiled [table.AggregateQuery], and aggregates the rows that its filter has selected. It reads one
// column at a time. It is safe for concurrent use.
type Aggregator struct {
	query table.AggregateQuery
	// steps holds the start of each time step, followed by the end of the last step.
	steps []table.Timestamp
}

// NewAggregator validates a query, except for the conditions of its filter. The error matches [table.ErrInvalid].
func NewAggregator(query table.AggregateQuery) (*Aggregator, error) {
	if err := query.Validate(); err != nil {
		return nil, err
	}
	query.Limit = cmp.Or(query.Limit, table.DefaultGroups)
	steps, err := query.Steps()
	if err != nil {
		return nil, err
	}
	return &Aggregator{query: query, steps: steps}, nil
}

// CacheKey identifies the query's grouping and sums, without its filter, as a key for caching partial results.
func (a *Aggregator) CacheKey() string {
	q := a.query
	var phase table.Timestamp
	if len(a.steps) > 0 && q.Step != table.Day && q.Step != table.Month {
		phase = a.steps[0] % (a.steps[1] - a.steps[0])
	}
	return fmt.Sprintf("%q %q %q %d %q %q %t %d",
		q.GroupBy, q.Step, q.TimeZone, phase, q.Sums, q.Histograms, q.IsWeighted, q.Limit)
}

// NewPartial returns the result for no rows.
func (a *Aggregator) NewPartial() *Partial {
	return newPartial(a.query.Limit, nil)
}

// EstimateBytes estimates the peak memory of aggregating this many rows, assuming short group values.
func (a *Aggregator) EstimateBytes(rows int) int {
	groups := len(a.steps) + 1
	if len(a.query.GroupBy) > 0 {
		groups += 2 * a.query.Limit
	}
	groups = min(groups, rows)
	buckets := min(groups*table.MaxBuckets, rows) * len(a.query.Histograms)
	return groups*(groupBytes+sumBytes*len(a.query.Sums)) + buckets*bucketBytes
}

// Aggregate returns the result for some rows that match the filter. Besides the groups, it takes a few MiB while it runs.
func (a *Aggregator) Aggregate(ctx context.Context, set rowset.RowSet, rows rowset.Selection) (*Partial, error) {
	// Scan in batches to bound memory. A scan takes about 40 bytes per row, and a query runs many scans at once.
	const maxScanRows = 1 << 16

	total := a.NewPartial()
	for first := 0; first < len(rows); first += maxScanRows {
		partial, err := a.scan(ctx, set, rows[first:min(first+maxScanRows, len(rows))])
		switch {
		case err != nil:
			return nil, err
		case first == 0:
			total = partial
		default:
			total.Merge(partial)
		}
	}
	return total, nil
}

func (a *Aggregator) scan(ctx context.Context, set rowset.RowSet, rows rowset.Selection) (*Partial, error) {
	s := &aggregateScan{Aggregator: a, set: set, rows: rows, partial: a.NewPartial()}
	s.groups = slices.Repeat([]*partialGroup{s.partial.lookup(groupKey{})}, len(rows))
	for _, name := range a.query.GroupBy {
		if err := s.splitByField(ctx, table.ParseField(name)); err != nil {
			return nil, fmt.Errorf("group by %s: %w", name, err)
		}
	}
	times, err := s.splitByStep(ctx)
	if err != nil {
		return nil, fmt.Errorf("group by time: %w", err)
	}
	if err := s.count(ctx, times); err != nil {
		return nil, fmt.Errorf("count requests: %w", err)
	}
	// Reuse the slice of times as the buffer for the values of sums and histograms.
	s.numbers = slices.Grow(times[:0], len(rows))[:len(rows)]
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

// aggregateScan is the progress of one call of scan. All rows begin in one group, which is split field by field.
type aggregateScan struct {
	*Aggregator
	set     rowset.RowSet
	rows    rowset.Selection
	partial *Partial
	// These slices hold each row's group, its value in the column being summed, and its sampling weight. weights is nil
	// for an unweighted query.
	groups           []*partialGroup
	numbers, weights []int64
	// counted lists the distinct groups, by partialGroup.index.
	counted []*partialGroup
}

func (s *aggregateScan) splitByField(ctx context.Context, field table.Field) error {
	s.partial = newPartial(s.query.Limit, s.partial.cutoff)
	// Consecutive rows usually fall into the same group, so remember the last lookup.
	var parent, child *partialGroup
	var lastValue, values []byte
	next := 0
	assignNext := func(value string) {
		if s.groups[next] != parent || value != string(lastValue) {
			parent, child = s.groups[next], s.groups[next]
			lastValue = append(lastValue[:0], value...)
			if !parent.isOther {
				values = appendValue(append(values[:0], parent.values...), value)
				child = s.partial.lookup(groupKey{values: string(values)})
			}
		}
		s.groups[next] = child
		next++
	}

	column := field.Columns[0]
	err := rowset.ScanIndexed(ctx, s.set, column, s.rows, func(i int, value table.Value) {
		// Use only a row's first entry for the key. A score's label, or a file from another writer, can repeat the key.
		if value.Key != field.MetadataKey || i < next {
			return
		}
		for next < i {
			assignNext("")
		}
		assignNext(column.Format(value))
	})
	for next < len(s.rows) {
		assignNext("")
	}
	return err
}

// splitByStep subdivides the groups by time step. It returns each row's time, or nil for a query without steps.
func (s *aggregateScan) splitByStep(ctx context.Context) ([]int64, error) {
	if len(s.steps) == 0 {
		return nil, nil
	}
	times := make([]int64, len(s.rows))
	if err := rowset.ReadNumbers(ctx, s.set, table.TimeColumn, s.rows, times); err != nil {
		return nil, err
	}
	s.partial = newPartial(s.query.Limit, s.partial.cutoff)
	// Cache the last group of each time step. A file holds one team's rows, so this saves most lookups.
	type split struct{ parent, child *partialGroup }
	splits := make([]split, len(s.steps))
	step := 0
	for i, micros := range times {
		if t := table.Timestamp(micros); t < s.steps[step] || t >= s.steps[step+1] {
			// Find the step that contains t, or else the nearest step. A row can be outside all steps only if its file's name
			// states the wrong time range.
			step, _ = slices.BinarySearch(s.steps[1:len(s.steps)-1], t+1)
		}
		switch parent := s.groups[i]; {
		case parent == splits[step].parent:
		case parent.isOther:
			splits[step] = split{parent, s.partial.other(s.steps[step])}
		default:
			splits[step] = split{parent, s.partial.lookup(groupKey{parent.values, s.steps[step]})}
		}
		s.groups[i] = splits[step].child
	}
	return times, nil
}

// count applies the group limit, and counts each group's rows. times holds each row's time, or is nil without steps.
func (s *aggregateScan) count(ctx context.Context, times []int64) error {
	if s.query.IsWeighted {
		s.weights = make([]int64, len(s.rows))
		if err := rowset.ReadNumbers(ctx, s.set, sampledRateColumn, s.rows, s.weights); err != nil {
			return err
		}
	}
	s.partial.trim()
	for i, group := range s.groups {
		if group.isOther {
			group = s.partial.other(group.start)
			s.groups[i] = group
		}
		if group.totals == nil {
			group.totals = &table.Group{
				Sums:       make([]table.Sum, len(s.query.Sums)),
				Histograms: make([]table.Histogram, len(s.query.Histograms)),
			}
			group.index = len(s.counted)
			s.counted = append(s.counted, group)
		}
		group.totals.AddExchange(s.weight(i))
		if times != nil {
			group.totals.Last = max(group.totals.Last, table.Timestamp(times[i]/second*second))
		}
	}
	return nil
}

func (s *aggregateScan) weight(i int) int64 {
	if s.weights == nil {
		return 1
	}
	return max(s.weights[i], 1)
}

func (s *aggregateScan) sum(ctx context.Context, n int, name string) error {
	if table.IsScore(name) {
		return rowset.ScanIndexed(ctx, s.set, table.ScoresColumn, s.rows, func(i int, entry table.Value) {
			if table.IsScoreNumber(entry, name) {
				s.groups[i].totals.Sums[n].Add(weigh(entry.Int, s.weight(i)))
			}
		})
	}
	if err := s.readMeasure(ctx, name); err != nil {
		return err
	}
	for i, number := range s.numbers {
		if number != nullNumber {
			s.groups[i].totals.Sums[n].Add(weigh(number, s.weight(i)))
		}
	}
	return nil
}

// weigh returns number times weight as a Sum, saturating on overflow.
func weigh(number, weight int64) table.Sum {
	overflow, product := bits.Mul64(uint64(max(number, -number)), uint64(weight))
	if overflow > 0 || product > math.MaxInt64 {
		product = math.MaxInt64
	}
	if number < 0 {
		product = -product
	}
	return table.Sum{Total: int64(product), Count: weight}
}

// observe computes each group's nth histogram, from the column name. It first chains each group's rows into a linked
// list, so that one HistogramBuilder can serve all groups in turn.
func (s *aggregateScan) observe(ctx context.Context, n int, name string) error {
	const noRow = -1

	err := s.readMeasure(ctx, name)
	if err != nil || slices.Max(s.numbers) == nullNumber {
		return err
	}
	lastRows := slices.Repeat([]int32{noRow}, len(s.counted))
	previousRows := make([]int32, len(s.rows))
	for i, group := range s.groups {
		previousRows[i] = lastRows[group.index]
		lastRows[group.index] = int32(i)
	}

	var builder table.HistogramBuilder
	for _, group := range s.counted {
		for i := lastRows[group.index]; i != noRow; i = previousRows[i] {
			if s.numbers[i] != nullNumber {
				builder.Add(s.numbers[i], s.weight(int(i)))
			}
		}
		group.totals.Histograms[n] = builder.Take()
	}
	return nil
}

// readMeasure reads each row's value of a numeric column, or of missing_tokens, into s.numbers.
func (s *aggregateScan) readMeasure(ctx context.Context, name string) error {
	if name != table.MissingTokens {
		fillWithNull(s.numbers)
		return rowset.ReadNumbers(ctx, s.set, table.MustColumn(name), s.rows, s.numbers)
	}
	return s.readMissingTokens(ctx)
}

func fillWithNull(numbers []int64) {
	for i := range numbers {
		numbers[i] = nullNumber
	}
}

func (s *aggregateScan) readMissingTokens(ctx context.Context) error {
	hasCounts := make([]bool, len(s.rows))
	for _, column := range table.TokenColumns {
		clear(s.numbers)
		if err := rowset.ReadNumbers(ctx, s.set, column, s.rows, s.numbers); err != nil {
			return err
		}
		for i, count := range s.numbers {
			hasCounts[i] = hasCounts[i] || count > 0
		}
	}
	fillWithNull(s.numbers)
	// finished selects the rows whose path matters, and positions holds their indexes in s.rows.
	var finished rowset.Selection
	var positions []int
	err := rowset.ScanIndexed(ctx, s.set, table.InferenceStatusColumn, s.rows, func(i int, status table.Value) {
		if !table.IsMissingTokens(status.Text, hasCounts[i]) {
			return
		}
		s.numbers[i] = 1
		if status.Text == table.InferenceFinished {
			finished, positions = append(finished, s.rows[i]), append(positions, i)
		}
	})
	if err != nil {
		return err
	}
	return rowset.ScanIndexed(ctx, s.set, table.MustColumn("path"), finished, func(i int, path table.Value) {
		if table.AudioPath.MatchString(path.Text) {
			s.numbers[positions[i]] = 0
		}
	})
}
