/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package usage_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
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

func without(t *testing.T, texts ...string) (filter table.Filter) {
	t.Helper()
	for _, text := range texts {
		exclusion, err := table.ParseConjunction(text)
		if err != nil {
			t.Fatal(err)
		}
		filter = filter.Excluding(exclusion)
	}
	return filter
}

// The promise: a total counts each client's request once, or there is none. Each suggestion gives a total that counts
// no request twice. It is exact, unless some requests were logged only by a hop that it leaves out.
func TestTotalCountsEachRequestOnce(t *testing.T) {
	const cached, direct, passedOn = "llama edge/gateway/", "llama a/llama/", "llama edge/gateway/ a/llama/"
	const predicted, transformed = "iris a/iris/predictor", "iris a/iris/transformer a/iris/predictor"
	routes := []string{
		cached, direct, passedOn, predicted, transformed, "gpt edge/gateway/", "llama b/gateway/", "llama /gateway/",
		"qwen edge/gateway/ a/router/ a/qwen/", "mistral edge/mistral/ a/mistral/", "other a/mistral/",
		"phi edge/gateway/ a/phi/transformer a/phi/predictor", "iris b/iris2/transformer", "iris c/iris2/predictor",
		"gemma /gateway/ a/gemma/", "olmo a/olmo/ a/olmo/predictor",
	}
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		var rows rowset.Rows
		requests, used := 1+random.Int64N(12), map[string]int64{}
		for second := range int(requests) {
			route := routes[random.IntN(len(routes))]
			rows = addRequest(rows, 10*second, route)
			used[route]++
		}
		report := mustReport(t, rows, usage.Query{By: []string{"model"}})
		repeats := int64(len(rows)) > requests
		if report.HasTotal() == repeats || (len(report.HopChoices()) == 2) != repeats {
			t.Fatalf("%v: got %q and %v, want a total = %t", used, report.Warnings(), report.HopChoices(), !repeats)
		}
		assertRowsMatchTheirFilters(t, report, rows)

		want := map[string]int64{
			"called":  requests - used[cached]*min(used[passedOn], 1),
			"calling": requests - used[direct]*min(used[passedOn], 1) - used[predicted]*min(used[transformed], 1),
		}
		for _, choice := range report.HopChoices() {
			once := mustReport(t, rows, usage.Query{By: []string{"model"}, Filter: table.Filter{Exclusions: choice.Exclusions}})
			note := fmt.Sprintf("leaves out %d request", int64(len(rows))-want[choice.Name])
			if !once.HasTotal() || once.Total.Requests != want[choice.Name] || !strings.Contains(once.LeftOutNote(), note) {
				t.Fatalf("%v without %v: got %d requests and %q, want %d",
					used, choice.Exclusions, once.Total.Requests, once.LeftOutNote(), want[choice.Name])
			}
			if want[choice.Name] == requests && len(once.TotalCaveats()) > 0 {
				t.Fatalf("%v without %v: got %q for an exact total", used, choice.Exclusions, once.TotalCaveats())
			}
			assertRowsMatchTheirFilters(t, once, rows)
		}
	}
}

func TestExclusionDoesNotCompareAHopWithItself(t *testing.T) {
	var rows rowset.Rows
	for i, route := range []string{"llama a/gateway/", "llama a/gateway/", "gpt a/gateway/"} {
		rows = addRequest(rows, 10*i, route)
	}
	got := mustReport(t, rows, usage.Query{Filter: without(t, "model=llama")}).TotalCaveats()
	if len(got) != 1 || !strings.Contains(got[0], "no other hop has the requests that are left out at a/gateway") {
		t.Errorf("got %q, want a warning that no other hop has them", got)
	}
}

