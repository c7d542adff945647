/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package query_test

import (
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

const day = 24 * time.Hour

func TestSeriesSteps(t *testing.T) {
	tests := []struct {
		period, wantLength time.Duration
		wantSteps          int
	}{
		{time.Microsecond, time.Second, 1},
		{time.Minute, time.Second, 60},
		{time.Hour, time.Minute, 61},
		{day, 30 * time.Minute, 49},
		{7 * day, 3 * time.Hour, 57},
		{30 * day, 12 * time.Hour, 61},
		{31 * day, day, 32},
	}
	_, engine := newStorage(t)
	for _, test := range tests {
		since := noon.Add(time.Second)
		steps := must(engine.Series(t.Context(), table.Filter{Since: since, Until: since.Add(test.period)}, "")).Steps
		expectEqual(t, fmt.Sprint("steps in ", test.period), len(steps), test.wantSteps)
		for i, step := range steps {
			start := since.Truncate(test.wantLength).Add(time.Duration(i) * test.wantLength)
			expectEqual(t, "step", step, table.Step{Start: start, End: start.Add(test.wantLength)})
		}
	}
}

func TestSeriesOfExtremePeriods(t *testing.T) {
	_, engine := newStorage(t, table.Rows{row("a", 0)})
	forever := table.Filter{Since: noon.AddDate(-500_000, 0, 0), Until: noon.AddDate(500_000, 0, 0)}
	series := must(engine.Series(t.Context(), forever, ""))
	expectEqual(t, "steps and requests", []int{len(series.Steps), series.Steps[0].Requests}, []int{60, 1})
	must(json.Marshal(series))

	inverted := table.Filter{Since: noon.Add(time.Millisecond), Until: noon}
	expectEqual(t, "series", must(engine.Series(t.Context(), inverted, "")), table.Series{})
}

func TestSeriesBoundsForgedValues(t *testing.T) {
	use := func(user string, tokens int64) *table.Exchange {
		x := row("a", 0)
		x.UserID, x.InputTokens, x.OutputTokens, x.DurationMS = user, &tokens, &tokens, &tokens
		return x
	}
	rows := table.Rows{use("huge", math.MaxInt64), use("negative", math.MinInt64), use(strings.Repeat("long", 51), 1)}
	for i := range 200 {
		rows = append(rows, use(fmt.Sprint("user", i), 1))
	}
	_, engine := newStorage(t, rows, table.Rows{rows[0], rows[0], rows[0], rows[0]})

	step := must(engine.Series(t.Context(), table.Filter{Since: noon, Until: noon.Add(time.Second)}, "user_id")).Steps[0]
	expectEqual(t, "groups", len(step.Tokens), 100)
	expectEqual(t, "tokens", []int64{step.Tokens["huge"], step.Tokens[""]}, []int64{math.MaxInt64, 2 * (1 + 200 - 98)})
	if step.Latency.P50MS != 1 || step.Latency.P99MS < math.MaxInt64/4 {
		t.Errorf("got the latency %+v", step.Latency)
	}
}

func TestValues(t *testing.T) {
	_, engine := newStorage(t, table.Rows{
		{CorrelationID: "a", RequestID: "a", Status: 200, Failed: new(false), Metadata: map[string]string{"status": "x"}},
		{CorrelationID: "b", TraceID: "a", Status: 503, Metadata: map[string]string{"team": ""}},
		{CorrelationID: "c", Status: 503, Metadata: map[string]string{"team": "risk\xff"}},
	})
	for field, want := range map[string]string{
		"id":              "[{a 2} {b 1} {c 1}]",
		"status":          "[{503 2} {200 1}]",
		"failed":          "[{false 1}]",
		"metadata.status": "[{x 1}]",
		"team":            "[{risk\uFFFD 1}]",
		"unknown":         "[]",
	} {
		expectEqual(t, field, fmt.Sprint(must(engine.Values(t.Context(), table.Filter{}, field)).Values), want)
	}
}

func TestValuesAreBounded(t *testing.T) {
	var rows table.Rows
	for i := range 100 {
		rows = append(rows, &table.Exchange{UserID: fmt.Sprintf("%060000d", i)})
	}
	for _, sets := range [][]table.Rows{{rows}, {rows[:50], rows[50:]}} {
		_, engine := newStorage(t, sets...)
		counts := must(engine.Values(t.Context(), table.Filter{}, "user_id"))
		if !counts.IsTruncated || len(counts.Values) != 69 {
			t.Errorf("got %d values, truncated: %t", len(counts.Values), counts.IsTruncated)
		}
	}
}

func TestRepeatedChartReadsOnlyWhatChanged(t *testing.T) {
	s, engine := newStorage(t, consecutiveFiles(10, 3)...)
	s.files[9].isPending = true
	filter := table.Filter{Since: noon.Add(-day), Until: noon.Add(time.Hour)}
	expectOpens := func(when string, want int) {
		t.Helper()
		clear(s.operations)
		must(engine.Series(t.Context(), filter, "team"))
		expectEqual(t, "opened files "+when, s.count("open"), want)
	}

	expectOpens("at first", 10)
	expectEqual(t, "scans of the time, which needs no condition", s.count("time"), 10)
	filter.Since, filter.Until = filter.Since.Add(time.Hour), filter.Until.Add(time.Hour)
	expectOpens("an hour later", 1)
	s.files[0].erase("0")
	expectOpens("after a file was replaced", 2)
	engine.Purge()
	s.fail = func(*file, string) error {
		engine.Purge()
		return nil
	}
	expectOpens("after a purge", 10)
	s.fail = nil
	expectOpens("after a purge during a query", 10)
}
