/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package compare

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// The promise: what one Revision meets while it serves alone changes no verdict, and a canary that has stopped never
// passes. A few requests to the other Revision, as through its tag, change neither.
func TestOnlyTheCommonTimeDecides(t *testing.T) {
	takes := func(ms int64) func(*table.Exchange) { return func(x *table.Exchange) { x.DurationMS = &ms } }
	random := rand.New(rand.NewPCG(1, 2))
	for range 16 {
		isSlower, isPromoted := random.IntN(2) == 0, random.IntN(2) == 0
		canaryMS, survivor, stopped := int64(50), "a-1", "a-2"
		if isSlower {
			canaryMS = 100
		}
		if isPromoted {
			survivor, stopped = stopped, survivor
		}
		earlierMS, laterMS := []int64{10, 50, 900}[random.IntN(3)], []int64{10, 50, 900}[random.IntN(3)]
		rows := slices.Concat(
			steady("a-1", 900, 0, 400, takes(earlierMS)),
			steady("a-1", 250, 400, 450, takes(50)), steady("a-2", 250, 400, 450, takes(canaryMS)),
			steady(survivor, 900, 450, 900, takes(laterMS)),
		)
		earlyTags, lateTags := random.IntN(3), random.IntN(3)
		for i := range earlyTags {
			rows = append(rows, steady("a-2", 1, 150*i, 150*i+1)...)
		}
		for i := range lateTags {
			rows = append(rows, steady(stopped, 1, 899-150*i, 900)...)
		}

		want := map[[2]bool]Verdict{{false, false}: Silent, {false, true}: NoDifference}[[2]bool{isSlower, isPromoted}]
		if isSlower {
			want = Worse
		}
		c := compareRevisions(t, rows, "a-1", "a-2")
		isWorse, err := c.Gate()
		if got := c.Pairs[0]; got.Verdict != want || isWorse != isSlower || (err != nil) != (want == Silent) {
			t.Errorf("%d ms before, %d ms after, %d and %d by tag: got %q, %s and %v, want %q",
				earlierMS, laterMS, earlyTags, lateTags, got.Summary, got.Period, err, want)
		}
	}
}

func TestCanaryThatFailsAfterItsPromotionDoesNotPass(t *testing.T) {
	failed := func(x *table.Exchange) { x.Failed = new(true) }
	cancelled := func(x *table.Exchange) { x.Failed, x.Cancelled = new(true), "before_output" }
	open := func(x *table.Exchange) { x.Failed, x.DurationMS = nil, nil }
	finished := func(x *table.Exchange) { x.InferenceStatus = table.InferenceFinished }
	cutOff := func(x *table.Exchange) { x.InferenceStatus = table.InferenceCutOff }
	for _, later := range []struct {
		requests, failures int
		fail               func(*table.Exchange)
		passes             bool
	}{
		{10, 10, failed, false}, {400, 160, failed, false}, {400, 1, failed, true},
		{9, 9, failed, false}, {1, 1, open, true}, {400, 160, cancelled, false}, {400, 1, cancelled, true},
		{400, 400, open, false}, {400, 399, open, false}, {400, 2, open, true},
		{400, 160, cutOff, false}, {400, 1, cutOff, true},
	} {
		rows := slices.Concat(steady("a-1", 600, 0, 890, finished), steady("a-2", 600, 0, 890, finished),
			steady("a-2", later.requests, 891, 900, finished))
		for _, x := range rows[len(rows)-later.failures:] {
			later.fail(x)
		}
		c := compareRevisions(t, rows, "a-1", "a-2")
		isWorse, err := c.Gate()
		if isWorse || (err == nil) != later.passes || (c.Pairs[0].RuledOut != "") != later.passes {
			t.Errorf("%+v: got %q, %t and %v", later, c.Pairs[0].Summary, isWorse, err)
		}
	}
}

// behavior is how a Revision answers. The zero value never fails, and takes about 90 ms.
type behavior struct {
	failureRate, ms float64
}

