/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package query

import (
	"context"
	"fmt"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// ErrMoved means that compaction has merged a partition into a file outside the query's snapshot. It matches
// [table.ErrConflict].
var ErrMoved = fmt.Errorf("compacted during the query: %w", table.ErrConflict)

// Source is the storage that an [Executor] reads. It must be safe for concurrent use.
type Source interface {
	// Snapshot returns partitions that together contain each matching exchange exactly once. The matcher is only a hint
	// for omitting partitions: the executor applies it to all rows, and prunes by time itself.
	Snapshot(ctx context.Context, matcher *rowfilter.Matcher) (Snapshot, error)
	// Periods returns the disjoint periods, such as months, into which the files are grouped, in any order. The executor
	// uses them only to split a query into steps, so an incomplete or outdated list does not change results.
	Periods(ctx context.Context) ([]table.TimeRange, error)
}

// Snapshot is the state of a table at one moment.
type Snapshot struct {
	// Partitions lists the blocks and the parts of the head, in any order. The executor does not modify the slice.
	Partitions []Partition
	// Unreadable lists the files that are already known to be corrupt.
	Unreadable []*table.UnreadableError
	// Release is called once, after all opened partitions were released. It may be nil.
	Release func()
}

// Tenant identifies the namespace and team of a partition's rows. A [Source] may encode the names, as long as it does
// so alike for exchanges and scores. TeamBy and Team are empty if the rows were not partitioned by a team attribute.
type Tenant struct {
	Namespace, TeamBy, Team string
}

// excludes reports whether the two tenants certainly differ.
func (t Tenant) excludes(other Tenant) bool {
	if t.Namespace == "" || other.Namespace == "" {
		return false
	}
	isOtherTeam := t.Team != other.Team && t.TeamBy == other.TeamBy
	return isOtherTeam || t.Namespace != other.Namespace
}

// Partition is a set of rows that a query can read or skip as a whole: a block, or a part of the head. Its functions
// may be called concurrently and more than once.
type Partition struct {
	// Name identifies the partition in errors.
	Name string
	// Times includes the time of every row. It may be wider, but a narrow range saves work.
	Times table.TimeRange
	// Tenant is the tenant of every row, or the zero value if unknown. It saves work when scores are joined.
	Tenant Tenant
	// IsPending is true if the rows are events that still wait for the other event of their exchange.
	IsPending bool
	// CacheKey identifies the content of an immutable partition, for example by its name and version. Results are not
	// cached if it is empty.
	CacheKey string
	// Open returns the rows, and a function that the executor calls when it has finished with them, or nil.
	//
	// An erasure or retention can replace or delete a partition during a query. Open must then return its current rows,
	// or an empty [rowset.Rows] if it is gone. A RowSet whose data has changed since it was opened must fail with
	// [table.ErrConflict] or [table.ErrNotFound], and the executor opens the partition again. If Open itself keeps
	// failing like that, for example because the rows moved to another file, the executor takes a new snapshot.
	Open func(ctx context.Context) (rows rowset.RowSet, release func(), err error)
	// MayContainConversations returns false only if no row has one of the conversation IDs. It should be much cheaper
	// than reading the column. Nil stands for a function that returns true.
	MayContainConversations func(ctx context.Context, ids []string) (bool, error)
	// MissingBodies counts the matching rows that lack a body, without reading any. It returns false if only the rows can
	// tell. It may be nil.
	MissingBodies func(ctx context.Context, matcher *rowfilter.Matcher) (table.MissingBodyCounts, bool)
	// Download prefetches a partition from a cloud bucket. It is nil for a local partition.
	Download *Download

	// splitLength is set if the partition stands only for the rows within Times: see merger.splitFirstDays.
	splitLength table.Timestamp
}

// Download fetches a remote partition into a cache before the executor opens it.
type Download struct {
	// Bytes is the memory that Run takes.
	Bytes int64
	// FileBytes is the size of the files that a scan of the partition opens.
	FileBytes int64
	// Run fetches what Open reads first. Unless conversationIDs is nil, it skips a partition that cannot contain one of them.
	// It ignores errors, which Open then reports.
	Run func(ctx context.Context, conversationIDs []string)
}
