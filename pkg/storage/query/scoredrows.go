/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package query

import (
	"context"
	"math"
	"slices"
	"sync"
	"unsafe"

	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/membudget"
)

// maxJoinedRows bounds the exchanges whose scores are in memory at once, while their column is built.
const maxJoinedRows = 16 << 10

// scoredRows is an open partition of exchanges with [table.ScoresColumn].
type scoredRows struct {
	table.RowSet
	join     *scoreJoin
	sources  []*scorePartition
	cacheKey string
	// memory holds the column until the partition is released.
	memory *membudget.Scope

	mu sync.Mutex
	// column is nil until it is needed.
	column *scoreColumn
}

// scoreColumn is [table.ScoresColumn] for all rows of a partition.
type scoreColumn struct {
	numRows int
	// entries is in the order of the rows.
	entries   []scoreEntry
	sizeBytes int
}

type scoreEntry struct {
	row   int
	value table.Value
}

func (r *scoredRows) Candidates(ctx context.Context, rows table.Selection, l table.Lookup) (table.Selection, error) {
	if indexed, hasIndex := r.RowSet.(table.IndexedRowSet); hasIndex {
		return indexed.Candidates(ctx, rows, l)
	}
	return rows, nil
}

func (r *scoredRows) ReadNumbers(ctx context.Context, column *table.Column, rows table.Selection, into []int64) error {
	return table.ReadNumbers(ctx, r.RowSet, column, rows, into)
}

func (r *scoredRows) Match(
	ctx context.Context, column *table.Column, rows table.Selection, predicate func(table.Value) bool,
) (table.Selection, error) {
	if column == table.ScoresColumn {
		return table.MatchByScan(ctx, r, column, rows, predicate)
	}
	return r.RowSet.Match(ctx, column, rows, predicate)
}

func (r *scoredRows) Scan(
	ctx context.Context, column *table.Column, rows table.Selection, visit func(int, table.Value),
) error {
	if column != table.ScoresColumn {
		return r.RowSet.Scan(ctx, column, rows, visit)
	}
	if len(r.sources) == 0 || len(rows) == 0 {
		return nil
	}
	if err := r.loadColumn(ctx); err != nil {
		return err
	}
	for _, entry := range r.column.entries {
		if _, isSelected := slices.BinarySearch(rows, entry.row); isSelected {
			visit(entry.row, entry.value)
		}
	}
	return nil
}

func (r *scoredRows) Read(
	ctx context.Context, rows table.Selection, projection table.Projection,
) ([]*table.Exchange, error) {
	exchanges, err := r.RowSet.Read(ctx, rows, projection)
	if err != nil || !r.join.fillsScores || len(r.sources) == 0 || len(rows) == 0 {
		return exchanges, err
	}
	set := table.Rows(exchanges)
	err = r.visitScores(ctx, set, table.AllRows(set), true, func(i int, scores []table.Score) { set[i].Scores = scores })
	return exchanges, err
}

// loadColumn sets r.column. It is cached, so that another query about scores does not have to join them again.
func (r *scoredRows) loadColumn(ctx context.Context) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.column != nil {
		return nil
	}
	key := cacheKey{partition: r.cacheKey, aggregation: "column of scores"}
	// A partition that was replaced since the snapshot has fewer rows, with other numbers.
	if cached, exists := r.join.cache.get(key); exists && cached.(*scoreColumn).numRows == r.NumRows() {
		r.column = cached.(*scoreColumn)
		return nil
	}

	column := &scoreColumn{numRows: r.NumRows()}
	for rows := range slices.Chunk(table.AllRows(r), maxJoinedRows) {
		ctx, memory := membudget.WithScope(ctx, math.MaxInt64)
		err := r.visitScores(ctx, r.RowSet, rows, false, column.add)
		memory.Release()
		if err != nil {
			return err
		}
		if err := r.memory.ReserveAtLeast(ctx, int64(column.sizeBytes)); err != nil {
			return err
		}
	}
	if r.cacheKey != "" && r.join.plan.isCacheable() {
		r.join.cache.add(r.join.plan.purged, key, column, column.sizeBytes)
	}
	r.column = column
	return nil
}

func (c *scoreColumn) add(row int, scores []table.Score) {
	table.VisitScores(scores, func(value table.Value) {
		c.entries = append(c.entries, scoreEntry{row: row, value: value})
		c.sizeBytes += int(unsafe.Sizeof(scoreEntry{})) + len(value.Key) + len(value.Text)
	})
}

// visitScores calls visit with the current scores of each of the rows that has any, in the order of the rows.
func (r *scoredRows) visitScores(
	ctx context.Context, set table.RowSet, rows table.Selection, withExplanations bool, visit func(int, []table.Score),
) error {
	exchanges, err := sortByTime(ctx, set, rows)
	if err != nil {
		return err
	}
	var scores []table.StoredScore
	var candidates table.Selection
	for _, source := range r.sources {
		found, owners, err := r.join.read(ctx, source, exchanges, withExplanations)
		if err := r.join.skipUnreadable(err); err != nil {
			return err
		}
		scores, candidates = append(scores, found...), append(candidates, owners...)
	}
	slices.Sort(candidates)
	return table.JoinScores(ctx, set, slices.Compact(candidates), scores, visit)
}
