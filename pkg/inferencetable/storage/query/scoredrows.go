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

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// maxJoinedRows bounds the exchanges whose scores are in memory at once, while their column is built.
const maxJoinedRows = 16 << 10

// scoredRows wraps a partition's exchanges, and adds their scores as the virtual column [table.ScoresColumn].
type scoredRows struct {
	rowset.RowSet
	join     *scoreJoin
	sources  []*scorePartition
	cacheKey string
	// hasOneTenant is true if the exchanges and all their score rows are known to be of one namespace and team.
	hasOneTenant bool
	// memory accounts for the column of scores until the partition is released.
	memory *membudget.Scope

	mu sync.Mutex
	// column holds the scores of all rows. It is nil until a query needs it.
	column *scoreColumn
}

// scoreColumn is [table.ScoresColumn] for all rows of a partition.
type scoreColumn struct {
	numRows int
	// entries lists the scores, sorted by the row of their exchange.
	entries []scoreEntry
	// values stores each distinct value once, so that the scores of a month fit into the cache.
	values    []table.Value
	sizeBytes int
}

type scoreEntry struct {
	row, value int32
}

func (r *scoredRows) Candidates(ctx context.Context, rows rowset.Selection, l rowset.Lookup) (rowset.Selection, error) {
	if indexed, hasIndex := r.RowSet.(rowset.IndexedRowSet); hasIndex {
		return indexed.Candidates(ctx, rows, l)
	}
	return rows, nil
}

func (r *scoredRows) ReadNumbers(ctx context.Context, column *table.Column, rows rowset.Selection, into []int64) error {
	return rowset.ReadNumbers(ctx, r.RowSet, column, rows, into)
}

func (r *scoredRows) ScanRuns(
	ctx context.Context, column *table.Column, key string, rows rowset.Selection, visit func(*rowset.Run),
) error {
	if column == table.ScoresColumn {
		return rowset.ScanSingleRuns(ctx, r, column, key, rows, visit)
	}
	return rowset.ScanRuns(ctx, r.RowSet, column, key, rows, visit)
}

func (r *scoredRows) Match(
	ctx context.Context, column *table.Column, rows rowset.Selection, predicate func(table.Value) bool,
) (rowset.Selection, error) {
	if column == table.ScoresColumn {
		return rowset.MatchByScan(ctx, r, column, rows, predicate)
	}
	return r.RowSet.Match(ctx, column, rows, predicate)
}

func (r *scoredRows) Scan(
	ctx context.Context, column *table.Column, rows rowset.Selection, visit func(int, table.Value),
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
		if _, isSelected := slices.BinarySearch(rows, int(entry.row)); isSelected {
			visit(int(entry.row), r.column.values[entry.value])
		}
	}
	return nil
}

func (r *scoredRows) Read(
	ctx context.Context, rows rowset.Selection, projection table.Projection,
) ([]*table.Exchange, error) {
	exchanges, err := r.RowSet.Read(ctx, rows, projection)
	if err != nil || !r.join.fillsScores || len(r.sources) == 0 || len(rows) == 0 {
		return exchanges, err
	}
	set := rowset.Rows(exchanges)
	err = r.visitScores(ctx, set, rowset.AllRows(set), true, func(i int, scores []table.Score) {
		clipExplanations(scores)
		set[i].Scores = scores
	})
	return exchanges, err
}

// clipExplanations keeps up to 1 MiB of explanations in one exchange's scores, and replaces the rest with "(omitted)".
// Otherwise a sender could make the exchange too large for a client to read, which would also prevent its erasure.
func clipExplanations(scores []table.Score) {
	remaining := 1 << 20
	for i, score := range scores {
		if remaining -= len(score.Explanation); remaining < 0 && score.Explanation != "" {
			scores[i].Explanation = "(omitted)"
		}
	}
}

// loadColumn joins all rows with their scores into r.column. The result is cached, so that another query about scores
// does not have to join them again.
func (r *scoredRows) loadColumn(ctx context.Context) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.column != nil {
		return nil
	}
	key := cacheKey{partition: r.cacheKey, aggregation: "column of scores"}
	// Compare the row counts: if the partition was replaced since the snapshot, its rows have been renumbered.
	if cached, exists := r.join.plan.cache.Get(key); exists && cached.(*scoreColumn).numRows == r.NumRows() {
		r.column = cached.(*scoreColumn)
		return nil
	}

	column := &scoreColumn{numRows: r.NumRows()}
	indexes := make(map[table.Value]int32)
	for rows := range slices.Chunk(rowset.AllRows(r), maxJoinedRows) {
		ctx, memory := membudget.WithScope(ctx, math.MaxInt64)
		err := r.visitScores(ctx, r.RowSet, rows, false, func(row int, scores []table.Score) {
			column.add(row, scores, indexes)
		})
		memory.Release()
		if err != nil {
			return err
		}
		if err := r.memory.ReserveAtLeast(ctx, int64(column.sizeBytes)); err != nil {
			return err
		}
	}
	if r.cacheKey != "" && r.join.plan.isCacheable() {
		r.join.plan.cacheResult(key, column, column.sizeBytes)
	}
	r.column = column
	return nil
}

// add appends the scores of a row. indexes maps each value to its position in c.values.
func (c *scoreColumn) add(row int, scores []table.Score, indexes map[table.Value]int32) {
	table.VisitScores(scores, func(value table.Value) {
		index, exists := indexes[value]
		if !exists {
			index = int32(len(c.values))
			indexes[value] = index
			c.values = append(c.values, value)
			c.sizeBytes += int(unsafe.Sizeof(value)) + len(value.Key) + len(value.Text)
		}
		c.entries = append(c.entries, scoreEntry{row: int32(row), value: index})
		c.sizeBytes += int(unsafe.Sizeof(scoreEntry{}))
	})
}

// visitScores calls visit with the current scores of each of the rows that has any, in the order of the rows.
func (r *scoredRows) visitScores(
	ctx context.Context, set rowset.RowSet, rows rowset.Selection, withExplanations bool, visit func(int, []table.Score),
) error {
	exchanges, err := sortByTime(ctx, set, rows)
	if err != nil {
		return err
	}
	batch := &scoreBatch{exchanges: exchanges, withExplanations: withExplanations, checksTenants: !r.hasOneTenant}
	for _, source := range r.sources {
		if !source.Times.Overlaps(batch.period()) {
			continue
		}
		index, err := r.join.index(ctx, source)
		if err == nil {
			err = batch.read(ctx, source.Partition, index)
		}
		if err := r.join.skipUnreadable(err); err != nil {
			return err
		}
	}
	return batch.match(ctx, set, visit)
}