// stage is a time in which the Revision a-2 gets a share of the requests, and a-1 the others.
type stage struct {
	requests            int
	share               float64
	baseline, candidate behavior
}

// play returns the requests of some stages at equal intervals. The last is two seconds before now.
func play(random *rand.Rand, interval time.Duration, stages ...stage) (rows rowset.Rows) {
	for _, s := range stages {
		for range s.requests {
			x, b := &table.Exchange{Namespace: "ns", Service: "a", Revision: "a-1"}, s.baseline
			if random.Float64() < s.share {
				x.Revision, b = "a-2", s.candidate
			}
			x.Failed = new(random.Float64() < b.failureRate)
			x.DurationMS = new(int64(cmp.Or(b.ms, 90) * math.Exp(0.15*random.NormFloat64())))
			rows = append(rows, x)
		}
	}
	for i, x := range rows {
		age := time.Duration(len(rows)-1-i)*interval + 2*time.Second
		x.Time = table.NewTimestamp(now.Add(-age))
		if !*x.Failed && time.Duration(*x.DurationMS)*time.Millisecond > age {
			x.Failed, x.DurationMS = nil, nil
		}
	}
	return rows
}

// gate returns the exit status and the pair for all rows.
func gate(t *testing.T, querier table.Querier, engine table.Engine) (string, Pair) {
	t.Helper()
	query := usage.Query{By: []string{revisionField}, Filter: table.Filter{Engine: engine}}
	c, err := New(t.Context(), querier, query, "a-1", "a-2", now)
	if err != nil {
		t.Fatal(err)
	}
	switch isWorse, err := c.Gate(); {
	case isWorse:
		return "1", c.Pairs[0]
	case err != nil:
		return "2", c.Pairs[0]
	default:
		return "0", c.Pairs[0]
	}
}

// laggingQuerier is like a table server with Trino, which sees only the rows before the last flush.
type laggingQuerier struct {
	historyQuerier
	flushed time.Time
}

func (q laggingQuerier) Aggregate(ctx context.Context, query table.AggregateQuery) (table.Aggregation, error) {
	if query.Filter.Engine != table.EngineTrino {
		return q.historyQuerier.Aggregate(ctx, query)
	}
	result, err := historyQuerier{rows: q.matching(table.Filter{Until: q.flushed})}.Aggregate(ctx, query)
	result.Engine, result.CompleteUntil = table.EngineTrino, table.NewTimestamp(q.flushed)
	return result, err
}

