/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

func TestReportNamesWhatChanged(t *testing.T) {
	var exchanges []*table.Exchange
	for n := range 100 {
		x := newExchange(predictPath, fmt.Sprintf(`{"instances":[%d]}`, n), fmt.Sprintf(`{"predictions":[%d]}`, 2*n))
		x.CorrelationID = fmt.Sprint(n)
		x.Failed = new(n == 7)
		x.DurationMS = nil
		exchanges = append(exchanges, x)
	}
	target := serve(t, func(w http.ResponseWriter, r *http.Request) {
		var n int
		_, _ = fmt.Fscanf(r.Body, `{"instances":[%d]}`, &n)
		switch n {
		case 42:
			fmt.Fprint(w, `{"predictions": [85]}`)
		case 43:
			http.Error(w, "not ready", http.StatusServiceUnavailable)
		default:
			fmt.Fprintf(w, `{"predictions": [%d]}`, 2*n)
		}
	})

	report, _ := runAll(t, New(Options{Target: target, Concurrency: 8}), exchanges...)
	const want = `requests   100, 1 new failure (0 also failed before)
failures   1 × 503 not ready
outputs    97 unchanged, 1 changed (1 %)
           1 failed before, and succeeded now
by kind    1 number
changed    predictions (1). Use --ignore to exclude IDs and timestamps

Top differences:

failed     {"instances":[43]}
           before  {"predictions":[86]}
           now     503 not ready

number     {"instances":[42]}
           before  {"predictions":[84]}
           now     {"predictions": [85]}
`
	if got := report.Text(); got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}

func TestReportSaysHowFarEmbeddingsMoved(t *testing.T) {
	embedding := func(vector string) string { return `{"data":[{"embedding":` + vector + `}]}` }
	var exchanges []*table.Exchange
	for _, vector := range []string{"[0.96,0.28]", "[0.6,0.8]", "[1,0,0]"} {
		exchanges = append(exchanges, newExchange("/v1/embeddings", `{"input":"a"}`, embedding(vector)))
	}
	target := serve(t, respondWith(embedding("[1,0]")))
	for tolerance, kinds := range map[float64]string{0.03: "1 label, 2 numbers\n", 0.05: "1 label, 1 number\n"} {
		report, _ := runAll(t, New(Options{Target: target, Comparer: Comparer{Tolerance: tolerance}}), exchanges...)
		for _, want := range []string{kinds, "median cosine distance 0.04, maximum 0.4, in 2 outputs"} {
			if got := report.Text(); !strings.Contains(got, want) {
				t.Errorf("tolerance %v: want %q in:\n%s", tolerance, want, got)
			}
		}
	}
}

func newResult(outcome string, changedShare float64) Result {
	return Result{
		Recorded:   &table.Exchange{Path: chatPath},
		Replayed:   &table.Exchange{Outcome: outcome},
		Difference: Difference{Share: changedShare},
	}
}

