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
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// Select reads rows in growing batches. Small ones suit callers that stop early, and large ones decompress less often.
const (
	minBatchRows  = 64
	maxBatchRows  = 16 << 10
	batchGrowth   = 4
	maxBatchBytes = 16 << 20
	// maxBatchMemory limits the actual memory of a batch of several rows. Batches are planned by the sizes of their
	// bodies, but rows with many attributes can take far more.
	maxBatchMemory = 4 * maxBatchBytes
	// A sampled query uses smaller batches. Its rows share few Parquet pages, so larger ones would only cost memory.
	maxSampleBatchRows  = 2 << 10
	maxSampleBatchBytes = 4 << 20
)

// Select implements [table.Querier].
func (e *Executor) Select(ctx context.Context, query table.Query) iter.Seq2[*table.Exchange, error] {
	return func(yield func(*table.Exchange, error) bool) {
		if query.Limit < 0 {
			yield(nil, table.Invalidf("invalid limit %d: must be positive, or 0 for no limit", query.Limit))
			return
		}
		if err := cmp.Or(query.Sort.Validate(), query.Sample.Validate()); err != nil {
			yield(nil, err)
			return
		}

		planner, err := e.newPlanner(ctx, query.Filter)
		if err != nil {
			yield(nil, err)
			return
		}
		planner.skipsPending = query.SkipPending
		planner.fillsScores = query.Canonical().WithScores

		s := &selector{planner: planner, query: query.Canonical(), yield: yield, last: query.After}
		if err := s.run(ctx); err != nil && s.yieldUnreadable() {
			yield(nil, err)
		}
	}
}

// selector holds the state of one call to Select, so that it can resume from a new snapshot if a file changes.
type selector struct {
	planner *planner
	query   table.Query
	yield   func(*table.Exchange, error) bool

	returned int
	// last is the position of the last returned exchange, or else the query's cursor, or nil.
	last *table.Position
	// isKeySplit is true if the next row shares the last row's key, so that resuming after that key would skip it.
	isKeySplit bool
}

// errPurged makes a Select continue from a new snapshot, because its current snapshot may contain erased rows.
var errPurged = fmt.Errorf("requests were erased during the query: %w", table.ErrConflict)

// run yields the query's exchanges. It returns nil once there are no more, or the caller has stopped.
func (s *selector) run(ctx context.Context) error {
	var conflicts conflictCounter
	for {
		returnedBefore := s.returned
		err := s.yieldRemaining(ctx)
		if s.returned > returnedBefore {
			conflicts = conflictCounter{}
		}
		canResume := errors.Is(err, errPurged) || conflicts.allowsRetry(err)
		if !canResume || s.isKeySplit {
			return err
		}
	}
}

// yieldRemaining yields the exchanges after the last one returned, with one snapshot per window of consecutive days.
func (s *selector) yieldRemaining(ctx context.Context) error {
	windows, err := s.remainingWindows(ctx)
	if err != nil {
		return err
	}

	// Snapshot the newest days first, and ignore rows that are newer than that snapshot. Otherwise "sidenote replay" would
	// go on to read the requests that it has sent itself.
	latestWindow := slices.MaxFunc(windows, func(a, b table.TimeRange) int { return cmp.Compare(a.Min, b.Min) })
	latest, err := s.newReader(ctx, latestWindow)
	if err != nil {
		return err
	}
	defer latest.close()
	s.planner.period.Max = min(s.planner.period.Max, latest.end)

	for i, window := range windows {
		reader := latest
		if window != latestWindow {
			if reader, err = s.newReader(ctx, window); err != nil {
				return err
			}
		}
		if hasStopped, err := s.yieldWindow(ctx, reader); hasStopped || i == len(windows)-1 {
			return err
		}
		// Remove the finished window from the query's period, so that a retry skips it. Otherwise each compaction would
		// restart from the beginning a search that has found nothing yet.
		remaining := table.TimeRange{Min: math.MinInt64, Max: window.Min - 1}
		if s.query.OldestFirst {
			remaining = table.TimeRange{Min: window.Max + 1, Max: math.MaxInt64}
		}
		s.planner.period = s.planner.period.Intersect(remaining)
	}
	return nil
}

