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
