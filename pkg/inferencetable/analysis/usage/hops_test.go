/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package usage_test

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query/querytest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/hop"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// addRequest adds the rows of one request. A route has the model, and then each hop as NAMESPACE/SERVICE/COMPONENT.
// Only the hops of LLMs, whose services do not begin with iris, share an ID.
func addRequest(rows rowset.Rows, second int, route string) rowset.Rows {
	fields := strings.Fields(route)
	for depth, name := range fields[1:] {
		origin := strings.Split(name, "/")
		x := newRow(second, origin[1], origin[2], fmt.Sprintf("chatcmpl-%016d", second))
		x.Namespace, x.Model, x.DurationMS, x.RequestID = origin[0], fields[0], new(int64(90-10*depth)), ""
		x.Time += table.Timestamp(1000 * depth)
		if strings.HasPrefix(x.Service, "iris") {
			x.ResponseID = ""
		}
		rows = append(rows, x)
	}
	return rows
}

// The promise: a total counts each client's request once, or there is none. With CountsOnce there is one, unless an
// outer hop has both passed on and answered requests for one model.
func TestTotalCountsEachRequestOnce(t *testing.T) {
	const cached, passedOn = "llama edge/gateway/", "llama edge/gateway/ a/llama/"
	routes := []string{
		cached, passedOn, "llama a/llama/", "gpt edge/gateway/", "llama b/gateway/",
		"qwen edge/gateway/ a/router/ a/qwen/", "mistral edge/mistral/ a/mistral/",
		"phi edge/gateway/ a/phi/transformer a/phi/predictor",
		"iris a/iris/transformer a/iris/predictor", "iris a/iris/predictor", "iris b/iris2/transformer",
		"iris c/iris2/predictor",
	}
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		var rows rowset.Rows
		requests, isUsed := 1+random.IntN(12), map[string]bool{}
		for second := range requests {
			route := routes[random.IntN(len(routes))]
			rows, isUsed[route] = addRequest(rows, 10*second, route), true
		}
		for _, countsOnce := range []bool{false, true} {
			report := mustReport(t, rows, usage.Query{By: []string{"model"}, CountsOnce: countsOnce})
			wantsTotal := len(rows) == requests || (countsOnce && !(isUsed[cached] && isUsed[passedOn]))
			if report.HasTotal() != wantsTotal || (wantsTotal && report.Total.Requests != int64(requests)) {
				t.Fatalf("%v, once = %t: got %d requests and %q, want %d and a total = %t",
					isUsed, countsOnce, report.Total.Requests, report.Warnings(), requests, wantsTotal)
			}
			assertRowsMatchTheirFilters(t, report, rows)
		}
	}
}

// The promise: if the hops pass on request IDs, failed and pending requests cost no total, wherever they end.
func TestUnansweredRequestsCountOnce(t *testing.T) {
	routes := []string{
		"llama edge/gateway/ a/llama/", "qwen edge/gateway/ a/router/ a/qwen/", "iris a/iris/transformer a/iris/predictor",
		"llama a/llama/", "gpt edge/gateway/", "iris a/iris/predictor",
	}
	random := rand.New(rand.NewPCG(3, 4))
	for range 50 {
		var rows rowset.Rows
		var failures int64
		const requests = 20
		for i := range requests {
			hops := addRequest(nil, 10*i, routes[random.IntN(len(routes))])
			if i < len(routes) {
				hops = addRequest(nil, 10*i, routes[i])
			} else if outcome := random.IntN(3); outcome > 0 {
				hops = hops[:1+random.IntN(len(hops))]
				for _, x := range hops {
					x.ResponseID, x.Failed, x.Status = "", new(true), 500
					if outcome == 2 {
						x.Failed, x.Status, x.DurationMS = nil, 0, nil
					}
				}
				if outcome == 1 && hops[0].Service == "gateway" && random.IntN(3) == 0 {
					hops[0].Model = "mistyped"
				}
				failures += int64(outcome % 2)
			}
			for _, x := range hops {
				x.RequestID = fmt.Sprint("request-", i)
			}
			rows = append(rows, hops...)
		}

		q := usage.Query{By: []string{"model"}, CountsOnce: true, SeparatesEmptyBodies: true}
		q.Filter.Since, q.Filter.Until = start, start.Add(time.Hour)
		timeline := q
		timeline.Step = table.Day
		report, err := usage.NewReportWithTimeline(t.Context(), query.NewExecutor(querytest.RowsSource(rows)), q, timeline)
		if err != nil {
			t.Fatal(err)
		}
		for _, total := range []usage.Totals{report.Total, report.Timeline.Total} {
			if !report.HasTotal() || total.Requests != requests || total.Failures != failures {
				t.Fatalf("got %d requests, %d failures and %q, want %d and %d",
					total.Requests, total.Failures, report.Warnings(), requests, failures)
			}
		}
		assertRowsMatchTheirFilters(t, report, rows)
	}
}

