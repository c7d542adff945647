/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package compare

import (
	"context"
	"iter"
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
// passes. A few stray requests to the other Revision change neither.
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
		earlyStrays, lateStrays := random.IntN(3), random.IntN(3)
		for i := range earlyStrays {
			rows = append(rows, steady("a-2", 1, 150*i, 150*i+1)...)
		}
		for i := range lateStrays {
			rows = append(rows, steady(stopped, 1, 899-150*i, 900)...)
		}

		want := map[[2]bool]Verdict{{false, false}: Silent, {false, true}: NoDifference}[[2]bool{isSlower, isPromoted}]
		if isSlower {
			want = Worse
		}
		for _, names := range [][2]string{{}, {"a-1", "a-2"}} {
			c := compareRevisions(t, rows, names[0], names[1])
			isWorse, err := c.Gate()
			if got := c.Pairs[0]; got.Verdict != want || isWorse != isSlower || (err != nil) != (want == Silent) {
				t.Errorf("%d ms before, %d ms after, %d and %d strays: got %q, %s and %v, want %q",
					earlierMS, laterMS, earlyStrays, lateStrays, got.Summary, got.Period, err, want)
			}
		}
	}
}

func TestStoppedBaselineOfUnknownAgeDoesNotPass(t *testing.T) {
	version := func(name string) func(*table.Exchange) {
		return func(x *table.Exchange) { x.Metadata = map[string]string{"version": name} }
	}
	// The busiest value is the baseline, but is really the canary.
	rows := slices.Concat(steady("a-1", 1200, 0, 300, version("new")), steady("a-1", 900, 0, 900, version("old")))
	c, err := New(t.Context(), rowQuerier{rows: rows}, usage.Query{By: []string{"version"}}, "", "", now)
	if err != nil || c.Pairs[0].Verdict != Silent {
		t.Errorf("got %+v and %v, want the verdict silent", c, err)
	}
}

// phase is a time in which the Revision a-2 gets a share of the requests, and a-1 the others.
type phase struct {
	requests int
	share    float64
}

// roll returns the requests of some phases, ten a second. The last is a second before now. change modifies those of a-2.
func roll(random *rand.Rand, change func(*table.Exchange), phases ...phase) rowset.Rows {
	var rows rowset.Rows
	for _, p := range phases {
		for range p.requests {
			x := revision("a-1", 1, 0, 0)[0]
			x.DurationMS = new(90 + random.Int64N(20))
			if random.Float64() < p.share {
				x.Revision = "a-2"
				change(x)
			}
			rows = append(rows, x)
		}
	}
	for i, x := range rows {
		x.Time = table.NewTimestamp(now.Add(time.Duration(i-len(rows))*100*time.Millisecond - time.Second))
	}
	return rows
}

// The promise: after a switch of all traffic, the overlap of draining pods, a rollback and a second attempt change no
// verdict. A bad Revision is worse, no Revision passes, and the comparison says that the two ran at different times.
func TestSwitchOfAllTrafficComparesAllRequests(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	for i := range 24 {
		isBad := i%2 == 0
		change := func(x *table.Exchange) { x.Failed = new(isBad && random.IntN(2) == 0) }
		drain := func() phase { return phase{random.IntN(3) * random.IntN(10), 0.5} }
		alone := func(share float64) phase { return phase{100 + random.IntN(200), share} }
		phases := []phase{alone(0), drain(), alone(1), drain(), alone(0), drain(), alone(1)}[:3+2*(i/2%3)]
		rows := roll(random, change, phases...)

		for _, names := range [][2]string{{}, {"a-1", "a-2"}} {
			c := compareRevisions(t, rows, names[0], names[1])
			pair := c.Pairs[0]
			isWorse, err := c.Gate()
			if isWorse != isBad || (err == nil) != isBad {
				t.Errorf("%v, bad = %t: got %q, %t and %v", phases, isBad, pair.Summary, isWorse, err)
			}
			if isWorse && pair.Period.Until.Sub(pair.Period.Since) < 2*time.Second {
				continue // The overlap was enough to show the failures.
			}
			compared := int(*pair.Measures[0].Baseline + *pair.Measures[0].Candidate)
			if compared != len(rows) || !strings.Contains(pair.Period.String(), "not run at the same time") {
				t.Errorf("%v: compared %d of %d requests. %s", phases, compared, len(rows), pair.Period)
			}
			if !isBad && pair.Verdict != TooFewRequests {
				t.Errorf("%v: got the verdict %q", phases, pair.Verdict)
			}
		}
	}
}

