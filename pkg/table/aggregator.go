/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"math/bits"
	"slices"
	"strings"
)

const maxSums, maxHistograms = 16, 4

// nullNumber stands for NULL among the results of [ReadNumbers], which are never negative.
const nullNumber = -1

var (
	sampledRateColumn  = MustColumn("sampled_rate")
	statusColumn       = MustColumn("status")
	modelColumn        = MustColumn("model")
	requestModelColumn = MustColumn("request_model")
	finishReasonColumn = MustColumn("finish_reason")
)

// Aggregator is a compiled [AggregateQuery], and aggregates the rows that its filter has selected. It reads one column
// at a time. It is safe for concurrent use.
type Aggregator struct {
	query AggregateQuery
	// steps is the result of AggregateQuery.Steps.
	steps []Timestamp
}

// Validate checks the limit and the names. The rest is left to [Filter.Validate] and [AggregateQuery.Steps]. The error
// matches [ErrInvalid].
func (q AggregateQuery) Validate() error {
	if q.Limit < 0 || q.Limit > MaxGroups {
		return Invalidf("invalid limit %d: must be at most %d groups", q.Limit, MaxGroups)
	}
	if len(q.GroupBy) > MaxGroupFields || len(q.Sums) > maxSums || len(q.Histograms) > maxHistograms {
		return Invalidf("too many names: use at most %d fields to group by, %d sums and %d histograms",
			MaxGroupFields, maxSums, maxHistograms)
	}
	for _, name := range q.GroupBy {
		if err := checkGroupField(name); err != nil {
			return err
		}
	}
	for _, name := range slices.Concat(q.GroupBy, q.Sums) {
		if err := checkScoreName(name); err != nil {
			return err
		}
	}
	for _, name := range slices.Concat(slices.DeleteFunc(slices.Clone(q.Sums), IsScore), q.Histograms) {
		if !slices.Contains(measureNames, name) {
			return Invalidf("cannot aggregate %.100q: use %s", name, suggestName(name, measureNames, measureNames))
		}
	}
	return nil
}

// NewAggregator validates a query, except for the conditions of its filter. The error matches [ErrInvalid].
func NewAggregator(query AggregateQuery) (*Aggregator, error) {
	if err := query.Validate(); err != nil {
		return nil, err
	}
	query.Limit = cmp.Or(query.Limit, DefaultGroups)
	steps, err := query.Steps()
	if err != nil {
		return nil, err
	}
	return &Aggregator{query: query, steps: steps}, nil
}

// checkGroupField refuses the names that would otherwise be taken for an attribute, and give one group without a value.
func checkGroupField(name string) error {
	column, isColumn := LookupColumn(name)
	switch {
	case name == "" || name != strings.TrimSpace(name) || strings.Contains(name, ","):
		return Invalidf("cannot group by %.100q: name one column or attribute, without spaces around it", name)
	case name == anyIDField:
		return Invalidf("cannot group by %q, which stands for several columns: name one, such as trace_id", name)
	case column == TimeColumn:
		return Invalidf("cannot group by %q: use a step, such as day or 5m", name)
	case isColumn && !isFilterable(column):
		return Invalidf("cannot group by the column %q: use a short one such as model, or %sNAME for an attribute",
			name, MetadataPrefix)
	}
	return nil
}

// measureNames are the names that can have a sum or a histogram.
var measureNames = func() []string {
	names := []string{MissingTokens}
	for _, column := range Columns {
		if column.Type == TypeInt || column.Type == TypeBool {
			names = append(names, column.Name)
		}
	}
	slices.Sort(names)
	return names
}()

// CacheKey is the same for two aggregators only if they give the same [Partial] for rows that are in both periods.
func (a *Aggregator) CacheKey() string {
	q := a.query
	var phase Timestamp
	if len(a.steps) > 0 && q.Step != Day && q.Step != Month {
		phase = a.steps[0] % (a.steps[1] - a.steps[0])
	}
	return fmt.Sprintf("%q %q %q %d %q %q %t %d",
		q.GroupBy, q.Step, q.TimeZone, phase, q.Sums, q.Histograms, q.IsWeighted, q.Limit)
}