func (s *selector) order() direction {
	if s.query.OldestFirst {
		return oldestFirst
	}
	return newestFirst
}

// remainingWindows splits the unread period into windows of consecutive days. A query with a Sort gets one window.
func (s *selector) remainingWindows(ctx context.Context) ([]table.TimeRange, error) {
	period := s.planner.period
	switch {
	case s.query.Sort != table.Sort{}:
		return []table.TimeRange{period}, nil
	case s.last != nil && s.query.OldestFirst:
		period.Min = max(period.Min, s.last.Key.Time)
	case s.last != nil:
		period.Max = min(period.Max, s.last.Key.Time)
	}
	return s.planner.windows(ctx, period, s.order(), 1)
}

func (s *selector) newReader(ctx context.Context, window table.TimeRange) (*batchReader, error) {
	p, err := s.planner.newPlan(ctx, window)
	if err != nil {
		return nil, err
	}
	p.sample = s.query.Sample

	reader := &batchReader{plan: p, projection: s.query.Projection, end: max(window.Min, 0)}
	for _, partition := range p.partitions {
		reader.end = max(reader.end, partition.Times.Max)
	}
	switch {
	case s.query.Sort != table.Sort{}:
		reader.merger = &merger{plan: p}
		reader.ranker = newRanker(p, s.query.Sort, s.order(), s.last, max(s.query.Limit-s.returned, 0))
	case s.last != nil:
		reader.merger = newMerger(p, s.order(), new(s.last.Key))
	default:
		reader.merger = newMerger(p, s.order(), nil)
	}
	// Release the files after an erasure: a caller can stall for a day, and open files keep erased bytes on the disk.
	reader.ignorePurge = context.AfterFunc(p.purged, reader.release)
	return reader, nil
}

// yieldWindow yields the rows of a reader, and closes it. hasStopped is false if the query goes on to further days.
func (s *selector) yieldWindow(ctx context.Context, reader *batchReader) (hasStopped bool, err error) {
	defer reader.close()
	maxRows, _ := reader.plan.batchLimits()
	batchRows := minBatchRows
	if s.query.Projection == table.ShortColumns && s.query.Limit == 0 {
		// Start with the largest batch: rows without bodies are small, and smaller batches would decode pages repeatedly.
		batchRows = maxRows
	}
	for s.query.Limit == 0 || s.returned < s.query.Limit {
		if s.query.Limit > 0 {
			batchRows = min(batchRows, s.query.Limit-s.returned)
		}
		next, err := reader.next(ctx, batchRows)
		if err != nil || !s.yieldUnreadable() {
			return true, err
		}
		if len(next.exchanges) == 0 {
			return false, nil
		}
		if hasStopped, err := s.yieldBatch(ctx, reader.plan.purged, next); hasStopped {
			return true, err
		}

		if next.isFull {
			batchRows = len(next.exchanges)
		} else {
			batchRows = min(batchGrowth*batchRows, maxRows)
		}
	}
	return true, nil
}

func (s *selector) yieldUnreadable() bool {
	for _, file := range s.planner.unreadable.take() {
		if !s.yield(nil, file) {
			return false
		}
	}
	return true
}

