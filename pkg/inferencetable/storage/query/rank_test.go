/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package query_test

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

var slowestFirst = table.Sort{By: "duration_ms", IsDescending: true}

// timedFiles is consecutiveFiles in which an earlier row took longer.
func timedFiles(files, rowsPerFile int) []rowset.Rows {
	sets := consecutiveFiles(files, rowsPerFile)
	for i, x := range slices.Concat(sets...) {
		x.DurationMS = new(int64(files*rowsPerFile - i))
	}
	return sets
}

func TestSortReadsOnlyWhatItNeeds(t *testing.T) {
	s, executor := newStorage(t, timedFiles(100, 60)...)
	q := table.Query{Sort: slowestFirst, Limit: 3, Projection: table.ShortColumns}
	expectEqual(t, "rows", must(selectIDs(t.Context(), executor, q, nil)), "0 1 2")
	expectEqual(t, "read rows", s.readRows, 3)
	expectEqual(t, "passes", s.count("duration_ms"), 100)

	operations := make(map[string]bool)
	for key := range s.operations {
		operations[strings.Fields(key)[1]] = true
	}
	expectEqual(t, "operations", slices.Sorted(maps.Keys(operations)),
		[]string{"correlation_id", "duration_ms", "open", "read", "time"})

	ids := must(selectIDs(t.Context(), executor, table.Query{Sort: slowestFirst}, nil))
	expectEqual(t, "returned rows", len(strings.Fields(ids)), 6000)
	if s.maxHeld > 20 {
		t.Errorf("%d files were open at once", s.maxHeld)
	}
}

func TestLongSortLosesNoRowBetweenPasses(t *testing.T) {
	// More rows than a pass keeps have the same value and key.
	const rows = 20_000
	sets := make([]rowset.Rows, 2)
	for i := range rows {
		x := row("same", 0)
		x.RequestSequence = int64(i + 1)
		file := min(i%10, 1)
		sets[file] = append(sets[file], x)
	}
	s, executor := newStorage(t, sets...)

	var sequences []int64
	for x, err := range executor.Select(t.Context(), table.Query{Sort: slowestFirst, Projection: table.ShortColumns}) {
		sequences = append(sequences, must(x, err).RequestSequence)
	}
	expectEqual(t, "rows", len(sequences), rows)
	slices.Sort(sequences)
	expectEqual(t, "distinct rows", len(slices.Compact(sequences)), rows)
	expectEqual(t, "passes over the small file", s.operations["0 duration_ms"], 2)
}

func TestSortContinuesAfterAnErasure(t *testing.T) {
	for _, isPurged := range []bool{false, true} {
		s, executor := newStorage(t, timedFiles(2, 100)...)
		// The erased rows are not the first of their file, so the old row numbers would select others.
		slices.Reverse(s.files[1].rows)
		returned := 0
		got := must(selectIDs(t.Context(), executor, table.Query{Sort: slowestFirst, Limit: 150}, func() {
			if returned++; returned == 10 {
				s.files[1].erase("100", "120")
				if isPurged {
					executor.Cache.Purge()
				}
			}
		}))

		var want []string
		for i := range 152 {
			if i != 100 && i != 120 {
				want = append(want, fmt.Sprint(i))
			}
		}
		expectEqual(t, "rows", got, strings.Join(want, " "))
	}
}

func TestSortNamesAnUnreadableFile(t *testing.T) {
	for _, failing := range []string{"open", "duration_ms", "read"} {
		s, executor := newStorage(t, timedFiles(2, 3)...)
		s.fail = func(f *file, operation string) error {
			if f.name == "0" && operation == failing {
				return &table.UnreadableError{File: f.name}
			}
			return nil
		}
		got := must(selectIDs(t.Context(), executor, table.Query{Sort: slowestFirst, Limit: 2}, nil))
		expectEqual(t, failing, got, "!0 3 4")
	}
}

func TestTotalTokensDoNotOverflow(t *testing.T) {
	forged, plain := row("forged", 1), row("plain", 2)
	forged.InputTokens, forged.OutputTokens = new(int64(math.MaxInt64)), new(int64(5))
	plain.OutputTokens = new(int64(5))
	_, executor := newStorage(t, rowset.Rows{forged, plain})
	got := must(selectIDs(t.Context(), executor, table.Query{Sort: table.Sort{By: table.TotalTokens}}, nil))
	expectEqual(t, "rows", got, "plain forged")
}

func TestNegationOfAnUnknownAttributeIsRefused(t *testing.T) {
	x, other := row("a", 1), row("b", 2)
	x.Namespace, x.Metadata = "mine", map[string]string{"team": "risk"}
	other.Namespace, other.Metadata = "theirs", map[string]string{"secret": "1"}
	_, executor := newStorage(t, rowset.Rows{x, other})

	for _, name := range []string{"staus", "secret"} {
		filter := table.Filter{
			Comparisons: []table.Comparison{{Field: name, Operator: table.NotEqual, Value: "200"}},
			Scope:       &table.Scope{Teams: []string{"mine"}},
		}
		_, selectErr := selectIDs(t.Context(), executor, table.Query{Filter: filter}, nil)
		_, countErr := table.Count(t.Context(), executor, filter)
		if !errors.Is(selectErr, table.ErrInvalid) || !errors.Is(countErr, table.ErrInvalid) {
			t.Errorf("%s: got %v and %v, want an invalid filter", name, selectErr, countErr)
		}
	}
}
