/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package query_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query/querytest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// consecutiveFiles returns files that do not overlap in time. The rows are one second apart, and named by that number.
func consecutiveFiles(files, rowsPerFile int) []rowset.Rows {
	sets := make([]rowset.Rows, files)
	for i := range files * rowsPerFile {
		sets[i/rowsPerFile] = append(sets[i/rowsPerFile], row(fmt.Sprint(i), i))
	}
	return sets
}

func TestSelectReadsOnlyWhatItReturns(t *testing.T) {
	s, executor := newStorage(t, consecutiveFiles(100, 60)...)
	ids := must(selectIDs(t.Context(), executor, table.Query{Limit: 50}, nil))
	expectEqual(t, "returned rows", len(strings.Fields(ids)), 50)
	expectEqual(t, "read rows", s.readRows, 50)
	expectEqual(t, "opened files", s.count("open"), 2)

	for _, err := range executor.Select(t.Context(), table.Query{}) {
		if err != nil {
			t.Fatal(err)
		}
		break
	}
	expectEqual(t, "opened files after a caller stopped at once", s.count("open"), 4)

	ids = must(selectIDs(t.Context(), executor, table.Query{Projection: table.ShortColumns}, nil))
	expectEqual(t, "returned rows", len(strings.Fields(ids)), 6000)
	if s.maxHeld > 20 {
		t.Errorf("%d files were open at once", s.maxHeld)
	}
}

func TestSelectSkipsTheFilesOfOtherConversations(t *testing.T) {
	sets := consecutiveFiles(10, 2)
	sets[4][1].ConversationID = "c"
	s, executor := newStorage(t, sets...)
	q := table.Query{Filter: table.Filter{Where: map[string][]string{"conversation_id": {"c"}}}}
	expectEqual(t, "returned rows", strings.Fields(must(selectIDs(t.Context(), executor, q, nil))), []string{"9"})
	expectEqual(t, "opened files", s.count("open"), 1)
}

func TestSelectBoundsTheBytesInMemory(t *testing.T) {
	const megabytes, rowsPerFile, files = 4, 2, 64
	body := strings.Repeat("x", megabytes<<20)
	tests := []struct {
		name         string
		recordedSize *int64
		maxMegabytes int
	}{
		{"true size", new(int64(len(body))), 32},
		{"huge size", new(int64(1<<63 - 1)), megabytes},
		// The batch, and the partitions that are being read when it is full.
		{"negative size", new(int64(-1 << 40)), 32 + 4*rowsPerFile*megabytes},
		{"no size", nil, 32 + 4*rowsPerFile*megabytes},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			// All files overlap, and their rows are interleaved.
			sets := make([]rowset.Rows, files)
			var want []string
			for i := range files * rowsPerFile {
				x := row(fmt.Sprint(i), -i)
				x.Request, x.RequestBytes = body, test.recordedSize
				sets[i%files] = append(sets[i%files], x)
				want = append(want, x.CorrelationID)
			}
			s, executor := newStorage(t, sets...)

			got := must(selectIDs(t.Context(), executor, table.Query{}, func() {
				if s.readRows*megabytes > test.maxMegabytes {
					t.Errorf("a batch has %d MiB", s.readRows*megabytes)
				}
				s.readRows = 0
			}))
			expectEqual(t, "rows", got, strings.Join(want, " "))
		})
	}
}

func TestSelectResumesAfterAnErasure(t *testing.T) {
	for _, oldestFirst := range []bool{false, true} {
		// Three rows have each time, so the query resumes in the middle of a tie.
		var rows rowset.Rows
		for i := range 200 {
			rows = append(rows, row(fmt.Sprintf("%03d", i), i/3))
		}
		s, executor := newStorage(t, rows)
		q := table.Query{OldestFirst: oldestFirst}

		got := must(selectIDs(t.Context(), executor, q, func() { s.files[0].erase("100") }))
		expectEqual(t, "number of rows", len(strings.Fields(got)), 199)
		expectEqual(t, "rows", got, must(selectIDs(t.Context(), executor, q, nil)))
	}
}

func TestSelectResumesAfterAWholeKey(t *testing.T) {
	for _, sort := range []table.Sort{{}, {By: "input_tokens"}} {
		// Three rows have each key, which the size of the first batch is no multiple of.
		var rows rowset.Rows
		for i := range 150 {
			rows = append(rows, row(fmt.Sprint(i/3), i/3))
		}
		s, executor := newStorage(t, rows)
		q := table.Query{Sort: sort}
		got := must(selectIDs(t.Context(), executor, q, func() { s.files[0].erase("5") }))
		expectEqual(t, "rows", got, must(selectIDs(t.Context(), executor, q, nil)))
	}
}

func TestSelectDoesNotResumeBetweenEqualKeys(t *testing.T) {
	var rows rowset.Rows
	for range 100 {
		rows = append(rows, row("same", 0))
	}
	s, executor := newStorage(t, rows)
	_, err := selectIDs(t.Context(), executor, table.Query{}, func() { s.files[0].erase() })
	if !errors.Is(err, table.ErrConflict) {
		t.Errorf("got %v, want a conflict", err)
	}
}

