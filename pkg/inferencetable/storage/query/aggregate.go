/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package query

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/semaphore"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/groupby"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/hop"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

const (
	// maxNamesBytes bounds the names of attributes that one query collects.
	maxNamesBytes = 4 << 20
	// maxAggregationBytes bounds the merged results of an aggregation. maxUnmergedBytes bounds the partial results in
	// flight, except a single larger one. Together they fit into one request's share of the default memory budget.
	maxAggregationBytes = 160 << 20
	maxUnmergedBytes    = 32 << 20
)

var errLargeResult = table.Invalidf("the result takes too much memory: " +
	"group by fewer fields, choose a longer step or a shorter period, or add a filter")

// partial is the result of an aggregation for some partitions.
type partial[T any] interface {
	// Merge adds the result for other partitions. It must not modify its argument, which can be cached.
	Merge(other T)
	// SizeBytes estimates the memory of the result.
	SizeBytes() int
}

// aggregation describes a query whose result can be computed for each partition on its own.
type aggregation[T partial[T]] struct {
	// name identifies the aggregation in the cache key, so it must include every parameter of compute.
	name    string
	compute func(ctx context.Context, set rowset.RowSet, matching rowset.Selection) (T, error)
	// readFromIndex is optional. It returns a partition's result without opening the partition, or else false.
	readFromIndex func(context.Context, *Partition, *rowfilter.Matcher) (T, bool)
	empty         func() T
	// estimateBytes returns the memory of the result for a number of rows.
	estimateBytes func(rows int) int
	// scansScores is true if compute reads table.ScoresColumn.
	scansScores bool
}

// run merges the results of all partitions, and returns the unreadable files that it skipped.
func (a aggregation[T]) run(
	ctx context.Context, e *Executor, filter table.Filter,
) (total T, unreadable []*table.UnreadableError, err error) {
	planner, err := e.newPlanner(ctx, filter)
	if err != nil {
		return total, nil, err
	}
	planner.scansScores = a.scansScores
	windows, err := planner.windows(ctx, planner.period, oldestFirst, maxWindowPeriods)
	if err != nil {
		return total, nil, err
	}

	total = a.empty()
	totalBytes := 0
	// The total's memory stays reserved after run returns, because the caller uses the total until its request ends.
	memory := membudget.NewScope(ctx)
	for i, window := range windows {
		result, err := readWindow(ctx, planner, window, func(p *plan) (T, error) {
			// Allow half of the free memory, because the result of this window of days exists twice while it is merged into
			// the total.
			return a.mergePlan(ctx, p, (e.MaxAggregationBytes-totalBytes)/2)
		})
		if errors.Is(err, errLargeResult) {
			return total, nil, errLargeResult // The partition that the error names is not at fault.
		}
		if err != nil {
			return total, nil, err
		}
		if err := memory.ReserveAtLeast(ctx, int64(totalBytes+2*result.SizeBytes())); err != nil {
			return total, nil, err
		}
		if i == 0 {
			total = result
		} else {
			total.Merge(result)
		}
		totalBytes = total.SizeBytes()
	}
	return total, planner.unreadable.take(), nil
}

