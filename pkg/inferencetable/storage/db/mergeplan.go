/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// tierWidth is how many files of one tier trigger a merge while their day still receives rows. Tier 0 holds the files
// of fewer than 16 flushes, tier 1 those of fewer than 256, and so on. A row is rewritten once for each tier, once more
// when its day is over and receives no more rows, and a last time when its month is.
const tierWidth = 16

// maxMerge bounds the total size of the inputs of one merge.
var maxMerge = extent{
	// The number of files is bounded because each input stays open, with its footer in memory.
	files:   64,
	flushes: block.MaxFlushes,
	// The rows are bounded because a merge and a query keep a few numbers in memory for each row of a file.
	rows:  1 << 19,
	bytes: 256 << 20,
	// Limit the uncompressed size too. AI agents' sessions compress a hundredfold, and their merge could time out.
	rawBytes: 4 << 30,
}

// maxMultiDayBytes bounds the inputs of a merge across midnight, because retention rewrites its result once for each day.
const maxMultiDayBytes = 32 << 20

type extent struct {
	files, flushes, rows int
	bytes, rawBytes      int64
	times                table.TimeRange
}

func (e extent) plus(other extent) extent {
	return extent{
		files:    e.files + other.files,
		flushes:  e.flushes + other.flushes,
		rows:     e.rows + other.rows,
		bytes:    e.bytes + other.bytes,
		rawBytes: e.rawBytes + other.rawBytes,
		times:    table.TimeRange{Min: min(e.times.Min, other.times.Min), Max: max(e.times.Max, other.times.Max)},
	}
}

func (e extent) fitsMerge() bool {
	crossesMidnight := !e.times.Min.Time().Truncate(oneDay).Equal(e.times.Max.Time().Truncate(oneDay))
	if crossesMidnight && e.bytes > maxMultiDayBytes {
		return false
	}
	return e.files <= maxMerge.files && e.flushes <= maxMerge.flushes && e.rows <= maxMerge.rows &&
		e.bytes <= maxMerge.bytes && e.rawBytes <= maxMerge.rawBytes
}

// candidate is a flushed or merged block that this table may merge.
type candidate struct {
	file
	size block.Size
}

func (c candidate) extent() extent {
	return extent{
		files: 1, flushes: c.name.NumFlushes(), rows: c.size.Rows, bytes: c.size.Bytes, rawBytes: c.size.RawBytes,
		times: c.name.TimeRange(),
	}
}

func (c candidate) tier() int {
	tier := 0
	for count := c.name.NumFlushes(); count >= tierWidth; count /= tierWidth {
		tier++
	}
	return tier
}

// planMerges returns the inputs of the merges that are due among the blocks of one day or month. Each merge takes two
// or more files of one partition, and no file is in two merges. Their outputs may be merged again by the next plan.
//
// A period is settled once it is over and receives no more rows. All files of a partition are then merged, up to
// maxMerge. Until then, files are merged only when their tier holds tierWidth of them.
func planMerges(candidates []candidate, isSettled bool) [][]file {
	type groupKey struct {
		partition string
		tier      int
	}
	// Sort the oldest blocks first, so that the files of a merge are close in time.
	candidates = slices.SortedFunc(slices.Values(candidates), func(a, b candidate) int {
		return block.CompareSegments(a.name.Segment(), b.name.Segment())
	})
	var keys []groupKey
	groups := make(map[groupKey][]candidate)
	for _, c := range candidates {
		key := groupKey{partition: c.name.Partition()}
		if !isSettled {
			// Skip a large file, which would be rewritten for every small one that arrives.
			if isOverHalfFull := !c.extent().plus(c.extent()).fitsMerge(); isOverHalfFull {
				continue
			}
			key.tier = c.tier()
		}
		if groups[key] == nil {
			keys = append(keys, key)
		}
		groups[key] = append(groups[key], c)
	}

	var merges [][]file
	for _, key := range keys {
		if isSettled || len(groups[key]) >= tierWidth {
			merges = append(merges, pack(groups[key])...)
		}
	}
	return merges
}

// pack puts each block into the first merge that has room for it, and drops the merges of a single file.
func pack(candidates []candidate) [][]file {
	var merges [][]file
	var extents []extent
	for _, c := range candidates {
		i := slices.IndexFunc(extents, func(e extent) bool { return e.plus(c.extent()).fitsMerge() })
		if i < 0 {
			i = len(merges)
			merges = append(merges, nil)
			extents = append(extents, extent{times: c.name.TimeRange()})
		}
		merges[i] = append(merges[i], c.file)
		extents[i] = extents[i].plus(c.extent())
	}
	return slices.DeleteFunc(merges, func(inputs []file) bool { return len(inputs) < 2 })
}
