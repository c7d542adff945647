/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package compare

import (
	"cmp"
	"context"
	"iter"
	"math"
	"math/bits"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query/querytest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/groupby"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// latency draws a duration in milliseconds.
type latency func(*rand.Rand) float64

func logNormal(r *rand.Rand) float64   { return 400 * math.Exp(r.NormFloat64()) }
func narrow(r *rand.Rand) float64      { return 400 * math.Exp(r.NormFloat64()/4) }
func exponential(r *rand.Rand) float64 { return 400 * r.ExpFloat64() }
func pareto(r *rand.Rand) float64      { return 50 / (1 - r.Float64()) }
func twoPeaks(r *rand.Rand) float64    { return narrow(r) * []float64{1, 1, 20}[r.IntN(3)] }
func tied(r *rand.Rand) float64        { return float64(3 + r.IntN(2)) }

func (l latency) times(factor float64) latency {
	return func(r *rand.Rand) float64 { return factor * l(r) }
}

// traffic describes the requests of one Revision. As in the agent, sampling spares the failures.
type traffic struct {
	requests    int
	failureRate float64
	latency     latency
	sampledRate int
}

// simulate adds the traffic to the samples without a table, which would be too slow for thousands of comparisons.
func simulate(r *rand.Rand, periods ...traffic) *sample {
	s := &sample{}
	for _, t := range periods {
		failures := usage.Row{Values: []string{"", "true", ""}}
		successes := usage.Row{Values: []string{"", "false", ""}}
		weight := int64(max(t.sampledRate, 1))
		// The buckets of a histogram, in ascending order, up to 2^30 ms.
		var buckets [26 * 32]table.Bucket
		for range t.requests {
			if r.Float64() < t.failureRate {
				failures.Logged++
				failures.Requests++
			} else if r.IntN(max(t.sampledRate, 1)) == 0 {
				successes.Logged++
				successes.Requests += weight
				ms := int64(min(t.latency(r), 1e9))
				shift := max(bits.Len64(uint64(ms))-6, 0)
				bucket := &buckets[int64(32*shift)+ms>>shift]
				bucket.Min = ms >> shift << shift
				bucket.Count += weight
			}
		}
		isEmpty := func(bucket table.Bucket) bool { return bucket.Count == 0 }
		successes.Duration = slices.DeleteFunc(buckets[:], isEmpty)
		s.add(failures)
		s.add(successes)
	}
	return s
}

func judgeSamples(baseline, candidate *sample) Verdict {
	both := samples{baseline, candidate}
	verdict, _ := evaluate(both, both, both.rigor(1))
	return verdict
}

func TestSimulatedComparisons(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for the race detector")
	}
	type scenario struct {
		baseline, candidate []traffic
		verdict             Verdict
		// least and most bound how many of 1000 comparisons have the verdict.
		least, most int
	}
	falseAlarms := func(baseline traffic, candidate ...traffic) scenario {
		return scenario{[]traffic{baseline}, candidate, Worse, 0, 50}
	}
	found := func(baseline, candidate traffic) scenario {
		return scenario{[]traffic{baseline}, []traffic{candidate}, Worse, 950, 1000}
	}
	rarelyPasses := func(baseline, candidate traffic) scenario {
		return scenario{[]traffic{baseline}, []traffic{candidate}, NoDifference, 0, 50}
	}
	usual := traffic{500, 0.01, logNormal, 0}
	rarelySlow := func(r *rand.Rand) float64 { return narrow(r) * []float64{10, 1}[min(r.IntN(7), 1)] }
	tests := map[string]scenario{
		"equal 90/10":             falseAlarms(traffic{900, 0.01, logNormal, 0}, traffic{100, 0.01, logNormal, 0}),
		"equal 10/90":             falseAlarms(traffic{100, 0.03, logNormal, 0}, traffic{900, 0.03, logNormal, 0}),
		"equal, tiny canary":      falseAlarms(traffic{1000, 0.02, pareto, 0}, traffic{25, 0.02, pareto, 0}),
		"equal, failing often":    falseAlarms(traffic{500, 0.3, logNormal, 0}, traffic{500, 0.3, logNormal, 0}),
		"equal, sampled":          falseAlarms(traffic{5000, 0.05, logNormal, 50}, traffic{5000, 0.05, logNormal, 50}),
		"equal, canary sampled":   falseAlarms(usual, traffic{5000, 0.01, logNormal, 20}),
		"equal, baseline sampled": falseAlarms(traffic{5000, 0.01, logNormal, 20}, usual),
		"equal, sampling changed": falseAlarms(usual, usual, traffic{2000, 0.01, logNormal, 50}),
		"equal passes":            {[]traffic{usual}, []traffic{usual}, NoDifference, 850, 1000},
		"errors":                  found(usual, traffic{500, 0.05, logNormal, 0}),
		"errors, sampled":         found(traffic{2000, 0.01, narrow, 10}, traffic{2000, 0.05, narrow, 10}),
		"slow tail":               found(traffic{500, 0.01, narrow, 0}, traffic{500, 0.01, rarelySlow, 0}),
		"errors in a few":         rarelyPasses(usual, traffic{40, 0.05, logNormal, 0}),
		"slower in a few":         rarelyPasses(usual, traffic{100, 0.01, latency(logNormal).times(1.35), 0}),
	}
	shapes := map[string]latency{
		"log-normal": logNormal, "exponential": exponential, "heavy tail": pareto, "two peaks": twoPeaks, "tied": tied,
	}
	for name, shape := range shapes {
		tests["equal, "+name] = falseAlarms(traffic{500, 0.01, shape, 0}, traffic{500, 0.01, shape, 0})
		tests["slower, "+name] = found(traffic{500, 0.01, shape, 0}, traffic{500, 0.01, shape.times(1.35), 0})
	}

	for name, test := range tests {
		r := rand.New(rand.NewPCG(1, 2))
		verdicts := map[Verdict]int{}
		for range 1000 {
			verdicts[judgeSamples(simulate(r, test.baseline...), simulate(r, test.candidate...))]++
		}
		t.Logf("%s: %v", name, verdicts)
		if got := verdicts[test.verdict]; got < test.least || got > test.most {
			t.Errorf("%s: got %q %d times, want %d to %d", name, test.verdict, got, test.least, test.most)
		}
	}
}

