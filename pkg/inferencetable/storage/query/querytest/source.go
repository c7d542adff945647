/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package querytest provides in-memory sources, which give a test a real [query.Executor] without files.
package querytest

import (
	"context"
	"math"
	"strconv"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/storetest"
)

// NewPartition returns a partition of rows in memory, which must not be modified afterwards.
func NewPartition(name string, rows rowset.Rows) query.Partition {
	times := table.TimeRange{Min: math.MaxInt64, Max: math.MinInt64}
	for _, x := range rows {
		times.Min = min(times.Min, x.Time)
		times.Max = max(times.Max, x.Time)
	}
	return query.Partition{
		Name:  name,
		Times: times,
		Open:  func(context.Context) (rowset.RowSet, func(), error) { return rows, nil, nil },
	}
}

// SourceFunc adapts a function to [query.Source].
type SourceFunc func(ctx context.Context, matcher *rowfilter.Matcher) (query.Snapshot, error)

// Snapshot implements [query.Source].
func (f SourceFunc) Snapshot(ctx context.Context, matcher *rowfilter.Matcher) (query.Snapshot, error) {
	return f(ctx, matcher)
}

// Periods implements [query.Source]. It returns none, so a query reads its whole period from one snapshot.
func (SourceFunc) Periods(context.Context) ([]table.TimeRange, error) {
	return nil, nil
}

// RowsSource returns a source with one partition for each set of rows, which must not be modified afterwards.
func RowsSource(sets ...rowset.Rows) query.Source {
	var partitions []query.Partition
	for i, rows := range sets {
		partitions = append(partitions, NewPartition("rows-"+strconv.Itoa(i), rows))
	}
	return fixedSource(partitions...)
}

// NewExecutor returns an executor over a dataset's rows and scores in memory. It caches results as for blocks.
func NewExecutor(data storetest.Dataset) *query.Executor {
	completeRows, pendingRows := data.Rows()
	complete := NewPartition("rows", completeRows)
	complete.CacheKey = complete.Name
	pending := NewPartition("pending", pendingRows)
	pending.IsPending = true
	scores := NewPartition("scores", data.ScoreRows())
	scores.CacheKey = scores.Name

	executor := query.NewExecutor(fixedSource(complete, pending))
	executor.Scores = fixedSource(scores)
	return executor
}

func fixedSource(partitions ...query.Partition) query.Source {
	return SourceFunc(func(context.Context, *rowfilter.Matcher) (query.Snapshot, error) {
		return query.Snapshot{Partitions: partitions}, nil
	})
}
