/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table_test

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

func TestSteps(t *testing.T) {
	for _, test := range []struct {
		step                     table.Step
		zone, since, until, want string
	}{
		{table.Day, "Europe/Berlin", "10-24T23:00", "10-26T00:00", "10-24T22:00 10-25T23:00 10-26T23:00"},
		{table.Month, "Europe/Berlin", "03-15T00:00", "03-31T22:00", "02-28T23:00 03-31T22:00"},
		// The clocks skip midnight, and then repeat it.
		{table.Day, "America/Havana", "03-08T12:00", "03-08T13:00", "03-08T05:00 03-09T04:00"},
		{table.Day, "America/Havana", "11-01T12:00", "11-01T13:00", "11-01T04:00 11-02T05:00"},
		// The hour from 02:00 comes twice.
		{"1h", "Europe/Berlin", "10-25T00:30", "10-25T01:30", "10-25T00:00 10-25T01:00 10-25T02:00"},
		{"1h", "Asia/Kolkata", "10-25T00:00", "10-25T00:01", "10-24T23:30 10-25T00:30"},
		{"24h", "Europe/Berlin", "10-24T23:00", "10-26T00:00", "10-24T22:00 10-25T22:00 10-26T22:00"},
		{"1h", "", "10-25T00:30", "10-25T00:30", ""},
	} {
		query := table.AggregateQuery{Step: test.step, TimeZone: test.zone}
		query.Filter.Since, _ = time.Parse("2006-01-02T15:04", "2026-"+test.since)
		query.Filter.Until, _ = time.Parse("2006-01-02T15:04", "2026-"+test.until)
		bounds, err := query.Steps()
		var got []string
		for _, bound := range bounds {
			got = append(got, bound.Time().Format("01-02T15:04"))
		}
		if err != nil || strings.Join(got, " ") != test.want {
			t.Errorf("%+v: got %v and the error %v", test, got, err)
		}
	}
}

func TestQuantile(t *testing.T) {
	aggregator, err := table.NewAggregator(table.AggregateQuery{Histograms: []string{"duration_ms"}})
	if err != nil {
		t.Fatal(err)
	}
	var rows table.Rows
	for i := range 100 {
		rows = append(rows, &table.Exchange{DurationMS: new(int64(math.Pow(1.5, float64(i))))})
	}
	partial, err := aggregator.Aggregate(t.Context(), rows, table.AllRows(rows))
	if err != nil {
		t.Fatal(err)
	}
	histogram := partial.Result().Groups[0].Histograms[0]
	for i, x := range rows {
		got, want := float64(histogram.Quantile(float64(i+1)/100)), float64(*x.DurationMS)
		if math.Abs(got-want) > 0.016*want {
			t.Errorf("percentile %d: got %v, want %v", i+1, got, want)
		}
	}
}

func TestHistogramHasTheDocumentedBuckets(t *testing.T) {
	aggregator, err := table.NewAggregator(table.AggregateQuery{Histograms: []string{"duration_ms"}})
	if err != nil {
		t.Fatal(err)
	}
	rows := table.Rows{{}}
	for _, value := range []int64{math.MaxInt64, 132, 131, 128, 127, 66, 65, 64, 63, 1, 0, -1} {
		rows = append(rows, &table.Exchange{DurationMS: &value})
	}
	partial, err := aggregator.Aggregate(t.Context(), rows, table.AllRows(rows))
	if err != nil {
		t.Fatal(err)
	}
	got := fmt.Sprint(partial.Result().Groups[0].Histograms[0])
	want := fmt.Sprintf("[{0 2} {1 1} {63 1} {64 2} {66 1} {126 1} {128 2} {132 1} {%d 1}]", int64(63<<57))
	if got != want {
		t.Errorf("got the minimums and counts %s, want %s", got, want)
	}
}

func TestAggregateLargeSet(t *testing.T) {
	aggregator, err := table.NewAggregator(table.AggregateQuery{
		GroupBy: []string{"model"}, Sums: []string{"input_tokens"}, Limit: 1,
	})
	if err != nil {
		t.Fatal(err)
	}
	// The last row displaces the group of all others.
	rows := slices.Repeat(table.Rows{{Model: "b", InputTokens: new(int64(2))}}, 150_000)
	rows = append(rows, &table.Exchange{Model: "a", InputTokens: new(int64(5))})
	partial, err := aggregator.Aggregate(t.Context(), rows, table.AllRows(rows))
	if err != nil {
		t.Fatal(err)
	}
	want := table.Aggregation{
		Groups: []table.Group{{Values: []string{"a"}, Exchanges: 1, Weight: 1, Sums: []table.Sum{{Total: 5, Count: 1}}}},
		Others: []table.Group{{Exchanges: 150_000, Weight: 150_000, Sums: []table.Sum{{Total: 300_000, Count: 150_000}}}},
	}
	if got := partial.Result(); fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
