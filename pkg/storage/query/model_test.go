/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package query_test

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/storage/query"
	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/storetest"
)

// The files are more than the engine opens at once, and their rows are in no order.
func TestConformance(t *testing.T) {
	storetest.Run(t, storetest.Backend{Open: func(t *testing.T, data storetest.Dataset) table.Querier {
		random := rand.New(rand.NewPCG(1, 1))
		s, engine := newStorage(t)
		for _, part := range data.Split(20) {
			rows, _ := part.Rows()
			random.Shuffle(len(rows), reflect.Swapper(rows))
			s.add(rows...)
		}
		_, pending := data.Rows()
		s.add(pending...)
		s.files[len(s.files)-1].isPending = true
		return engine
	}})
}

func pick[T any](random *rand.Rand, choices ...T) T {
	return choices[random.IntN(len(choices))]
}

// randomFiles returns overlapping files whose rows are in no order, and often have the same time.
func randomFiles(random *rand.Rand) []table.Rows {
	sets := make([]table.Rows, pick(random, 1, 5, 40))
	for _, i := range random.Perm(200) {
		seconds := random.IntN(100) * 60
		x := row(fmt.Sprint(i), seconds)
		x.Service, x.Request = pick(random, "chat", "fraud"), pick(random, `"weather"`, `"Z\u00fcrich"`)
		x.Metadata = pick(random, nil, map[string]string{"team": "risk"}, map[string]string{"team": "ads", "tier": "risk"})
		if random.IntN(10) > 0 {
			x.Status = pick[int64](random, 200, 200, 404, 503)
			x.Failed, x.DurationMS = new(x.Status != 200), new(random.Int64N(5000))
			x.InputTokens, x.OutputTokens = pick(random, nil, new(random.Int64N(1000))), pick(random, nil, new(int64(7)))
		}
		x.RequestModel, x.Model, x.FinishReason = pick(random, "", "m"), pick(random, "", "m"), pick(random, "", "stop")
		x.SampledRate = pick(random, nil, new(int64(1)), new(int64(10)))
		file := (seconds*len(sets)/6000 + pick(random, 0, 0, 0, 0, 1, 2)) % len(sets)
		sets[file] = append(sets[file], x)
	}
	return sets
}

// One engine answers all filters, so the cache must tell them apart.
func TestAggregationsAgreeWithNaiveOnes(t *testing.T) {
	type X = *table.Exchange
	middle := noon.Add(50 * time.Minute)
	tests := []struct {
		filter  table.Filter
		matches func(X) bool
	}{
		{table.Filter{}, func(X) bool { return true }},
		{table.Filter{Where: map[string]string{"service": "chat"}}, func(x X) bool { return x.Service == "chat" }},
		{
			table.Filter{Where: map[string]string{"team": "risk", "status": "5xx"}},
			func(x X) bool { return x.Metadata["team"] == "risk" && x.Status == 503 },
		},
		{table.Filter{Text: "ZÜRICH"}, func(x X) bool { return strings.Contains(x.Request, "rich") }},
		{table.Filter{Where: map[string]string{"text": "ZÜRICH"}}, func(X) bool { return false }},
		{comparing("status!=200"), func(x X) bool { return x.Status != 200 }},
		{comparing("status!=5xx", "team!=risk"), func(x X) bool { return x.Status != 503 && x.Metadata["team"] != "risk" }},
		{
			comparing("duration_ms>2000", "duration_ms<=4000"),
			func(x X) bool { return orZero(x.DurationMS) > 2000 && orZero(x.DurationMS) <= 4000 },
		},
		{table.Filter{Since: middle}, func(x X) bool { return !x.Time.Time().Before(middle) }},
		{table.Filter{Until: middle}, func(x X) bool { return x.Time.Time().Before(middle) }},
		{
			table.Filter{Scope: &table.Scope{TeamBy: "team", Teams: []string{"ads"}}},
			func(x X) bool { return x.Metadata["team"] == "ads" },
		},
		{table.Filter{Scope: &table.Scope{TeamBy: "team"}}, func(X) bool { return false }},
	}

	for seed := range uint64(6) {
		random := rand.New(rand.NewPCG(seed, 0))
		sets := randomFiles(random)
		_, engine := newStorage(t, sets...)
		for i, test := range tests {
			t.Run(fmt.Sprintf("seed %d filter %d", seed, i), func(t *testing.T) {
				rows := slices.DeleteFunc(slices.Concat(sets...), func(x X) bool { return !test.matches(x) })
				for range 2 {
					checkValues(t, engine, test.filter, rows)
					checkSeries(t, engine, test.filter, rows)
				}
			})
		}
	}
}

