/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package compare

import (
	"cmp"
	"flag"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

var (
	historyCount = flag.Uint64("histories", 25, "how many histories TestComparisonsFollowTheHistory generates")
	firstSeed    = flag.Uint64("first-seed", 0, "the seed of the first of them")
)

// The promises of a comparison, for any sequence of rollouts. The CLI and the web UI both show what is checked here.
func TestComparisonsFollowTheHistory(t *testing.T) {
	var bad, healthy, passed int
	for seed := *firstSeed; seed < *firstSeed+*historyCount; seed++ {
		h := newHistory(seed)
		describe := func(pair Pair, problem string) string {
			return fmt.Sprintf("seed %d: %s\n%s %s\nevery %s, 1 in %d, %d times slower: %s",
				seed, problem, pair.Summary, pair.Period, h.interval, h.sampledRate, h.slowness, h.steps)
		}
		for _, point := range slices.Compact(h.checkpoints) {
			now := point.at.Add(time.Second)
			c := h.compare(t, point.at, point.candidate.baseline.name, point.candidate.name)
			pair := c.Pairs[0]
			isWorse, err := c.Gate()
			passes := !isWorse && err == nil
			if reason := h.whyBad(point.candidate, now); reason != "" {
				if bad++; passes {
					t.Error(describe(pair, reason+", and passes"))
				}
			} else if h.deservesPass(point.candidate, now) {
				if healthy++; passes {
					passed++
				} else {
					t.Log(describe(pair, "a healthy canary does not pass"))
				}
			}
			for _, problem := range h.checkDisplay(pair, point, passes) {
				t.Error(describe(pair, problem))
			}
		}

		c := h.compare(t, h.clock, "", "")
		if isWorse, err := c.Gate(); isWorse || err == nil || len(c.Pairs) != len(h.revisions)-1 {
			t.Fatalf("seed %d: got %d pairs for %d Revisions, %t and %v", seed, len(c.Pairs), len(h.revisions), isWorse, err)
		}
		for _, pair := range c.Pairs {
			r := h.revisions[slices.IndexFunc(h.revisions, func(r *deployed) bool { return r.name == pair.Candidate.Value })]
			// A Revision that returns, or whose tag is used later, also serves beside others.
			isOneRollout := r.tagged == 0 && (r.isStopped || r.rolledBack.IsZero()) && r == h.revisions[len(h.revisions)-1]
			if r.baseline == nil || (r.hasClearBaseline && isOneRollout && pair.Baseline.Value != r.baseline.name) {
				t.Error(describe(pair, "the baseline is wrong"))
			}
		}
	}
	t.Logf("%d runs of the gate had a clearly bad canary. %d had a healthy one with enough traffic, and %d of those passed",
		bad, healthy, passed)
	if bad == 0 || healthy == 0 || 100*passed < 95*healthy {
		t.Errorf("%d of %d healthy canaries pass, want 95 %%. %d were bad", passed, healthy, bad)
	}
}

// compare runs a second after the last request that it sees.
func (h *history) compare(t *testing.T, last time.Time, baseline, candidate string) *Comparison {
	t.Helper()
	now := last.Add(time.Second)
	rows := historyQuerier{rows: h.rowsAt(now)}.matching(table.Filter{Until: last.Add(time.Microsecond)})
	query := usage.Query{By: []string{revisionField}, Filter: table.Filter{Since: start}}
	c, err := New(t.Context(), historyQuerier{rows: rows}, query, baseline, candidate, now)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// settled returns the time before which each of a baseline's requests has its response.
func (h *history) settled(baseline *deployed, now time.Time) time.Time {
	return now.Add(-max(time.Second, time.Duration(h.slowness*(baseline.latencyMS+25))*time.Millisecond))
}

// count returns how many of a Revision's requests in a period were outside outages, and how many of those failed.
func (h *history) count(r *deployed, since, until time.Time) (requests, failures int) {
	for _, x := range (historyQuerier{rows: h.rows}).matching(table.Filter{Since: since, Until: until}) {
		if x.Revision == r.name && !h.inOutage[x] {
			if requests++; *x.Failed {
				failures++
			}
		}
	}
	return requests, failures
}

// whyBad says why a Revision must not pass at a time, or returns "".
func (h *history) whyBad(r *deployed, now time.Time) string {
	settled := h.settled(r.baseline, now)
	_, failuresAlone := h.count(r, r.promoted, settled)
	// Sampling spares the failures, so they can be most of the rows of a baseline that fails often.
	rate := r.baseline.failureRate
	loggedRate := rate / (rate + (1-rate)/float64(h.sampledRate))
	isEvident := failuresAlone >= 20 && math.Pow(loggedRate, float64(failuresAlone)) < 1e-6
	missed := len(historyQuerier{rows: h.rows}.matching(table.Filter{Since: r.rolledBack, Until: settled}))
	switch {
	case r.isBad:
		return "it is clearly worse"
	case r.turnsBad && !r.promoted.IsZero() && isEvident:
		return "it fails after its promotion"
	case !r.rolledBack.IsZero() && settled.Sub(r.rolledBack) > minSilence+time.Second && missed >= int(50/cmp.Or(r.share, 0.5)):
		return "it was rolled back long ago"
	default:
		return ""
	}
}

// deservesPass reports whether a healthy canary still serves, and has shared enough traffic with a working baseline.
func (h *history) deservesPass(r *deployed, now time.Time) bool {
	hasHappened := func(at time.Time) bool { return !at.IsZero() && at.Add(time.Second).Before(now) }
	failsAlone := hasHappened(r.promoted) && r.laterFailureRate > 0.01
	if !r.isEqual || r.share == 0 || failsAlone || hasHappened(r.rolledBack) {
		return false
	}
	until := earliest(r.splitUntil, h.settled(r.baseline, now))
	own, _ := h.count(r, r.splitSince, until)
	others, failures := h.count(r.baseline, r.splitSince, until)
	return min(own, others-failures) >= plannedRequests && until.Sub(r.splitSince) >= 20*time.Second
}

// checkDisplay returns the promises about what is shown that a pair breaks.
func (h *history) checkDisplay(pair Pair, point checkpoint, passes bool) (broken []string) {
	expect := func(holds bool, promise string) {
		if !holds {
			broken = append(broken, promise)
		}
	}
	estimate := func(filter table.Filter) (requests int64) {
		for _, x := range (historyQuerier{rows: h.rows}).matching(filter) {
			if !x.Time.Time().After(point.at) {
				requests += *cmp.Or(x.SampledRate, new(int64(1)))
			}
		}
		return requests
	}
	shown := pair.Measures[0]
	expect(int64(*shown.Baseline) == estimate(pair.Baseline.Filter) && int64(*shown.Candidate) == estimate(pair.Candidate.Filter),
		"the counts are not those of the links")
	expect(passes == (pair.RuledOut != ""), "only a pass rules out a regression")

	var end time.Time
	var inPhases int64
	for _, phase := range pair.Phases {
		expect(!phase.Since.Before(end) && phase.Until.After(phase.Since), "the phases overlap")
		if end = phase.Until; phase.Candidate != nil {
			inPhases += phase.Candidate.Requests
		}
		if len(phase.WorseIn) > 0 {
			expect(pair.Badge() != string(NoDifference) && strings.Contains(pair.Summary, "worse"), "a worse phase is hidden")
		}
	}
	all := table.Filter{Until: end}.With(revisionField, pair.Candidate.Value)
	expect(end.IsZero() || inPhases == estimate(all), "the phases lack requests")
	return broken
}