func TestSmallDifferencesAreNoneInAMillionRequests(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for the race detector")
	}
	r := rand.New(rand.NewPCG(1, 2))
	baseline := simulate(r, traffic{1e6, 0.01, narrow, 0})
	for want, candidates := range map[Verdict][]traffic{
		NoDifference: {{1e6, 0.011, latency(narrow).times(1.04), 0}},
		Worse:        {{1e6, 0.015, narrow, 0}, {1e6, 0.01, latency(narrow).times(1.15), 0}},
	} {
		for i, candidate := range candidates {
			if got := judgeSamples(baseline, simulate(r, candidate)); got != want {
				t.Errorf("candidate %d: got %q, want %q", i, got, want)
			}
		}
	}
}

// rowQuerier aggregates rows in memory.
type rowQuerier struct {
	table.Querier
	rows       rowset.Rows
	unreadable []*table.UnreadableError
}

func (q rowQuerier) Aggregate(ctx context.Context, query table.AggregateQuery) (table.Aggregation, error) {
	aggregator, err := groupby.NewAggregator(query)
	if err != nil {
		return table.Aggregation{}, err
	}
	matcher, err := rowfilter.Compile(query.Filter)
	if err != nil {
		return table.Aggregation{}, err
	}
	matches, err := matcher.Select(ctx, q.rows, rowset.AllRows(q.rows))
	if err != nil {
		return table.Aggregation{}, err
	}
	partial, err := aggregator.Aggregate(ctx, q.rows, matches)
	if err != nil {
		return table.Aggregation{}, err
	}
	result := partial.Result()
	result.Unreadable = q.unreadable
	return result, nil
}

func (q rowQuerier) Select(ctx context.Context, selection table.Query) iter.Seq2[*table.Exchange, error] {
	return query.NewExecutor(querytest.RowsSource(q.rows)).Select(ctx, selection)
}

