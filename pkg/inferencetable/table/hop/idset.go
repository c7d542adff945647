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
	parts []idPart
	// count is the number of IDs, and bytes is the memory of all parts.
	count, bytes int
}

// idPart holds hashes. If those of two IDs collide, the IDs look shared, which only costs the full search.
type idPart struct {
	ids []uint64
	// origins has the origin of each ID. It is nil if all have the same, as in most files, which is then origin.
	origins []uint64
	origin  uint64
}

const hashBytes = 8

// EstimateIDSetBytes returns the memory that [ScanIDs] needs for a number of rows.
func EstimateIDSetBytes(rows int) int {
	return rows * 2 * hashBytes * (len(idColumns) + 1)
}

// ScanIDs returns the IDs of some rows.
func ScanIDs(ctx context.Context, set rowset.RowSet, rows rowset.Selection) (*IDSet, error) {
	common, differences, err := scanOrigins(ctx, set, rows)
	if err != nil {
		return nil, err
	}
	part := idPart{ids: make([]uint64, 0, len(rows)), origin: common}
	if differences != nil {
		part.origins = make([]uint64, 0, len(rows))
	}
	for _, name := range idColumns {
		err := rowset.ScanIndexed(ctx, set, table.MustColumn(name), rows, func(i int, value table.Value) {
			part.ids = append(part.ids, maphash.String(idSeed, value.Text))
			if differences != nil {
				part.origins = append(part.origins, common^differences[i])
			}
		})
		if err != nil {
			return nil, err
		}
	}
	bytes := (cap(part.ids) + cap(part.origins)) * hashBytes
	return &IDSet{parts: []idPart{part}, count: len(part.ids), bytes: bytes}, nil
}

// scanOrigins hashes the origins. That of rows[i] is common XOR differences[i], or common if differences is nil.
func scanOrigins(
	ctx context.Context, set rowset.RowSet, rows rowset.Selection,
) (common uint64, differences []uint64, err error) {
	for name, seed := range originSeeds {
		err := rowset.ScanRuns(ctx, set, table.MustColumn(name), "", rows, func(run *rowset.Run) {
			hash := maphash.String(seed, run.Value.Text)
			if run.End-run.First == len(rows) {
				common ^= hash
				return
			}
			if differences == nil {
				differences = make([]uint64, len(rows))
			}
			for i := run.First; i < run.End; i++ {
				differences[i] ^= hash
			}
		})
		if err != nil {
			return 0, nil, err
		}
	}
	return common, differences, nil
}

// Merge adds the IDs of other rows, and shares their memory.
func (s *IDSet) Merge(other *IDSet) {
	s.parts, s.count, s.bytes = append(s.parts, other.parts...), s.count+other.count, s.bytes+other.bytes
}

// SizeBytes returns the memory of the set.
func (s *IDSet) SizeBytes() int {
	return s.bytes
}

// IsShared reports whether two origins have an ID in common.
func (s *IDSet) IsShared() bool {
	// Most IDs are unique. Bitmaps rule those out first, because they are small enough for the CPU's cache.
	const idsPerWord = 4
	type word struct{ seen, repeated uint64 }
	words := make([]word, 1<<bits.Len(uint(s.count/idsPerWord/2)))
	locate := func(id uint64) (*word, uint64) { return &words[id>>6&uint64(len(words)-1)], 1 << (id % 64) }
	repeats := 0
	for _, part := range s.parts {
		for _, id := range part.ids {
			w, bit := locate(id)
			repeats += bits.OnesCount64(w.seen & bit)
			w.repeated |= w.seen & bit
			w.seen |= bit
		}
	}

	// The IDs are hashes already, so they can index a table with linear probing. A repeated bit has at most twice as many
	// IDs as repeats.
	type entry struct{ id, origin uint64 }
	slots := make([]entry, min(2*repeats, s.count)*3/2+1)
	for _, part := range s.parts {
		for n, id := range part.ids {
			if w, bit := locate(id); w.repeated&bit == 0 {
				continue
			}
			next := entry{id, part.origin}
			if part.origins != nil {
				next.origin = part.origins[n]
			}
			i := id % uint64(len(slots))
			for slots[i].id != 0 && slots[i].id != id {
				i = (i + 1) % uint64(len(slots))
			}
			if slots[i].id != 0 && slots[i] != next {
				return true
			}
			slots[i] = next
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
