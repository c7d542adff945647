/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package query_test

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/storage/query"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

func pick[T any](random *rand.Rand, choices ...T) T {
	return choices[random.IntN(len(choices))]
}

// randomFiles returns overlapping files whose rows are in no order, and often have the same time.
func randomFiles(random *rand.Rand) []table.Rows {
	sets := make([]table.Rows, pick(random, 1, 5, 40))
	conversations := pick(random, 3, 60)
	for _, i := range random.Perm(200) {
		seconds := random.IntN(100) * 60
		x := turn(pick(random, "", "c"+fmt.Sprint(random.IntN(conversations))), fmt.Sprint(i), seconds)
		x.Service, x.Request = pick(random, "chat", "fraud"), pick(random, `"weather"`, `"Z\u00fcrich"`)
		x.Metadata = pick(random, nil, map[string]string{"team": "risk"}, map[string]string{"team": "ads", "tier": "risk"})
		if random.IntN(10) > 0 {
			x.Status = pick[int64](random, 200, 200, 404, 503)
			x.Failed, x.DurationMS = new(x.Status != 200), new(random.Int64N(5000))
			x.InputTokens, x.OutputTokens = pick(random, nil, new(random.Int64N(1000))), pick(random, nil, new(int64(7)))
		}
		x.RequestModel, x.Model, x.FinishReason = pick(random, "", "m"), pick(random, "", "m"), pick(random, "", "stop")
		x.Input = fmt.Sprint(x.ConversationID, " at ", seconds)
		x.SampledRate = pick(random, nil, new(int64(1)), new(int64(10)))
		file := (seconds*len(sets)/6000 + pick(random, 0, 0, 0, 0, 1, 2)) % len(sets)
		sets[file] = append(sets[file], x)
	}
	return sets
}

// One engine answers all filters, so the cache must tell them apart.
func TestEngineAgreesWithNaiveQueries(t *testing.T) {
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
				slices.SortFunc(rows, func(a, b X) int { return b.Key().Compare(a.Key()) })

				checkSelect(t, engine, test.filter, rows)
				checkSort(t, engine, table.Query{Filter: test.filter, Limit: pick(random, 0, 30, 70)}, rows, random)
				checkConversations(t, engine, table.ConversationQuery{Filter: test.filter, Limit: pick(random, 7, 50)}, rows)
				for range 2 {
					checkCounts(t, engine, test.filter, rows)
					checkSeries(t, engine, test.filter, rows)
				}
			})
		}
	}
}

func checkSelect(t *testing.T, engine *query.Engine, filter table.Filter, rows table.Rows) {
	var ids []string
	for _, x := range rows {
		ids = append(ids, x.CorrelationID)
	}
	got := must(selectIDs(t.Context(), engine, table.Query{Filter: filter}, nil))
	expectEqual(t, "newest first", got, strings.Join(ids, " "))

	slices.Reverse(ids)
	got = must(selectIDs(t.Context(), engine, table.Query{Filter: filter, OldestFirst: true, Limit: 70}, nil))
	expectEqual(t, "oldest first", got, strings.Join(ids[:min(70, len(ids))], " "))
}

func comparing(conditions ...string) table.Filter {
	var filter table.Filter
	for _, condition := range conditions {
		filter.Comparisons = append(filter.Comparisons, must(table.ParseComparison(condition)))
	}
	return filter
}

// sortTexts give each value of a row as a text that has its order, or "" for NULL.
var sortTexts = map[string]func(*table.Exchange) string{
	"time":            func(x *table.Exchange) string { return fmt.Sprint(x.Time, x.CorrelationID) },
	"conversation_id": func(x *table.Exchange) string { return x.ConversationID },
	"duration_ms":     func(x *table.Exchange) string { return formatSum(x.DurationMS) },
	"total_tokens":    func(x *table.Exchange) string { return formatSum(x.InputTokens, x.OutputTokens) },
	"failed": func(x *table.Exchange) string {
		if x.Failed == nil {
			return ""
		}
		return fmt.Sprint(*x.Failed)
	},
}

func formatSum(counts ...*int64) (text string) {
	var sum int64
	for _, count := range counts {
		if count != nil {
			sum += *count
			text = fmt.Sprintf("%09d", sum)
		}
	}
	return text
}

// checkSort reads all pages of a random order. The rows are the newest first.
func checkSort(t *testing.T, engine *query.Engine, q table.Query, rows table.Rows, random *rand.Rand) {
	q.Sort = table.Sort{By: pick(random, slices.Sorted(maps.Keys(sortTexts))...), IsDescending: pick(random, true, false)}
	q.OldestFirst = pick(random, true, false)
	rows = slices.Clone(rows)
	if q.OldestFirst {
		slices.Reverse(rows)
	}
	text := sortTexts[q.Sort.By]
	slices.SortStableFunc(rows, func(a, b *table.Exchange) int {
		if q.Sort.IsDescending || text(a) == "" || text(b) == "" {
			a, b = b, a
		}
		return strings.Compare(text(a), text(b))
	})

	var got, want []string
	for _, x := range rows {
		want = append(want, x.CorrelationID)
	}
	for previous := -1; previous < len(got) && len(got) <= len(want); {
		previous = len(got)
		for x, err := range engine.Select(t.Context(), q) {
			got = append(got, must(x, err).CorrelationID)
			q.After = new(must(q.Sort.ParsePosition(q.Sort.FormatPosition(q.Sort.Position(x)))))
		}
	}
	expectEqual(t, "sorted by "+q.Sort.String(), got, want)
}

func orZero(count *int64) int64 {
	return *cmp.Or(count, new(int64))
}

func checkConversations(t *testing.T, engine *query.Engine, q table.ConversationQuery, rows table.Rows) {
	var want []table.Conversation
	for _, x := range rows {
		i := slices.IndexFunc(want, func(c table.Conversation) bool { return c.Latest.ConversationID == x.ConversationID })
		if i < 0 || x.ConversationID == "" {
			i = len(want)
			want = append(want, table.Conversation{Latest: x})
		}
		want[i].Start = x.Time
		if x.Time < want[i].Latest.Time {
			want[i].FirstInput = x.Input
		}
		want[i].Turns++
		want[i].InputTokens += orZero(x.InputTokens)
		want[i].OutputTokens += orZero(x.OutputTokens)
		if x.HasFailed() {
			want[i].Failures++
		}
		if x.Model != "" {
			models := slices.Compact(slices.Sorted(slices.Values(append(want[i].Models, x.Model))))
			want[i].Models = models[:min(len(models), table.MaxConversationModels)]
		}
	}

	format := func(pages [][]table.Conversation) (lines []string) {
		for number, page := range pages {
			for _, c := range page {
				key := c.Latest.Key()
				c.Latest = nil
				lines = append(lines, fmt.Sprint("page ", number, key, c))
			}
		}
		return lines
	}
	expectEqual(t, "pages", format(listPages(t, engine, q, nil)), format(slices.Collect(slices.Chunk(want, q.Limit))))
}

func checkCounts(t *testing.T, engine *query.Engine, filter table.Filter, rows table.Rows) {
	expectEqual(t, "count", must(engine.Count(t.Context(), filter)).Exchanges, len(rows))

	want := map[string]map[string]int{"service": {}, "team": {}, "tier": {}}
	keys := make(map[string]bool)
	for _, x := range rows {
		want["service"][x.Service]++
		for key, value := range x.Metadata {
			keys[key] = true
			want[key][value]++
		}
	}
	expectEqual(t, "metadata keys", must(engine.MetadataKeys(t.Context(), filter)), slices.Sorted(maps.Keys(keys)))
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
