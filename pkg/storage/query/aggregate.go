/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package query

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// maxValuesBytes bounds the distinct values that one query collects.
const maxValuesBytes = 4 << 20

// partial is the result of an aggregation for some partitions.
type partial[T any] interface {
	// merge adds the result for other partitions. It must not modify its argument, which can be cached.
	merge(other T)
	// sizeBytes estimates its memory.
	sizeBytes() int
}

// aggregation describes a query whose result can be computed for each partition on its own.
type aggregation[T partial[T]] struct {
	// name must include every parameter of compute, because it is part of the cache key.
	name    string
	compute func(ctx context.Context, set table.RowSet, matching table.Selection) (T, error)
	empty   func() T
}

// run merges the results of all partitions, and returns those that it had to skip.
func (a aggregation[T]) run(
	ctx context.Context, e *Engine, filter table.Filter,
) (total T, unreadable []*table.UnreadableError, err error) {
	err = retryReplaced(func() error {
		total = a.empty()
		unreadable, err = a.mergeSnapshot(ctx, e, filter, total)
		return err
	})
	return total, unreadable, err
}

func (a aggregation[T]) mergeSnapshot(
	ctx context.Context, e *Engine, filter table.Filter, total T,
) ([]*table.UnreadableError, error) {
	purged := e.cache.nextPurge()
	p, err := e.newPlan(ctx, filter, new(unreadableFiles))
	if err != nil {
		return nil, err
	}
	defer p.close()

	filterKeys := map[*table.Matcher]string{
		p.matcher:        filterKey(p.matcher),
		p.untimedMatcher: filterKey(p.untimedMatcher),
	}
	computeCached := func(ctx context.Context, partition *Partition) (T, error) {
		matcher := p.matcherFor(partition)
		key := cacheKey{partition: partition.CacheKey, aggregation: a.name, filter: filterKeys[matcher]}
		if cached, exists := e.cache.get(key); exists {
			return cached.(T), nil
		}
		result, err := a.computePartition(ctx, partition, matcher)
		if err == nil && partition.CacheKey != "" {
			e.cache.add(purged, key, result, result.sizeBytes())
		}
		return result, err
	}
	err = mapPartitions(ctx, p, p.partitions, computeCached, total.merge)
	return p.unreadable.take(), err
}

func (a aggregation[T]) computePartition(ctx context.Context, partition *Partition, matcher *table.Matcher) (T, error) {
	var none T
	set, release, err := partition.open(ctx)
	if err != nil {
		return none, err
	}
	defer release()

	rows, err := matcher.Select(ctx, set, table.AllRows(set))
	if err != nil {
		return none, err
	}
	return a.compute(ctx, set, rows)
}

// filterKey returns a string that differs for any two filters that can select different rows.
func filterKey(matcher *table.Matcher) string {
	filter := matcher.Filter()
	key := fmt.Sprintf("%q %q %q %q %d", filter.Where, filter.Comparisons, filter.Text, filter.Search, matcher.TimeRange())
	if filter.Scope != nil {
		key += fmt.Sprintf(" %q", *filter.Scope)
	}
	return key
}

type rowCount int

func (c *rowCount) merge(other *rowCount) {
	*c += *other
}

func (*rowCount) sizeBytes() int {
	return 0
}

// Count implements [table.Querier].
func (e *Engine) Count(ctx context.Context, filter table.Filter) (table.Count, error) {
	total, unreadable, err := aggregation[*rowCount]{
		name: "count",
		compute: func(_ context.Context, _ table.RowSet, rows table.Selection) (*rowCount, error) {
			return new(rowCount(len(rows))), nil
		},
		empty: func() *rowCount { return new(rowCount) },
	}.run(ctx, e, filter)
	if err != nil {
		return table.Count{}, err
	}
	return table.Count{Exchanges: int(*total), Unreadable: unreadable}, nil
}

