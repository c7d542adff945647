/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift_test

import (
	"context"
	"fmt"
	"iter"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/rows"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query/querytest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

var (
	testDay    = time.Date(2026, time.March, 10, 0, 0, 0, 0, time.UTC)
	testPeriod = drift.Period{Since: testDay, Until: testDay.AddDate(0, 0, 1)}
)

// dayOfTraffic spreads requests over a day. The row function gets the part of the day that has passed, and a counter.
func dayOfTraffic(daysAgo, requests, rowsEach int, row func(elapsed float64, n int) string) rowset.Rows {
	var exchanges rowset.Rows
	for i := range requests {
		elapsed := float64(i) / float64(requests)
		instances := make([]string, rowsEach)
		for j := range instances {
			instances[j] = row(elapsed, i*rowsEach+j)
		}
		exchanges = append(exchanges, &table.Exchange{
			Time:          table.NewTimestamp(testDay.AddDate(0, 0, -daysAgo).Add(time.Duration(elapsed * float64(24*time.Hour)))),
			CorrelationID: fmt.Sprint(i),
			Service:       "churn",
			Path:          "/v1/models/churn:predict",
			Failed:        new(false),
			Request:       `{"instances":[` + strings.Join(instances, ",") + `]}`,
			Response:      fmt.Sprintf(`{"predictions":[%d%s]}`, i%2, strings.Repeat(",1", rowsEach-1)),
		})
	}
	return exchanges
}

func calmRow(_ float64, n int) string {
	return fmt.Sprintf("[%d,%d]", n%7, n%11)
}

// lateFault lacks the second feature in the last 30 % of the day.
func lateFault(elapsed float64, n int) string {
	if elapsed >= 0.7 {
		return fmt.Sprintf("[%d,null]", n%7)
	}
	return calmRow(elapsed, n)
}

// bodyCounter counts the exchanges that are returned with a body.
type bodyCounter struct {
	table.Querier
	bodies int
}

func (c *bodyCounter) Select(ctx context.Context, q table.Query) iter.Seq2[*table.Exchange, error] {
	return func(yield func(*table.Exchange, error) bool) {
		for x, err := range c.Querier.Select(ctx, q) {
			if x != nil && x.Request != "" {
				c.bodies++
			}
			if !yield(x, err) {
				return
			}
		}
	}
}

func newDetector(sets ...rowset.Rows) (*drift.Detector, *bodyCounter) {
	counter := &bodyCounter{Querier: query.NewExecutor(querytest.RowsSource(sets...))}
	return &drift.Detector{Querier: counter}, counter
}

func compareOnlyService(t *testing.T, detector *drift.Detector, reference *drift.Dataset) *drift.Result {
	t.Helper()
	list, err := detector.Services(t.Context(), testPeriod.Restrict(table.Filter{}))
	if err != nil || len(list.Services) != 1 {
		t.Fatalf("Services() = %+v, %v, want one", list, err)
	}
	q := drift.Query{Service: list.Services[0], Current: testPeriod, Reference: reference}
	result, err := detector.Compare(t.Context(), q)
	if err != nil {
		t.Fatal(err)
	}
	return result
}

func TestRedactedColumnsAreNotChecked(t *testing.T) {
	// redactedDay has lost the second feature and the prediction in a share of its rows.
	redactedDay := func(daysAgo int, share float64) rowset.Rows {
		exchanges := dayOfTraffic(daysAgo, 500, 1, calmRow)
		for n, x := range exchanges[:int(share*500)] {
			x.Request, x.Response = fmt.Sprintf(`{"instances":[[%d,"***"]]}`, n%7), `{"predictions":["<EMAIL_ADDRESS>"]}`
			x.Redacted, x.RequestRedacted = true, true
		}
		return exchanges
	}
	const note = "Not compared, because they were redacted: prediction."
	for name, test := range map[string]struct {
		today, yesterday, before float64
		wantFindings             int
	}{
		"always":         {1, 1, 1, 1},
		"since today":    {1, 0, 0, 1},
		"since noon":     {0.5, 0, 0, 1},
		"until today":    {0, 1, 1, 1},
		"only yesterday": {0, 1, 0, 3},
		"in a few rows":  {0.04, 0, 0, 3},
	} {
		detector, _ := newDetector(redactedDay(0, test.today), redactedDay(1, test.yesterday), redactedDay(2, test.before))
		result := compareOnlyService(t, detector, nil)
		hasNote := slices.Contains(result.Notes, note)
		want := drift.Usual
		if hasNote {
			want = drift.Partial
		}
		if result.Verdict != want || len(result.Findings) != test.wantFindings || hasNote != (test.wantFindings == 1) {
			t.Errorf("%s: got %s with %d findings and the notes %q, want no drift in %d",
				name, result.Verdict, len(result.Findings), result.Notes, test.wantFindings)
		}
	}
}

func TestDetectorSamplesTheWholeDay(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for the race detector")
	}
	for _, test := range []struct {
		requests, rowsEach, maxBodies int
		tolerance                     float64
	}{
		{requests: 20_000, rowsEach: 1, maxBodies: 11_000, tolerance: 0.02},
		{requests: 1000, rowsEach: 100, maxBodies: 250, tolerance: 0.1},
		{requests: 50, rowsEach: 10_000, maxBodies: 30, tolerance: 0.2},
	} {
		t.Run(fmt.Sprint(test.rowsEach, " rows each"), func(t *testing.T) {
			detector, counter := newDetector(dayOfTraffic(0, test.requests, test.rowsEach, lateFault))
			result := compareOnlyService(t, detector, nil)
			if result.Rows < 0.9*drift.MaxRows || result.Rows > drift.MaxRows || counter.bodies > test.maxBodies {
				t.Errorf("got %d rows from %d bodies, want about %d from at most %d",
					result.Rows, counter.bodies, drift.MaxRows, test.maxBodies)
			}
			if len(result.Findings) != 2 {
				t.Fatalf("got %d findings, want 2", len(result.Findings))
			}
			bins := result.Findings[1].Histogram
			if last := bins[len(bins)-1]; last.Label != "missing" || max(last.Current-0.3, 0.3-last.Current) > test.tolerance {
				t.Errorf("the last bin is %+v, want about 30 %% missing", last)
			}
		})
	}
}

