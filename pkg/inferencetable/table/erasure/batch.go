/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package erasure

import (
	"context"
	"fmt"
	"iter"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// maxBatchRows is the number of rows that an erasure handles at once, which bounds its memory.
const maxBatchRows = 8192

// batchSize measures a batch against the limits of one request to a server.
type batchSize struct {
	rowBytes int64
	// A query looks for the correlation IDs of a batch, or for its response IDs.
	correlationIDs, responseIDs table.IDBudget
}

func (s *batchSize) add(x *table.Exchange) {
	s.rowBytes += x.SizeBytes()
	s.correlationIDs.Add(x.CorrelationID)
	s.responseIDs.Add(x.ResponseID)
}

func (s *batchSize) hasMaxIDs() bool {
	return s.correlationIDs.IsSpent() || s.responseIDs.IsSpent()
}

func (s *batchSize) hasMaxBytes() bool {
	return s.rowBytes >= table.MaxScoreTargetBytes
}

func (s *batchSize) isFull() bool {
	return s.hasMaxIDs() || s.hasMaxBytes()
}

// batches splits rows or scores into groups that each fit into one request to a server. rowOf returns an item in the
// form in which it is sent. An error ends the sequence.
func batches[T any](items iter.Seq2[T, error], rowOf func(T) *table.Exchange) iter.Seq2[[]T, error] {
	return func(yield func([]T, error) bool) {
		var batch []T
		var size batchSize
		for item, err := range items {
			if err != nil {
				yield(nil, err)
				return
			}
			// The next query resumes after a key, so rows with the same key must be in the same batch.
			hasMaxRows := size.hasMaxIDs() && rowOf(batch[len(batch)-1]).Key() != rowOf(item).Key()
			if hasMaxRows || size.hasMaxBytes() {
				if !yield(batch, nil) {
					return
				}
				batch, size = nil, batchSize{}
			}
			batch = append(batch, item)
			size.add(rowOf(item))
		}
		if len(batch) > 0 {
			yield(batch, nil)
		}
	}
}

func rowBatches(rows iter.Seq2[*table.Exchange, error]) iter.Seq2[[]*table.Exchange, error] {
	return batches(rows, func(x *table.Exchange) *table.Exchange { return x })
}

func inBatches(rows []*table.Exchange, handle func([]*table.Exchange) error) error {
	all := func(yield func(*table.Exchange, error) bool) {
		for _, x := range rows {
			if !yield(x, nil) {
				return
			}
		}
	}
	for batch, err := range rowBatches(all) {
		if err == nil {
			err = handle(batch)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// readBatches passes the rows that match filter to handle, in batches. It reads only [table.ShortColumns], so no
// bodies. Each batch's query ends before handle runs, because handle cannot purge files that a query still uses.
func (t Table) readBatches(
	ctx context.Context, filter table.Filter, unreadable *table.UnreadableFiles, handle func([]*table.Exchange) error,
) error {
	query := table.Query{Filter: filter, Projection: table.ShortColumns}
	for hasMore := true; hasMore; {
		batch, err := firstBatch(table.SkipUnreadable(t.Querier.Select(ctx, query), unreadable))
		if err != nil {
			return fmt.Errorf("find the requests to erase: %w", err)
		}
		if len(batch) == 0 {
			return nil
		}
		hasMore = isFull(batch)
		query.After = &table.Position{Key: batch[len(batch)-1].Key()}
		if err := handle(batch); err != nil {
			return err
		}
	}
	return nil
}

func isFull(batch []*table.Exchange) bool {
	var size batchSize
	for _, x := range batch {
		size.add(x)
	}
	return size.isFull()
}

func firstBatch(rows iter.Seq2[*table.Exchange, error]) ([]*table.Exchange, error) {
	for batch, err := range rowBatches(rows) {
		return batch, err
	}
	return nil, nil
}