// Values implements [table.Querier]. It collects up to 4 MiB of distinct values.
func (e *Engine) Values(ctx context.Context, filter table.Filter, field string) (table.ValueCounts, error) {
	if field == "" {
		return table.ValueCounts{}, table.Invalidf("missing field: name a column or a metadata attribute")
	}
	total, unreadable, err := aggregation[*valueCounter]{
		name: "values " + field,
		compute: func(ctx context.Context, set table.RowSet, rows table.Selection) (*valueCounter, error) {
			return countValues(ctx, set, rows, table.ParseField(field))
		},
		empty: newValueCounter,
	}.run(ctx, e, filter)
	if err != nil {
		return table.ValueCounts{}, err
	}

	result := table.ValueCounts{IsTruncated: total.isTruncated, Unreadable: unreadable}
	for value, count := range total.counts {
		result.Values = append(result.Values, table.ValueCount{Value: value, Exchanges: *count})
	}
	slices.SortFunc(result.Values, func(a, b table.ValueCount) int {
		return cmp.Or(cmp.Compare(b.Exchanges, a.Exchanges), strings.Compare(a.Value, b.Value))
	})
	return result, nil
}

func countValues(
	ctx context.Context, set table.RowSet, rows table.Selection, field table.Field,
) (*valueCounter, error) {
	type cell struct {
		index int
		count *int
	}
	// An exchange counts once, even if several columns of the field have the same value.
	isCounted := make(map[cell]bool)
	counter := newValueCounter()
	err := scanField(ctx, set, field, rows, func(i int, value string) {
		count := counter.lookup(value)
		if count == nil || isCounted[cell{i, count}] {
			return
		}
		if len(field.Columns) > 1 {
			isCounted[cell{i, count}] = true
		}
		*count++
	})
	return counter, err
}

// MetadataKeys implements [table.Querier]. It collects up to 4 MiB of names.
func (e *Engine) MetadataKeys(ctx context.Context, filter table.Filter) ([]string, error) {
	total, _, err := aggregation[*valueCounter]{
		name: "metadata keys",
		compute: func(ctx context.Context, set table.RowSet, rows table.Selection) (*valueCounter, error) {
			counter := newValueCounter()
			err := table.ScanIndexed(ctx, set, table.MetadataColumn, rows, func(_ int, value table.Value) {
				counter.lookup(value.Key)
			})
			return counter, err
		},
		empty: newValueCounter,
	}.run(ctx, e, filter)
	if err != nil {
		return nil, err
	}
	return slices.Sorted(maps.Keys(total.counts)), nil
}

// scanField calls visit with an index in rows and each value that the field has there, as it is written in a filter.
// A value is never empty, and is valid only during the call.
func scanField(
	ctx context.Context, set table.RowSet, field table.Field, rows table.Selection, visit func(int, string),
) error {
	for _, column := range field.Columns {
		err := table.ScanIndexed(ctx, set, column, rows, func(i int, value table.Value) {
			if text := column.Format(value); value.Key == field.MetadataKey && text != "" {
				visit(i, text)
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// valueCounter counts strings in bounded memory.
type valueCounter struct {
	// counts has pointers because assigning to a map also replaces the key, which must stay the counter's own copy.
	counts      map[string]*int
	bytes       int
	isTruncated bool
}

func newValueCounter() *valueCounter {
	return &valueCounter{counts: make(map[string]*int)}
}

// lookup returns the count of a value, which it adds if necessary, or nil if there is no room for it.
func (c *valueCounter) lookup(value string) *int {
	if count, exists := c.counts[value]; exists {
		return count
	}
	if c.bytes+len(value) > maxValuesBytes {
		c.isTruncated = true
		return nil
	}
	count := new(int)
	c.counts[strings.Clone(value)] = count
	c.bytes += mapEntryBytes + len(value)
	return count
}

func (c *valueCounter) merge(other *valueCounter) {
	c.isTruncated = c.isTruncated || other.isTruncated
	for value, otherCount := range other.counts {
		// Only Read sanitizes what a foreign file holds.
		if count := c.lookup(strutil.ValidUTF8(value)); count != nil {
			*count += *otherCount
		}
	}
}

func (c *valueCounter) sizeBytes() int {
	return c.bytes
}
