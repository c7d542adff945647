/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package compare

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

var (
	historyCount = flag.Uint64("histories", 40, "how many histories TestComparisonsFollowTheHistory generates")
	firstSeed    = flag.Uint64("first-seed", 0, "the seed of the first of them")
)

// The promises of a comparison, for any sequence of rollouts. The CLI and the web UI both show what is checked here.
func TestComparisonsFollowTheHistory(t *testing.T) {
	verdicts := map[Verdict]int{}
	for seed := *firstSeed; seed < *firstSeed+*historyCount; seed++ {
		h := newHistory(seed)
		c := h.compare(t, "", "")
		if len(c.Pairs) != len(h.revisions)-1 {
			t.Fatalf("seed %d: got %d pairs for %d Revisions", seed, len(c.Pairs), len(h.revisions))
		}
		check := func(pair Pair, broken []string) {
			for _, promise := range broken {
				t.Errorf("seed %d: %s\n%s %s\nevery %s, 1 in %d: %s",
					seed, promise, pair.Summary, pair.Period, h.interval, h.sampledRate, h.steps)
			}
		}
		for _, pair := range c.Pairs {
			verdicts[pair.Verdict]++
			check(pair, h.checkPair(pair))
			check(pair, h.checkGate(c, pair))
		}
		candidate := oneOf(h.random, h.revisions[1:]...)
		named := h.compare(t, candidate.baseline.name, candidate.name)
		check(named.Pairs[0], h.checkPair(named.Pairs[0]))
		if isWorse, err := named.Gate(); !isWorse && err == nil && h.isLongGone(candidate) && candidate.isRolledBack {
			check(named.Pairs[0], []string{"a Revision that was rolled back passes"})
		}
	}
	t.Log(verdicts)
}

func (h *history) compare(t *testing.T, baseline, candidate string) *Comparison {
	t.Helper()
	query := usage.Query{By: []string{revisionField}, Filter: table.Filter{Since: start}}
	c, err := New(t.Context(), historyQuerier{rows: h.rows}, query, baseline, candidate, h.clock)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func (h *history) revision(side Side) *deployed {
	return h.revisions[revisionNumber(side.Value)-1]
}

// isLongGone reports whether a Revision has stopped so long ago that its events cannot just be late.
func (h *history) isLongGone(r *deployed) bool {
	return !r.stopped.IsZero() && h.clock.Sub(r.stopped) > minSilence+time.Second
}

// checkPair returns the promises that a pair breaks.
func (h *history) checkPair(pair Pair) (broken []string) {
	expect := func(holds bool, format string, arguments ...any) {
		if !holds {
			broken = append(broken, fmt.Sprintf(format, arguments...))
		}
	}
	baseline, candidate := h.revision(pair.Baseline), h.revision(pair.Candidate)
	if baseline != candidate.baseline {
		return []string{"the baseline is not " + candidate.baseline.name}
	}

	passes := pair.Verdict == NoDifference || pair.Verdict == Better
	if candidate.requests >= 10 && candidate.failures == candidate.requests {
		expect(!passes, "it fails all requests, and passes")
		expect(pair.Verdict == Worse || baseline.requests < 100 || baseline.failures > 0, "it fails all, and is not worse")
	} else if isSplit := !candidate.wasAlone && candidate.share > 0 && candidate.share <= 0.5; isSplit {
		// An earlier, larger share can give it long runs. If a request through its tag follows the rollback, the rows
		// then show turns of both sides.
		showsTurns := candidate.longestRun >= 30 && candidate.isTaggedLater
		expect(!pair.Period.IsSequential || showsTurns, "a canary is said to have run at another time")
	}
	expect(!passes || candidate.share > 0, "it passes without having been a canary")

	querier := historyQuerier{rows: h.rows}
	count := func(r *deployed, filter table.Filter) int {
		return len(querier.matching(filter.With(revisionField, r.name)))
	}
	estimate := func(r *deployed, filter table.Filter) (requests int) {
		for _, x := range querier.matching(filter.With(revisionField, r.name)) {
			if *x.Failed {
				requests++
			} else {
				requests += h.sampledRate
			}
		}
		return requests
	}
	period, shown := table.Filter{Since: pair.Period.Since, Until: pair.Period.Until}, pair.Measures[0]
	expect(int(*shown.Baseline) == estimate(baseline, period) && int(*shown.Candidate) == estimate(candidate, period),
		"the counts are not those of the period")
	expect(*shown.Baseline > 0 || pair.Verdict == TooFewRequests, "the baseline is shown without requests")
	expect(*shown.Baseline > 0 || !candidate.wasAlone, "the baseline of a switch is shown without requests")

	// The latest requests of a canary may be in flight, and a few may have come through its tag.
	if later := count(candidate, table.Filter{Since: period.Until}); later >= 10+candidate.tagged && candidate.wasAlone {
		expect(pair.Label(NoDifference) != string(NoDifference), "a badge omits %d later requests", later)
		expect(!passes || strings.Contains(pair.Summary, "does not cover"), "the summary omits %d later requests", later)
		succeeded := func(x *table.Exchange) bool { return !*x.Failed }
		rows := querier.matching(table.Filter{Since: period.Until}.With(revisionField, candidate.name))
		expect(pair.RuledOut == "" || slices.ContainsFunc(rows, succeeded), "it fails all after its promotion, and passes")
	}
	if pair.Verdict == Silent {
		expect(!h.revision(Side{Value: pair.silence.quiet}).stopped.IsZero(), "a Revision that serves is called silent")
	}
	for _, r := range h.revisions {
		isCalledRetired := strings.Contains(pair.Summary, fmt.Sprintf("because %q", r.name))
		expect(!isCalledRetired || !r.stopped.IsZero(), "%s serves, and is called retired", r.name)
	}
	return broken
}

// checkGate returns the promises that a pair breaks in the gate without names.
func (h *history) checkGate(c *Comparison, pair Pair) []string {
	candidate := h.revision(pair.Candidate)
	latest := h.revisions[len(h.revisions)-1]
	isWorse, err := c.Gate()
	if !isWorse && err == nil && candidate == latest && latest.isRolledBack && h.isLongGone(latest) {
		return []string{"the latest Revision was rolled back, and passes"}
	}
	if pair.Verdict == Worse && (candidate.stopped.IsZero() || candidate == latest) && !isWorse {
		return []string{"the gate ignores a worse Revision that serves, or is the latest"}
	}
	// The latest Revision may have been compared with this one, before both were rolled back.
	for r := latest; r != nil; r = r.baseline {
		if r == candidate {
			return nil
		}
	}
	if candidate.isRolledBack && h.isLongGone(candidate) && !pair.isPast {
		return []string{"a Revision that was rolled back counts in the gate of a later one"}
	}
	isDecisive := func(other Pair) bool { return other.Verdict == Worse && !other.isPast }
	if isWorse && !slices.ContainsFunc(c.Pairs, isDecisive) {
		return []string{"the gate fails for a pair that it claims to ignore"}
	}
	return nil
}