func TestDetectorDoesNotDependOnFiles(t *testing.T) {
	today, yesterday := dayOfTraffic(0, 400, 100, lateFault), dayOfTraffic(1, 100, 10, calmRow)
	whole, _ := newDetector(slices.Concat(yesterday, today))
	divided, _ := newDetector(today[250:], yesterday, today[:250])
	if a, b := compareOnlyService(t, whole, nil), compareOnlyService(t, divided, nil); !reflect.DeepEqual(a, b) {
		t.Errorf("the results differ:\n%+v\n%+v", a, b)
	}
}

func TestDetectorFindsFaultAndItsExchanges(t *testing.T) {
	today := dayOfTraffic(0, 100, 10, lateFault)
	for i, x := range today {
		// The history has no names.
		x.Metadata = map[string]string{table.FeatureNamesAttribute: "age,income"}
		x.Failed = new(i%25 == 0)
	}
	sets := []rowset.Rows{today}
	for daysAgo := 1; daysAgo <= drift.HistoryDays+1; daysAgo++ {
		sets = append(sets, dayOfTraffic(daysAgo, 20, 10, calmRow))
	}
	detector, _ := newDetector(sets...)

	result := compareOnlyService(t, detector, nil)
	drifted := result.Drifted()
	if len(result.Findings) != 3 || len(drifted) != 1 || drifted[0].Name != "income" {
		t.Fatalf("got the findings %+v, want drift in income alone", result.Findings)
	}
	if result.ReferencePeriods != drift.HistoryDays || result.Problems[rows.ProblemFailed] != 4 {
		t.Errorf("got %d days and the problems %v, want 28 and 4 failures", result.ReferencePeriods, result.Problems)
	}

	matches, err := detector.Matches(t.Context(), drift.MatchQuery{
		Service: result.Service, Period: testPeriod, Column: drifted[0].Column, Condition: *drifted[0].Condition, Limit: 2,
	})
	if err != nil || matches.Total != 30 || len(matches.Matches) != 2 {
		t.Fatalf("Matches() = %+v, %v, want 2 of 30", matches, err)
	}
	if newest := matches.Matches[0]; newest.Exchange.CorrelationID != "99" || newest.MatchingRows != 10 {
		t.Errorf("the first match is %+v, want all rows of the last exchange", newest)
	}
}

