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

// idPart holds the hashes of one column. If those of two IDs collide, the IDs look shared, which only costs the full
// search.
type idPart struct {
	// ids has an element for each row, which is 0 for NULL.
	ids     []uint64
	origins originHashes
}

// originHashes holds the hash of each row's origin, which is common XOR the row's difference.
type originHashes struct {
	common uint64
	// differences is nil if all rows have the same origin, as in most files.
	differences []uint64
}

func (o originHashes) at(i int) uint64 {
	if o.differences == nil {
		return o.common
	}
	return o.common ^ o.differences[i]
}

const hashBytes = 8

// EstimateIDSetBytes returns the memory that [ScanIDs] needs for a number of rows.
func EstimateIDSetBytes(rows int) int {
	return rows * hashBytes * (len(idColumns) + 1)
}

// ScanIDs returns the IDs of some rows.
func ScanIDs(ctx context.Context, set rowset.RowSet, rows rowset.Selection) (*IDSet, error) {
	origins, err := scanOrigins(ctx, set, rows)
	if err != nil {
		return nil, err
	}
	result := &IDSet{bytes: len(origins.differences) * hashBytes}
	for _, name := range idColumns {
		var ids []uint64
		err := rowset.ScanIndexed(ctx, set, table.MustColumn(name), rows, func(i int, value table.Value) {
			if ids == nil {
				ids = make([]uint64, len(rows))
			}
			ids[i] = max(maphash.String(idSeed, value.Text), 1)
			result.count++
		})
		if err != nil {
			return nil, err
		}
		if ids != nil {
			result.parts = append(result.parts, idPart{ids: ids, origins: origins})
			result.bytes += len(ids) * hashBytes
		}
	}
	return result, nil
}

func scanOrigins(ctx context.Context, set rowset.RowSet, rows rowset.Selection) (o originHashes, err error) {
	for name, seed := range originSeeds {
		err := rowset.ScanRuns(ctx, set, table.MustColumn(name), "", rows, func(run *rowset.Run) {
			hash := maphash.String(seed, run.Value.Text)
			if run.End-run.First == len(rows) {
				o.common ^= hash
				return
			}
			if o.differences == nil {
				o.differences = make([]uint64, len(rows))
			}
			for i := run.First; i < run.End; i++ {
				o.differences[i] ^= hash
			}
		})
		if err != nil {
			return o, err
		}
	}
	return o, nil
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
	// Most IDs are unique, and a map of all would not fit into the CPU's cache. So a Bloom filter first finds the IDs that
	// may repeat, and a smaller one remembers those.
	seen, repeated := newIDFilter(s.count), newIDFilter(s.count/8)
	for _, part := range s.parts {
		for _, id := range part.ids {
			if seen.mayHave(id) {
				repeated.add(id)
			}
			seen.add(id)
		}
	}
	origins := make(map[uint64]uint64)
	for _, part := range s.parts {
		for i, id := range part.ids {
			if id == 0 || !repeated.mayHave(id) {
				continue
			}
			if origin, isKnown := origins[id]; !isKnown {
				origins[id] = part.origins.at(i)
			} else if origin != part.origins.at(i) {
				return true
			}
		}
	}
	return false
}

// idFilter is a Bloom filter of hashes, which sets three bits of one word for each. Its length is a power of two.
type idFilter []uint64

func newIDFilter(count int) idFilter {
	const maxIDsPerWord = 8
	return make(idFilter, 1<<bits.Len(uint(count/maxIDsPerWord)))
}

func (f idFilter) locate(id uint64) (word *uint64, mask uint64) {
	return &f[id>>18&uint64(len(f)-1)], 1<<(id%64) | 1<<(id>>6%64) | 1<<(id>>12%64)
}

func (f idFilter) add(id uint64) {
	word, mask := f.locate(id)
	*word |= mask
}

func (f idFilter) mayHave(id uint64) bool {
	word, mask := f.locate(id)
	return *word&mask == mask
}

// rulesOutHops reports whether no two matching rows can [Fit]. Most selections have no hops, and the table shows that
// from a few columns, for far less than it costs to read and link even a sample of rows.
func rulesOutHops(ctx context.Context, querier table.Querier, filter table.Filter) bool {
	// After an error, the caller searches the rows, which gives the answer or the error.
	result, err := querier.Aggregate(ctx, table.AggregateQuery{Filter: filter, ChecksIDs: true})
	return err == nil && result.HasUnsharedIDs
}