// mergePlan returns the result for the days of one plan, or errLargeResult if that exceeds maxBytes.
func (a aggregation[T]) mergePlan(ctx context.Context, p *plan, maxBytes int) (T, error) {
	filterKeys := map[*rowfilter.Matcher]string{
		p.matcher:        filterKey(p.matcher),
		p.untimedMatcher: filterKey(p.untimedMatcher),
	}
	sum := &accumulator[T]{total: a.empty(), maxBytes: maxBytes, memory: membudget.NewScope(ctx)}
	defer sum.memory.Release()
	unmerged := semaphore.NewWeighted(maxUnmergedBytes)

	newKey := func(partition *Partition) cacheKey {
		return cacheKey{partition: partition.CacheKey, aggregation: a.name, filter: filterKeys[p.matcherFor(partition)]}
	}
	var small, others []Partition
	readsTexts := p.matcher.Filter().ReadsTexts()
	for _, partition := range p.partitions {
		switch cached, isCached := p.cache.Get(newKey(&partition)); {
		case isCached:
			if err := sum.add(ctx, cached.(T)); err != nil {
				return sum.total, err
			}
		case !readsTexts && partition.Download != nil && partition.Download.FileBytes <= maxSmallFileBytes:
			small = append(small, partition)
		default:
			others = append(others, partition)
		}
	}

	// Each partition's result is merged at once, because the order does not matter and results can be large.
	merge := func(ctx context.Context, partition *Partition, result T) error {
		if partition.CacheKey != "" && p.isCacheable() {
			p.cacheResult(newKey(partition), result, result.SizeBytes())
		}
		return sum.add(ctx, result)
	}
	mergePartition := func(ctx context.Context, partition *Partition) error {
		return a.withResult(ctx, partition, p.matcherFor(partition), unmerged, func(result T) error {
			return merge(ctx, partition, result)
		})
	}
	mergeFirst := func(ctx context.Context, upcoming []Partition) error {
		partition := &upcoming[0]
		if a.readFromIndex != nil {
			// Prefetch nothing, because most of the upcoming partitions will not be opened either.
			if result, isKnown := a.readFromIndex(ctx, partition, p.matcherFor(partition)); isKnown {
				return merge(ctx, partition, result)
			}
		} else if err := p.prefetcher.advance(upcoming); err != nil {
			return err
		}
		return p.handleFailure(partition, retryReplaced(func() error { return mergePartition(ctx, partition) }))
	}
	mergeAll := func(partitions []Partition, limit int) error {
		task := func(ctx context.Context, i int) error { return mergeFirst(ctx, partitions[i:]) }
		return inParallel(ctx, len(partitions), limit, task)
	}
	err := mergeAll(small, maxParallelSmallScans)
	if err == nil {
		err = mergeAll(others, p.parallelism())
	}
	return sum.total, err
}

// withResult computes a partition's result and calls use with it. The semaphore unmerged limits the memory of all
// results in flight: withResult acquires the result's estimated size from it until use returns.
func (a aggregation[T]) withResult(
	ctx context.Context, partition *Partition, matcher *rowfilter.Matcher, unmerged *semaphore.Weighted, use func(T) error,
) error {
	set, release, err := partition.open(ctx)
	if err != nil {
		return err
	}
	defer release()
	rows, err := matcher.Select(ctx, set, rowset.SharedAllRows(set))
	if err != nil {
		return err
	}

	bytes := int64(a.estimateBytes(len(rows)))
	weight := min(bytes, maxUnmergedBytes)
	if err := unmerged.Acquire(ctx, weight); err != nil {
		return err
	}
	defer unmerged.Release(weight)
	memory := membudget.NewScope(ctx)
	defer memory.Release()
	if err := memory.Reserve(ctx, bytes); err != nil {
		return err
	}

	result, err := a.compute(ctx, set, rows)
	if err != nil {
		return err
	}
	return use(result)
}

// accumulator merges results in bounded memory. It is safe for concurrent use.
type accumulator[T partial[T]] struct {
	maxBytes int
	memory   *membudget.Scope

	mu    sync.Mutex
	total T
	// spareBytes is how many more bytes can be merged before total's size is checked again. Measuring the size is slow.
	spareBytes int
}

func (a *accumulator[T]) add(ctx context.Context, result T) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.total.Merge(result)
	a.spareBytes -= result.SizeBytes()
	if a.spareBytes >= 0 {
		return nil
	}
	bytes := a.total.SizeBytes()
	if bytes > a.maxBytes {
		return errLargeResult
	}
	a.spareBytes = min(bytes/4, a.maxBytes-bytes)
	return a.memory.ReserveAtLeast(ctx, int64(bytes+a.spareBytes))
}

