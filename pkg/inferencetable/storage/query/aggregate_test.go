/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package query_test

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

const day = 24 * time.Hour

func TestAggregateBoundsForgedValues(t *testing.T) {
	forge := func(user string, tokens, rate int64) *table.Exchange {
		return &table.Exchange{UserID: user, InputTokens: &tokens, SampledRate: &rate}
	}
	rows := rowset.Rows{forge("huge", math.MaxInt64, 3), forge("many", 2, math.MaxInt64), forge("negative", -1, -1)}
	_, executor := newStorage(t, rows, rows)
	tokens := []string{"input_tokens"}
	query := table.AggregateQuery{GroupBy: []string{"user_id"}, Sums: tokens, Histograms: tokens, IsWeighted: true}

	got := strings.ReplaceAll(fmt.Sprint(must(executor.Aggregate(t.Context(), query)).Groups), "9223372036854775807", "max")
	expectEqual(t, "groups", got, "[{[huge] 0 0 2 6 [{max 6}] [[{9079256848778919936 6}]]} "+
		"{[many] 0 0 2 max [{max max}] [[{2 max}]]} {[negative] 0 0 2 2 [{0 2}] [[{0 2}]]}]")
}

func TestIDsAreCheckedAcrossFiles(t *testing.T) {
	_, executor := newStorage(t,
		rowset.Rows{{Service: "a", RequestID: "1"}, {Service: "b", RequestID: "2"}},
		rowset.Rows{{Service: "a", RequestID: "1"}, {Service: "c", ResponseID: "2"}})
	for range 2 { // The second answer comes from the cache.
		for excluded, want := range map[string]bool{"a": false, "b": true, "c": true} {
			query := table.AggregateQuery{Filter: table.Filter{}.Without("service", excluded), ChecksIDs: true}
			expectEqual(t, "unshared without "+excluded, must(executor.Aggregate(t.Context(), query)).HasUnsharedIDs, want)
		}
	}
}

func TestAggregateOrdersAnyValues(t *testing.T) {
	var rows rowset.Rows
	for _, team := range []string{"a\xff", "a\x00", "a\xfe", "a", "", "a\x01"} {
		rows = append(rows, &table.Exchange{Status: 200, Metadata: map[string]string{"team": team}})
	}
	_, executor := newStorage(t, rows)
	var got []string
	for _, group := range must(executor.Aggregate(t.Context(), table.AggregateQuery{GroupBy: []string{"team", "status"}})).Groups {
		got = append(got, fmt.Sprint(group.Values, group.Exchanges))
	}
	expectEqual(t, "groups", got, []string{"[ 200] 1", "[a 200] 1", "[a\x00 200] 1", "[a\x01 200] 1", "[a\uFFFD 200] 2"})
}

func TestLongValuesCountAgainstTheLimit(t *testing.T) {
	var rows rowset.Rows
	for i := range 200 {
		rows = append(rows, &table.Exchange{UserID: fmt.Sprintf("%060000d", 99-i%100)})
	}
	for _, sets := range [][]rowset.Rows{{rows}, {rows[:30], rows[30:]}} {
		_, executor := newStorage(t, sets...)
		result := must(table.CountBy(t.Context(), executor, table.Filter{}, "user_id"))
		expectEqual(t, "groups", len(result.Groups), 42)
		for i, group := range result.Groups {
			expectEqual(t, "value and count", fmt.Sprint(group.Values[0][59998:], group.Exchanges), fmt.Sprintf("%02d2", i))
		}
		expectEqual(t, "others", result.Others[0].Exchanges, 200-2*42)
	}
}

func TestAggregateRefusesTooLargeAResult(t *testing.T) {
	// Each file has the same 100 users, with one more bucket for each.
	var files []rowset.Rows
	for duration := range int64(40) {
		var rows rowset.Rows
		for user := range 100 {
			rows = append(rows, &table.Exchange{UserID: fmt.Sprint(user), DurationMS: &duration})
		}
		files = append(files, rows)
	}
	_, executor := newStorage(t, files...)
	executor.MaxAggregationBytes = 128 << 10

	query := table.AggregateQuery{GroupBy: []string{"user_id"}}
	expectEqual(t, "groups without histograms", len(must(executor.Aggregate(t.Context(), query)).Groups), 100)
	query.Histograms = []string{"duration_ms"}
	for _, cache := range []string{"cold", "warm"} {
		_, err := executor.Aggregate(t.Context(), query)
		if !errors.Is(err, table.ErrInvalid) || !strings.HasPrefix(err.Error(), "the result takes too much memory: group") {
			t.Errorf("with a %s cache: got %v, want an error with a remedy", cache, err)
		}
	}
}

func TestRepeatedChartReadsOnlyWhatChanged(t *testing.T) {
	s, executor := newStorage(t, consecutiveFiles(10, 3)...)
	s.files[9].isPending = true
	filter := table.Filter{Since: noon.Add(-day), Until: noon.Add(time.Hour)}
	expectOpens := func(when string, want int) {
		t.Helper()
		clear(s.operations)
		must(executor.Aggregate(t.Context(), table.AggregateQuery{Filter: filter, GroupBy: []string{"team"}, Step: "30m"}))
		expectEqual(t, "opened files "+when, s.count("open"), want)
	}

	expectOpens("at first", 10)
	expectEqual(t, "scans of the time, which needs no condition", s.count("time"), 10)
	filter.Since, filter.Until = filter.Since.Add(time.Hour), filter.Until.Add(time.Hour)
	expectOpens("an hour later", 1)
	s.files[0].erase("0")
	expectOpens("after a file was replaced", 2)
	executor.Cache.Purge()
	s.fail = func(*file, string) error {
		executor.Cache.Purge()
		return nil
	}
	expectOpens("after a purge", 10)
	s.fail = nil
	expectOpens("after a purge during a query", 10)
}
