/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package usage_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/shopspring/decimal"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query/querytest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

var start = time.Date(2026, 10, 23, 7, 0, 0, 0, time.UTC)

func mustParse(t *testing.T, file string) *usage.Prices {
	t.Helper()
	prices, err := usage.ParsePrices([]byte(file))
	if err != nil {
		t.Fatal(err)
	}
	return prices
}

func TestPriceErrorsNameTheLine(t *testing.T) {
	const head = "models:\n- {model: a, request: 1}\n"
	for file, want := range map[string]string{
		"":                                     "line 1: missing models",
		"- model: a":                           "line 1: must be a map",
		head + "curency: USD":                  `line 3: unknown field "curency"`,
		head + "---\n" + head:                  "line 3: must be one YAML document",
		head + "- a":                           "line 3: must be a map",
		head + "- {model: a, request: 2}":      `line 3: "a" has a price already`,
		head + "- {request: 2}":                "line 3: missing model",
		head + "- {model: b}":                  "line 3: missing price",
		head + "- {model: b, input: 1}":        "line 3: a price for tokens needs input and output",
		head + "- model: b\n  out: 1":          `line 4: unknown field "out"`,
		"currency: a: b\n" + head:              "line 1: invalid YAML: mapping values",
		head + "- {model: b\n- {model: c}":     "line 3: invalid YAML: did not find",
		head + "- *b\n- {model: c}":            "line 3: invalid YAML: unknown anchor",
		head + "- model: b\n  input: -1":       `line 4: invalid input "-1"`,
		head + "- model: b\n  input: 1,5":      `line 4: invalid input "1,5"`,
		head + "- model: b\n  input:":          `line 4: invalid input ""`,
		head + "- model: b\n  from: 1.12.2026": "line 4: invalid from",
		head + "- model: b\n  model: c":        "line 4: mapping key",
	} {
		if _, err := usage.ParsePrices([]byte(file)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got error %v, want %q", file, err, want)
		}
	}
}

const priceFile = `
models:
- {model: &name a, from: 2026-10-26, input: 10, output: 20}
- {model: *name, input: 0.1, cached: 0.01, cache_write: 0.2, output: 0.3}
- {model: b, from: "2026-01-01", request: 1e-01} # As Helm writes it.
`

func TestCost(t *testing.T) {
	prices := mustParse(t, priceFile)
	change := time.Date(2026, 10, 26, 0, 0, 0, 0, time.UTC)
	for _, test := range []struct {
		model, requestModel  string
		time                 time.Time
		hasTokens, hasFailed bool
		want                 string
	}{
		{"a", "", change.Add(-time.Microsecond), true, false, "0.000075"},
		{"a", "", change, true, false, "0.0102"},
		{"a-2026", "a", change, true, true, "0.0102"},
		{"b", "a", change, true, false, "0.1"},
		{"b", "", change, false, true, "unknown"},
		{"a", "", change, false, false, "unknown"},
		{"c", "", change, true, false, "unknown"},
	} {
		x := &table.Exchange{
			ResponseModel: test.model, Model: test.requestModel, Time: table.NewTimestamp(test.time), Failed: &test.hasFailed,
		}
		if test.hasTokens {
			x.InputTokens, x.OutputTokens = new(int64(1000)), new(int64(10))
			x.CachedTokens, x.CacheWriteTokens = new(int64(400)), new(int64(80))
		}
		got := "unknown"
		if cost := prices.Cost(x); cost.Valid {
			got = cost.Decimal.String()
		}
		if got != test.want {
			t.Errorf("%+v: got %s", test, got)
		}
	}
}

func TestPriceOfAService(t *testing.T) {
	prices := mustParse(t, `
models:
- {service: s, request: 1}
- {model: a, request: 2}
- {model: b, request: 3}
- {model: b, service: s, request: 4}
`)
	for _, test := range []struct{ service, model, requestModel, want string }{
		{"s", "", "", "1"},
		{"s", "c", "c", "1"},
		{"s", "a", "", "2"},
		{"t", "b", "", "3"},
		{"s", "b-2026", "b", "4"},
		{"t", "", "", "0"},
	} {
		x := &table.Exchange{
			Service: test.service, ResponseModel: test.model, Model: test.requestModel, Time: table.NewTimestamp(start),
		}
		if got := prices.Cost(x).Decimal.String(); got != test.want {
			t.Errorf("%+v: got %s", test, got)
		}
	}
}

