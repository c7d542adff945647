/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package query

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// maxNamesBytes bounds the names of attributes that one query collects.
const maxNamesBytes = 4 << 20

// partial is the result of an aggregation for some partitions.
type partial[T any] interface {
	// Merge adds the result for other partitions. It must not modify its argument, which can be cached.
	Merge(other T)
	// SizeBytes estimates its memory.
	SizeBytes() int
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
	planner, err := e.newPlanner(ctx, filter)
	if err != nil {
		return total, nil, err
	}
	windows, err := planner.windows(ctx, planner.period, oldestFirst, maxWindowDays)
	if err != nil {
		return total, nil, err
	}

	total = a.empty()
	for _, window := range windows {
		result, err := readWindow(ctx, planner, window, func(p *plan) (T, error) { return a.mergePlan(ctx, e, p) })
		if err != nil {
			return total, nil, err
		}
		total.Merge(result)
	}
	return total, planner.unreadable.take(), nil
}

func (a aggregation[T]) mergePlan(ctx context.Context, e *Engine, p *plan) (T, error) {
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
			e.cache.add(p.purged, key, result, result.SizeBytes())
		}
		return result, err
	}
	total := a.empty()
	return total, mapPartitions(ctx, p, p.partitions, computeCached, total.Merge)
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

// Aggregate implements [table.Querier].
func (e *Engine) Aggregate(ctx context.Context, query table.AggregateQuery) (table.Aggregation, error) {
	aggregator, err := table.NewAggregator(query)
	if err != nil {
		return table.Aggregation{}, err
	}
	total, unreadable, err := aggregation[*table.Partial]{
		name:    aggregator.CacheKey(),
		compute: aggregator.Aggregate,
		empty:   aggregator.NewPartial,
	}.run(ctx, e, query.Filter)
	if err != nil {
		return table.Aggregation{}, err
	}
	result := total.Result()
	result.Unreadable = unreadable
	return result, nil
}

// MetadataKeys implements [table.Querier]. It collects up to 4 MiB of names.
func (e *Engine) MetadataKeys(ctx context.Context, filter table.Filter) ([]string, error) {
	total, _, err := aggregation[*nameSet]{
		name: "metadata keys",
		compute: func(ctx context.Context, set table.RowSet, rows table.Selection) (*nameSet, error) {
			names := newNameSet()
			return names, set.Scan(ctx, table.MetadataColumn, rows, func(_ int, value table.Value) { names.add(value.Key) })
		},
		empty: newNameSet,
	}.run(ctx, e, filter)
	if err != nil {
		return nil, err
	}
	return slices.Sorted(maps.Keys(total.names)), nil
}

// nameSet collects strings in bounded memory.
type nameSet struct {
	names map[string]bool
	bytes int
}

func newNameSet() *nameSet {
	return &nameSet{names: make(map[string]bool)}
}

// add copies a name, unless there is no room for it.
func (s *nameSet) add(name string) {
	if !s.names[name] && s.bytes+len(name) <= maxNamesBytes {
		s.names[strings.Clone(name)] = true
		s.bytes += mapEntryBytes + len(name)
	}
}

func (s *nameSet) Merge(other *nameSet) {
	for name := range other.names {
		// Only Read sanitizes what a foreign file holds.
		s.add(strutil.ValidUTF8(name))
	}
}

func (s *nameSet) SizeBytes() int {
	return s.bytes
}