func TestRequestToAModelThatNeverAnswersCountsOnce(t *testing.T) {
	for name, test := range map[string]struct {
		route string
		// failed has the outcome of each hop.
		failed   []*bool
		requests int64
	}{
		"a second server of the model": {"llama a/gateway/ a/broken/", []*bool{new(true), new(true)}, 2},
		"another model":                {"qwen a/gateway/ a/broken/", []*bool{new(true), new(true)}, 2},
		"a model that hangs":           {"qwen a/gateway/ a/broken/", []*bool{nil, nil}, 2},
		"a guard that has answered":    {"llama a/gateway/ a/guard/", []*bool{new(true), new(false)}, 3},
	} {
		hops := addRequest(nil, 10, test.route)
		for i, x := range hops {
			x.ResponseID, x.RequestID, x.Failed, x.Status = "", "unanswered", test.failed[i], 500
			x.InputTokens, x.OutputTokens = nil, nil
		}
		rows := addRequest(nil, 0, "llama a/gateway/ a/llama/")
		for _, x := range rows {
			x.RequestID = "answered"
		}
		report := mustReport(t, append(rows, hops...), usage.Query{CountsOnce: true})
		if !report.HasTotal() || report.Total.Requests != test.requests {
			t.Errorf("%s: got %d requests and %q, want %d", name, report.Total.Requests, report.Warnings(), test.requests)
		}
	}
}

func TestAdviceOfAFilterSaysWhatItDrops(t *testing.T) {
	rows := addRequest(addRequest(nil, 0, "llama a/gateway/ a/llama/"), 10, "gpt a/gateway/")
	got := strings.Join(mustReport(t, rows, usage.Query{}).HopWarnings(), " ")
	if !strings.Contains(got, "service!=gateway") || !strings.Contains(got, "hosted models") {
		t.Errorf("got %q, want it to say that the filter drops the gateway's hosted models", got)
	}
}

func TestMissingLinkLeavesNoTotal(t *testing.T) {
	// Without request IDs, the gateway's failure may be the model's.
	failing := addRequest(addRequest(nil, 0, "llama a/gateway/ a/llama/"), 10, "llama a/gateway/ a/llama/")
	for i, x := range failing[2:] {
		x.ResponseID, x.RequestID, x.Failed, x.Status = "", fmt.Sprint("own-", i), new(true), 500
	}
	// The direct request makes up for the cached answer in the counts.
	cached := addRequest(nil, 0, "iris a/iris/transformer a/iris/predictor")
	cached = addRequest(addRequest(cached, 10, "iris a/iris/transformer"), 20, "iris a/iris/predictor")
	for i, x := range cached {
		x.RequestID = fmt.Sprint("request-", max(i, 1))
	}
	for name, rows := range map[string]rowset.Rows{"failing": failing, "cached": cached} {
		if report := mustReport(t, rows, usage.Query{CountsOnce: true}); report.HasTotal() {
			t.Errorf("%s: got a total of %d requests, want none", name, report.Total.Requests)
		}
	}
}

func assertRowsMatchTheirFilters(t *testing.T, report *usage.Report, rows rowset.Rows) {
	t.Helper()
	for _, row := range report.Rows {
		filter, exists := report.RequestsFilter(row)
		count, err := table.Count(t.Context(), query.NewExecutor(querytest.RowsSource(rows)), filter)
		if err != nil || (exists && count.Exchanges != row.Logged) {
			t.Fatalf("%v has %d requests, but its filter matches %d, with the error %v", row.Values, row.Logged, count.Exchanges, err)
		}
	}
}

