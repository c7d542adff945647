/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package query

import (
	"context"
	"errors"
	"iter"
	"slices"
	"sync/atomic"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

// Reading one row decompresses whole pages, so batches should be large. They start small for callers that stop early.
const (
	minBatchRows  = 64
	maxBatchRows  = 16 << 10
	batchGrowth   = 4
	maxBatchBytes = 32 << 20
)

var bodySizeColumns = []*table.Column{table.MustColumn("request_bytes"), table.MustColumn("response_bytes")}

// Select implements [table.Querier].
func (e *Engine) Select(ctx context.Context, query table.Query) iter.Seq2[*table.Exchange, error] {
	return func(yield func(*table.Exchange, error) bool) {
		if query.Limit < 0 {
			yield(nil, table.Invalidf("invalid limit %d: must be positive, or 0 for no limit", query.Limit))
			return
		}

		s := &selector{engine: e, query: query, yield: yield}
		for attempt := 1; ; attempt++ {
			returnedBefore := s.returned
			err := s.run(ctx)
			if s.returned > returnedBefore {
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
	// lastKey is the key of the last returned exchange, or nil.
	lastKey *table.Key
	// isKeySplit is true if the next row has lastKey too, so that resuming after that key would lose it.
	isKeySplit bool
}

// run yields the exchanges after lastKey from one snapshot. It returns nil if there are no more or the caller stopped.
func (s *selector) run(ctx context.Context) error {
	p, err := s.engine.newPlan(ctx, s.query.Filter, &s.unreadable)
	if err != nil {
		return err
	}
	defer p.close()
	if s.query.SkipPending {
		p.partitions = slices.DeleteFunc(p.partitions, func(partition Partition) bool { return partition.IsPending })
	}

	order := newestFirst
	if s.query.OldestFirst {
		order = oldestFirst
	}
	m := newMerger(p, order, s.lastKey)
	defer m.close()

	for batchRows := minBatchRows; s.query.Limit == 0 || s.returned < s.query.Limit; {
		if s.query.Limit > 0 {
			batchRows = min(batchRows, s.query.Limit-s.returned)
		}
		refs, err := m.peek(ctx, batchRows)
		if err != nil {
			return err
		}
		exchanges, err := m.read(ctx, refs, s.query.Projection)
		if err != nil {
			return err
		}
		if !s.yieldUnreadable() || len(refs) == 0 || !s.yieldExchanges(exchanges) {
			return nil
		}

		count := len(exchanges)
		s.isKeySplit = count < len(m.queue) && m.queue[count].hasSameKey(m.queue[count-1])
		m.consume(count)
		if count < len(refs) {
			batchRows = count
		} else {
			batchRows = min(batchGrowth*batchRows, maxBatchRows)
		}
	}
	return nil
}

func (s *selector) yieldUnreadable() bool {
	for _, file := range s.unreadable.take() {
		if !s.yield(nil, file) {
			return false
		}
	}
	return true
}

func (s *selector) yieldExchanges(exchanges []*table.Exchange) bool {
	for _, x := range exchanges {
		if x == nil {
			continue
		}
		s.returned++
		s.lastKey = new(x.Key())
		if !s.yield(x, nil) {
			return false
		}
	}
	return true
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
	var readBytes atomic.Int64
	exchanges := make([]*table.Exchange, len(refs))
	err := m.forEachGroup(ctx, refs, maxParallelReads, func(ctx context.Context, group *referenceGroup) error {
		if readBytes.Load() > maxBatchBytes && group.cursor != refs[0].cursor {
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
	for _, column := range bodySizeColumns {
		err := m.scan(ctx, refs, column, func(i int, value table.Value) {
			sizes[i] += min(max(value.Int, 0), maxBatchBytes)
		})
		if err != nil {
			return 0, err
		}
	}

	var total int64
	for i, size := range sizes {
		total += size
		if total > maxBatchBytes {
			return max(i, 1), nil
		}
	}
	return len(refs), nil
}