func TestPurgeRestartsASelectThatCanStillReadErasedRows(t *testing.T) {
	s, executor := newStorage(t, rowset.Rows{row("a", 1), row("b", 2), row("c", 2), row("d", 3), row("e", 4)})
	erased := []string{"b", "d"}
	got := must(selectIDs(t.Context(), executor, table.Query{OldestFirst: true}, func() {
		if len(erased) > 0 {
			s.files[0].erase(erased[0])
			erased = erased[1:]
			executor.Cache.Purge()
		}
	}))
	expectEqual(t, "rows", got, "a c e")
}

func TestPurgeDoesNotResumeBetweenEqualKeys(t *testing.T) {
	_, executor := newStorage(t, rowset.Rows{row("same", 0), row("same", 0)})
	if _, err := selectIDs(t.Context(), executor, table.Query{}, executor.Cache.Purge); !errors.Is(err, table.ErrConflict) {
		t.Errorf("got %v, want a conflict", err)
	}
}

func TestPurgeReleasesTheFilesOfAStalledSelect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, executor := newStorage(t, consecutiveFiles(2, 2)...)
		got := must(selectIDs(t.Context(), executor, table.Query{}, func() {
			executor.Cache.Purge()
			synctest.Wait()
			expectEqual(t, "open snapshots and files", s.held, 0)
		}))
		expectEqual(t, "rows", got, "3 2 1 0")
	})
}

func TestResumedSelectDoesNotFollowNewRows(t *testing.T) {
	s, executor := newStorage(t, rowset.Rows{row("a", 1), row("b", 2)})
	got := must(selectIDs(t.Context(), executor, table.Query{OldestFirst: true, Limit: 10}, func() {
		s.add(row("new", 2+len(s.files)))
		executor.Cache.Purge()
	}))
	expectEqual(t, "rows", got, "a b")
}

// A cursor sorts a large file in parts.
func TestSelectOrdersLargeFiles(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	sets := make([]rowset.Rows, 2)
	for i := range 6000 {
		sets[i%2] = append(sets[i%2], row(fmt.Sprint(i), random.IntN(2000)))
	}
	var want []string
	byKey := func(a, b *table.Exchange) int { return a.Key().Compare(b.Key()) }
	for _, x := range slices.SortedFunc(slices.Values(slices.Concat(sets...)), byKey) {
		want = append(want, x.CorrelationID)
	}

	for _, oldestFirst := range []bool{true, false} {
		q := table.Query{OldestFirst: oldestFirst, Projection: table.ShortColumns}
		// The second scan of a file's times is for its second part.
		for _, failure := range []error{nil, table.ErrNotFound, &table.UnreadableError{File: "0"}} {
			s, executor := newStorage(t, sets...)
			s.fail = func(f *file, operation string) error {
				if f.name == "0" && operation == "time" && s.operations["0 time"] == 2 {
					return failure
				}
				return nil
			}
			got := strings.Fields(must(selectIDs(t.Context(), executor, q, nil)))
			if _, isUnreadable := table.AsUnreadable(failure); isUnreadable {
				expectEqual(t, "the file is named", slices.Contains(got, "!0"), true)
			} else {
				expectEqual(t, "rows", slices.Equal(got, want), true)
			}
		}
		slices.Reverse(want)
	}
}

// heavyRows takes 1 MiB for each row, although the recorded sizes are 0.
type heavyRows struct {
	rowset.Rows
	largestRead *int
}

func (r heavyRows) Read(ctx context.Context, rows rowset.Selection, p table.Projection) ([]*table.Exchange, error) {
	if err := membudget.Reserve(ctx, int64(len(rows))<<20); err != nil {
		return nil, err
	}
	*r.largestRead = max(*r.largestRead, len(rows))
	return r.Rows.Read(ctx, rows, p)
}

func TestSelectShrinksBatchesThatExceedTheirRecordedSize(t *testing.T) {
	rows := heavyRows{Rows: consecutiveFiles(1, 1000)[0], largestRead: new(int)}
	partition := querytest.NewPartition("heavy", rows.Rows)
	partition.Open = func(context.Context) (rowset.RowSet, func(), error) { return rows, nil, nil }
	executor := query.NewExecutor(querytest.SourceFunc(func(context.Context, *rowfilter.Matcher) (query.Snapshot, error) {
		return query.Snapshot{Partitions: []query.Partition{partition}}, nil
	}))
	ctx, lease := membudget.New(400<<20, nil).Open(t.Context(), membudget.Read, "")
	defer lease.Close()

	ids := must(selectIDs(ctx, executor, table.Query{Projection: table.ShortColumns}, nil))
	expectEqual(t, "returned rows", len(strings.Fields(ids)), 1000)
	if *rows.largestRead > 64 {
		t.Errorf("a batch took %d MiB", *rows.largestRead)
	}
}
