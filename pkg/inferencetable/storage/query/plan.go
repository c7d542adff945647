/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package query

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

const (
	// maxParallelScans is how many partitions a query reads at once. It hides the latency of a bucket.
	maxParallelScans = 16
	// maxParallelSmallScans is how many remote files of up to maxSmallFileBytes an aggregation scans at once. Such a scan
	// takes little memory, and mostly waits for its requests.
	maxParallelSmallScans = 64
	maxSmallFileBytes     = 4 << 20
	// maxParallelReads is how many partitions a query reads texts or bodies from at once. Such pages take up to 16 MiB.
	maxParallelReads = 4
	// maxAttempts limits the retries for a partition whose file is replaced during a query. It bounds both the reads
	// within one snapshot, and the number of snapshots in which the partition may fail.
	maxAttempts = 3
)

// plan holds the filter and the partitions with which a query reads a range of days. It must be closed.
type plan struct {
	matcher *rowfilter.Matcher
	// untimedMatcher is the filter without its period, for the partitions that lie wholly within the plan's days.
	untimedMatcher *rowfilter.Matcher
	// sample restricts a Select to a sample of the rows. Other queries leave it zero.
	sample table.Sample
	// partitions are the snapshot's partitions that overlap the plan's days.
	partitions []Partition
	releases   []func()
	// scores joins the exchanges with their scores. It is nil unless the query needs scores.
	scores     *scoreJoin
	prefetcher *prefetcher
	cache      *membudget.Cache
	// purged is canceled when the cache is next purged, which means that the plan's snapshot may hold erased rows.
	purged     context.Context
	unreadable *unreadableFiles
	// opened counts the partitions that an ordered query has opened, in this plan and in its earlier ones.
	opened *int
}

func (p *plan) close() {
	for _, release := range p.releases {
		release()
	}
	p.prefetcher.close()
}

// takeSnapshot returns the current partitions of a source. Closing the plan releases them.
func (p *plan) takeSnapshot(ctx context.Context, source Source, hint table.Filter) ([]Partition, error) {
	matcher, err := rowfilter.Compile(hint)
	if err != nil {
		return nil, err
	}
	snapshot, err := source.Snapshot(ctx, matcher)
	if err != nil {
		return nil, fmt.Errorf("list partitions: %w", err)
	}
	if snapshot.Release != nil {
		p.releases = append(p.releases, snapshot.Release)
	}
	for _, file := range snapshot.Unreadable {
		p.unreadable.add(file)
	}
	return snapshot.Partitions, nil
}

// isCacheable reports whether results may be cached: not for lookups by ID, or after an unreadable score file.
func (p *plan) isCacheable() bool {
	return !p.matcher.Filter().HasIDs() && (p.scores == nil || !p.scores.isIncomplete.Load())
}

// matcherFor returns the cheapest matcher that gives the right result for a partition.
func (p *plan) matcherFor(partition *Partition) *rowfilter.Matcher {
	if p.matcher.TimeRange().Contains(partition.Times) {
		return p.untimedMatcher
	}
	return p.matcher
}

// open returns a partition's rows. If the filter selects conversation IDs, it skips a partition that cannot contain
// any of them.
func (p *plan) open(ctx context.Context, partition *Partition) (rowset.RowSet, func(), error) {
	if ids := p.matcher.Filter().Accepted(table.ConversationIDColumn.Name); ids != nil {
		return partition.openConversations(ctx, ids)
	}
	return partition.open(ctx)
}

// selectRows narrows a selection to the rows of a partition that are in the sample and match.
func (p *plan) selectRows(
	ctx context.Context, partition *Partition, set rowset.RowSet, rows rowset.Selection,
) (rowset.Selection, error) {
	// Apply the sample first, because a filter with search words has to read bodies.
	rows, err := rowset.SelectSample(ctx, set, rows, p.sample, p.matcher.TimeRange())
	if err != nil {
		return nil, err
	}
	return p.matcherFor(partition).Select(ctx, set, rows)
}

// parallelism returns how many partitions can be matched at once.
func (p *plan) parallelism() int {
	if p.matcher.Filter().ReadsTexts() {
		return maxParallelReads
	}
	return maxParallelScans
}

// handleFailure returns nil if the query can continue without a partition, and otherwise the error that ends it.
func (p *plan) handleFailure(partition *Partition, err error) error {
	if err == nil {
		return nil
	}
	if file, isUnreadable := table.AsUnreadable(err); isUnreadable {
		p.unreadable.add(file)
		return nil
	}
	if isReplaced(err) {
		// Report a conflict instead: to a caller, ErrNotFound would mean that the exchange does not exist.
		return &conflictError{partition: partition.Name}
	}
	return fmt.Errorf("read %s: %w", partition.Name, err)
}

