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
	"iter"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

// Reading one row decompresses whole pages, so batches should be large. They start small for callers that stop early.
const (
	minBatchRows  = 64
	maxBatchRows  = 16 << 10
	batchGrowth   = 4
	maxBatchBytes = 32 << 20
	// The rows of a sample are far apart and share few pages, so larger batches would only cost memory.
	maxSampleBatchRows  = 2 << 10
	maxSampleBatchBytes = 4 << 20
)

// Select implements [table.Querier].
func (e *Engine) Select(ctx context.Context, query table.Query) iter.Seq2[*table.Exchange, error] {
	return func(yield func(*table.Exchange, error) bool) {
		if query.Limit < 0 {
			yield(nil, table.Invalidf("invalid limit %d: must be positive, or 0 for no limit", query.Limit))
			return
		}
		if err := cmp.Or(query.Sort.Validate(), query.Sample.Validate()); err != nil {
			yield(nil, err)
			return
		}

		s := &selector{engine: e, query: query.Canonical(), yield: yield, last: query.After}
		for attempt := 1; ; attempt++ {
			returnedBefore := s.returned
			err := s.run(ctx)
			if s.returned > returnedBefore || errors.Is(err, errPurged) {
				attempt = 1
			}
			canResume := errors.Is(err, table.ErrConflict) && attempt < maxAttempts && !s.isKeySplit
			if canResume {
				continue
			}
			if err != nil && s.yieldUnreadable() {
				yield(nil, err)
			}
			return
		}
	}
}

// selector is the progress of a call to Select. If a partition is replaced, it resumes from a new snapshot.
type selector struct {
	engine *Engine
	query  table.Query
	yield  func(*table.Exchange, error) bool

	unreadable unreadableFiles
	returned   int
	// last is the position of the last returned exchange, or else the query's cursor, or nil.
	last *table.Position
	// isKeySplit is true if the next row has the last key too, so that resuming after that key would lose it.
	isKeySplit bool
}

// errPurged ends a run whose snapshot may have erased rows.
var errPurged = fmt.Errorf("exchanges were erased during the query: %w", table.ErrConflict)

// run yields the exchanges after the last from one snapshot. It returns nil if there are no more or the caller stopped.
func (s *selector) run(ctx context.Context) error {
	purged := s.engine.cache.nextPurge()
	p, err := s.engine.newPlan(ctx, s.query.Filter, &s.unreadable)
	if err != nil {
		return err
	}
	p.sample = s.query.Sample
	s.endAfter(p.partitions)
	if s.query.SkipPending {
		p.partitions = slices.DeleteFunc(p.partitions, func(partition Partition) bool { return partition.IsPending })
	}

	reader := s.newReader(p)
	defer reader.close()
	// A caller can stall for a day, and open files would keep the erased bytes on the disk.
	defer context.AfterFunc(purged, reader.close)()

	maxRows, _ := p.batchLimits()
	for batchRows := minBatchRows; s.query.Limit == 0 || s.returned < s.query.Limit; {
		if s.query.Limit > 0 {
			batchRows = min(batchRows, s.query.Limit-s.returned)
		}
		next, err := reader.next(ctx, batchRows)
		if err != nil {
			return err
		}
		if !s.yieldUnreadable() || len(next.exchanges) == 0 {
			return nil
		}
		if hasStopped, err := s.yieldBatch(purged, next); hasStopped {
			return err
		}

		if next.isFull {
			batchRows = len(next.exchanges)
		} else {
			batchRows = min(batchGrowth*batchRows, maxRows)
		}
	}
	return nil
}

func (s *selector) newReader(p *plan) *batchReader {
	order := newestFirst
	if s.query.OldestFirst {
		order = oldestFirst
	}
	reader := &batchReader{projection: s.query.Projection}
	switch {
	case s.query.Sort != table.Sort{}:
		reader.merger = &merger{plan: p}
		reader.ranker = newRanker(p, s.query.Sort, order, s.last, max(s.query.Limit-s.returned, 0))
	case s.last != nil:
		reader.merger = newMerger(p, order, new(s.last.Key))
	default:
		reader.merger = newMerger(p, order, nil)
	}
	return reader
}

// endAfter keeps later snapshots from extending the query. A replay would otherwise go on to its own requests.
func (s *selector) endAfter(partitions []Partition) {
	var latest table.Timestamp
	for _, partition := range partitions {
		latest = max(latest, partition.Times.Max)
	}
	until := (min(latest, table.MaxTimestamp) + 1).Time()
	if filter := &s.query.Filter; filter.Until.IsZero() || until.Before(filter.Until) {
		filter.Until = until
	}
}

