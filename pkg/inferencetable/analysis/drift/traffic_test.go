/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift_test

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// plainDay has requests of plain JSON, which only their bodies identify as predictions.
func plainDay(daysAgo, requests, age int) rowset.Rows {
	exchanges := dayOfTraffic(daysAgo, requests, 1, calmRow)
	for n, x := range exchanges {
		x.Path, x.Request, x.Response = "/predict", fmt.Sprintf(`{"age":%d}`, age+n%10), fmt.Sprintf(`{"score":%d}`, n%2)
		x.RequestBytes = new(int64(len(x.Request)))
	}
	return exchanges
}

func TestOtherRequestsHideNoModel(t *testing.T) {
	for name, change := range map[string]func(n int, x *table.Exchange){
		"polls": func(_ int, x *table.Exchange) { x.Path, x.Request, x.RequestBytes = "/status", "", new(int64(0)) },
		"polls of many jobs": func(n int, x *table.Exchange) {
			x.Path, x.Request, x.RequestBytes = fmt.Sprint("/jobs/", n%25), "", new(int64(0))
		},
		"polls with a body":    func(_ int, x *table.Exchange) { x.Path, x.Request = "/status", "{}" },
		"malformed requests":   func(_ int, x *table.Exchange) { x.Request, x.Failed = "{", new(true) },
		"unanswered requests":  func(_ int, x *table.Exchange) { x.Request, x.Failed = "{", nil },
		"callers that opt out": func(_ int, x *table.Exchange) { x.Request, x.RequestOmitted = "", "policy" },
	} {
		t.Run(name, func(t *testing.T) {
			others := plainDay(0, 6000, 0)
			for n, x := range others {
				x.CorrelationID = fmt.Sprint("other-", n)
				x.Time = table.NewTimestamp(testPeriod.Until) - table.Timestamp(1+n)
				change(n, x)
			}
			detector, counter := newDetector(others)
			list, err := detector.Services(t.Context(), table.Filter{})
			if err != nil || len(list.Services) > 0 || counter.bodies > 100 {
				t.Errorf("without predictions: got %+v, %v from %d bodies, want none from a few", list, err, counter.bodies)
			}

			detector, _ = newDetector(others, plainDay(0, 100, 60), plainDay(1, 100, 40))
			if got := describe(compareOnlyService(t, detector, nil)); !strings.HasPrefix(got, "drifted; age") {
				t.Errorf("got %q, want drift in age", got)
			}
		})
	}
}

func TestLargeRequestsDoNotSpeakForAllCallers(t *testing.T) {
	// day has an explainer's call of 1,000 ordinary rows for every 15 applications.
	day := func(daysAgo int, application func(float64, int) string) rowset.Rows {
		applications, calls := dayOfTraffic(daysAgo, 300, 1, application), dayOfTraffic(daysAgo, 20, 1000, calmRow)
		for _, x := range calls {
			x.CorrelationID += "-explainer"
		}
		exchanges := slices.Concat(applications, calls)
		for _, x := range exchanges {
			x.RequestBytes = new(int64(len(x.Request)))
		}
		for _, x := range calls {
			x.Response = `{"predictions":[` + strings.Repeat("0,1,", 499) + "0,1]}"
		}
		return exchanges
	}
	broken := func(_ float64, n int) string { return lateFault(1, n) }
	detector, _ := newDetector(day(0, broken), day(1, calmRow))
	result := compareOnlyService(t, detector, nil)
	advice := regexp.MustCompile(`'(request_bytes<\d+)'`).FindStringSubmatch(fmt.Sprint(result.Notes))
	if !result.IsPartial || result.Verdict == drift.Drifted || advice == nil {
		t.Fatalf("got %s and %q, want a partial report with a filter", result.Verdict, result.Notes)
	}

	condition, err := table.ParseComparison(advice[1])
	if err != nil {
		t.Fatal(err)
	}
	query := drift.Query{Service: result.Service, Current: testPeriod}
	query.Service.Filter.Comparisons = append(query.Service.Filter.Comparisons, condition)
	if result, err = detector.Compare(t.Context(), query); err != nil {
		t.Fatal(err)
	}
	const want = "drifted; feature_1 missing in 100 % of rows, usually 0 %"
	if got := describe(result); got != want || result.Rows != 300 || result.IsPartial {
		t.Errorf("with %s: got %q for %d rows and %q, want %q for 300", condition, got, result.Rows, result.Notes, want)
	}
}

func TestBatchesOfMixedSizesAreCompared(t *testing.T) {
	var sets []rowset.Rows
	for _, rowsEach := range []int{1, 10, 30, 60} {
		for daysAgo := range 2 {
			exchanges := dayOfTraffic(daysAgo, 50, rowsEach, calmRow)
			for _, x := range exchanges {
				x.CorrelationID += fmt.Sprint("-", rowsEach)
			}
			sets = append(sets, exchanges)
		}
	}
	detector, _ := newDetector(sets...)
	if result := compareOnlyService(t, detector, nil); result.Verdict != drift.Usual {
		t.Errorf("got %q and %q, want no drift", describe(result), result.Notes)
	}
}

