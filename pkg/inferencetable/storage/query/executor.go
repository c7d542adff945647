/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package query answers queries of the inference table. [Executor] implements [table.Querier] once, against
// [rowset.RowSet], so it treats the head and the blocks alike. It knows storage only as a [Source] of partitions.
//
// A planner (planner.go) divides a query's period into windows of days. Each window gets a plan (plan.go): a compiled
// filter, and the partitions of a snapshot that overlap it. Ordered queries begin with a window of one month, so
// they list only the months that they reach. There are two ways to read a plan.
//
// Ordered queries use late materialization. A merger (merge.go) opens partitions only when the order reaches their time
// range, sorts the first matching rows of each open one (cursor.go), and merges these references. Select (select.go)
// reads the rows for a batch of references at a time. Conversations (conversations.go) walks the references until it
// has seen enough conversation IDs for a page, and then sums up their turns since the day before. A Select with a
// sort gets its references from a ranker (rank.go) instead, which keeps the first rows of a pass over all partitions.
//
// Aggregations (aggregate.go) compute a partial result for each partition and merge them. The partial
// results of immutable partitions are cached (plan.go), so a repeated chart reads only the head and new blocks.
//
// Either way, a plan reads few partitions at once, and downloads many ahead of them (prefetch.go).
//
// Scores are rows of a second source. A query that needs them pairs each partition with those that can have its scores
// (scores.go), and reads it with one more column (scoredrows.go), which it builds in batches (scorebatch.go).
//
// A partition can fail in three ways. If it is unreadable, it is skipped and named once in the result. If it was
// replaced, deleted or moved during the query, it is opened again, or the query goes on from a new snapshot, and ends
// with [table.ErrConflict] only if the same one keeps failing. Any other error ends the query.
package query

import (
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
)

// Executor implements [table.Querier]. It is safe for concurrent use.
type Executor struct {
	// OnUnreadable is called with the name of each file that a query skips. It may be nil. Set it before the first query.
	OnUnreadable func(file string)
	// MaxAggregationBytes bounds the memory for merging the results of one aggregation. It is 160 MiB unless it is set
	// before the first query. Beyond it, the error matches [table.ErrInvalid].
	MaxAggregationBytes int
	// Scores is the source of the stored scores, or nil for none. Only queries that involve scores read it. Set it before
	// the first query, and purge Cache after erasing scores.
	Scores Source
	// TeamBy replaces the TeamBy of each [table.Filter]. Set it before the first query.
	TeamBy string
	// Cache holds partial results. To share a cache or a budget, replace it before the first query.
	//
	// The results include search phrases, user IDs and other values of rows, so purge the cache after an erasure. A running
	// Select then releases its files, even if its caller has stalled, and continues from a new snapshot.
	Cache *membudget.Cache

	source Source
}

var _ table.Querier = (*Executor)(nil)

// NewExecutor returns an executor that reads source, with a cache of 24 MiB.
func NewExecutor(source Source) *Executor {
	cache := membudget.New(32<<20, nil).NewCache(1)
	return &Executor{MaxAggregationBytes: maxAggregationBytes, Cache: cache, source: source}
}
