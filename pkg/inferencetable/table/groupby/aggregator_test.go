/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package groupby_test

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/groupby"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

func TestQuantile(t *testing.T) {
	aggregator, err := groupby.NewAggregator(table.AggregateQuery{Histograms: []string{"duration_ms"}})
	if err != nil {
		t.Fatal(err)
	}
	var rows rowset.Rows
	for i := range 100 {
		rows = append(rows, &table.Exchange{DurationMS: new(int64(math.Pow(1.5, float64(i))))})
	}
	partial, err := aggregator.Aggregate(t.Context(), rows, rowset.AllRows(rows))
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
	aggregator, err := groupby.NewAggregator(table.AggregateQuery{Histograms: []string{"duration_ms"}})
	if err != nil {
		t.Fatal(err)
	}
	rows := rowset.Rows{{}}
	for _, value := range []int64{math.MaxInt64, 132, 131, 128, 127, 66, 65, 64, 63, 1, 0, -1} {
		rows = append(rows, &table.Exchange{DurationMS: &value})
	}
	partial, err := aggregator.Aggregate(t.Context(), rows, rowset.AllRows(rows))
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
	aggregator, err := groupby.NewAggregator(table.AggregateQuery{
		GroupBy: []string{"model"}, Sums: []string{"input_tokens"}, Limit: 1,
	})
	if err != nil {
		t.Fatal(err)
	}
	// The last row displaces the group of all others.
	rows := slices.Repeat(rowset.Rows{{Model: "b", InputTokens: new(int64(2))}}, 150_000)
	rows = append(rows, &table.Exchange{Model: "a", InputTokens: new(int64(5))})
	partial, err := aggregator.Aggregate(t.Context(), rows, rowset.AllRows(rows))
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
