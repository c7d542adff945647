/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package hop

import (
	"context"
	"hash/maphash"
	"math/bits"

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
	parts [][]idEntry
	// size is the capacity of all parts.
	size int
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
		err := rowset.ScanRuns(ctx, set, table.MustColumn(name), "", rows, func(run *rowset.Run) {
			hash := maphash.String(seed, run.Value.Text)
			for i := run.First; i < run.End; i++ {
				origins[i] ^= hash
			}
		})
		if err != nil {
			return nil, err
		}
	}
	entries := make([]idEntry, 0, len(rows))
	for _, name := range idColumns {
		err := rowset.ScanIndexed(ctx, set, table.MustColumn(name), rows, func(i int, value table.Value) {
			entries = append(entries, idEntry{id: maphash.String(idSeed, value.Text), origin: origins[i]})
		})
		if err != nil {
			return nil, err
		}
	}
	return &IDSet{parts: [][]idEntry{entries}, size: cap(entries)}, nil
}

// Merge adds the IDs of other rows, and shares their memory.
func (s *IDSet) Merge(other *IDSet) {
	s.parts, s.size = append(s.parts, other.parts...), s.size+other.size
}

// SizeBytes returns the memory of the set.
func (s *IDSet) SizeBytes() int {
	return s.size * idEntryBytes
}

// IsShared reports whether two origins have an ID in common.
func (s *IDSet) IsShared() bool {
	// Most IDs are unique. Bitmaps rule those out first, because they are small enough for the CPU's cache.
	const idsPerWord = 4
	type word struct{ seen, repeated uint64 }
	words := make([]word, 1<<bits.Len(uint(s.size/idsPerWord/2)))
	locate := func(id uint64) (*word, uint64) { return &words[id>>6&uint64(len(words)-1)], 1 << (id % 64) }
	repeats := 0
	for _, part := range s.parts {
		for _, entry := range part {
			w, bit := locate(entry.id)
			repeats += bits.OnesCount64(w.seen & bit)
			w.repeated |= w.seen & bit
			w.seen |= bit
		}
	}

	// The IDs are hashes already, so they can index a table with linear probing. A repeated bit has at most twice as many
	// IDs as repeats.
	slots := make([]idEntry, min(2*repeats, s.size)*3/2+1)
	for _, part := range s.parts {
		for _, entry := range part {
			if w, bit := locate(entry.id); w.repeated&bit == 0 {
				continue
			}
			i := entry.id % uint64(len(slots))
			for slots[i].id != 0 && slots[i].id != entry.id {
				i = (i + 1) % uint64(len(slots))
			}
			if slots[i].id != 0 && slots[i] != entry {
				return true
			}
			slots[i] = entry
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