func TestDoubtfulExclusionWarnsBesideTheTotal(t *testing.T) {
	var rows rowset.Rows
	for route, requests := range map[string]int{
		"llama a/gateway/ a/llama/": 5, "qwen a/gateway/ a/qwen/": 4, "gpt a/gateway/": 3, "qwen a/qwen/": 1, "b b/busy/": 40,
	} {
		for range requests {
			rows = addRequest(rows, 10*len(rows), route)
		}
	}
	const llama, qwen = "service=gateway,model=llama", "service=gateway,model=qwen"
	for _, test := range []struct {
		without           []string
		requests, leftOut int64
		warning           string
	}{
		{[]string{llama, qwen}, 53, 9, ""},
		{[]string{llama + ",model=qwen"}, 53, 9, ""},
		{[]string{llama, qwen, qwen}, 53, 9, ""},
		{[]string{"service=llama", qwen}, 53, 9, ""},
		{[]string{llama}, 57, 5, "still seem to have logged some requests. The calling service is a/gateway (4 requests)"},
		{[]string{llama, qwen, "service=gatway"}, 53, 9, "No request matches service=gatway"},
		{[]string{"service=gateway"}, 50, 12, "at a/gateway (12 requests) than are counted at a/llama, a/qwen (10 requests)"},
		{[]string{llama, "service=qwen"}, 52, 10, "at a/qwen (5 requests) than are counted at a/gateway (4 requests)"},
		{[]string{llama, qwen, "service=busy"}, 13, 49, "at b/busy (40 requests) than are counted at"},
	} {
		report := mustReport(t, rows, usage.Query{Filter: without(t, test.without...)})
		csv, encoded := encodeReport(t, report)
		if encoded.Total.Requests != test.requests || encoded.LeftOut != test.leftOut {
			t.Errorf("%q: got %+v, want %d requests, and %d left out", test.without, encoded, test.requests, test.leftOut)
		}
		got := encoded.Total.Warning
		if (got == "") != (test.warning == "") || !strings.Contains(got, test.warning) || !strings.Contains(csv, got) {
			t.Errorf("%q: got %q and the CSV %s, want %q", test.without, got, csv, test.warning)
		}
	}
}

