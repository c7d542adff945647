/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package hop

import (
	"cmp"
	"context"
	"hash/maphash"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

var (
	// idColumns are the columns of [sharedIDs].
	idColumns = []string{"request_id", "client_request_id", "response_id"}
	// originSeeds has the columns of an [Origin].
	originSeeds = map[string]maphash.Seed{
		"namespace": maphash.MakeSeed(), "service": maphash.MakeSeed(), "component": maphash.MakeSeed(),
	}
	idSeed = maphash.MakeSeed()
)

// IDSet answers [table.AggregateQuery.ChecksIDs]. It holds the IDs that could link some rows, each with its origin.
type IDSet struct {
	entries []idEntry
}

// idEntry holds hashes. If those of two IDs collide, the IDs look shared, which only costs the full search.
type idEntry struct {
	id, origin uint64
}

const idEntryBytes = 16

// EstimateIDSetBytes returns the memory that [ScanIDs] needs for a number of rows.
func EstimateIDSetBytes(rows int) int {
	return rows * idEntryBytes * (len(idColumns) + 1)
}

// ScanIDs returns the IDs of some rows.
func ScanIDs(ctx context.Context, set rowset.RowSet, rows rowset.Selection) (*IDSet, error) {
	origins := make([]uint64, len(rows))
	for name, seed := range originSeeds {
		err := rowset.ScanIndexed(ctx, set, table.MustColumn(name), rows, func(i int, value table.Value) {
			origins[i] ^= maphash.String(seed, value.Text)
		})
		if err != nil {
			return nil, err
		}
	}
	ids := &IDSet{entries: make([]idEntry, 0, len(rows))}
	for _, name := range idColumns {
		err := rowset.ScanIndexed(ctx, set, table.MustColumn(name), rows, func(i int, value table.Value) {
			ids.entries = append(ids.entries, idEntry{id: maphash.String(idSeed, value.Text), origin: origins[i]})
		})
		if err != nil {
			return nil, err
		}
	}
	return ids, nil
}

// Merge adds the IDs of other rows.
func (s *IDSet) Merge(other *IDSet) {
	s.entries = append(s.entries, other.entries...)
}

// SizeBytes returns the memory of the set.
func (s *IDSet) SizeBytes() int {
	return cap(s.entries) * idEntryBytes
}

// IsShared reports whether two origins have an ID in common. It reorders the set.
func (s *IDSet) IsShared() bool {
	slices.SortFunc(s.entries, func(a, b idEntry) int { return cmp.Compare(a.id, b.id) })
	for i := 1; i < len(s.entries); i++ {
		if a, b := s.entries[i-1], s.entries[i]; a.id == b.id && a.origin != b.origin {
			return true
		}
	}
	return false
}

// rulesOutHops reports whether no two matching rows can [Fit]. Most selections have no hops, and the table shows that
// from a few columns, for far less than it costs to read and link even a sample of rows.
func rulesOutHops(ctx context.Context, querier table.Querier, filter table.Filter) bool {
	// After an error, the caller searches the rows, which gives the answer or the error.
	result, err := querier.Aggregate(ctx, table.AggregateQuery{Filter: filter, ChecksIDs: true})
	return err == nil && result.HasUnsharedIDs
}