func TestDetectorSamplesSortedReference(t *testing.T) {
	const rowCount = 33_000
	reference := &drift.Dataset{
		Names: []string{"label", "feature_1"},
		Rows:  rowCount,
		Cells: func(context.Context, int) iter.Seq2[rows.Cell, error] {
			return func(yield func(rows.Cell, error) bool) {
				for i := 0; i < rowCount && yield(rows.Cell{Kind: rows.CellNumber, Number: float64(11 * i / rowCount)}, nil); {
					i++
				}
			}
		},
	}
	detector, _ := newDetector(dayOfTraffic(0, 200, 10, calmRow))
	result := compareOnlyService(t, detector, reference)
	got := fmt.Sprint(result.Verdict, " ", result.ReferenceRows, result.UnmatchedColumns, result.UnmatchedFeatures)
	if want := "partial 10000 [label] [feature_0]"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestServicesReadsNoBodiesOfChats(t *testing.T) {
	for _, path := range []string{"/v1/chat/completions", "/ask", ""} {
		for predictions := range 2 {
			chats := dayOfTraffic(0, 5, 1, calmRow)
			for _, x := range chats {
				x.Service, x.Path, x.Model, x.FinishReason = "chat", path, "llama", "stop"
				x.Request, x.Response = `{"messages":[{"role":"user","content":"Hi"}]}`, ""
			}
			chats[0].Failed, chats[0].FinishReason = new(true), ""
			failing := dayOfTraffic(1, predictions, 1, calmRow)
			for _, x := range failing {
				x.Path, x.Failed = "", new(true)
			}

			detector, counter := newDetector(slices.Concat(chats, failing))
			list, err := detector.Services(t.Context(), table.Filter{})
			if err != nil || len(list.Services) != predictions || counter.bodies != predictions {
				t.Errorf("path %q: got %+v, %v from %d bodies, want %d of each", path, list, err, counter.bodies, predictions)
			}
		}
	}
}

func TestServices(t *testing.T) {
	var rows rowset.Rows
	for _, change := range []func(*table.Exchange){
		func(*table.Exchange) {},
		func(x *table.Exchange) { x.Namespace = "shop" },
		func(x *table.Exchange) { x.Metadata = map[string]string{"team": "risk"} },
		func(x *table.Exchange) { x.Component = "transformer" },
		func(x *table.Exchange) { x.Model = "v2" },
		func(x *table.Exchange) { x.Model, x.Status = "misspelled", 404 },
		func(x *table.Exchange) { x.Service, x.Path = "chat", "/v1/chat/completions" },
	} {
		for _, x := range dayOfTraffic(0, 2, 1, calmRow) {
			change(x)
			rows = append(rows, x)
		}
	}
	detector, counter := newDetector(rows)
	detector.TeamBy = "team"
	list, err := detector.Services(t.Context(), table.Filter{})
	if err != nil {
		t.Fatal(err)
	}
	if counter.bodies != 5 {
		t.Errorf("read %d bodies, want one of each predictive service", counter.bodies)
	}

	var got []string
	for _, service := range list.Services {
		result, err := detector.Compare(t.Context(), drift.Query{Service: service, Current: testPeriod})
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, fmt.Sprint(service, ": ", result.Rows))
	}
	want := []string{"churn: 2", "churn (model v2): 2", "churn (transformer): 2", "churn (team risk): 2", "shop/churn: 2"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestHistory(t *testing.T) {
	for name, test := range map[string]struct{ length, want time.Duration }{
		"the same hours":     {9 * time.Hour, 9 * time.Hour},
		"days before a week": {7 * 24 * time.Hour, 24 * time.Hour},
	} {
		days := drift.Period{Since: testDay, Until: testDay.Add(test.length)}.History()
		yesterday := testDay.AddDate(0, 0, -1)
		want := drift.Period{Since: yesterday, Until: yesterday.Add(test.want)}
		if len(days) != drift.HistoryDays || days[len(days)-1] != want {
			t.Errorf("%s: got %v, want 28 days that end with %v", name, days, want)
		}
	}
}

func TestServicesOfOneTenantLeaveRoomForOthers(t *testing.T) {
	rows := dayOfTraffic(0, drift.MaxServices+11, 1, calmRow)
	for i, x := range rows {
		x.Namespace, x.Model = "busy", fmt.Sprint(i)
	}
	rows[0].Namespace = "quiet"
	detector, _ := newDetector(rows)
	list, err := detector.Services(t.Context(), table.Filter{})
	if err != nil {
		t.Fatal(err)
	}
	hasQuiet := slices.ContainsFunc(list.Services, func(s drift.Service) bool { return s.Namespace == "quiet" })
	if !hasQuiet || !list.IsTruncated || len(list.Services) > drift.MaxServices {
		t.Errorf("got %d services, truncated: %t, with the quiet one: %t", len(list.Services), list.IsTruncated, hasQuiet)
	}
}

// heapMeter records the live heap after each query, when the sample is still held.
type heapMeter struct {
	table.Querier
	peak uint64
}

func (m *heapMeter) Select(ctx context.Context, q table.Query) iter.Seq2[*table.Exchange, error] {
	return func(yield func(*table.Exchange, error) bool) {
		m.Querier.Select(ctx, q)(yield)
		m.peak = max(m.peak, liveHeap())
	}
}

func liveHeap() uint64 {
	var stats runtime.MemStats
	// Two collections empty a sync.Pool, which an earlier test may have filled.
	runtime.GC()
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return stats.HeapAlloc
}

func TestDetectorBoundsInventedNames(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for the race detector")
	}
	rows := dayOfTraffic(0, 400, 1, calmRow)
	for i, x := range rows {
		x.Request = fmt.Sprintf(`{"inputs":{"%0250d":[[0%s]]}}`, i, strings.Repeat(",0", drift.MaxColumns-1))
	}
	meter := &heapMeter{Querier: query.NewExecutor(querytest.RowsSource(rows))}
	before := liveHeap()
	result := compareOnlyService(t, &drift.Detector{Querier: meter}, nil)
	if result.Rows != len(rows) || !result.IsPartial {
		t.Errorf("got %d rows and the notes %q, want all rows and omitted columns", result.Rows, result.Notes)
	}
	if meter.peak > before+20<<20 {
		t.Errorf("the sample takes %d MiB, want at most 20", (meter.peak-before)>>20)
	}
}

// describe returns the verdict, and the sentences of what has drifted.
func describe(result *drift.Result) string {
	text := string(result.Verdict)
	for _, finding := range result.Drifted() {
		text += "; " + finding.Name + " " + finding.Sentence
	}
	return text
}

func TestDetectorNeverVouchesForBrokenModel(t *testing.T) {
	const gone = "drifted; label missing in 100 % of rows, usually 0 %; score missing in 100 % of rows, usually 0 %"
	type change = func(*table.Exchange)
	healthy := func(*table.Exchange) {}
	respond := func(body string) change { return func(x *table.Exchange) { x.Response = body } }
	request := func(body string) change { return func(x *table.Exchange) { x.Request = body } }
	fail := func(status int64) change {
		return func(x *table.Exchange) { x.Failed, x.Status, x.Response = new(true), status, `{"error":"no"}` }
	}
	inTenth := func(broken change) change {
		return func(x *table.Exchange) {
			if strings.HasSuffix(x.CorrelationID, "0") {
				broken(x)
			}
		}
	}
	unanswered := func(x *table.Exchange) { x.Failed, x.Response = nil, "" }
	omitted := func(x *table.Exchange) { x.Response, x.ResponseOmitted = "", "size" }
	rejected := func(x *table.Exchange) { x.Request, x.Failed = "{", new(true) }
	nulls := respond(`{"predictions":[{"label":null,"score":null}]}`)
	withList := request(`{"instances":[{"age":1,"tags":[[1],[2,3]]}]}`)
	for name, test := range map[string]struct {
		yesterday, today change
		want             string
	}{
		"healthy":          {healthy, healthy, "usual"},
		"null predictions": {healthy, respond(`{"message":"out of memory","predictions":null}`), gone},
		"null values":      {healthy, nulls, gone},
		"empty body":       {healthy, respond(""), gone},
		"unreadable body":  {healthy, respond(`{"predictions":[`), gone},
		"all fail":         {healthy, fail(500), gone},
		"unloaded":         {healthy, fail(404), gone},
		"one output gone": {healthy, respond(`{"predictions":[{"label":1}]}`),
			"drifted; score missing in 100 % of rows, usually 0 %"},
		"always null":        {nulls, nulls, "partial"},
		"always failing":     {fail(500), fail(500), "partial"},
		"some always fail":   {inTenth(fail(500)), inTenth(fail(500)), "usual"},
		"no more responses":  {healthy, unanswered, "partial"},
		"first responses":    {unanswered, healthy, "partial"},
		"only requests":      {unanswered, unanswered, "usual"},
		"omitted responses":  {healthy, inTenth(omitted), "partial"},
		"unreadable request": {healthy, inTenth(request(`{"instances":[`)), "partial"},
		"rejected request":   {healthy, inTenth(rejected), "partial"},
		"odd column":         {withList, withList, "partial"},
	} {
		day := func(daysAgo int, apply change) rowset.Rows {
			exchanges := dayOfTraffic(daysAgo, 400, 1, calmRow)
			for n, x := range exchanges {
				x.Model, x.Response = "churn", fmt.Sprintf(`{"predictions":[{"label":1,"score":0.%d}]}`, n%3)
				apply(x)
			}
			return exchanges
		}
		detector, _ := newDetector(day(0, test.today), day(1, test.yesterday))
		result := compareOnlyService(t, detector, nil)
		if got := describe(result); got != test.want {
			t.Errorf("%s: got %q with the notes %q, want %q", name, got, result.Notes, test.want)
		}
		if name == "odd column" && !strings.Contains(fmt.Sprint(result.Notes), "tags") {
			t.Errorf("got the notes %q, want the name of the omitted column", result.Notes)
		}
		for _, finding := range result.Drifted() {
			matches, err := detector.Matches(t.Context(), drift.MatchQuery{
				Service: result.Service, Period: testPeriod,
				Column: finding.Column, Condition: *finding.Condition, Limit: 1,
			})
			if err != nil || matches.Total != 400 {
				t.Errorf("%s: Matches() = %+v, %v, want all exchanges", name, matches, err)
			}
		}
	}
}

func TestReferenceDoesNotHideWhatVanished(t *testing.T) {
	reference := &drift.Dataset{
		Names: []string{"label", "age", "income"},
		Rows:  400,
		Cells: func(context.Context, int) iter.Seq2[rows.Cell, error] {
			return func(yield func(rows.Cell, error) bool) {
				for i := 0; i < 400 && yield(rows.Cell{Kind: rows.CellNumber, Number: 1}, nil); {
					i++
				}
			}
		},
	}
	const whole = `{"age":1,"income":1}`
	for _, test := range []struct{ row, response, want string }{
		{whole, `{"predictions":[1]}`, "usual"},
		{whole, `{"predictions":[null]}`, "partial"},
		{`{"age":1}`, `{"predictions":[1]}`, "drifted; income missing in 100 % of rows, usually 0 %"},
	} {
		today := dayOfTraffic(0, 400, 1, func(float64, int) string { return test.row })
		for _, x := range today {
			x.Response = test.response
		}
		detector, _ := newDetector(today, dayOfTraffic(3, 5, 1, func(float64, int) string { return whole }))
		if got := describe(compareOnlyService(t, detector, reference)); got != test.want {
			t.Errorf("got %q, want %+v", got, test)
		}
	}
}

func TestRepeatedIDsAreNoNewCategories(t *testing.T) {
	for _, days := range []int{1, 2, 7} {
		var sets []rowset.Rows
		for daysAgo := range days + 1 {
			// A session lasts for ten requests.
			sets = append(sets, dayOfTraffic(daysAgo, 600, 1, func(_ float64, n int) string {
				return fmt.Sprintf(`["id-%d-%d","session-%d-%d"]`, daysAgo, n, daysAgo, (n+5)/10)
			}))
		}
		detector, _ := newDetector(sets...)
		if got := describe(compareOnlyService(t, detector, nil)); got != "usual" {
			t.Errorf("%d days: got %q", days, got)
		}
	}
}

// KServe's logger names the model only in a response that has not failed. By default, it sends no other.
func TestUnnamedFailuresBelongToOnlyModel(t *testing.T) {
	for models, want := range map[int]string{1: "churn (model m0)", 2: "churn"} {
		today, yesterday := dayOfTraffic(0, 400, 1, calmRow), dayOfTraffic(1, 400, 1, calmRow)
		for i := range today {
			today[i].Failed, yesterday[i].Model = new(true), fmt.Sprint("m", i%models)
		}
		detector, _ := newDetector(today, yesterday)
		result := compareOnlyService(t, detector, nil)
		got := result.Service.String()
		if got != want || (result.Verdict == drift.Drifted) != (models == 1) {
			t.Errorf("%d models: got %s and %s, want %s", models, got, result.Verdict, want)
		}
	}

	today, yesterday := dayOfTraffic(0, 400, 1, lateFault), dayOfTraffic(1, 400, 1, calmRow)
	for _, x := range slices.Concat(today, yesterday) {
		if strings.Contains(x.Request, "null") {
			x.Failed, x.Response = nil, ""
		} else {
			x.Model = "churn_1"
		}
	}
	detector, _ := newDetector(today, yesterday)
	const want = "drifted; feature_1 missing in 30 % of rows, usually 0 %"
	if got := describe(compareOnlyService(t, detector, nil)); got != want {
		t.Errorf("without the responses of failures: got %q, want %q", got, want)
	}
}

func TestDetectorChecksOmittedColumns(t *testing.T) {
	const plain, odd = `{"instances":[{"age":41,"tags":"a"}]}`, `{"instances":[{"age":41,"tags":[{}]}]}`
	for before, want := range map[string]drift.Status{plain: drift.Drifted, odd: drift.Partial} {
		today, yesterday := dayOfTraffic(0, 200, 1, calmRow), dayOfTraffic(1, 200, 1, calmRow)
		for i := range today {
			today[i].Request, yesterday[i].Request = odd, before
		}
		detector, _ := newDetector(today, yesterday)
		result := compareOnlyService(t, detector, nil)
		if notes := strings.Join(result.Notes, "\n"); result.Verdict != want || !strings.Contains(notes, "tags (nested") {
			t.Errorf("after %s: got %s, want %s and a note about tags:\n%s", before, result.Verdict, want, notes)
		}
	}
}

func TestVerdictSaysWhatWasNotCompared(t *testing.T) {
	type part func(daysAgo, n int) string
	image := func(int, int) string { return `{"b64":"AAAA"}` }
	numbers := func(_, n int) string { return calmRow(0, n) }
	label := func(_, n int) string { return fmt.Sprintf(`"class %d"`, n%3) }
	stuck := func(int, int) string { return `"class 0"` }
	text := func(daysAgo, n int) string { return fmt.Sprintf(`"text %d of day %d"`, n, daysAgo) }
	zero := func(int, int) string { return "0" }
	pair := func(a, b part) part {
		return func(daysAgo, n int) string { return "[" + a(daysAgo, n) + "," + b(daysAgo, n) + "]" }
	}
	since := func(first int, usual, then part) part {
		return func(daysAgo, n int) string {
			if daysAgo == 0 && n >= first {
				return then(daysAgo, n)
			}
			return usual(daysAgo, n)
		}
	}
	for name, test := range map[string]struct {
		instance, prediction part
		want                 drift.Status
		wantNote             string
	}{
		"images":             {image, label, drift.Usual, "Only outputs were compared"},
		"images, one label":  {image, since(0, label, stuck), drift.Drifted, "Only outputs were compared"},
		"images since today": {since(0, numbers, image), label, drift.Partial, "one side has none"},
		"images until today": {since(0, image, numbers), label, drift.Partial, "one side has none"},
		"images since noon":  {since(250, numbers, image), label, drift.Partial, "for 250 of 500 rows"},
		"text in":            {text, label, drift.Usual, "IDs or counters: feature_0."},
		"text out":           {numbers, text, drift.Partial, "prediction. That leaves no output."},
		"one label":          {numbers, stuck, drift.Partial, "throughout: prediction. That leaves no output."},
		"one number":         {numbers, zero, drift.Partial, "throughout: prediction. That leaves no output."},
		"job status":         {numbers, pair(stuck, text), drift.Partial, "throughout: prediction_0. That leaves no output."},
		"constant and label": {numbers, pair(stuck, label), drift.Usual, "throughout: prediction_0."},
		"no longer constant": {numbers, since(0, stuck, label), drift.Drifted, ""},
		"one exception":      {numbers, since(499, stuck, label), drift.Usual, ""},
		"constant feature":   {zero, label, drift.Usual, ""},
		"text and label out": {numbers, pair(label, text), drift.Usual, "IDs or counters: prediction_1."},
	} {
		var days []rowset.Rows
		for daysAgo := range 3 {
			day := dayOfTraffic(daysAgo, 500, 1, func(_ float64, n int) string { return test.instance(daysAgo, n) })
			for n, x := range day {
				x.Response = `{"predictions":[` + test.prediction(daysAgo, n) + `]}`
			}
			days = append(days, day)
		}
		detector, _ := newDetector(days...)
		result := compareOnlyService(t, detector, nil)
		if notes := strings.Join(result.Notes, " "); result.Verdict != test.want || !strings.Contains(notes, test.wantNote) {
			t.Errorf("%s: got %s and %q, want %s and %q", name, result.Verdict, notes, test.want, test.wantNote)
		}
		for _, finding := range result.Findings {
			if finding.Output && finding.Verdict == drift.Usual && strings.Contains(test.wantNote, finding.Name+".") {
				t.Errorf("%s: %s was not compared, and is called usual", name, finding.Name)
			}
		}
	}
}

func TestAcknowledgementsAreNoOutputs(t *testing.T) {
	today, yesterday := dayOfTraffic(0, 500, 1, calmRow), dayOfTraffic(1, 500, 1, calmRow)
	for n, x := range slices.Concat(today, yesterday) {
		x.Status = 202
		x.Response = fmt.Sprintf(`{"queue_position":%d}`, n%5)
	}
	detector, _ := newDetector(today, yesterday)
	if result := compareOnlyService(t, detector, nil); result.Verdict != drift.Partial {
		t.Errorf("got %s and %q, want %s", result.Verdict, result.Notes, drift.Partial)
	}
}