func TestCostOfTokensThatAreWrittenAndRead(t *testing.T) {
	x := &table.Exchange{
		Model: "a", Time: table.NewTimestamp(start),
		InputTokens: new(int64(3e6)), CachedTokens: new(int64(2e6)), CacheWriteTokens: new(int64(2e6)),
	}
	for writePrice, want := range map[string]string{"10": "12", "12": "16", "0": "2"} {
		prices := mustParse(t, "models: [{model: a, input: 10, cached: 1, output: 0, cache_write: "+writePrice+"}]")
		if got := prices.Cost(x).Decimal.String(); got != want {
			t.Errorf("cache_write %s: got %s, want %s", writePrice, got, want)
		}
	}
}

// limitedQuerier has a lower limit of groups.
type limitedQuerier struct {
	table.Querier
	limit int
}

func (q limitedQuerier) Aggregate(ctx context.Context, query table.AggregateQuery) (table.Aggregation, error) {
	query.Limit = q.limit
	return q.Querier.Aggregate(ctx, query)
}

// The period has a change of prices and a change of the clocks.
func TestRowsEqualTheSumOfTheirRequests(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var rows rowset.Rows
	for i := range 500 {
		rows = append(rows, &table.Exchange{
			Time:          table.NewTimestamp(start.Add(time.Duration(i) * 15 * time.Minute)),
			CorrelationID: fmt.Sprint(i),
			Model:         []string{"a", "b", "c"}[random.IntN(3)],
			Failed:        new(random.IntN(5) == 0),
			SampledRate:   new(1 + random.Int64N(3)),
			InputTokens:   new(100 + random.Int64N(100)),
			CachedTokens:  new(random.Int64N(100)),
			Metadata:      []map[string]string{nil, {"team": "x"}, {"team": "y"}}[random.IntN(3)],
		})
	}
	engine := query.NewExecutor(querytest.RowsSource(rows))
	q := usage.Query{By: []string{"team"}, TimeZone: "Europe/Berlin", Prices: mustParse(t, priceFile)}
	q.Filter = table.Filter{Since: start, Until: start.Add(500 * 15 * time.Minute)}

	for _, q.Step = range []table.Step{"", table.Day, "6h"} {
		report, err := usage.NewReport(t.Context(), limitedQuerier{engine, 20}, q)
		if err != nil || report.Total.Logged != len(rows) {
			t.Fatalf("got %+v and error %v, want %d requests", report, err, len(rows))
		}
		for _, row := range report.Rows {
			matcher, err := rowfilter.Compile(report.RowFilter(row))
			if err != nil {
				t.Fatal(err)
			}
			var cost decimal.Decimal
			var requests, input, unpriced int64
			for _, x := range rows {
				if !matcher.Matches(x) {
					continue
				}
				weight := *x.SampledRate
				requests += weight
				input += weight * *x.InputTokens
				cost = cost.Add(q.Prices.Cost(x).Decimal.Mul(decimal.NewFromInt(weight)))
				if x.Model == "c" {
					unpriced += weight
				}
			}
			got := fmt.Sprint(row.Requests, row.InputTokens.Total, row.WithoutPrice, row.Cost.Decimal)
			if want := fmt.Sprint(requests, input, unpriced, cost); got != want {
				t.Errorf("%v at %v: got %s, want %s", row.Values, row.Start, got, want)
			}
		}
	}

	// An open period is divided too, and so is a single step.
	q.Filter, q.Step = table.Filter{}, ""
	if report, err := usage.NewReport(t.Context(), limitedQuerier{engine, 2}, q); err != nil || report.Total.Logged != 500 {
		t.Errorf("got %+v and error %v for 2 groups in a query, want 500 requests", report, err)
	}
}