// filterKey returns a string that differs for any two filters that can select different rows.
func filterKey(matcher *rowfilter.Matcher) string {
	filter := matcher.Filter()
	key := fmt.Sprintf("%q %q %q %q %d", filter.Where, filter.Comparisons, filter.Text, filter.Search, matcher.TimeRange())
	for _, exclusion := range filter.Exclusions {
		key += fmt.Sprintf(" without %q", []table.Comparison(exclusion))
	}
	if filter.HasIDs() {
		key += " IDs" // No result is cached under this key, because a lookup is not repeated.
	}
	if filter.Scope != nil {
		key += fmt.Sprintf(" %q", *filter.Scope)
	}
	return key
}

// PreferredEngine implements [table.Querier].
func (e *Executor) PreferredEngine(context.Context, table.Filter) (table.Engine, error) {
	return table.EngineEmbedded, nil
}

// Aggregate implements [table.Querier].
func (e *Executor) Aggregate(ctx context.Context, query table.AggregateQuery) (table.Aggregation, error) {
	aggregator, err := groupby.NewAggregator(query)
	if err != nil {
		return table.Aggregation{}, err
	}
	if query.ChecksIDs {
		return e.checkIDs(ctx, query.Filter)
	}
	if query.CountsUnsearched {
		return e.countUnsearched(ctx, query.Filter)
	}
	total, unreadable, err := aggregation[*groupby.Partial]{
		name:          aggregator.CacheKey(),
		compute:       aggregator.Aggregate,
		empty:         aggregator.NewPartial,
		estimateBytes: aggregator.EstimateBytes,
		scansScores:   query.HasScores(),
	}.run(ctx, e, query.Filter)
	if err != nil {
		return table.Aggregation{}, err
	}
	result := total.Result()
	result.Unreadable = unreadable
	return result, nil
}

func (e *Executor) checkIDs(ctx context.Context, filter table.Filter) (table.Aggregation, error) {
	ids, unreadable, err := aggregation[*hop.IDSet]{
		name:          "IDs",
		compute:       hop.ScanIDs,
		empty:         func() *hop.IDSet { return new(hop.IDSet) },
		estimateBytes: hop.EstimateIDSetBytes,
	}.run(ctx, e, filter)
	if err != nil {
		return table.Aggregation{}, err
	}
	return table.Aggregation{
		Groups: []table.Group{}, HasUnsharedIDs: !ids.IsShared(), Unreadable: unreadable, Engine: table.EngineEmbedded,
	}, nil
}

// MetadataKeys implements [table.Querier]. It collects up to 4 MiB of names.
func (e *Executor) MetadataKeys(ctx context.Context, filter table.Filter) ([]string, error) {
	total, _, err := aggregation[*nameSet]{
		name: "metadata keys",
		compute: func(ctx context.Context, set rowset.RowSet, rows rowset.Selection) (*nameSet, error) {
			names := newNameSet()
			return names, set.Scan(ctx, table.MetadataColumn, rows, func(_ int, value table.Value) { names.add(value.Key) })
		},
		empty:         newNameSet,
		estimateBytes: func(int) int { return 0 }, // Rows have few names between them.
	}.run(ctx, e, filter)
	if err != nil {
		return nil, err
	}
	return slices.Sorted(maps.Keys(total.names)), nil
}

type nameSet struct {
	names map[string]bool
	bytes int
}

func newNameSet() *nameSet {
	return &nameSet{names: make(map[string]bool)}
}

// add stores a copy of a name, unless the set would then exceed maxNamesBytes.
func (s *nameSet) add(name string) {
	if !s.names[name] && s.bytes+len(name) <= maxNamesBytes {
		s.names[strings.Clone(name)] = true
		s.bytes += mapEntryBytes + len(name)
	}
}

func (s *nameSet) Merge(other *nameSet) {
	for name := range other.names {
		// A file from another program can hold invalid UTF-8, and Scan, unlike Read, does not sanitize it.
		s.add(strutil.ValidUTF8(name))
	}
}

func (s *nameSet) SizeBytes() int {
	return s.bytes
}