func TestRollouts(t *testing.T) {
	const ms = time.Millisecond
	var ok behavior
	fails := func(rate float64) behavior { return behavior{failureRate: rate} }
	takes := func(ms float64) behavior { return behavior{ms: ms} }
	old := func(requests int, b behavior) stage { return stage{requests, 0, b, b} }
	alone := func(requests int, b behavior) stage { return stage{requests, 1, b, b} }
	split := func(requests int, share float64, both behavior) stage { return stage{requests, share, both, both} }
	usual, llm := stage{1500, 0.5, fails(0.01), fails(0.06)}, behavior{0.01, 14_000}

	for name, test := range map[string]struct {
		interval time.Duration
		stages   []stage
		// The badge and the summary must contain text. phases has a letter for each
		// of baseline, split and canary, which is in upper case if the phase is worse.
		status, text, phases string
	}{
		"fails more, and both share an outage": {
			200 * ms, []stage{usual, split(450, 0.5, fails(1)), usual}, "1", "in: failure rate", "s",
		},
		"equal, and both share an outage": {
			200 * ms, []stage{split(600, 0.5, ok), split(450, 0.5, fails(1)), split(600, 0.5, ok)}, "0", "no difference", "s",
		},
		"fails more, and both share a partial outage": {
			200 * ms, []stage{{1200, 0.5, ok, fails(0.05)}, split(900, 0.5, fails(0.8))}, "1", "in: failure rate", "s",
		},
		"equal, and both share a partial outage": {
			200 * ms, []stage{split(600, 0.5, ok), split(450, 0.5, fails(0.8)), split(600, 0.5, ok)}, "0", "no difference", "s",
		},
		"a partial outage fills the split": {
			200 * ms, []stage{old(200, ok), split(3000, 0.5, fails(0.7))}, "2", "until both fail as rarely", "bs",
		},
		"fails after a split that a partial outage filled": {
			time.Minute, []stage{old(200, ok), split(150, 0.5, ok), split(1600, 0.5, fails(0.35)), alone(280, fails(0.37))},
			"2", "", "",
		},
		"equal, in a service that often fails": {
			200 * ms, []stage{old(300, fails(0.3)), split(3000, 0.5, fails(0.3))}, "0", "no difference", "bs",
		},
		"promoted, in a service that often fails": {
			100 * ms, []stage{old(300, fails(0.3)), split(12_000, 0.5, fails(0.3)), alone(12_000, fails(0.3))}, "0", "", "",
		},
		"fails alone for a moment of the split": {
			200 * ms, []stage{split(600, 0.5, ok), {100, 0.5, ok, fails(1)}, split(600, 0.5, ok)}, "1", "in: failure rate", "s",
		},
		"slow answers, just promoted": {33 * ms, []stage{split(3000, 0.5, llm), alone(240, llm)}, "0", "", "s"},
		"slow answers, just died":     {33 * ms, []stage{split(3000, 0.5, llm), old(450, llm)}, "2", "silent", ""},
		"promoted, fails, rolled back": {
			200 * ms, []stage{split(4000, 0.5, fails(0.03)), alone(25, fails(1)), old(200, fails(0.03))},
			"2", "worse when alone: ", "sCb",
		},
		"an outage spans the rollback": {
			500 * ms, []stage{split(500, 0.5, ok), alone(200, ok), alone(40, fails(1)), old(40, fails(1)), old(100, ok)},
			"2", "silent: ", "scb",
		},
		"an outage spans the promotion": {
			500 * ms, []stage{split(1800, 0.5, ok), split(300, 0.5, fails(1)), alone(40, fails(1)), alone(200, ok)}, "0", "", "sc",
		},
		"fails on after an outage": {
			500 * ms, []stage{split(1800, 0.5, ok), split(300, 0.5, fails(1)), alone(200, fails(0.4))}, "2", "when alone", "sC",
		},
		"promoted, and slower": {
			50 * ms, []stage{old(200, ok), split(900, 0.5, ok), alone(400, takes(4000))},
			"0", "no difference while both served, slower when alone: ", "bsC",
		},
		"switch":                {500 * ms, []stage{old(200, ok), alone(200, ok)}, "2", "split the traffic", "bc"},
		"busy switch":           {5 * ms, []stage{old(4000, ok), alone(4000, ok)}, "2", "different times: ", "bc"},
		"switch that fails":     {500 * ms, []stage{old(200, ok), alone(200, fails(0.2))}, "1", "failure rate", "bC"},
		"switch that is slower": {500 * ms, []stage{old(200, ok), alone(200, takes(180))}, "1", "latency", "bC"},
		"slower, and a pod drains": {
			70 * ms, []stage{old(100, ok), alone(14, takes(1000)), old(1, ok), alone(90, takes(1000))}, "1", "latency", "",
		},
		"bad switch after an outage": {
			30 * time.Second, []stage{old(100, ok), old(60, fails(1)), old(200, ok), alone(200, fails(0.15))}, "1", "", "bC",
		},
		"switch after a slowdown": {
			30 * time.Second, []stage{old(250, ok), old(150, takes(180)), alone(150, takes(180))}, "2", "", "bc",
		},
		"quick rollback": {100 * ms, []stage{old(100, ok), alone(3, fails(1)), old(150, ok)}, "1", "", "bCb"},
		"five switches":  {100 * ms, slices.Repeat([]stage{old(600, ok), alone(600, ok)}, 5), "2", "different times", ""},
		"young":          {100 * ms, []stage{old(200, ok), split(300, 0.1, ok)}, "2", "wait for about", "bs"},
		"young and large, in a slower service": {
			100 * ms, []stage{old(200, takes(10)), split(120, 0.85, ok)}, "2", "too few requests: ", "",
		},
		"young and large, in an outage": {100 * ms, []stage{old(300, ok), split(60, 0.7, fails(1))}, "2", "too few", ""},
		"share of 1 %":                  {200 * ms, []stage{old(300, ok), split(25_000, 0.01, ok)}, "0", "", ""},
		"share of 98 %":                 {100 * ms, []stage{old(300, ok), split(8000, 0.98, ok)}, "0", "", ""},
		"grows in steps": {
			100 * ms, []stage{old(600, ok), split(1500, 0.1, ok), split(1500, 0.3, ok), split(1500, 0.5, ok)}, "0", "", "bs",
		},
		"grown, and rolled back": {
			200 * ms, []stage{split(6000, 0.1, ok), split(200, 0.5, ok), old(90, ok)}, "2", "silent", "",
		},
		"grown, rolled back, and its tag is used": {
			200 * ms, []stage{split(6000, 0.1, ok), split(200, 0.5, ok), old(120, ok), alone(3, ok), old(9, ok)}, "2", "silent", "",
		},
		"fails for a moment, and is just rolled back": {
			10 * ms, []stage{split(20_000, 0.5, fails(0.01)), alone(16, fails(1)), split(10, 0.5, ok), old(300, ok)}, "2", "when alone", "",
		},
		"lowered": {100 * ms, []stage{split(1000, 0.5, ok), split(600, 0.1, ok)}, "0", "", ""},
		"dies, and its tag is used": {
			400 * ms, []stage{split(1000, 0.5, ok), old(600, ok), alone(1, ok), old(300, ok), alone(1, ok)}, "2", "silent", "",
		},
		"small canary that fails alone": {
			500 * ms, []stage{old(100, ok), split(100, 0.1, ok), alone(300, fails(0.25))}, "1", "", "",
		},
	} {
		for seed := range uint64(3) {
			querier := historyQuerier{rows: play(rand.New(rand.NewPCG(seed, 1)), test.interval, test.stages...)}
			status, pair := gate(t, querier, table.EngineEmbedded)
			var phases string
			for _, phase := range pair.Phases {
				letter := map[Served]string{OnlyBaseline: "b", Both: "s", OnlyCandidate: "c"}[phase.Served]
				if len(phase.WorseIn) > 0 {
					letter = strings.ToUpper(letter)
				}
				phases += letter
			}
			text := pair.Badge() + ": " + pair.Summary
			if status != test.status || !strings.Contains(text, test.text) || phases != cmp.Or(test.phases, phases) {
				t.Errorf("%s, seed %d: got status %s, the phases %s and %q", name, seed, status, phases, text)
			}

			flushed := querier.rows[len(querier.rows)*int(seed+1)/4].Time.Time()
			if got, other := gate(t, laggingQuerier{querier, flushed}, table.EngineTrino); got != status || other.Verdict != pair.Verdict {
				t.Errorf("%s, seed %d: Trino gives %q, and the embedded engine %q", name, seed, other.Summary, pair.Summary)
			}
		}
	}
}