func TestRepeatedSwitchesDoNotPass(t *testing.T) {
	for attempts := 2; attempts <= 5; attempts++ {
		phases := slices.Repeat([]phase{{600, 0}, {600, 1}}, attempts)
		c := compareRevisions(t, roll(rand.New(rand.NewPCG(1, 2)), func(*table.Exchange) {}, phases...), "a-1", "a-2")
		if _, err := c.Gate(); err == nil || !c.Pairs[0].Period.IsSequential {
			t.Errorf("%d attempts: got %q and the error %v, want different times", attempts, c.Pairs[0].Summary, err)
		}
	}
}

func TestShortTurnsDoNotPass(t *testing.T) {
	for _, turn := range []int{10, 20} {
		var phases []phase
		for i := range 40 {
			phases = append(phases, phase{turn + i*7%10, float64(i % 2)})
		}
		for _, failures := range []int{0, phases[len(phases)-1].requests} {
			rows := roll(rand.New(rand.NewPCG(1, 2)), func(*table.Exchange) {}, phases...)
			for _, x := range rows[len(rows)-failures:] {
				x.Failed = new(true)
			}
			c := compareRevisions(t, rows, "a-1", "a-2")
			if isWorse, err := c.Gate(); (!isWorse && err == nil) || !c.Pairs[0].Period.IsSequential {
				t.Errorf("turns of at least %d, and %d failures at the end: got %q", turn, failures, c.Pairs[0].Summary)
			}
		}
	}
}

func TestShortSwitchesWithDrainingPodsDoNotPass(t *testing.T) {
	phases := slices.Repeat([]phase{{100, 0}, {30, 0.5}, {100, 1}, {30, 0.5}}, 5)
	rows := roll(rand.New(rand.NewPCG(1, 2)), func(*table.Exchange) {}, phases[:len(phases)-1]...)
	c := compareRevisions(t, rows, "a-1", "a-2")
	if _, err := c.Gate(); err == nil || !c.Pairs[0].Period.IsSequential {
		t.Errorf("got %q and the error %v, want different times", c.Pairs[0].Summary, err)
	}
}

func TestBusyServiceDoesNotPassAtTheSecondSwitch(t *testing.T) {
	phases := []phase{{600, 0}, {600, 1}, {10_500, 0}, {10, 0.5}, {600, 1}}
	rows := roll(rand.New(rand.NewPCG(1, 2)), func(*table.Exchange) {}, phases...)
	for i, x := range rows {
		x.Time = table.NewTimestamp(now.Add(time.Duration(i-len(rows))*10*time.Millisecond - time.Second))
	}
	c := compareRevisions(t, rows, "a-1", "a-2")
	if _, err := c.Gate(); err == nil || !c.Pairs[0].Period.IsSequential {
		t.Errorf("got %q and the error %v, want different times", c.Pairs[0].Summary, err)
	}
}

func TestCanaryThatGrowsInStepsPasses(t *testing.T) {
	for seed := range uint64(5) {
		rows := roll(rand.New(rand.NewPCG(seed, 2)), func(*table.Exchange) {}, phase{600, 0}, phase{500, 0.1}, phase{300, 0.9})
		if pair := compareRevisions(t, rows, "a-1", "a-2").Pairs[0]; pair.Verdict != NoDifference {
			t.Errorf("seed %d: got %q. %s", seed, pair.Summary, pair.Period)
		}
	}
}

// The promise: a young canary beside its baseline has too few requests, although the service has become slower. With a
// large share, it often gets 20 requests in a row.
func TestYoungCanaryHasTooFewRequests(t *testing.T) {
	random := rand.New(rand.NewPCG(5, 6))
	for range 8 {
		for _, young := range []phase{{20 + random.IntN(400), 0.1}, {4 + random.IntN(80), 0.5}, {120, 0.85}} {
			rows := roll(random, func(*table.Exchange) {}, phase{200, 0}, young)
			for _, x := range rows[:200] {
				x.DurationMS = new(int64(10))
			}
			pair := compareRevisions(t, rows, "a-1", "a-2").Pairs[0]
			if pair.Verdict != TooFewRequests || pair.Period.IsSequential {
				t.Errorf("%v: got %q. %s", young, pair.Summary, pair.Period)
			}
		}
	}
}