// Scripts read the JSON of a report, and the web UI reads the JSON of a summary.
func TestReportFormats(t *testing.T) {
	var builder ReportBuilder
	builder.Add(Result{
		Recorded: &table.Exchange{
			Service: "shop", Path: chatPath,
			CorrelationID: "id", Input: "in", Output: "old", DurationMS: new(int64(10)), InputTokens: new(int64(5)),
		},
		Replayed: &table.Exchange{
			Outcome: OutcomeChanged, Output: "new", DurationMS: new(int64(20)), OutputTokens: new(int64(7)),
		},
		Difference: Difference{
			Share: 0.5, Severity: SeverityNumber, Before: "old", Now: "new", MaxRelativeError: 0.025,
			Fields: []string{"score"},
		},
		EvaluationError:   errors.New("problem"),
		HasNoise:          true,
		IsBaselineOutlier: true,
	})
	for _, message := range []string{"first", "second"} {
		result := newResult(OutcomeFailedBefore, 0)
		result.Failure = &Failure{Kind: "500", Message: message}
		builder.Add(result)
	}
	builder.Skip(&table.Exchange{}, "gRPC")
	builder.Interrupt(errors.New("stopped"))
	report := builder.Report()
	report.WebURL = "http://table"

	const (
		counts = `{"requests":3,"outcomes":{"changed":1,"failed before":2},"baseline_noise":1,` +
			`"sign_tests":[{"api":"shop chat","outputs":1,"target_outliers":1,"baseline_outliers":1,"margin":0}],`
		figures = `"change_kinds":{"number":1},"relative_errors":{"count":1,"p50":0.025,"p99":0.025,"max":0.025},` +
			`"latency_ms":{"before":{"count":1,"p50":10,"p99":10,"max":10},"now":{"count":1,"p50":20,"p99":20,"max":20},` +
			`"concurrency_before":1,"concurrency_now":1},` +
			`"tokens":{"before":{"input":5,"output":0},"now":{"input":0,"output":7},"requests":1,"omitted":2},`
		wantSummary = counts + `"failures":{"500":2},"skipped":{"gRPC":1},` + figures + `"interrupted":"stopped"}`
		wantReport  = counts + `"failures":{"500, for example: first":2},"skipped":{"gRPC":1},"problems":{"problem":1},` +
			`"changed_fields":{"score":1},` + figures + `"web_url":"http://table",` +
			`"top_findings":[{"correlation_id":"id","outcome":"changed","severity":"number","changed_share":0.5,` +
			`"input":"in","before":"old","now":"new"}],` +
			`"interrupted":"stopped"}`
		wantText = `The replay was interrupted after 3 requests, so this report is incomplete.

requests   3, 0 new failures (2 also failed before)
failures   2 × 500, for example: first
skipped    1 × gRPC
outputs    0 unchanged, 1 changed (0 %, excluding 1 attributed to baseline noise)
by kind    1 number
sign test  shop chat: too few outputs to tell. The target has 1 outlier in 1 output, the baseline 1, and the margin is 0
problems   1 × problem
changed    score (1). Use --ignore to exclude IDs and timestamps
numbers    median difference 2.5 %, maximum 2.5 %, in 1 output
latency    p50 20 ms (10 ms before), p99 20 ms (10 ms before)
tokens     compared for 1 of 3 requests, without 2 that failed or lacked counts on either side
           0 in (5 before), 7 out (0 before)

Top differences:

number     in
           before  old
           now     new

See all results, and download them: http://table
`
	)
	for want, report := range map[string]*Report{wantReport: report, wantSummary: builder.Summary()} {
		if got, err := json.Marshal(report); err != nil || string(got) != want {
			t.Errorf("error %v\n got %s\nwant %s", err, got, want)
		}
	}
	if got := report.Text(); got != wantText {
		t.Errorf("got:\n%s\nwant:\n%s", got, wantText)
	}
}

func TestFailureMessageIsAnExampleOnlyIfOthersDiffer(t *testing.T) {
	for want, messages := range map[string][]string{
		"500":                    {"", ""},
		"500 busy":               {"busy", "busy"},
		"500, for example: busy": {"busy", "broken", "busy"},
		"500, for example: late": {"", "late"},
	} {
		var builder ReportBuilder
		for _, message := range messages {
			result := newResult(OutcomeFailed, 0)
			result.Failure = &Failure{Kind: "500", Message: message}
			builder.Add(result)
		}
		if got := builder.Report().Failures; got[want] != len(messages) {
			t.Errorf("%q: got %v, want all under %q", messages, got, want)
		}
	}
}