func TestDetectorRespectsSamplingWeights(t *testing.T) {
	// day has successes with a weight, and failures that lack a feature and bypass sampling.
	day := func(daysAgo, successes int, weight int64, failures int) rowset.Rows {
		succeeded := dayOfTraffic(daysAgo, successes, 1, calmRow)
		for _, x := range succeeded {
			x.SampledRate = &weight
		}
		failed := dayOfTraffic(daysAgo, failures, 1, func(_ float64, n int) string { return lateFault(1, n) })
		for _, x := range failed {
			x.CorrelationID, x.Failed = x.CorrelationID+"-failed", new(true)
		}
		return slices.Concat(succeeded, failed)
	}
	afterShedding := day(0, 990, 1, 10)
	afterShedding[0].SampledRate = new(int64(800))
	brieflyShed := day(0, 990, 1, 10)
	brieflyShed[0].SampledRate = new(int64(40))
	shedWithFault := day(0, 870, 1, 150)
	for _, x := range shedWithFault[:20] {
		x.SampledRate = new(int64(40))
	}
	for name, test := range map[string]struct {
		today, yesterday rowset.Rows
		want             drift.Status
	}{
		"1 % fail, as before":     {day(0, 990, 20, 200), day(1, 990, 1, 10), drift.Usual},
		"sampling has ended":      {day(0, 990, 1, 10), day(1, 990, 20, 200), drift.Usual},
		"60 % fail, as before":    {day(0, 200, 10, 3000), day(1, 400, 1, 600), drift.Usual},
		"20 % fail, up from 1":    {day(0, 400, 20, 2000), day(1, 990, 1, 10), drift.Drifted},
		"hardly any are logged":   {day(0, 15, 100, 15), day(1, 990, 1, 10), drift.TooFewRows},
		"10 % fail, few succeed":  {day(0, 60, 100, 700), day(1, 1000, 1, 0), drift.Partial},
		"shedding beside a fault": {shedWithFault, day(1, 1000, 1, 0), drift.Drifted},
		"one stands for 45 %":     {afterShedding, day(1, 990, 1, 10), drift.Partial},
		"one stands for 4 %":      {brieflyShed, day(1, 990, 1, 10), drift.Usual},
		"80 % fail, as before":    {day(0, 300, 10, 12_000), day(1, 600, 1, 2400), drift.Usual},
		"nearly all are dropped":  {day(0, 120, 10_000, 60_000), day(1, 950, 1, 50), drift.Usual},
		"1 % logged, 20 % fail":   {day(0, 800, 100, 20_000), day(1, 800, 1, 200), drift.Usual},
	} {
		detector, _ := newDetector(test.today, test.yesterday)
		result := compareOnlyService(t, detector, nil)
		if result.Verdict != test.want || result.Exchanges != len(test.today) {
			t.Errorf("%s: got %q for %d requests, want %s", name, describe(result), result.Exchanges, test.want)
		}
	}
}

// A tenth of the rows have lost a feature, and load shedding has left more and more exchanges with a high weight.
func TestOverloadDoesNotHideDrift(t *testing.T) {
	lostFeature := func(elapsed float64, n int) string {
		if n%10 == 0 {
			return lateFault(1, n)
		}
		return calmRow(elapsed, n)
	}
	yesterday := dayOfTraffic(1, 3000, 1, calmRow)
	for _, test := range []struct {
		exchanges, heavy, weight int
		minSample                int
	}{
		{exchanges: 3000, heavy: 1, weight: 1_000_000, minSample: 2500},
		{exchanges: 3000, heavy: 20, weight: 50},
		{exchanges: 3000, heavy: 50, weight: 50},
		{exchanges: 3000, heavy: 200, weight: 50},
		{exchanges: 3000, heavy: 400, weight: 50},
		{exchanges: 40_000, heavy: 199, weight: 20, minSample: 4000},
		{exchanges: 40_000, heavy: 200, weight: 20, minSample: 4000},
		{exchanges: 40_000, heavy: 200, weight: 50, minSample: 800},
	} {
		today := dayOfTraffic(0, test.exchanges, 1, lostFeature)
		for _, x := range today[1000:][:test.heavy] {
			x.SampledRate = new(int64(test.weight))
		}
		detector, _ := newDetector(today, yesterday)
		result := compareOnlyService(t, detector, nil)
		isFound := result.Verdict == drift.Drifted
		isExcused := result.IsPartial && test.minSample == 0
		if (!isFound && !isExcused) || result.SampledExchanges < test.minSample {
			t.Errorf("%+v: got %q from %d requests", test, describe(result), result.SampledExchanges)
		}
	}
}

// Only the requests during an overload have lost a feature.
func TestFaultDuringOverloadIsNotUsual(t *testing.T) {
	yesterday := dayOfTraffic(1, 3000, 1, calmRow)
	for _, test := range []struct {
		calm, heavy, weight int
		want                drift.Status
	}{
		{calm: 18_000, heavy: 200, weight: 10, want: drift.Drifted},
		{calm: 20_000, heavy: 80, weight: 50, want: drift.Drifted},
		{calm: 3000, heavy: 10, weight: 250, want: drift.Partial},
	} {
		overload := dayOfTraffic(0, test.heavy, 1, func(_ float64, n int) string { return lateFault(1, n) })
		for _, x := range overload {
			x.CorrelationID, x.SampledRate = x.CorrelationID+"-heavy", new(int64(test.weight))
		}
		detector, _ := newDetector(dayOfTraffic(0, test.calm, 1, calmRow), overload, yesterday)
		if result := compareOnlyService(t, detector, nil); result.Verdict != test.want {
			t.Errorf("%+v: got %q from %d requests", test, describe(result), result.SampledExchanges)
		}
	}
}

func TestRareAmountsAreNoClasses(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	amounts := func() *drift.Summary {
		var sample drift.Sample
		for range drift.MaxRows {
			amount := 0
			if random.Float64() < 0.07 {
				amount = 50 + random.IntN(9000)
			}
			sample.Add("", []drift.Cell{{Column: drift.Column{Name: "debt"}, Value: drift.Number(float64(amount))}})
		}
		return sample.Summarize()
	}
	for range 10 {
		if report := drift.Compare(amounts(), []*drift.Summary{amounts()}); report.Verdict != drift.Usual {
			t.Errorf("got %s and %+v, want no drift", report.Verdict, report.Drifted())
		}
	}
}