func TestQuickRollbackComparesAllRequests(t *testing.T) {
	failed := func(x *table.Exchange) { x.Failed = new(true) }
	for _, requests := range []int{3, 10, 19, 20} {
		rows := roll(rand.New(rand.NewPCG(1, 2)), failed, phase{100, 0}, phase{requests, 1}, phase{150, 0})
		pair := compareRevisions(t, rows, "a-1", "a-2").Pairs[0]
		if pair.Verdict != Worse || *pair.Measures[0].Baseline != 250 {
			t.Errorf("%d requests: got %q beside %g requests", requests, pair.Summary, *pair.Measures[0].Baseline)
		}
	}
}

func TestSharedOutageIsNotTheFaultOfALargeCanary(t *testing.T) {
	for seed := range uint64(10) {
		rows := roll(rand.New(rand.NewPCG(seed, 2)), func(*table.Exchange) {}, phase{300, 0}, phase{60, 0.7})
		for _, x := range rows[300:] {
			x.Failed = new(true)
		}
		if pair := compareRevisions(t, rows, "a-1", "a-2").Pairs[0]; pair.Verdict != TooFewRequests {
			t.Errorf("seed %d: got %q", seed, pair.Summary)
		}
	}
}

func TestCanaryWithMostOfTheTrafficPasses(t *testing.T) {
	for _, large := range []phase{{4000, 0.95}, {8000, 0.98}} {
		rows := roll(rand.New(rand.NewPCG(1, 2)), func(*table.Exchange) {}, phase{300, 0}, large)
		if pair := compareRevisions(t, rows, "a-1", "a-2").Pairs[0]; pair.Verdict != NoDifference {
			t.Errorf("%v: got %q. %s", large, pair.Summary, pair.Period)
		}
	}
}

func TestSummaryDescribesTheTimeAfterAPromotion(t *testing.T) {
	failed := func(x *table.Exchange) { x.Failed = new(true) }
	rows := slices.Concat(steady("a-1", 300, 0, 300), steady("a-2", 300, 0, 300),
		steady("a-2", 200, 300, 600), steady("a-2", 200, 300, 600, failed))
	pair := compareRevisions(t, rows, "a-1", "a-2").Pairs[0]
	const want = "in which its failure rate is 50 %"
	if pair.Verdict != NoDifference || !strings.Contains(pair.Summary, want) || strings.Contains(pair.Summary, "pass") {
		t.Errorf("got %q, want no difference, and %q", pair.Summary, want)
	}
}

// In these histories, draining pods or a tag interrupt the turns, and sampling lets a few rows rule out a regression.
func TestInterruptedSwitchDoesNotPass(t *testing.T) {
	for _, seed := range []uint64{9900442, 9920352} {
		h := newHistory(seed)
		pairs := h.compare(t, "", "").Pairs
		isSwitched := func(pair Pair) bool { return pair.Candidate.Value == "a-2" }
		if pair := pairs[slices.IndexFunc(pairs, isSwitched)]; pair.Verdict != TooFewRequests {
			t.Errorf("%s: got %q, want too few requests", h.steps, pair.Summary)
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
		for _, names := range [][2]string{{}, {"a-1", "a-2"}} {
			c := compareRevisions(t, rows, names[0], names[1])
			isWorse, err := c.Gate()
			if isWorse || (err == nil) != later.passes || (c.Pairs[0].RuledOut != "") != later.passes {
				t.Errorf("%+v: got %q, %t and %v", later, c.Pairs[0].Summary, isWorse, err)
			}
		}
	}
}

// selectionCounter counts the rows that are selected.
type selectionCounter struct {
	table.Querier
	selected *int
}

func (q selectionCounter) Select(ctx context.Context, query table.Query) iter.Seq2[*table.Exchange, error] {
	return func(yield func(*table.Exchange, error) bool) {
		for x, err := range q.Querier.Select(ctx, query) {
			if *q.selected++; !yield(x, err) {
				return
			}
		}
	}
}

func TestWorseSwitchIsNotReadRowByRow(t *testing.T) {
	failed := func(x *table.Exchange) { x.Failed = new(true) }
	rows := roll(rand.New(rand.NewPCG(1, 2)), failed, phase{100, 0}, phase{100, 0.5}, phase{20_000, 1}, phase{100, 0.5})
	querier := selectionCounter{historyQuerier{rows: rows}, new(0)}
	c, err := New(t.Context(), querier, usage.Query{By: []string{"revision"}}, "a-1", "a-2", now)
	if err != nil {
		t.Fatal(err)
	}
	if pair := c.Pairs[0]; pair.Verdict != Worse || !pair.Period.IsSequential || *querier.selected > 11_000 {
		t.Errorf("got %q after %d rows. %s", pair.Summary, *querier.selected, pair.Period)
	}
}