// yieldBatch yields the rows of a batch. It stops early if the caller stops, or with errPurged after an erasure.
func (s *selector) yieldBatch(ctx, purged context.Context, b batch) (hasStopped bool, err error) {
	memory := membudget.NewScope(ctx)
	defer memory.Release()
	if err := memory.Reserve(ctx, batchBytes(b.exchanges)+workingBytes(b.exchanges)); err != nil {
		return true, err
	}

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

func batchBytes(exchanges []*table.Exchange) (total int64) {
	for _, x := range exchanges {
		if x != nil {
			total += x.SizeBytes()
		}
	}
	return total
}

// workingBytes estimates the memory for decoding, rendering or encoding some rows, one at a time.
func workingBytes(exchanges []*table.Exchange) (bytes int64) {
	for _, x := range exchanges {
		if x != nil {
			bytes = max(bytes, membudget.RowCopies*x.SizeBytes())
		}
	}
	return bytes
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
	// isFull is true if the batch ended at its limit of bytes.
	isFull bool
	// isKeySplit is true if the row after the batch has the key of its last row.
	isKeySplit bool
}

// batchReader reads the rows of a merger. It owns the merger and its plan, and releases them after an erasure. It must
// be closed.
type batchReader struct {
	projection table.Projection
	plan       *plan
	// end is the latest time that the reader's partitions cover, or the start of its time window if that is later.
	end         table.Timestamp
	ignorePurge func() bool

	mu sync.Mutex
	// merger supplies the rows in order. It is nil once the reader has released its files.
	merger *merger
	// ranker orders the rows of a query that sorts by a column. It is nil for a query in time order.
	ranker *ranker
}

// next returns up to count rows, and none only at the end. The error is errPurged if an erasure has made the reader
// close its files.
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

	// A query can resume only after all rows with one time and correlation ID. So if the batch would end among such rows,
	// they wait for the next batch, unless the batch holds no other rows.
	result := batch{exchanges: exchanges, isFull: len(exchanges) < len(refs)}
	if count = len(exchanges); count < len(m.queue) {
		wholeKeyRows := slices.IndexFunc(m.queue, m.queue[count].hasSameKey)
		if result.isKeySplit = wholeKeyRows == 0; !result.isKeySplit {
			result.exchanges = exchanges[:wholeKeyRows]
		}
	}
	m.consume(len(result.exchanges))
	return result, nil
}

func (r *batchReader) peek(ctx context.Context, count int) ([]reference, error) {
	if r.ranker != nil {
		return r.ranker.peek(ctx, r.merger, count)
	}
	return r.merger.peek(ctx, count)
}

func (r *batchReader) close() {
	r.ignorePurge()
	r.release()
}

func (r *batchReader) release() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.merger != nil {
		r.merger.close()
		r.plan.close()
		r.merger = nil
	}
}

// read loads the rows that refs point to, from the first until the batch is full, and always at least one. A row from
// an unreadable partition is nil.
func (m *merger) read(ctx context.Context, refs []reference, projection table.Projection) ([]*table.Exchange, error) {
	if projection != table.ShortColumns && len(refs) > 1 {
		count, err := m.estimateBatchRows(ctx, refs)
		if err != nil {
			return nil, err
		}
		refs = refs[:count]
	}
	for {
		exchanges, err := m.readBatch(ctx, refs, projection)
		if !errors.Is(err, membudget.ErrScopeFull) {
			return exchanges, err
		}
		refs = refs[:max(len(refs)/batchGrowth, 1)]
	}
}

// readBatch reads the rows without estimating their size first. It fails with [membudget.ErrScopeFull] if they need
// more than maxBatchMemory, unless there is only one row.
func (m *merger) readBatch(
	ctx context.Context, refs []reference, projection table.Projection,
) ([]*table.Exchange, error) {
	maxMemory := int64(maxBatchMemory)
	if len(refs) == 1 {
		maxMemory = math.MaxInt64
	}
	ctx, memory := membudget.WithScope(ctx, maxMemory)
	defer memory.Release()
	if err := memory.Reserve(ctx, int64(len(refs))*int64(unsafe.Sizeof(table.Exchange{}))); err != nil {
		return nil, err
	}

	// The estimated size of the batch can be too low, so no further partition is read once the batch is full.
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
	for _, column := range rowset.BodySizeColumns {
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