// revision returns the rows of a Revision such as shop-1: some that succeed, that fail, and that have no response. Each
// kind is spread evenly over the first 100 seconds.
func revision(name string, succeeded, failed, unanswered int, changes ...func(*table.Exchange)) rowset.Rows {
	base := table.Exchange{Namespace: "ns", Service: name[:strings.Index(name, "-")], Revision: name}
	success, failure := base, base
	success.Failed, success.DurationMS = new(false), new(int64(0))
	failure.Failed = new(true)
	for _, change := range changes {
		change(&success)
	}
	spread := func(x table.Exchange, count int) (rows rowset.Rows) {
		for i := range count {
			x.Time = table.NewTimestamp(start.Add(time.Duration(2*i+1) * 50 * time.Second / time.Duration(count)))
			rows = append(rows, new(x))
		}
		return rows
	}
	return slices.Concat(spread(success, succeeded), spread(failure, failed), spread(base, unanswered))
}

func TestGate(t *testing.T) {
	const pass, worse, unknown = "pass", "worse", "unknown"
	stable := revision("shop-1", 990, 10, 0)
	slow := func(x *table.Exchange) { x.DurationMS = new(int64(50)) }
	transformer := func(x *table.Exchange) { x.Component = "transformer" }
	sampled := func(x *table.Exchange) { x.SampledRate = new(int64(100)) }
	status := func(value string) func(*table.Exchange) { return func(x *table.Exchange) { x.InferenceStatus = value } }
	finished, auxiliary := status(table.InferenceFinished), status(table.InferenceAuxiliary)
	chats := func(change func(*table.Exchange)) rowset.Rows {
		streamed := func(x *table.Exchange) { x.FirstTokenMS = new(int64(100)) }
		return slices.Concat(revision("shop-1", 200, 0, 0, finished, streamed),
			revision("shop-2", 200, 0, 0, finished, streamed, change))
	}
	var others rowset.Rows
	for i := range 30 {
		name := "other" + strconv.Itoa(i)
		others = slices.Concat(others, revision(name+"-1", 200, 0, 0), revision(name+"-2", 200, 0, 0))
	}
	tests := map[string]struct {
		rows         rowset.Rows
		candidate    string
		isUnreadable bool
		want         string
	}{
		"equal":                               {rows: revision("shop-2", 198, 2, 0), want: pass},
		"better":                              {rows: revision("shop-2", 900, 0, 0), want: pass},
		"a few in flight":                     {rows: revision("shop-2", 495, 5, 2), want: pass},
		"slower":                              {rows: revision("shop-2", 200, 0, 0, slow), want: worse},
		"only fails":                          {rows: revision("shop-2", 0, 5, 0), want: worse},
		"only hangs":                          {rows: revision("shop-2", 0, 0, 200), want: unknown},
		"often hangs":                         {rows: revision("shop-2", 400, 4, 40), want: unknown},
		"may fail thrice as often":            {rows: revision("shop-2", 294, 6, 0), want: unknown},
		"suspicious, but early":               {rows: revision("shop-2", 484, 15, 0), want: unknown},
		"few requests":                        {rows: revision("shop-2", 30, 0, 0), want: unknown},
		"few logged requests":                 {rows: revision("shop-2", 5, 0, 0, sampled), want: unknown},
		"failures are not sampled":            {rows: revision("shop-2", 50, 50, 0, sampled), want: pass},
		"one Revision":                        {want: unknown},
		"another service":                     {rows: revision("cart-2", 200, 0, 0), want: unknown},
		"another component":                   {rows: revision("shop-2", 200, 0, 0, slow, transformer), want: unknown},
		"unreadable":                          {rows: revision("shop-2", 198, 2, 0), isUnreadable: true, want: unknown},
		"suspicious alone":                    {rows: revision("shop-2", 485, 15, 0), want: worse},
		"worse and busier":                    {rows: revision("shop-2", 1800, 200, 0), want: worse},
		"worse, with a name that sorts first": {rows: revision("shop--new", 1800, 200, 0), candidate: "shop--new", want: worse},
		"equal answers":                       {rows: chats(finished), want: pass},
		"cut-off answers":                     {rows: chats(status(table.InferenceCutOff)), want: worse},
		"empty answers":                       {rows: chats(status(table.InferenceEmpty)), want: worse},
		"later first token":                   {rows: chats(func(x *table.Exchange) { x.FirstTokenMS = new(int64(800)) }), want: worse},
		"slow auxiliary calls": {
			rows: slices.Concat(revision("shop-2", 198, 2, 0), revision("shop-2", 200, 0, 0, slow, auxiliary)), want: pass,
		},
		"named, but not logged": {
			rows: revision("shop-2", 198, 2, 0), candidate: "shop-3", want: unknown,
		},
		"named among many": {
			rows: slices.Concat(others, revision("shop-2", 198, 2, 0)), want: pass,
		},
	}
	for name, test := range tests {
		querier := rowQuerier{rows: slices.Concat(stable, test.rows)}
		if test.isUnreadable {
			querier.unreadable = []*table.UnreadableError{{}}
		}
		query := usage.Query{By: []string{"revision"}}
		c, err := New(t.Context(), querier, query, "shop-1", cmp.Or(test.candidate, "shop-2"), now)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		got := pass
		if isWorse, err := c.Gate(); err != nil {
			got = unknown
		} else if isWorse {
			got = worse
		}
		if got != test.want {
			t.Errorf("%s: got %s, want %s", name, got, test.want)
		}
	}
}