func TestDoubleCounting(t *testing.T) {
	// Each row is SERVICE/COMPONENT/RESPONSE_ID, and is shorter than the one before it.
	for _, test := range []struct {
		rows, service, want string
		// requests is what remains of the rows with the advised filter.
		requests int64
	}{
		{rows: "gateway//1 vllm//1", want: "service=gateway,model=a", requests: 1},
		{rows: "gateway//1 vllm//1", service: "gateway"},
		{rows: "s/predictor/1 s/transformer/1 plain/predictor/2", want: "service=s,component=transformer", requests: 2},
		{rows: "s/predictor/1 s/transformer/1 t/transformer/2", want: "service=s,component=transformer", requests: 2},
		{rows: "g//1 s/transformer/1 s/predictor/1", want: "service=g,model=a service=s,component=transformer", requests: 1},
		{rows: "g//1 a//1 h//2 b//2", want: "service=g,model=a service=h,model=a", requests: 2},
		{rows: "g//1 s//1 s/predictor/1", want: "service=g,model=a service=s,component!=(any),model=a", requests: 1},
		{rows: "s/predictor/1 t/transformer/2"},
	} {
		var rows rowset.Rows
		for i, row := range strings.Fields(test.rows) {
			names := strings.Split(row, "/")
			rows = append(rows, &table.Exchange{
				Time: table.NewTimestamp(start), DurationMS: new(int64(100 - i)), Model: "a",
				Service: names[0], Component: names[1], ResponseID: "chatcmpl-4f9a1c7be02d" + names[2],
				Source: names[0] + "-" + names[1],
			})
		}
		// The newest rows belong to a busy service without hops.
		for i := range 1000 {
			rows = append(rows, &table.Exchange{Time: table.NewTimestamp(start) + table.Timestamp(i+1), Service: "busy"})
		}
		var q usage.Query
		if test.service != "" {
			q.Filter.Where = map[string][]string{"service": {test.service}}
		}
		if choices := mustReport(t, rows, q).HopChoices(); choices != nil {
			q.Filter = q.Filter.Excluding(choices[1].Exclusions...)
		}
		advice := strings.Join(q.Filter.Values()[table.WithoutParameter], " ")
		if advice != test.want {
			t.Errorf("%s: got the advice %q, want %q", test.rows, advice, test.want)
		}
		if advice == "" {
			continue
		}
		report := mustReport(t, rows, q)
		if want := 1000 + test.requests; report.Total.Requests != want || len(report.TotalCaveats()) > 0 {
			t.Errorf("%s with %s: got %d requests and %q, want %d", test.rows, advice, report.Total.Requests,
				report.Warnings(), want)
		}
	}
}

func TestRequestInFlightRaisesNoAdviceOnStreams(t *testing.T) {
	rows := rowset.Rows{{Time: table.NewTimestamp(start), Model: "a", InferenceStatus: table.InferenceUnanswered}}
	report, err := usage.NewReport(t.Context(), query.NewExecutor(querytest.RowsSource(rows)), usage.Query{})
	if err != nil {
		t.Fatal(err)
	}
	got := strings.Join(report.Warnings(), "\n")
	if !strings.Contains(got, "pending") || strings.Contains(got, "include_usage") {
		t.Errorf("got the warnings %q, want only the one about a pending response", got)
	}
}

func TestMissingCostHasAWarning(t *testing.T) {
	for want, x := range map[string]*table.Exchange{
		"Failures and tokens are unknown for 1 request":                           {Model: "a"},
		"Tokens and their cost are unknown, or known only in part, for 1 request": {Model: "a", InferenceStatus: "finished", Failed: new(false)},
		"The cost omits 1 request without a price":                                {Model: "c", Status: 200, Failed: new(false)},
	} {
		x.Time = table.NewTimestamp(start)
		engine := query.NewExecutor(querytest.RowsSource(rowset.Rows{x}))
		report, err := usage.NewReport(t.Context(), engine, usage.Query{Prices: mustParse(t, priceFile)})
		if err != nil {
			t.Fatal(err)
		}
		if got := report.Warnings(); report.Total.Cost.Valid || !strings.HasPrefix(got[0], want) {
			t.Errorf("got cost %v and warnings %q, want %q", report.Total.Cost, got, want)
		}
	}
}