// mapPartitions computes a result for each partition in parallel, and passes the results to merge one at a time, in
// the order of the partitions. It skips unreadable partitions, and calls compute again for one that was replaced.
func mapPartitions[T any](
	ctx context.Context, p *plan, partitions []Partition,
	compute func(context.Context, *Partition) (T, error), merge func(T),
) error {
	// Process a few partitions at a time, to bound the number of results that wait to be merged.
	for start := 0; start < len(partitions); start += maxParallelScans {
		if err := p.prefetcher.advance(partitions[start:]); err != nil {
			return err
		}
		chunk := partitions[start:min(start+maxParallelScans, len(partitions))]
		results := make([]*T, len(chunk))
		err := inParallel(ctx, len(chunk), p.parallelism(), func(ctx context.Context, i int) error {
			err := retryReplaced(func() error {
				result, err := compute(ctx, &chunk[i])
				if err == nil {
					results[i] = &result
				}
				return err
			})
			return p.handleFailure(&chunk[i], err)
		})
		// Merge even after an error, because a result can hold an open partition that must be released.
		for _, result := range results {
			if result != nil {
				merge(*result)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// inParallel runs count tasks, and starts them in order. It returns the first error, after all of them have ended.
func inParallel(ctx context.Context, count, limit int, task func(ctx context.Context, i int) error) error {
	group, ctx := errgroup.WithContext(ctx)
	// Each goroutine runs many tasks, because growing a new stack is a large part of scanning a small file.
	var started atomic.Int64
	for range min(count, limit) {
		group.Go(func() (err error) {
			for i := int(started.Add(1)) - 1; i < count && err == nil; i = int(started.Add(1)) - 1 {
				if err = ctx.Err(); err == nil {
					err = task(ctx, i)
				}
			}
			return err
		})
	}
	return group.Wait()
}

// retryReplaced retries read if its partition was replaced or deleted, but not if compaction moved the rows.
func retryReplaced(read func() error) error {
	err := read()
	for attempt := 1; attempt < maxAttempts && isReplaced(err) && !errors.Is(err, ErrMoved); attempt++ {
		err = read()
	}
	return err
}

func isReplaced(err error) bool {
	return errors.Is(err, table.ErrConflict) || errors.Is(err, table.ErrNotFound)
}

// open calls p.Open, and replaces a nil release function with one that does nothing.
func (p *Partition) open(ctx context.Context) (set rowset.RowSet, release func(), err error) {
	set, release, err = p.Open(ctx)
	if release == nil {
		release = func() {}
	}
	return set, release, err
}

// openConversations is like open, but returns no rows if the partition cannot have one of the conversations.
func (p *Partition) openConversations(ctx context.Context, ids []string) (rowset.RowSet, func(), error) {
	if p.MayContainConversations == nil {
		return p.open(ctx)
	}
	mayContain, err := p.MayContainConversations(ctx, ids)
	// If MayContainConversations failed because the file was replaced, open the partition anyway for its current rows.
	if mayContain || isReplaced(err) {
		return p.open(ctx)
	}
	return rowset.Rows{}, func() {}, err
}

// selectByKey compares each row's key (time and correlation ID) with bound, and passes the result (-1, 0 or 1) to keep.
// It returns the rows for which keep is true.
func selectByKey(
	ctx context.Context, partition *Partition, set rowset.RowSet, rows rowset.Selection,
	bound table.Key, keep func(order int) bool,
) (rowset.Selection, error) {
	if partition.Times.Max < bound.Time || partition.Times.Min > bound.Time {
		if keep(cmp.Compare(partition.Times.Min, bound.Time)) {
			return rows, nil
		}
		return nil, nil
	}

	var kept, tied rowset.Selection
	err := set.Scan(ctx, table.TimeColumn, rows, func(row int, value table.Value) {
		order := cmp.Compare(table.Timestamp(value.Int), bound.Time)
		if order == 0 {
			tied = append(tied, row)
		} else if keep(order) {
			kept = append(kept, row)
		}
	})
	if err != nil || len(tied) == 0 {
		return kept, err
	}

	// The scan below skips rows whose correlation ID is NULL, so preset each comparison result as if the ID were empty.
	orders := slices.Repeat([]int{strings.Compare("", bound.CorrelationID)}, len(tied))
	err = rowset.ScanIndexed(ctx, set, table.CorrelationIDColumn, tied, func(i int, value table.Value) {
		orders[i] = strings.Compare(value.Text, bound.CorrelationID)
	})
	for i, row := range tied {
		if keep(orders[i]) {
			kept = append(kept, row)
		}
	}
	slices.Sort(kept)
	return kept, err
}

// unreadableFiles collects the files that a query has skipped, each once. It is safe for concurrent use.
type unreadableFiles struct {
	onAdd func(file string)

	mu      sync.Mutex
	isKnown map[string]bool
	untaken []*table.UnreadableError
}

func (u *unreadableFiles) add(file *table.UnreadableError) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if !u.isKnown[file.File] {
		u.isKnown[file.File] = true
		u.untaken = append(u.untaken, file)
		if u.onAdd != nil {
			u.onAdd(file.File)
		}
	}
}

// take returns the files that were added since the last call, sorted by name.
func (u *unreadableFiles) take() []*table.UnreadableError {
	u.mu.Lock()
	defer u.mu.Unlock()
	files := u.untaken
	u.untaken = nil
	slices.SortFunc(files, func(a, b *table.UnreadableError) int { return strings.Compare(a.File, b.File) })
	return files
}

// mapEntryBytes estimates the memory of a map entry, without the bytes of its strings.
const mapEntryBytes = 64

// cacheKey identifies a partial result of an immutable partition.
type cacheKey struct {
	partition string
	// aggregation names the kind of result and its parameters.
	aggregation string
	// filter is the query's filter as text, including the teams that the caller may read.
	filter string
}

// cacheResult stores a result, unless the cache was purged since the plan's snapshot.
func (p *plan) cacheResult(key cacheKey, result any, sizeBytes int) {
	keyBytes := len(key.partition) + len(key.aggregation) + len(key.filter)
	p.cache.Add(p.purged, key, result, int64(keyBytes+sizeBytes))
}
