/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"uuid"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// source implements [query.Source].
type source struct {
	files    *fileStore
	takeView func(context.Context, table.TimeRange) (*view, error)
	teamBy   string
}

func (s *source) Periods(ctx context.Context) ([]table.TimeRange, error) {
	return s.files.months(s.files.caches.listings.Attach(ctx))
}

func (s *source) Snapshot(ctx context.Context, matcher *rowfilter.Matcher) (query.Snapshot, error) {
	v, err := s.takeDisjointView(ctx, matcher.TimeRange())
	if err != nil {
		return query.Snapshot{}, err
	}

	conversationIDs := matcher.Filter().Accepted(table.ConversationIDColumn.Name)
	lookups := matcher.Lookups()
	var snapshot query.Snapshot
	for _, f := range v.blocks {
		if !f.name.MayMatch(matcher) || v.hides(f) {
			continue
		}
		partition := s.blockPartition(f, v.blocks, conversationIDs, lookups)
		if f.name.IsOfOtherTeam(matcher.Filter(), s.teamBy) {
			partition = isolate(partition, matcher)
		}
		snapshot.Partitions = append(snapshot.Partitions, partition)
	}
	if v.head == nil {
		return snapshot, nil
	}

	snapshot.Unreadable = v.head.Unreadable
	snapshot.Release = v.head.Release
	for _, rows := range append(slices.Clone(v.head.Segments), v.head.Pending) {
		if rows.NumRows() == 0 || slices.Contains(v.restoredSegments, rows.ID) {
			continue
		}
		snapshot.Partitions = append(snapshot.Partitions, query.Partition{
			Name:      "the head",
			Times:     rows.TimeRange,
			IsPending: rows == v.head.Pending,
			Open:      func(context.Context) (rowset.RowSet, func(), error) { return rows, nil, nil },
		})
	}
	return snapshot, nil
}

// takeDisjointView returns the head and the blocks such that no merged block repeats rows of the head, because a query
// can skip only whole files. Usually a segment was flushed and merged during the listing, and a retry succeeds. If the
// overlap persists, the head was restored from a backup, and the query reads the blocks instead of the segment.
func (s *source) takeDisjointView(ctx context.Context, period table.TimeRange) (*view, error) {
	var previous []uuid.UUID
	for range maxListAttempts {
		v, err := s.takeView(ctx, period)
		if err != nil || v.head == nil {
			return v, err
		}
		merged, err := s.files.findMerged(ctx, v.blocks, v.hiddenSegments(), func(a, b uuid.UUID) bool { return a == b })
		if err == nil && (len(merged) == 0 || slices.Equal(merged, previous)) {
			v.restoredSegments = append(v.restoredSegments, merged...)
			return v, nil
		}
		v.head.Release()
		if err != nil && !errors.Is(err, table.ErrNotFound) {
			return nil, err
		}
		previous = merged
	}
	return nil, fmt.Errorf("the head keeps being flushed and merged: %w", table.ErrConflict)
}

// blockPartition returns the partition through which a query reads the block f. conversationIDs is nil unless the query
// selects specific conversations.
func (s *source) blockPartition(
	f file, listed fileList, conversationIDs []string, lookups []rowset.Lookup,
) query.Partition {
	namespace, teamBy, team := f.name.Tenant()
	partition := query.Partition{
		Name:     f.object.Name,
		Tenant:   query.Tenant{Namespace: namespace, TeamBy: teamBy, Team: team},
		Times:    f.name.TimeRange(),
		CacheKey: f.object.Name + "@" + f.object.Version,
		Open: func(ctx context.Context) (rowset.RowSet, func(), error) {
			if conversationIDs != nil {
				if mayContain, err := s.mayContain(ctx, f, conversationIDs); !mayContain {
					return rowset.Rows{}, nil, err
				}
			}
			return s.openBlock(ctx, f, listed, lookups)
		},
		MayContainConversations: func(ctx context.Context, ids []string) (bool, error) {
			return s.mayContain(ctx, f, ids)
		},
		MissingBodies: func(ctx context.Context, matcher *rowfilter.Matcher) (table.MissingBodyCounts, bool) {
			counts, isIndexed := s.files.cached.missingBodies(ctx, f.object)
			hasAllBodies := counts.Lacking(table.BothBodies) == 0
			return counts, isIndexed && (hasAllBodies || f.name.AllMatch(matcher))
		},
	}
	if s.files.cached.IsRemote(f.object) {
		return s.remotePartition(partition, f, lookups)
	}
	return partition
}