func TestOutageWithoutResponsesHidesNothing(t *testing.T) {
	for want, lose := range map[string]func(*table.Exchange){
		"1": func(x *table.Exchange) { x.Failed, x.Cancelled = new(true), "before_output" },
		"2": func(x *table.Exchange) { x.Failed, x.DurationMS = nil, nil },
	} {
		rows := slices.Concat(steady("a-1", 600, 0, 600), steady("a-2", 570, 0, 600), steady("a-2", 30, 0, 600, lose),
			steady("a-1", 300, 600, 900, lose), steady("a-2", 300, 600, 900, lose))
		if status, pair := gate(t, rowQuerier{rows: rows}, table.EngineEmbedded); status != want {
			t.Errorf("got status %s and %q, want %s", status, pair.Summary, want)
		}
	}
}

func TestUnequalSamplingChangesNoVerdict(t *testing.T) {
	const rate = 20
	for seed := range uint64(6) {
		for want, failureRate := range map[string]float64{"0": 0.1, "1": 0.2} {
			random := rand.New(rand.NewPCG(seed, 1))
			rows := play(random, 10*time.Millisecond, stage{8000, 0.8, behavior{failureRate: 0.1}, behavior{failureRate: failureRate}})
			rows = slices.DeleteFunc(rows, func(x *table.Exchange) bool {
				if x.Revision == "a-1" || *x.Failed {
					return false
				}
				x.SampledRate = new(int64(rate))
				return random.IntN(rate) > 0
			})
			if status, pair := gate(t, historyQuerier{rows: rows}, table.EngineEmbedded); status != want {
				t.Errorf("seed %d: got status %s and %q, want %s", seed, status, pair.Summary, want)
			}
		}
	}
}