// start is the time at which the tests' rollouts begin.
var start = time.Date(2026, 11, 2, 12, 0, 0, 0, time.UTC)

// now is the time at which the gate runs.
var now = start.Add(15 * time.Minute)

// steady returns successful requests at equal intervals. The first is at the second from, and the last before the
// second until.
func steady(name string, requests, from, until int, changes ...func(*table.Exchange)) rowset.Rows {
	interval := time.Duration(until-from) * time.Second / time.Duration(requests)
	var rows rowset.Rows
	for i := range requests {
		row := revision(name, 1, 0, 0, changes...)[0]
		row.Time = table.NewTimestamp(start.Add(time.Duration(from)*time.Second + time.Duration(i)*interval))
		rows = append(rows, row)
	}
	return rows
}

func TestGateNeedsBothSides(t *testing.T) {
	const pass, worse = "pass", "worse"
	slow := func(x *table.Exchange) { x.DurationMS = new(int64(50)) }
	sampled := func(x *table.Exchange) { x.SampledRate = new(int64(100)) }
	staging := func(x *table.Exchange) { x.Namespace = "staging" }
	failed := func(x *table.Exchange) { x.Failed = new(true) }
	long := func(x *table.Exchange) { x.DurationMS = new(int64(20_000)) }
	open := func(x *table.Exchange) { x.Failed, x.DurationMS = nil, nil }
	replayed := func(x *table.Exchange) { x.DerivedFrom = "original" }
	longAnswers := slices.Concat(steady("shop-1", 880, 0, 880, long), steady("shop-1", 20, 880, 900, open))
	// The old Revision logs one request each second, for 15 minutes.
	old := steady("shop-1", 900, 0, 900)
	tests := map[string]struct {
		rows []rowset.Rows
		want string
	}{
		"both go on": {[]rowset.Rows{old, steady("shop-2", 900, 0, 900)}, pass},
		"the canary has died": {
			[]rowset.Rows{old, steady("shop-2", 300, 0, 300)},
			`"shop-2" has logged 0 of the service's latest 40 requests, and none since 2026-11-02 12:04:59 UTC`,
		},
		"the baseline has stopped": {[]rowset.Rows{steady("shop-1", 300, 0, 300), steady("shop-2", 900, 0, 900)}, pass},
		"the canary has died after the baseline": {
			[]rowset.Rows{steady("shop-1", 300, 0, 300), steady("shop-2", 840, 0, 840)}, "has stopped after its baseline",
		},
		"the promoted canary's events are late": {
			[]rowset.Rows{steady("shop-1", 300, 0, 300), steady("shop-2", 842, 0, 842)}, pass,
		},
		"a promoted canary with little traffic pauses": {
			[]rowset.Rows{steady("shop-1", 200, 0, 600), steady("shop-2", 200, 0, 600), steady("shop-2", 45, 600, 842)}, pass,
		},
		"the baseline has stopped too soon": {
			[]rowset.Rows{steady("shop-1", 30, 0, 30), steady("shop-2", 900, 0, 900)}, "split the traffic",
		},
		"the baseline has stopped before the period": {
			[]rowset.Rows{steady("shop-1", 30, -60, -30), steady("shop-2", 900, 0, 900)}, `"shop-1" has logged no request since`,
		},
		"a third Revision has replaced both": {
			[]rowset.Rows{steady("shop-1", 300, 0, 300), steady("shop-2", 500, 0, 500), steady("shop-3", 400, 500, 900)},
			`"shop-2" has logged 0 of`,
		},
		"a third Revision serves too": {[]rowset.Rows{old, steady("shop-2", 899, 0, 899), steady("shop-3", 400, 500, 900)}, pass},
		"the canary has died before the period": {
			[]rowset.Rows{old, steady("shop-2", 60, -120, -60)}, `"shop-2" has logged no request since 2026-11-02 11:58:59 UTC`,
		},
		"the canary has died a day before": {[]rowset.Rows{old, steady("shop-2", 1, -86400, -86399)}, "no request since"},
		"the canary has died even earlier": {[]rowset.Rows{old, steady("shop-2", 1, -86401, -86400)}, "no request yet"},
		"3 of 20 expected requests":        {[]rowset.Rows{old, steady("shop-2", 865, 0, 865)}, pass},
		"2 of 20 expected requests":        {[]rowset.Rows{old, steady("shop-2", 864, 0, 864)}, "has logged 2 of"},
		"a small canary pauses":            {[]rowset.Rows{old, steady("shop-2", 200, 0, 820)}, pass},
		"a late canary has died":           {[]rowset.Rows{old, steady("shop-2", 200, 750, 850)}, "has logged 0 of"},
		"a sampled canary pauses":          {[]rowset.Rows{old, steady("shop-2", 200, 0, 820, sampled)}, pass},
		"the canary's events are late": {
			[]rowset.Rows{steady("shop-1", 2000, 0, 20), steady("shop-2", 1700, 0, 17)}, pass,
		},
		"worse, and then silent":      {[]rowset.Rows{old, steady("shop-2", 300, 0, 300, slow)}, worse},
		"one request":                 {[]rowset.Rows{old, steady("shop-2", 1, 0, 1)}, "wait for about 500 more"},
		"the canary has never logged": {[]rowset.Rows{old}, "no request yet"},
		"the baseline has no sidecar": {[]rowset.Rows{steady("shop-2", 900, 0, 900)}, "skip the canary analysis"},
		"an earlier outage excuses nothing": {
			[]rowset.Rows{
				old, steady("shop-1", 90, 0, 30, failed), steady("shop-2", 300, 600, 900), steady("shop-2", 20, 600, 900, failed),
			},
			worse,
		},
		"both are slower than before": {
			[]rowset.Rows{
				steady("shop-1", 600, 0, 600), steady("shop-1", 300, 600, 900, slow), steady("shop-2", 300, 600, 900, slow),
			},
			pass,
		},
		"a grown share is in flight": {
			[]rowset.Rows{longAnswers, steady("shop-2", 280, 600, 880, long), steady("shop-2", 190, 881, 900, open)}, pass,
		},
		"overdue requests": {
			[]rowset.Rows{longAnswers, steady("shop-2", 280, 600, 880, long), steady("shop-2", 20, 600, 870, open)},
			"check why responses or durations are missing",
		},
		"younger than an answer": {
			[]rowset.Rows{longAnswers, steady("shop-2", 50, 890, 900, open)}, "wait until the requests have had time",
		},
		"only replayed requests": {
			[]rowset.Rows{old, steady("shop-2", 900, 0, 900, replayed)}, "no request yet",
		},
		"a slower successor": {
			[]rowset.Rows{steady("shop-1", 600, 0, 600), steady("shop-2", 300, 600, 900, slow)}, worse,
		},
		"an equal successor, before any silence": {
			[]rowset.Rows{steady("shop-1", 895, 0, 895), steady("shop-2", 500, 895, 900)}, "split the traffic",
		},
		"another namespace is worse": {
			[]rowset.Rows{
				old, steady("shop-2", 900, 0, 900),
				steady("shop-1", 900, 0, 900, staging), steady("shop-2", 900, 0, 900, staging, slow),
			},
			"filters: namespace=ns service=shop, namespace=staging service=shop",
		},
	}
	for name, test := range tests {
		period := usage.Query{By: []string{"revision"}, Filter: table.Filter{Since: start}}
		c, err := New(t.Context(), rowQuerier{rows: slices.Concat(test.rows...)}, period, "shop-1", "shop-2", now)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		got := pass
		if isWorse, err := c.Gate(); err != nil {
			got = err.Error()
		} else if isWorse {
			got = worse
		}
		if !strings.Contains(got, test.want) {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestSummaryOfAStoppedCanaryBeginsWithTheStop(t *testing.T) {
	rows := slices.Concat(steady("shop-1", 300, 0, 300), steady("shop-2", 840, 0, 840))
	period := usage.Query{By: []string{"revision"}, Filter: table.Filter{Since: start}}
	c, err := New(t.Context(), rowQuerier{rows: rows}, period, "shop-1", "shop-2", now)
	if err != nil {
		t.Fatal(err)
	}
	got := c.Pairs[0].Summary
	if !strings.HasPrefix(got, `"shop-2" has stopped after its baseline`) || !strings.Contains(got, "no difference") {
		t.Errorf("got %q, want the stop and then the verdict", got)
	}
}

// countingQuerier counts the passes over a table, each of which can read a distant bucket.
type countingQuerier struct {
	rowQuerier
	passes int
}

func (q *countingQuerier) Aggregate(ctx context.Context, query table.AggregateQuery) (table.Aggregation, error) {
	q.passes++
	return q.rowQuerier.Aggregate(ctx, query)
}

func TestPairDescribesItsPeriod(t *testing.T) {
	slow := func(x *table.Exchange) { x.DurationMS = new(int64(50)) }
	rows := slices.Concat(steady("shop-1", 900, 0, 900, slow), steady("shop-2", 300, 600, 900))
	for _, test := range []struct {
		until, wantUntil time.Time
		wantRequests     int
	}{
		{time.Time{}, now.Add(-time.Second + time.Microsecond), 299},
		{now.Add(-time.Minute), now.Add(-61*time.Second + time.Microsecond), 239},
	} {
		querier := &countingQuerier{rowQuerier: rowQuerier{rows: rows}}
		period := usage.Query{By: []string{"revision"}, Filter: table.Filter{Until: test.until}}
		c, err := New(t.Context(), querier, period, "shop-1", "shop-2", now)
		if err != nil {
			t.Fatal(err)
		}
		// One each is for the names of scores, the report, the sessions and the paths. The others cover the period once.
		if querier.passes > 8 {
			t.Errorf("got %d passes, want at most 8", querier.passes)
		}
		pair := c.Pairs[0]
		if want := (Period{Since: start.Add(601 * time.Second), Until: test.wantUntil}); pair.Period != want {
			t.Errorf("got %#v, want %#v", pair.Period, want)
		}
		linked, err := table.Count(t.Context(), querier, pair.Baseline.Filter)
		shown := int(*pair.Measures[0].Baseline)
		if err != nil || shown != test.wantRequests || linked.Exchanges != shown {
			t.Errorf("got %d requests, a filter for %d and %v, want %d", shown, linked.Exchanges, err, test.wantRequests)
		}
	}
}

func TestGateSaysWhatItCannotSee(t *testing.T) {
	const v1 = "/v1/models/m:predict"
	var all table.Filter
	empty := new(int64(0))
	for name, test := range map[string]struct {
		path, response         string
		size                   *int64
		filter                 table.Filter
		wantRemedy, wantCaveat bool
	}{
		"health checks":  {path: "/status", size: empty, wantRemedy: true},
		"excluded path":  {path: "/status", size: empty, filter: all.Without("path", "/a"), wantRemedy: true},
		"named path":     {path: "/own", size: empty, filter: all.With("path", "/own"), wantCaveat: true},
		"named method":   {path: v1, size: empty, filter: all.With("method", "GET")},
		"expired body":   {path: v1, size: new(int64(9))},
		"unlogged body":  {path: v1},
		"known by shape": {path: "/own", response: `{"choices":[{"message":{}}]}`},
	} {
		change := func(x *table.Exchange) {
			x.Path, x.RequestBytes, x.Response = test.path, test.size, test.response
			if test.size == empty {
				x.Method = "GET"
			}
		}
		querier := rowQuerier{rows: slices.Concat(steady("s-1", 600, 0, 900, change), steady("s-2", 600, 0, 900, change))}
		c, err := New(t.Context(), querier, usage.Query{By: []string{"revision"}, Filter: test.filter}, "s-1", "s-2", now)
		if err != nil {
			t.Fatal(err)
		}
		_, err = c.Gate()
		if (err != nil) != test.wantRemedy || (err != nil && !strings.Contains(err.Error(), "method=GET")) {
			t.Errorf("%s: got the error %v, want the remedy = %t", name, err, test.wantRemedy)
		}
		if notes := strings.Join(c.Notes(), " "); strings.Contains(notes, "inside a 200") != test.wantCaveat {
			t.Errorf("%s: got the notes %q, want the caveat = %t", name, notes, test.wantCaveat)
		}
	}
}

func TestGateDoesNotPassOverSessions(t *testing.T) {
	const pass, worse, remedy = "pass", "worse", "filter unsplit!=(any), with quotes in a shell"
	var all table.Filter
	upload := func(x *table.Exchange) { x.Method = "POST" }
	session := func(x *table.Exchange) {
		x.Method, x.Status, x.Unsplit, x.RequestBytes, x.DurationMS = "GET", 101, "protocol", new(int64(0)), nil
	}
	wholeCall := func(x *table.Exchange) { x.Unsplit, x.GRPCStatus = "protocol", new(int64(0)) }
	pendingCall := func(x *table.Exchange) { x.Unsplit, x.Status, x.Failed, x.DurationMS = "protocol", 0, nil, nil }
	slow := func(x *table.Exchange) { x.DurationMS = new(int64(50)) }
	bothMethods := table.Filter{Where: map[string][]string{"method": {"GET", "POST"}}}
	lastHalfHour := table.Filter{Since: now.Add(-30 * time.Minute)}
	one := steady("s-2", 1, 400, 900, session)
	for name, test := range map[string]struct {
		rows      rowset.Rows
		filter    table.Filter
		isUnnamed bool
		want      string
	}{
		"one session":        {rows: one, want: remedy},
		"of the baseline":    {rows: steady("s-1", 1, 400, 900, session), want: remedy},
		"selected":           {rows: one, filter: bothMethods, want: remedy},
		"only sessions":      {rows: steady("s-3", 9, 0, 900, session), isUnnamed: true, want: remedy},
		"before the period":  {rows: steady("s-2", 1, -4000, -3000, session), filter: lastHalfHour, want: remedy},
		"over a day before":  {rows: steady("s-2", 1, -99000, -98000, session), filter: lastHalfHour, want: pass},
		"of a third":         {rows: steady("s-3", 9, 0, 900, session), want: pass},
		"with the remedy":    {rows: one, filter: all.Without("unsplit", table.AnyValue), want: pass},
		"only uploads":       {rows: one, filter: all.With("method", "POST"), want: pass},
		"whole gRPC call":    {rows: steady("s-2", 9, 0, 900, wholeCall), want: pass},
		"pending gRPC call":  {rows: steady("s-2", 1, 899, 900, pendingCall), want: pass},
		"beside a slow side": {rows: slices.Concat(one, steady("s-2", 900, 0, 900, slow)), want: worse},
	} {
		querier := rowQuerier{
			rows: slices.Concat(steady("s-1", 600, 0, 900, upload), steady("s-2", 600, 0, 900, upload), test.rows),
		}
		baseline, candidate := "s-1", "s-2"
		if test.isUnnamed {
			baseline, candidate = "", ""
		}
		query := usage.Query{By: []string{"revision"}, Filter: test.filter}
		c, err := New(t.Context(), querier, query, baseline, candidate, now)
		if err != nil {
			t.Fatal(err)
		}
		got := pass
		if isWorse, err := c.Gate(); err != nil {
			got = err.Error()
		} else if isWorse {
			got = worse
		}
		if !strings.HasSuffix(got, test.want) || (c.Pairs[0].RuledOut != "") != (test.want == pass) {
			t.Errorf("%s: got %q and %q, want %q", name, got, c.Pairs[0].RuledOut, test.want)
		}
	}
}
