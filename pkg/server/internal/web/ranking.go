/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"cmp"
	"iter"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/analysis/replay"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// rankedResult is the place of a result in its replay.
type rankedResult struct {
	rank replay.Rank
	key  table.Key
}

func newRankedResult(replayed *table.Exchange) rankedResult {
	return rankedResult{rank: replay.StoredRank(replayed), key: replayed.Key()}
}

// compareRanked puts the worst first, and equal ones in the order of their requests.
func compareRanked(a, b rankedResult) int {
	return cmp.Or(replay.CompareRanks(a.rank, b.rank), a.key.Compare(b.key))
}

// rankWindow is the part of a ranking around a cursor.
type rankWindow struct {
	// previous is the last result before the cursor, or nil. next are the first ones after it.
	previous *rankedResult
	next     []rankedResult
	// before and after count all results on either side of the cursor.
	before, after int
	unreadable    []*table.UnreadableError
}

// readWindow ranks any number of results in the memory of maxNext. A nil cursor is before all of them.
func readWindow(results iter.Seq2[*table.Exchange, error], cursor *rankedResult, maxNext int) (rankWindow, error) {
	var window rankWindow
	for x, err := range results {
		if file, isUnreadable := table.AsUnreadable(err); isUnreadable {
			window.unreadable = append(window.unreadable, file)
			continue
		}
		if err != nil {
			return rankWindow{}, err
		}

		switch result := newRankedResult(x); {
		case cursor == nil || compareRanked(result, *cursor) > 0:
			window.after++
			if index, _ := slices.BinarySearchFunc(window.next, result, compareRanked); index < maxNext {
				window.next = slices.Insert(window.next, index, result)
				window.next = window.next[:min(len(window.next), maxNext)]
			}
		case compareRanked(result, *cursor) < 0:
			window.before++
			if window.previous == nil || compareRanked(result, *window.previous) > 0 {
				window.previous = &result
			}
		}
	}
	return window, nil
}