func TestFinishedAudioLacksTokensOnlyForItsPrice(t *testing.T) {
	const transcription, speech = "/v1/audio/transcriptions", "/openai/v1/audio/speech"
	for name, test := range map[string]struct {
		path, model, status string
		tokens, want        int64
	}{
		"price per request": {transcription, "b", table.InferenceFinished, 0, 0},
		"no price":          {speech, "c", table.InferenceFinished, 0, 0},
		"price for tokens":  {transcription, "a", table.InferenceFinished, 0, 10},
		"counted":           {transcription, "a", table.InferenceFinished, 7, 0},
		"interrupted":       {speech, "b", table.InferenceInterrupted, 0, 10},
		"chat":              {"/v1/chat/completions", "b", table.InferenceFinished, 0, 10},
	} {
		x := &table.Exchange{
			Time: table.NewTimestamp(start), Path: test.path, Model: test.model, InferenceStatus: test.status,
			InputTokens: &test.tokens, SampledRate: new(int64(10)), Failed: new(test.status != table.InferenceFinished),
		}
		engine := query.NewExecutor(querytest.RowsSource(rowset.Rows{{Time: x.Time}, x}))
		report, err := usage.NewReport(t.Context(), engine, usage.Query{Prices: mustParse(t, priceFile)})
		if err != nil {
			t.Fatal(err)
		}
		if got := report.Total.WithoutTokens; got != test.want {
			t.Errorf("%s: got %d requests without tokens, want %d", name, got, test.want)
		}
	}
}

func TestCSVHasSafeCellsAndNoFalseZeros(t *testing.T) {
	for value, want := range map[string]string{
		"=1+1":                "'=1+1",
		" @a":                 "' @a",
		"a;-1":                "a;'-1",
		"a-b":                 "a-b",
		"a\n=1":               "a =1",
		"-1":                  "-1",
		"007":                 "'007",
		"1234567890123456789": "'1234567890123456789",
	} {
		rows := rowset.Rows{{Time: table.NewTimestamp(start), Model: value}}
		engine := query.NewExecutor(querytest.RowsSource(rows))
		report, err := usage.NewReport(t.Context(), engine, usage.Query{By: []string{"model"}})
		if err != nil {
			t.Fatal(err)
		}
		var got strings.Builder
		if err := report.WriteCSV(&got); err != nil {
			t.Fatal(err)
		}
		if !strings.HasSuffix(got.String(), "\n"+want+",1,,,,,,,,,,,,1,0,1,false,0,,,\n") {
			t.Errorf("%q: got %s", value, &got)
		}
	}
}

func TestReportReadsEachFileOnce(t *testing.T) {
	var opens [30]atomic.Int32
	var files []query.Partition
	for day := range opens {
		var rows rowset.Rows
		for i := range 50 {
			id := fmt.Sprint(day, "-", i)
			at := table.NewTimestamp(start.AddDate(0, 0, day))
			rows = append(rows, &table.Exchange{Time: at, CorrelationID: id, RequestID: id, Service: "chat"})
		}
		file := querytest.NewPartition(fmt.Sprint(day), rows)
		file.Open = func(context.Context) (rowset.RowSet, func(), error) {
			opens[day].Add(1)
			return rows, nil, nil
		}
		files = append(files, file)
	}
	executor := query.NewExecutor(querytest.SourceFunc(func(context.Context, *rowfilter.Matcher) (query.Snapshot, error) {
		return query.Snapshot{Partitions: files}, nil
	}))
	executor.Scores = querytest.RowsSource()
	if _, err := usage.NewReport(t.Context(), executor, usage.Query{By: []string{"model"}}); err != nil {
		t.Fatal(err)
	}
	// The last days are also searched for hops.
	for day := range len(opens) - 3 {
		if got := opens[day].Load(); got != 1 {
			t.Errorf("opened the file of day %d %d times, want once", day, got)
		}
	}
}

func TestParseCSVCellUndoesTheGuard(t *testing.T) {
	for _, id := range []string{"007", "123456789012345", "-abc", "a;+b", "'quoted", "it's"} {
		if got := usage.ParseCSVCell(usage.CSVCell(id)); got != id {
			t.Errorf("got %q, want %q", got, id)
		}
	}
}