func TestHopWithMoreTokensIsNotLeftOutInSilence(t *testing.T) {
	for _, test := range []struct {
		without string
		weight  int64
		warns   bool
	}{{"service=llama", 1, true}, {"service=gateway", 1, false}, {"service=llama", 2, false}} {
		// The gateway rejects one request, and another reaches the model directly.
		var rows rowset.Rows
		for i, route := range []string{"llama a/gateway/", "llama a/gateway/ a/llama/", "llama a/llama/"} {
			rows = addRequest(rows, 10*i, route)
		}
		for _, x := range rows[1:] {
			x.InputTokens = new(int64(1000))
		}
		rows[0].SampledRate = &test.weight
		caveats := mustReport(t, rows, usage.Query{Filter: without(t, test.without)}).TotalCaveats()
		const want = "more tokens are left out at a/llama (2 requests, 2,000 tokens) than are counted at a/gateway (2 requests, 1,000"
		if got := strings.Join(caveats, " "); strings.Contains(got, want) != test.warns || (got != "") != test.warns {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}

func TestLeftOutRequestsStayWithinTheFilter(t *testing.T) {
	rows := addRequest(addRequest(nil, 0, "llama a/gateway/ a/llama/"), 10, "qwen a/gateway/ a/qwen/")
	filter := without(t, "service=gateway,model=llama,model=qwen").With("model", "qwen")
	if got := mustReport(t, rows, usage.Query{Filter: filter}).LeftOutNote(); !strings.Contains(got, "out 1 request.") {
		t.Errorf("got %q, want 1 request", got)
	}
}

// A model that is rare, and was not used at either end of the period, is in the suggestion too.
func TestSuggestionNamesEachForwardedModel(t *testing.T) {
	var rows rowset.Rows
	for i := range 1500 {
		route := "llama a/gateway/ a/llama/"
		if i == 750 {
			route = "rare a/gateway/ a/llama/"
		}
		rows = addRequest(rows, 10*i, route)
	}
	for _, x := range rows {
		x.InputTokens = new(int64(2))
	}
	got := fmt.Sprint(mustReport(t, rows, usage.Query{}).HopChoices())
	const want = "[{calling a/gateway (1,500 requests, 3,000 tokens) [namespace=a,service=llama]} " +
		"{called a/llama (1,500 requests, 3,000 tokens) " +
		"[namespace=a,service=gateway,model=llama namespace=a,service=gateway,model=rare]}]"
	if got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

type encodedReport struct {
	LeftOut int64 `json:"left_out_requests"`
	Total   struct {
		Requests int64
		Warning  string
	}
}

func encodeReport(t *testing.T, report *usage.Report) (string, encodedReport) {
	t.Helper()
	var csv, text strings.Builder
	var decoded encodedReport
	if err := errors.Join(report.WriteCSV(&csv), report.WriteJSON(&text)); err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal([]byte(text.String()), &decoded); err != nil {
		t.Fatal(err)
	}
	return csv.String(), decoded
}

func assertRowsMatchTheirFilters(t *testing.T, report *usage.Report, rows rowset.Rows) {
	t.Helper()
	for _, row := range report.Rows {
		filter := report.RequestsFilter(row)
		count, err := table.Count(t.Context(), query.NewExecutor(querytest.RowsSource(rows)), filter)
		if err != nil || count.Exchanges != row.Logged {
			t.Fatalf("%v has %d requests, but its filter matches %d, with the error %v", row.Values, row.Logged, count.Exchanges, err)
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
	// Two models answer under one request ID.
	rows := addRequest(addRequest(nil, 0, "llama a/llama/"), 0, "guard a/guard/")
	for i, x := range rows {
		x.RequestID, x.ResponseID, x.InputTokens, x.OutputTokens = "shared", "", new(int64(9)), new(int64(2+i))
	}
	for name, test := range map[string]struct {
		filter    table.Filter
		factor    int
		isSampled bool
	}{
		"at the limit":    {table.Filter{}, hop.MaxLinkedRows / 2, false},
		"above the limit": {table.Filter{}, hop.MaxLinkedRows/2 + 1, true},
		"with exclusions": {without(t, "service=gateway"), 1_000_000, false},
	} {
		querier := inflatedQuerier{query.NewExecutor(querytest.RowsSource(rows)), test.factor}
		report, err := usage.NewReport(t.Context(), querier, usage.Query{Filter: test.filter})
		if err != nil || !report.HasTotal() {
			t.Fatalf("%s: got %+v and %v, want a total", name, report, err)
		}
		csv, encoded := encodeReport(t, report)
		for _, text := range []string{csv, encoded.Total.Warning} {
			if strings.Contains(text, "only samples were checked") != test.isSampled {
				t.Errorf("%s: got %q, want the caveat = %t", name, text, test.isSampled)
			}
		}
	}
}

// olderServer refuses exclusions.
type olderServer struct{ table.Querier }

func (s olderServer) Aggregate(ctx context.Context, query table.AggregateQuery) (table.Aggregation, error) {
	if len(query.Filter.Exclusions) > 0 {
		return table.Aggregation{}, table.Invalidf("unknown parameter %q", table.WithoutParameter)
	}
	return s.Querier.Aggregate(ctx, query)
}

func TestReportByAnAttributeNeedsNoExclusion(t *testing.T) {
	rows := addRequest(nil, 0, "llama a/llama/")
	rows[0].ResponseOmitted = "settings"
	querier := olderServer{query.NewExecutor(querytest.RowsSource(rows))}
	report, err := usage.NewReport(t.Context(), querier, usage.Query{By: []string{"team"}})
	if err != nil || !strings.Contains(fmt.Sprint(report.Warnings()), "attributes of 1 logged request") {
		t.Errorf("got %+v and %v, want a warning of 1 request", report, err)
	}
}

// newRareRepeat returns the rows of a gateway and of a model, which share only the request with this index. They are
// more than the samples, and span several days.
func newRareRepeat(index int) (rows rowset.Rows) {
	for i := range 2400 {
		route := []string{"llama a/gateway/", "llama a/llama/"}[i%2]
		if i == index {
			route = "llama a/gateway/ a/llama/"
		}
		rows = addRequest(rows, 100*i, route)
	}
	return rows
}

func mustLargeReport(t *testing.T, rows rowset.Rows, q usage.Query) *usage.Report {
	t.Helper()
	querier := inflatedQuerier{query.NewExecutor(querytest.RowsSource(rows)), 1 + hop.MaxLinkedRows/len(rows)}
	report, err := usage.NewReport(t.Context(), querier, q)
	if err != nil {
		t.Fatal(err)
	}
	return report
}

func TestRepeatWithoutTokensOutsideTheSamplesWarns(t *testing.T) {
	if got := mustLargeReport(t, newRareRepeat(1200), usage.Query{}).TotalCaveats(); len(got) != 1 {
		t.Errorf("got %q, want the caveat about samples", got)
	}
}

func TestRemainingRepeatOutsideTheSamplesWarns(t *testing.T) {
	for index, warns := range map[int]bool{1200: true, -1: false} {
		rows := addRequest(newRareRepeat(index), 50, "qwen a/gateway/ a/qwen/")
		got := mustLargeReport(t, rows, usage.Query{Filter: without(t, "service=gateway,model=qwen")}).TotalCaveats()
		if strings.Contains(fmt.Sprint(got), "only samples were checked") != warns {
			t.Errorf("repeat at %d: got %q, want the caveat = %t", index, got, warns)
		}
	}
}

func TestOldestRowsAreSampledIfThePeriodBeginsEarlier(t *testing.T) {
	filter := table.Filter{Since: start.AddDate(0, 0, -7), Until: start.AddDate(0, 0, 7)}
	if report := mustLargeReport(t, newRareRepeat(3), usage.Query{Filter: filter, Step: table.Day}); report.HasTotal() {
		t.Errorf("got a total with %q, want the hops apart", report.Warnings())
	}
}

// trinoQuerier answers aggregations as Trino. It records the longest period from which rows were selected.
type trinoQuerier struct {
	table.Querier
	longest time.Duration
}

func (q *trinoQuerier) Aggregate(ctx context.Context, query table.AggregateQuery) (table.Aggregation, error) {
	query.Filter.Engine = table.EngineEmbedded
	result, err := q.Querier.Aggregate(ctx, query)
	result.Engine, result.CompleteUntil = table.EngineTrino, table.NewTimestamp(start.AddDate(0, 1, 0))
	return result, err
}

func (q *trinoQuerier) Select(ctx context.Context, query table.Query) iter.Seq2[*table.Exchange, error] {
	q.longest = max(q.longest, query.Filter.Until.Sub(query.Filter.Since).Abs())
	return q.Querier.Select(ctx, query)
}

func TestTrinoReportFindsAModelThatWasRetired(t *testing.T) {
	const daySeconds = 24 * 60 * 60
	rows := addRequest(nil, 10*daySeconds, "qwen a/gateway/ a/qwen/")
	rows = addRequest(rows, 20*daySeconds-10, "llama a/gateway/ a/llama/")
	querier := &trinoQuerier{Querier: query.NewExecutor(querytest.RowsSource(rows))}
	filter := without(t, "service=gateway,model=llama")
	filter.Until, filter.Engine = start.AddDate(0, 0, 20), table.EngineTrino
	report, err := usage.NewReport(t.Context(), querier, usage.Query{Filter: filter})
	if err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(report.TotalCaveats()); !strings.Contains(got, "the called service is a/qwen") {
		t.Errorf("got %s, want a warning of the repeat at a/qwen", got)
	}
	if querier.longest > 25*time.Hour {
		t.Errorf("selected rows from %v, want a day at most", querier.longest)
	}
}