func TestWeightedValuesAreShownIfTheyDiffer(t *testing.T) {
	failed := func(x *table.Exchange) { x.Failed = new(true) }
	rows := slices.Concat(steady("a-1", 600, 0, 600), steady("a-2", 600, 0, 600))
	outage := slices.Concat(steady("a-1", 200, 600, 800, failed), steady("a-2", 200, 600, 800, failed))
	for want, rows := range map[string]rowset.Rows{
		"[0 % 0 %] ": rows, "[25 % 25 %] weighted by interval: 0 % and 0 %": slices.Concat(rows, outage),
	} {
		m := compareRevisions(t, rows, "a-1", "a-2").Pairs[0].Measures[2]
		if got := fmt.Sprint(m.Describe(""), " ", m.DescribeWeighted()); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestShortSplitIsFoundInALongPeriod(t *testing.T) {
	const month = 30 * 24 * 3600
	rows := slices.Concat(steady("a-1", 900, -2*month, -month), steady("a-1", 600, -month, 60-month),
		steady("a-2", 600, -month, 60-month), steady("a-2", 900, 60-month, 900))
	if status, pair := gate(t, rowQuerier{rows: rows}, table.EngineEmbedded); status != "0" || len(pair.Phases) != 3 {
		t.Errorf("got status %s, %d phases and %q", status, len(pair.Phases), pair.Summary)
	}
}

func TestEstimatedRequestsGiveAVerdict(t *testing.T) {
	run := func(requests int) Pair {
		rows := slices.Concat(steady("a-1", 9*requests, 0, requests), steady("a-2", requests, 0, requests))
		return compareRevisions(t, rows, "a-1", "a-2").Pairs[0]
	}
	for _, requests := range []int{10, 30, 90} {
		more := run(requests).MoreRequests
		if got := run(requests + more); more == 0 || more > 200 || got.Verdict != NoDifference || got.MoreRequests != 0 {
			t.Errorf("after %d and %d more requests: got %q", requests, more, got.Summary)
		}
	}
}

func TestTableOfPhasesIsShortAndKeepsTheWorseOnes(t *testing.T) {
	stages := slices.Repeat([]stage{{requests: 50}, {requests: 50, share: 1}}, 10)
	stages[1].candidate.failureRate = 1
	_, pair := gate(t, historyQuerier{rows: play(rand.New(rand.NewPCG(1, 1)), time.Minute, stages...)}, table.EngineEmbedded)
	rows, omitted := pair.PhaseRows()
	got := fmt.Sprint(len(rows), omitted, rows[0].Number, rows[0].Cells[:2], rows[0].Worse, rows[9].Number)
	if want := "10 10 2 [50 100 %]failure rate20"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