func TestNoiseOfOneServiceDoesNotExcuseAnother(t *testing.T) {
	var builder ReportBuilder
	add := func(count int, service string, result Result) {
		result.Recorded.Service = service
		for range count {
			builder.Add(result)
		}
	}
	outlier := newResult(OutcomeSame, 0)
	outlier.HasNoise, outlier.IsBaselineOutlier = true, true
	add(6, "noisy", outlier)
	add(4, "noisy", newResult(OutcomeChanged, 1))
	add(4, "exact", newResult(OutcomeChanged, 1))
	add(4, "exact", newResult(OutcomeSame, 0))

	if report := builder.Report(); report.BaselineNoise != 4 || report.ChangedShare() != 4.0/18 {
		t.Errorf("got %d by chance and a share of %v, want 4 and 4/18", report.BaselineNoise, report.ChangedShare())
	}
}

func TestChangesMustExceedTheMargin(t *testing.T) {
	for name, test := range map[string]struct{ services, target, baseline, both, wantMargin, wantChanges int }{
		"at the margin":     {1, 60, 40, 0, 20, 0},
		"beyond the margin": {1, 61, 39, 0, 20, 22},
		"ties":              {1, 61, 39, 50, 20, 22},
		"two services":      {2, 61, 39, 0, 23, 0},
	} {
		var builder ReportBuilder
		add := func(count int, outcome string, isBaselineOutlier bool) {
			for n := range count * test.services {
				result := newResult(outcome, 0)
				result.Recorded.Service = fmt.Sprint(n % test.services)
				result.HasNoise, result.IsBaselineOutlier = true, isBaselineOutlier
				builder.Add(result)
			}
		}
		add(test.target, OutcomeChanged, false)
		add(test.baseline, OutcomeSame, true)
		add(test.both, OutcomeChanged, true)
		report := builder.Report()
		margin, changes := report.SignTests[0].Margin, report.Changed()-report.BaselineNoise
		if margin != test.wantMargin || changes != test.wantChanges {
			t.Errorf("%s: got the margin %d and %d changes, want %+v", name, margin, changes, test)
		}
	}
}

func TestFindingsAreRankedAndBounded(t *testing.T) {
	results := []Result{
		newResult(OutcomeChanged, 0.1), newResult(OutcomeSame, 0), newResult(OutcomeNew, 0),
		newResult(OutcomeChanged, 0.2),
	}
	results = append(results, slices.Repeat([]Result{newResult(OutcomeChanged, 0.5)}, 6)...)
	results = append(results, newResult(OutcomeChanged, 0.9), newResult(OutcomeChanged, 1), newResult(OutcomeFailed, 0))

	var builder ReportBuilder
	for n, result := range results {
		result.Recorded.CorrelationID = fmt.Sprint(n)
		builder.Add(result)
	}
	var got []string
	for _, finding := range builder.Report().TopFindings {
		got = append(got, finding.CorrelationID)
	}
	if want := "[12 11 10 4 5 6 7 8 9 3]"; fmt.Sprint(got) != want {
		t.Errorf("got findings %v, want %s", got, want)
	}
}

func TestReasonsAreBounded(t *testing.T) {
	var builder ReportBuilder
	for n := range maxCounterKeys + 50 {
		result := newResult(OutcomeFailed, 0)
		result.Failure = &Failure{Kind: fmt.Sprint(n)}
		result.Difference.Fields = []string{fmt.Sprint(n)}
		builder.Add(result)
	}
	report := builder.Report()
	for _, counts := range []map[string]int{report.Failures, report.ChangedFields} {
		if len(counts) != maxCounterKeys+1 || counts["other"] != 50 {
			t.Errorf("got %d keys and %d others, want %d and 50", len(counts), counts["other"], maxCounterKeys+1)
		}
	}
}

func TestQuantilesUseTheNearestRank(t *testing.T) {
	for count, want := range map[int]Quantiles{1: {1, 1, 1, 1}, 3: {3, 2, 3, 3}, 200: {200, 100, 198, 200}} {
		var values []float64
		for n := range count {
			values = append(values, float64(count-n))
		}
		if got := newQuantiles(values); *got != want {
			t.Errorf("got %+v, want %+v", *got, want)
		}
	}
}