func (s *selector) yieldUnreadable() bool {
	for _, file := range s.unreadable.take() {
		if !s.yield(nil, file) {
			return false
		}
	}
	return true
}

// yieldBatch stops early if the caller does, or with errPurged.
func (s *selector) yieldBatch(purged context.Context, b batch) (hasStopped bool, err error) {
	for _, x := range b.exchanges {
		if x == nil {
			continue
		}
		position := s.query.Sort.Position(x)
		if purged.Err() != nil {
			s.isKeySplit = s.last != nil && s.last.Key == position.Key
			return true, errPurged
		}
		s.returned++
		s.last = &position
		if !s.yield(x, nil) {
			return true, nil
		}
	}
	s.isKeySplit = b.isKeySplit
	return false, nil
}

func (p *plan) batchLimits() (rows int, bytes int64) {
	if p.sample != (table.Sample{}) {
		return maxSampleBatchRows, maxSampleBatchBytes
	}
	return maxBatchRows, maxBatchBytes
}

// batch is the rows that were read together. The row of an unreadable partition is nil.
type batch struct {
	exchanges []*table.Exchange
	// isFull is true if more rows would have had too many bytes.
	isFull bool
	// isKeySplit is true if the row after the batch has the key of its last row.
	isKeySplit bool
}

// batchReader reads the rows of a merger. It owns the merger and its plan, and can be closed concurrently.
type batchReader struct {
	projection table.Projection

	mu sync.Mutex
	// merger is nil once the reader is closed.
	merger *merger
	// ranker is nil for a query in the order of the keys.
	ranker *ranker
}

// next returns up to count rows, and none only at the end. The error is errPurged if the reader is closed.
func (r *batchReader) next(ctx context.Context, count int) (batch, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	m := r.merger
	if m == nil {
		return batch{}, errPurged
	}

	refs, err := r.peek(ctx, count)
	if err != nil || len(refs) == 0 {
		return batch{}, err
	}
	exchanges, err := m.read(ctx, refs, r.projection)
	if err != nil {
		return batch{}, err
	}

	count = len(exchanges)
	isKeySplit := count < len(m.queue) && m.queue[count].hasSameKey(m.queue[count-1])
	m.consume(count)
	return batch{exchanges: exchanges, isFull: count < len(refs), isKeySplit: isKeySplit}, nil
}

func (r *batchReader) peek(ctx context.Context, count int) ([]reference, error) {
	if r.ranker != nil {
		return r.ranker.peek(ctx, r.merger, count)
	}
	return r.merger.peek(ctx, count)
}

func (r *batchReader) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.merger != nil {
		r.merger.close()
		r.merger.plan.close()
		r.merger = nil
	}
}

// read returns the rows for as many of the first references as fit into a batch, and for at least one. The row of an
// unreadable partition is nil.
func (m *merger) read(ctx context.Context, refs []reference, projection table.Projection) ([]*table.Exchange, error) {
	if projection != table.ShortColumns && len(refs) > 1 {
		count, err := m.estimateBatchRows(ctx, refs)
		if err != nil {
			return nil, err
		}
		refs = refs[:count]
	}

	// The estimate can be too low, so no further partition is read once the batch is full.
	_, maxBytes := m.plan.batchLimits()
	var readBytes atomic.Int64
	exchanges := make([]*table.Exchange, len(refs))
	err := m.forEachGroup(ctx, refs, maxParallelReads, func(ctx context.Context, group *referenceGroup) error {
		if readBytes.Load() > maxBytes && group.cursor != refs[0].cursor {
			return nil
		}
		rows, err := group.cursor.set.Read(ctx, group.rows, projection)
		if err != nil {
			return err
		}
		for i, x := range rows {
			exchanges[group.indexes[i]] = x
			readBytes.Add(x.SizeBytes())
		}
		return nil
	})
	if err != nil {
		return nil, err
	}

	for i, ref := range refs {
		if exchanges[i] == nil && !ref.cursor.isUnreadable {
			return exchanges[:i], nil
		}
	}
	return exchanges, nil
}

// estimateBatchRows returns how many of the first references fit into a batch by the recorded sizes of their bodies.
func (m *merger) estimateBatchRows(ctx context.Context, refs []reference) (int, error) {
	sizes := make([]int64, len(refs))
	for _, column := range table.BodySizeColumns {
		err := m.scan(ctx, refs, column, func(i int, value table.Value) {
			sizes[i] += min(max(value.Int, 0), maxBatchBytes)
		})
		if err != nil {
			return 0, err
		}
	}

	_, maxBytes := m.plan.batchLimits()
	var total int64
	for i, size := range sizes {
		total += size
		if total > maxBytes {
			return max(i, 1), nil
		}
	}
	return len(refs), nil
}