// remotePartition adds prefetching to a cloud block's partition, and skips the block if its cached index shows no
// match.
func (s *source) remotePartition(partition query.Partition, f file, lookups []rowset.Lookup) query.Partition {
	var askIndex sync.Once
	var isRuledOut bool
	mayMatch := func(ctx context.Context) bool {
		askIndex.Do(func() { isRuledOut = s.files.cached.rulesOut(ctx, f.object, lookups) })
		return !isRuledOut
	}

	remote := partition
	remote.Open = func(ctx context.Context) (rowset.RowSet, func(), error) {
		if !mayMatch(ctx) {
			return rowset.Rows{}, func() {}, nil
		}
		return partition.Open(ctx)
	}
	bytes := s.files.cached.TailBytes(f.object)
	if len(lookups) > 0 {
		// One kind of the index's lists takes about a fiftieth of a file.
		bytes += min(f.object.Size/50, objstore.ChunkBytes)
	}
	remote.Download = &query.Download{
		Bytes:     bytes,
		FileBytes: f.object.Size,
		Run: func(ctx context.Context, conversationIDs []string) {
			if conversationIDs != nil {
				if mayContain, _ := s.mayContain(ctx, f, conversationIDs); !mayContain {
					return
				}
			}
			if mayMatch(ctx) {
				s.files.cached.prefetchTail(ctx, f.object)
			}
		},
	}
	return remote
}

// isolate ignores the read errors of another team's file, so that they do not show in this team's query. The file is
// still searched, because it can hold rows of this team from before the team attribute was changed.
func isolate(partition query.Partition, matcher *rowfilter.Matcher) query.Partition {
	open := func(ctx context.Context) (rowset.RowSet, func(), error) {
		rows, release, err := partition.Open(ctx)
		if errors.Is(err, query.ErrMoved) {
			return nil, nil, err
		}
		if err != nil {
			return rowset.Rows{}, nil, ctx.Err()
		}
		matched, err := matcher.Select(ctx, rows, rowset.AllRows(rows))
		if errors.Is(err, table.ErrBusy) {
			release()
			return nil, nil, err
		}
		// Treat another team's file as empty if it is unreadable or has no match. If it was deleted, return its rows
		// anyway: reading them then fails, which makes the query reopen the partition.
		if isGone := errors.Is(err, table.ErrNotFound); !isGone && (err != nil || len(matched) == 0) {
			return rowset.Rows{}, release, nil
		}
		return rows, release, nil
	}
	// Omit CacheKey. This partition can appear empty to this team, and no other team may get that result from the cache.
	return query.Partition{Name: partition.Name, Times: partition.Times, Open: open, Download: partition.Download}
}

func (s *source) mayContain(ctx context.Context, f file, conversationIDs []string) (bool, error) {
	filter, err := s.files.cached.conversationFilter(ctx, f.object)
	if errors.Is(err, table.ErrNotFound) {
		return true, nil // openBlock looks for the file's replacement.
	}
	if err != nil {
		return false, err
	}
	return slices.ContainsFunc(conversationIDs, filter.MayContain), nil
}

// openBlock opens a listed block. If the block has been rewritten since, it opens the new version. If the block is
// gone, it returns query.ErrMoved when a new merged file may hold matching rows, and otherwise no rows.
func (s *source) openBlock(
	ctx context.Context, f file, listed fileList, lookups []rowset.Lookup,
) (rowset.RowSet, func(), error) {
	rows, release, err := s.files.openRows(ctx, f, lookups)
	if !errors.Is(err, table.ErrNotFound) {
		return rows, release, err
	}

	blocks, err := s.files.listBlocks(ctx, f.name.TimeRange())
	if err != nil {
		return nil, nil, err
	}
	if current, exists := blocks.find(f.object.Name); exists {
		return s.files.openRows(ctx, current, lookups)
	}
	mayHaveRows := func(other file) bool {
		_, wasListed := listed.find(other.object.Name)
		isMerged := other.name.Kind() == block.KindMerged && other.name.Partition() == f.name.Partition()
		isReplacement := !wasListed && (isMerged || other.name.Kind() == block.KindCompacted)
		return isReplacement && !s.files.cached.rulesOut(ctx, other.object, lookups)
	}
	if slices.ContainsFunc(blocks, mayHaveRows) {
		return nil, nil, query.ErrMoved
	}
	return rowset.Rows{}, nil, nil
}

// openRows opens a file for a query. The rows rely on the file's search index, so an erasure must not use them.
func (s *fileStore) openRows(ctx context.Context, f file, lookups []rowset.Lookup) (rowset.RowSet, func(), error) {
	opened, err := s.cached.acquire(ctx, f.object, lookups...)
	if errors.Is(err, block.ErrRuledOut) {
		return rowset.Rows{}, func() {}, nil
	}
	if err != nil {
		return nil, nil, err
	}
	return opened.Indexed(), opened.Release, nil
}