func comparing(conditions ...string) table.Filter {
	var filter table.Filter
	for _, condition := range conditions {
		filter.Comparisons = append(filter.Comparisons, must(table.ParseComparison(condition)))
	}
	return filter
}

func orZero(count *int64) int64 {
	return *cmp.Or(count, new(int64))
}

func checkValues(t *testing.T, engine *query.Engine, filter table.Filter, rows table.Rows) {
	want := map[string]map[string]int{"service": {}, "team": {}, "tier": {}}
	for _, x := range rows {
		want["service"][x.Service]++
		for key, value := range x.Metadata {
			want[key][value]++
		}
	}
	for field := range want {
		got := make(map[string]int)
		for _, count := range must(engine.Values(t.Context(), filter, field)).Values {
			got[count.Value] = count.Exchanges
		}
		expectEqual(t, "values of "+field, got, want[field])
	}
}

func checkSeries(t *testing.T, engine *query.Engine, filter table.Filter, rows table.Rows) {
	filter.Since, filter.Until = cmp.Or(filter.Since, noon), cmp.Or(filter.Until, noon.Add(2*time.Hour))
	for _, tokensBy := range []string{"team", ""} {
		series := must(engine.Series(t.Context(), filter, tokensBy))
		if len(series.Steps) < 14 {
			t.Fatalf("got %d steps", len(series.Steps))
		}
		checkLatency(t, series.Latency, rows)

		for _, step := range series.Steps {
			want := table.Step{Start: step.Start, End: step.End, Tokens: map[string]int64{}, Latency: step.Latency}
			var inStep table.Rows
			for _, x := range rows {
				if x.Time.Time().Before(step.Start) || !x.Time.Time().Before(step.End) {
					continue
				}
				inStep = append(inStep, x)
				want.Requests++
				if x.HasFailed() {
					want.Failures++
				}
				isLLM := x.RequestModel != "" || x.Model != "" && x.FinishReason != ""
				if tokens := orZero(x.InputTokens) + orZero(x.OutputTokens); tokens > 0 {
					want.Tokens[x.Metadata[tokensBy]] += tokens
				} else if isLLM && x.Status == 200 {
					want.MissingTokens++
				}
				if orZero(x.SampledRate) > 1 {
					want.Sampled++
				}
			}
			if fmt.Sprint(step) != fmt.Sprint(want) {
				t.Fatalf("got %+v, want %+v", step, want)
			}
			checkLatency(t, step.Latency, inStep)
		}
	}
}

func checkLatency(t *testing.T, got *table.Latency, rows table.Rows) {
	var durations []float64
	for _, x := range rows {
		if x.DurationMS != nil {
			durations = append(durations, float64(*x.DurationMS))
		}
	}
	if (got == nil) != (len(durations) == 0) {
		t.Fatalf("got the latency %v for %v", got, durations)
	}
	if got == nil {
		return
	}
	slices.Sort(durations)
	for percent, quantile := range map[int]int64{50: got.P50MS, 99: got.P99MS} {
		want := durations[(percent*len(durations)+99)/100-1]
		if math.Abs(float64(quantile)-want) > 0.022*want+1 {
			t.Fatalf("percentile %d: got %d, want %v", percent, quantile, want)
		}
	}
}
