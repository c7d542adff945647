/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package query_test

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query/querytest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// dailyFiles returns a file for each day. It has one turn of the conversation "long", and one of that day's own.
func dailyFiles(days int) []rowset.Rows {
	sets := make([]rowset.Rows, days)
	for i := range sets {
		at := i * daySeconds
		sets[i] = rowset.Rows{turn(fmt.Sprint("own", i), fmt.Sprint(2*i), at), turn("long", fmt.Sprint(2*i+1), at+1)}
	}
	return sets
}

func TestSelectWalksThePeriodsInGrowingWindows(t *testing.T) {
	threes := slices.Repeat([]int{3}, 32)
	middle := &table.Position{Key: row("100", 50*daySeconds).Key()}
	tests := []struct {
		name        string
		query       table.Query
		first, last int
		listed      []int
	}{
		{"newest rows", table.Query{Limit: 2}, 199, 198, []int{1}},
		{"all rows", table.Query{}, 199, 0, slices.Concat([]int{1, 2}, threes, []int{1})},
		{"after a cursor", table.Query{After: middle, Limit: 3}, 99, 97, []int{1, 2}},
		{"all rows, oldest first", table.Query{OldestFirst: true}, 0, 199, slices.Concat([]int{1, 1, 2}, threes)},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			s, executor := newStorage(t, dailyFiles(100)...)
			var want []string
			for i := min(test.first, test.last); i <= max(test.first, test.last); i++ {
				want = append(want, strconv.Itoa(i))
			}
			if test.first > test.last {
				slices.Reverse(want)
			}
			expectEqual(t, "rows", must(selectIDs(t.Context(), executor, test.query, nil)), strings.Join(want, " "))
			expectEqual(t, "files in each snapshot", s.listed, test.listed)
		})
	}
}

func TestLaterWindowsHaveNoNewRows(t *testing.T) {
	s, executor := newStorage(t, dailyFiles(2)...)
	got := must(selectIDs(t.Context(), executor, table.Query{OldestFirst: true, Limit: 10}, func() {
		s.add(row("new", daySeconds+10))
	}))
	expectEqual(t, "rows", got, "0 1 2 3")
}

// A file of another engine, like the head, can have rows of many days.
func TestFileThatSpansWindowsCountsOnce(t *testing.T) {
	for name, method := range allMethods() {
		_, executor := newStorage(t, wordRows(140, 70))
		filter := table.Filter{Since: noon, Until: noon.AddDate(0, 0, 70)}
		expectEqual(t, name, must(method(t.Context(), executor, filter)), outcome{Exchanges: 140})
	}
}

func TestFirstPageSumsUpTurnsSinceTheDayBefore(t *testing.T) {
	s, executor := newStorage(t, dailyFiles(100)...)
	page := must(executor.Conversations(t.Context(), table.ConversationQuery{Limit: 1}))
	expectEqual(t, "page", formatPages([][]table.Conversation{page.Conversations}), "199:2 |")
	expectEqual(t, "since", page.Since, noon.AddDate(0, 0, 98).Truncate(24*time.Hour))
	expectEqual(t, "files in each snapshot", s.listed, []int{1, 2})
}

func TestSearchReadsTheDaysOfAMonthlyFileAsItReachesThem(t *testing.T) {
	const days = 30
	rows := wordRows(days, days)
	var texts atomic.Int64
	partition := querytest.NewPartition("month", rows)
	partition.Open = func(context.Context) (rowset.RowSet, func(), error) { return textCounter{rows, &texts}, nil, nil }
	executor := query.NewExecutor(monthlySource{partition})

	for _, test := range []struct {
		query               table.Query
		wantFirst, wantLast int
		wantTexts           int64
	}{
		{table.Query{Limit: 1}, 29, 29, 1},
		{table.Query{Limit: 2, OldestFirst: true}, 0, 1, 5},
		{table.Query{}, 29, 0, days},
	} {
		texts.Store(0)
		test.query.Filter.Text = "word"
		var want []string
		for i := min(test.wantFirst, test.wantLast); i <= max(test.wantFirst, test.wantLast); i++ {
			want = append(want, strconv.Itoa(i))
		}
		if !test.query.OldestFirst {
			slices.Reverse(want)
		}
		expectEqual(t, "rows", must(selectIDs(t.Context(), executor, test.query, nil)), strings.Join(want, " "))
		expectEqual(t, "searched texts", texts.Load(), test.wantTexts)
	}
}

// monthlySource has one file, whose days are one period.
type monthlySource struct{ partition query.Partition }

func (s monthlySource) Periods(context.Context) ([]table.TimeRange, error) {
	return []table.TimeRange{s.partition.Times}, nil
}

func (s monthlySource) Snapshot(context.Context, *rowfilter.Matcher) (query.Snapshot, error) {
	return query.Snapshot{Partitions: []query.Partition{s.partition}}, nil
}

// textCounter counts the rows whose input is searched.
type textCounter struct {
	rowset.RowSet
	count *atomic.Int64
}

func (c textCounter) Match(
	ctx context.Context, column *table.Column, rows rowset.Selection, predicate func(table.Value) bool,
) (rowset.Selection, error) {
	if column.Name == "input" {
		c.count.Add(int64(len(rows)))
	}
	return c.RowSet.Match(ctx, column, rows, predicate)
}

func (c textCounter) Scan(
	ctx context.Context, column *table.Column, rows rowset.Selection, visit func(int, table.Value),
) error {
	if column.Name == "input" {
		c.count.Add(int64(len(rows)))
	}
	return c.RowSet.Scan(ctx, column, rows, visit)
}
