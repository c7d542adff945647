/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package groupby

import (
	"context"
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

// count applies the group limit, and counts each group's rows. It follows [aggregateScan.splitByStep].
func (s *aggregateScan) count(ctx context.Context) error {
	clear(s.weights)
	if s.query.IsWeighted {
		if err := rowset.ReadNumbers(ctx, s.set, sampledRateColumn, s.rows, s.weights); err != nil {
			return err
		}
	}
	s.partial.trim()
	s.sortByGroup()
	times, weights := s.numbers, s.weights
	for n, group := range s.counted {
		var last int64
		var weight table.Sum
		for _, i := range s.rowsOf(n) {
			weights[i] = max(weights[i], 1)
			weight.Add(table.Sum{Total: weights[i]})
			last = max(last, times[i])
		}
		group.totals.Exchanges, group.totals.Weight = len(s.rowsOf(n)), weight.Total
		if len(s.steps) > 0 {
			group.totals.Last = table.Timestamp(last / second * second)
		}
	}
	return nil
}

// sortByGroup sets s.counted, s.ends and s.order with a counting sort.
func (s *aggregateScan) sortByGroup() {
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
			s.counted, s.ends = append(s.counted, group), append(s.ends, 0)
		}
		s.ends[group.index]++
	}
	var start int32
	for n, count := range s.ends {
		s.ends[n], start = start, start+count
	}
	order, ends := s.order, s.ends
	for i, group := range s.groups {
		order[ends[group.index]] = int32(i)
		ends[group.index]++
	}
}

// rowsOf returns the indexes of the rows of s.counted[n].
func (s *aggregateScan) rowsOf(n int) []int32 {
	if n == 0 {
		return s.order[:s.ends[0]]
	}
	return s.order[s.ends[n-1]:s.ends[n]]
}

// sum computes each group's nth sum.
func (s *aggregateScan) sum(ctx context.Context, n int, name string) error {
	if table.IsScore(name) {
		return rowset.ScanIndexed(ctx, s.set, table.ScoresColumn, s.rows, func(i int, entry table.Value) {
			if table.IsScoreNumber(entry, name) {
				s.groups[i].totals.Sums[n].Add(weigh(entry.Int, s.weights[i]))
			}
		})
	}
	if hasValues, err := s.readMeasure(ctx, name); err != nil || !hasValues {
		return err
	}
	numbers, weights := s.numbers, s.weights
	for g, group := range s.counted {
		var sum table.Sum
		for _, i := range s.rowsOf(g) {
			if numbers[i] != nullNumber {
				sum.Add(weigh(numbers[i], weights[i]))
			}
		}
		group.totals.Sums[n] = sum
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

// observe computes each group's nth histogram.
func (s *aggregateScan) observe(ctx context.Context, n int, name string) error {
	if hasValues, err := s.readMeasure(ctx, name); err != nil || !hasValues {
		return err
	}
	numbers, weights := s.numbers, s.weights
	for g, group := range s.counted {
		for _, i := range s.rowsOf(g) {
			if numbers[i] != nullNumber {
				s.histogram.Add(numbers[i], weights[i])
			}
		}
		group.totals.Histograms[n] = s.histogram.Take()
	}
	return nil
}

// readMeasure reads each row's value of a numeric column, or of missing_tokens, into s.numbers.
func (s *aggregateScan) readMeasure(ctx context.Context, name string) (hasValues bool, err error) {
	if name == table.MissingTokens {
		err = s.readMissingTokens(ctx)
	} else {
		err = s.readColumn(ctx, table.MustColumn(name))
	}
	return slices.ContainsFunc(s.numbers, func(number int64) bool { return number != nullNumber }), err
}

func (s *aggregateScan) readColumn(ctx context.Context, column *table.Column) error {
	fill(s.numbers, nullNumber)
	err := rowset.ReadNumbers(ctx, s.set, column, s.rows, s.numbers)
	if slices.Contains(table.TokenColumns, column) {
		// Note what missing_tokens needs, so that it does not read the column again.
		s.tokenColumns = append(s.tokenColumns, column)
		for i, count := range s.numbers {
			s.hasCounts[i] = s.hasCounts[i] || count > 0
		}
	}
	return err
}

func (s *aggregateScan) readMissingTokens(ctx context.Context) error {
	for _, column := range table.TokenColumns {
		if slices.Contains(s.tokenColumns, column) {
			continue
		}
		if err := s.readColumn(ctx, column); err != nil {
			return err
		}
	}
	fill(s.numbers, nullNumber)
	// finished selects the rows whose path matters, and positions holds their indexes in s.rows.
	var finished rowset.Selection
	var positions []int
	err := rowset.ScanRuns(ctx, s.set, table.InferenceStatusColumn, "", s.rows, func(run *rowset.Run) {
		for i := run.First; i < run.End; i++ {
			if !table.IsMissingTokens(run.Value.Text, s.hasCounts[i]) {
				continue
			}
			s.numbers[i] = 1
			if run.Value.Text == table.InferenceFinished {
				finished, positions = append(finished, s.rows[i]), append(positions, i)
			}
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