func TestTransformerIsLeftOutOnlyIfItAnswersNothingItself(t *testing.T) {
	for name, test := range map[string]struct {
		transformed, rejected, predicted int
		weight                           int64
		wantsTotal                       bool
	}{
		"all passed on":            {20, 0, 20, 1, true},
		"one cached":               {20, 0, 19, 1, false},
		"rejected beside direct":   {20, 2, 30, 1, false},
		"sampled apart":            {24, 0, 17, 100, true},
		"sampled, and most cached": {90, 0, 17, 100, false},
	} {
		var rows rowset.Rows
		for i := range test.transformed {
			rows = addRequest(rows, i, "iris a/iris/transformer")
			rows[i].Failed = new(i < test.rejected)
		}
		for i := range test.predicted {
			rows = addRequest(rows, i, "iris a/iris/predictor")
		}
		for _, x := range rows {
			x.SampledRate = &test.weight
		}
		if report := mustReport(t, rows, usage.Query{CountsOnce: true}); report.HasTotal() != test.wantsTotal {
			t.Errorf("%s: got %q, want a total = %t", name, report.Warnings(), test.wantsTotal)
		}
	}
}

func TestRequestAcrossTheEndOfAPeriodIsBilledOnce(t *testing.T) {
	for _, route := range []string{"llama a/gateway/ a/llama/", "iris a/iris/transformer a/iris/predictor"} {
		rows := addRequest(addRequest(addRequest(nil, 0, route), 10, route), 20, route)
		end := start.Add(10*time.Second + time.Microsecond)
		var billed int64
		for _, period := range []table.Filter{{Until: end}, {Since: end}} {
			report := mustReport(t, rows, usage.Query{Filter: period, CountsOnce: true})
			if billed += report.Total.Requests; !report.HasTotal() {
				t.Errorf("%s: got no total: %q", route, report.Warnings())
			}
		}
		if billed != 3 {
			t.Errorf("%s: billed %d requests, want 3", route, billed)
		}
	}
}

// inflatedQuerier counts each row as many, so that a few rows stand for a large table.
type inflatedQuerier struct {
	table.Querier
	factor int
}

func (q inflatedQuerier) Aggregate(ctx context.Context, query table.AggregateQuery) (table.Aggregation, error) {
	result, err := q.Querier.Aggregate(ctx, query)
	for i := range result.Groups {
		result.Groups[i].Exchanges *= q.factor
		result.Groups[i].Weight *= int64(q.factor)
	}
	return result, err
}

func TestSampledCheckIsNamedInEveryFormat(t *testing.T) {
	var rows rowset.Rows
	for i := range 200 {
		rows = addRequest(rows, 10*i, []string{"gpt a/gateway/", "llama a/gateway/ a/llama/"}[i%2])
	}
	apart := addRequest(addRequest(nil, 0, "gpt a/gateway/"), 10, "llama a/llama/")
	for name, test := range map[string]struct {
		rows      rowset.Rows
		factor    int
		isSampled bool
	}{
		"at the limit":         {apart, hop.MaxConfirmedRows / 2, false},
		"above the limit":      {apart, hop.MaxConfirmedRows/2 + 1, true},
		"counted once":         {rows, hop.MaxConfirmedRows / 300, false},
		"counted from samples": {rows, hop.MaxConfirmedRows/300 + 1, true},
	} {
		querier := inflatedQuerier{query.NewExecutor(querytest.RowsSource(test.rows)), test.factor}
		report, err := usage.NewReport(t.Context(), querier, usage.Query{CountsOnce: true})
		if err != nil || !report.HasTotal() {
			t.Fatalf("%s: got %+v and %v, want a total", name, report, err)
		}
		var csv, encoded strings.Builder
		var decoded struct{ Total struct{ Warning string } }
		if err := report.WriteCSV(&csv); err != nil {
			t.Fatal(err)
		}
		if err := report.WriteJSON(&encoded); err != nil || json.Unmarshal([]byte(encoded.String()), &decoded) != nil {
			t.Fatalf("got %s and %v", &encoded, err)
		}
		for _, text := range []string{csv.String(), decoded.Total.Warning, report.TotalCaveat()} {
			if strings.Contains(text, "only samples were checked") != test.isSampled {
				t.Errorf("%s: got %q, want the caveat = %t", name, text, test.isSampled)
			}
		}
	}
}
