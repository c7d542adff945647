/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package audit

import (
	"encoding/binary"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/storage/seal"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// scope is the rows of one pass. Every row, whatever its time and ID, is in the scope of exactly one pass.
type scope struct {
	times table.TimeRange
	// A day with too many rows is divided by their IDs.
	shard, numShards uint64
}

// planPasses returns scopes of about maxRows rows at most.
func planPasses(rowsByDay map[seal.Day]int, maxRows int) []scope {
	var scopes []scope
	start := table.Timestamp(math.MinInt64)
	numRows := 0
	endAt := func(end table.Timestamp) {
		numShards := uint64(max((numRows+maxRows-1)/maxRows, 1))
		times := table.TimeRange{Min: start, Max: end}
		for shard := range numShards {
			scopes = append(scopes, scope{times: times, shard: shard, numShards: numShards})
		}
	}

	for _, day := range slices.Sorted(maps.Keys(rowsByDay)) {
		if midnight := dayStart(day); numRows > 0 && numRows+rowsByDay[day] > maxRows && midnight > start {
			endAt(midnight - 1)
			start = midnight
			numRows = 0
		}
		numRows += rowsByDay[day]
	}
	endAt(math.MaxInt64)
	return scopes
}

func dayStart(day seal.Day) table.Timestamp {
	midnight, _ := time.Parse(time.DateOnly, string(day)) // The day is signed, and any time would do.
	return table.NewTimestamp(midnight)
}

func (s scope) hasTime(t table.Timestamp) bool {
	return s.times.Min <= t && t <= s.times.Max
}

func (s scope) hasID(id seal.RowID) bool {
	return binary.BigEndian.Uint64(id[:])%s.numShards == s.shard
}