// NewPartial returns the result for no rows.
func (a *Aggregator) NewPartial() *Partial {
	return newPartial(a.query.Limit, nil)
}

// EstimateBytes returns about the most memory that the result for a number of rows takes, if their values are short.
func (a *Aggregator) EstimateBytes(rows int) int {
	groups := len(a.steps) + 1
	if len(a.query.GroupBy) > 0 {
		groups += 2 * a.query.Limit
	}
	groups = min(groups, rows)
	buckets := min(groups*MaxBuckets, rows) * len(a.query.Histograms)
	return groups*(groupBytes+sumBytes*len(a.query.Sums)) + buckets*bucketBytes
}

// Aggregate returns the result for some rows that match the filter. Besides the groups, it takes a few MiB while it runs.
func (a *Aggregator) Aggregate(ctx context.Context, set RowSet, rows Selection) (*Partial, error) {
	// A scan takes about 40 bytes for each row, and a query has many at once.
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

// scan aggregates at least one row.
func (a *Aggregator) scan(ctx context.Context, set RowSet, rows Selection) (*Partial, error) {
	s := &aggregateScan{Aggregator: a, set: set, rows: rows, partial: a.NewPartial()}
	s.numbers = make([]int64, len(rows))
	s.groups = slices.Repeat([]*partialGroup{s.partial.lookup(groupKey{})}, len(rows))
	for _, name := range a.query.GroupBy {
		if err := s.splitByField(ctx, ParseField(name)); err != nil {
			return nil, fmt.Errorf("group by %s: %w", name, err)
		}
	}
	if err := s.splitByStep(ctx); err != nil {
		return nil, fmt.Errorf("group by time: %w", err)
	}
	if err := s.count(ctx); err != nil {
		return nil, fmt.Errorf("count exchanges: %w", err)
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

// aggregateScan is the progress of one call of scan. All rows begin in one group, which is split field by field.
type aggregateScan struct {
	*Aggregator
	set     RowSet
	rows    Selection
	partial *Partial
	// These have an element for each of the rows. numbers has the column that was read last. weights is nil if the query
	// has none.
	groups           []*partialGroup
	numbers, weights []int64
	// counted has each of the groups once.
	counted []*partialGroup
}

func (s *aggregateScan) splitByField(ctx context.Context, field Field) error {
	s.partial = newPartial(s.query.Limit, s.partial.cutoff)
	// Most rows are like the one before them.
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
	err := ScanIndexed(ctx, s.set, column, s.rows, func(i int, value Value) {
		// A score can have a label after its number, and a foreign file can have a key twice in one map.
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

func (s *aggregateScan) splitByStep(ctx context.Context) error {
	if len(s.steps) == 0 {
		return nil
	}
	if err := ReadNumbers(ctx, s.set, TimeColumn, s.rows, s.numbers); err != nil {
		return err
	}
	s.partial = newPartial(s.query.Limit, s.partial.cutoff)
	// The last split in each step saves most lookups, because a file has the rows of one team.
	type split struct{ parent, child *partialGroup }
	splits := make([]split, len(s.steps))
	step := 0
	for i, micros := range s.numbers {
		if t := Timestamp(micros); t < s.steps[step] || t >= s.steps[step+1] {
			// Only a file with a wrong name has a time outside the steps. It gets the nearest.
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
	return nil
}

// count settles the groups, and counts their rows.
func (s *aggregateScan) count(ctx context.Context) error {
	if s.query.IsWeighted {
		s.weights = make([]int64, len(s.rows))
		if err := ReadNumbers(ctx, s.set, sampledRateColumn, s.rows, s.weights); err != nil {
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
			group.totals = &Group{
				Sums:       make([]Sum, len(s.query.Sums)),
				Histograms: make([]Histogram, len(s.query.Histograms)),
			}
			s.counted = append(s.counted, group)
		}
		group.totals.AddExchange(s.weight(i))
	}
	return nil
}

func (s *aggregateScan) weight(i int) int64 {
	if s.weights == nil {
		return 1
	}
	return max(s.weights[i], 1)
}

// sum computes the nth sum of each group.
func (s *aggregateScan) sum(ctx context.Context, n int, name string) error {
	if IsScore(name) {
		return ScanIndexed(ctx, s.set, ScoresColumn, s.rows, func(i int, entry Value) {
			if IsScoreNumber(entry, name) {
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

// weigh returns the sum of a number that occurs weight times.
func weigh(number, weight int64) Sum {
	overflow, product := bits.Mul64(uint64(max(number, -number)), uint64(weight))
	if overflow > 0 || product > math.MaxInt64 {
		product = math.MaxInt64
	}
	if number < 0 {
		product = -product
	}
	return Sum{Total: int64(product), Count: weight}
}

// observe computes the nth histogram of each group. It links the rows of each group, so that it can build one histogram
// at a time.
func (s *aggregateScan) observe(ctx context.Context, n int, name string) error {
	const noRow = -1

	err := s.readMeasure(ctx, name)
	if err != nil || slices.Max(s.numbers) == nullNumber {
		return err
	}
	for _, group := range s.counted {
		group.lastRow = noRow
	}
	previousRows := make([]int32, len(s.rows))
	for i, group := range s.groups {
		previousRows[i], group.lastRow = group.lastRow, int32(i)
	}

	var builder HistogramBuilder
	for _, group := range s.counted {
		for i := group.lastRow; i != noRow; i = previousRows[i] {
			if s.numbers[i] != nullNumber {
				builder.Add(s.numbers[i], s.weight(int(i)))
			}
		}
		group.totals.Histograms[n] = builder.Take()
	}
	return nil
}

// readMeasure reads one of measureNames into s.numbers.
func (s *aggregateScan) readMeasure(ctx context.Context, name string) error {
	if name != MissingTokens {
		fillWithNull(s.numbers)
		return ReadNumbers(ctx, s.set, MustColumn(name), s.rows, s.numbers)
	}
	missing, err := s.selectMissingTokens(ctx)
	fillWithNull(s.numbers)
	for _, row := range missing {
		i, _ := slices.BinarySearch(s.rows, row)
		s.numbers[i] = 1
	}
	return err
}

func fillWithNull(numbers []int64) {
	for i := range numbers {
		numbers[i] = nullNumber
	}
}

// selectMissingTokens returns the rows that have [MissingTokens], in no particular order. It overwrites s.numbers.
func (s *aggregateScan) selectMissingTokens(ctx context.Context) ([]int, error) {
	rows := s.rows
	for _, column := range TokenColumns {
		clear(s.numbers)
		if err := ReadNumbers(ctx, s.set, column, rows, s.numbers); err != nil {
			return nil, err
		}
		var uncounted Selection
		for i, row := range rows {
			if s.numbers[i] == 0 {
				uncounted = append(uncounted, row)
			}
		}
		rows = uncounted
	}
	if len(rows) == 0 {
		return nil, nil
	}

	answered, err := s.set.Match(ctx, statusColumn, rows, func(v Value) bool { return v.Int/100 == 2 })
	if err != nil {
		return nil, err
	}
	byRequest, err := s.selectNotNull(ctx, answered, requestModelColumn)
	if err != nil {
		return nil, err
	}
	byResponse, err := s.selectNotNull(ctx, answered.Without(byRequest), modelColumn, finishReasonColumn)
	return slices.Concat(byRequest, byResponse), err
}

// selectNotNull narrows a selection to the rows that have a value in each of the columns.
func (s *aggregateScan) selectNotNull(ctx context.Context, rows Selection, columns ...*Column) (Selection, error) {
	for _, column := range columns {
		if len(rows) == 0 {
			break
		}
		var err error
		if rows, err = s.set.Match(ctx, column, rows, func(Value) bool { return true }); err != nil {
			return nil, err
		}
	}
	return rows, nil
}
