/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package compare

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"sort"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// deployed is what the generator knows about a Revision.
type deployed struct {
	name string
	// baseline is the Revision that it served beside or replaced.
	baseline *deployed
	// failureRate applies until a promotion, and laterFailureRate from then on.
	failureRate, laterFailureRate float64
	latencyMS                     int64

	// share is its last share as a canary, or 0 if it never was one.
	share                  float64
	wasAlone, isRolledBack bool
	// isTaggedLater is true if it got requests through its tag after it had stopped.
	isTaggedLater bool
	// stopped is when it last got more than requests through its tag. It is zero while it serves.
	stopped          time.Time
	requests, tagged int
	failures         int
	// run counts its latest consecutive requests, and longestRun the most that it has had.
	run, longestRun int
}

// history is a seeded sequence of rollouts of one service. It has only what its rows can tell apart: a rollout has at
// least ten requests, a tag gets at most three in a phase, a lowered share lasts for 30, a turn is much longer than
// the draining before it, and a Revision that stops misses some dozens. Counts and shares are those of logged requests.
type history struct {
	random    *rand.Rand
	interval  time.Duration
	clock     time.Time
	revisions []*deployed
	rows      rowset.Rows
	// steps describes the history for the message of a test.
	steps []string
	// sampledRate is how many successes a logged one stands for. As in the agent, sampling spares the failures.
	sampledRate int
}

func oneOf[T any](random *rand.Rand, values ...T) T {
	return values[random.IntN(len(values))]
}

func newHistory(seed uint64) *history {
	h := &history{random: rand.New(rand.NewPCG(seed, 203)), clock: start}
	h.interval = oneOf(h.random, 10*time.Millisecond, 200*time.Millisecond, time.Second, time.Minute)
	h.sampledRate = oneOf(h.random, 1, 1, 1, 4, 50)
	serving := h.deploy(nil)
	serving.failureRate, serving.latencyMS = 0, 100
	for remaining := 1 + h.random.IntN(4); remaining > 0; remaining-- {
		candidate := h.deploy(serving)
		isOnlyTagged := h.random.IntN(8) == 0
		if isOnlyTagged || h.random.IntN(4) == 0 {
			h.serveAlone(serving, h.length(), candidate)
		} else if len(h.rows) == 0 {
			h.serveAlone(serving, 100+h.length(), nil)
		}
		if isOnlyTagged {
			candidate.stopped = h.clock
			h.serveAlone(serving, 50+h.length(), nil)
		} else {
			serving = h.rollOut(candidate, remaining == 1)
		}
	}
	h.clock = h.clock.Add(time.Second)
	return h
}

func (h *history) deploy(baseline *deployed) *deployed {
	r := &deployed{name: fmt.Sprintf("a-%d", len(h.revisions)+1), baseline: baseline}
	r.failureRate, r.latencyMS = oneOf(h.random, 0, 0, 0, 0, 0.3, 1, 1), oneOf[int64](h.random, 100, 100, 100, 50, 200)
	r.laterFailureRate = max(r.failureRate, oneOf(h.random, 0, 0, 0.4, 1))
	h.revisions = append(h.revisions, r)
	return r
}

// rollOut returns the Revision that serves afterwards.
func (h *history) rollOut(candidate *deployed, isLast bool) *deployed {
	baseline := candidate.baseline
	if candidate.share = oneOf(h.random, 0, 0, 0, 0.1, 0.25, 0.5, 0.9); candidate.share > 0 {
		h.split(baseline, candidate, candidate.share, oneOf(h.random, 0, 150)+h.length())
		if lower := oneOf(h.random, 0.1, 0.25, 0.5); lower < candidate.share && h.random.IntN(2) == 0 {
			candidate.share = lower
			h.split(baseline, candidate, lower, 20+h.length())
		}
		switch ending := h.random.IntN(4); {
		case ending == 0 && isLast:
			if candidate.share > 0.5 { // The baseline's share was lowered too.
				h.split(candidate, baseline, 1-candidate.share, 30)
			}
			return baseline
		case ending <= 1:
			return h.rollBack(candidate, baseline, int(50/candidate.share))
		}
		candidate.failureRate = candidate.laterFailureRate
	} else {
		h.alternate(candidate, baseline, oneOf(h.random, 0, 0, 0, 1, 3, 15))
		h.split(baseline, candidate, 0.5, h.draining())
	}

	candidate.wasAlone, baseline.stopped = true, h.clock
	h.serveAlone(candidate, 2*h.draining()+h.length(), h.retired())
	if h.random.IntN(2) == 0 {
		h.serveAlone(candidate, oneOf(h.random, 0, 100), nil)
		return candidate
	}
	// A rollback may go further back than to the baseline.
	if baseline.baseline != nil && h.random.IntN(4) == 0 {
		baseline.isRolledBack, baseline = true, baseline.baseline
	}
	h.split(candidate, baseline, 0.5, h.draining())
	return h.rollBack(candidate, baseline, int(50/cmp.Or(candidate.share, 0.5)))
}

// alternate switches all traffic to the candidate and back, several times.
func (h *history) alternate(candidate, baseline *deployed, attempts int) {
	shortest, drains := oneOf(h.random, 10, 20, 30, 60), h.random.IntN(2) == 0
	for next, previous, turn := candidate, baseline, 0; turn < 2*attempts; next, previous, turn = previous, next, turn+1 {
		requests := shortest + h.random.IntN(10)
		if drains {
			draining := h.draining()
			h.split(previous, next, 0.5, draining)
			requests += 4 * draining
		}
		h.serveAlone(next, requests, nil)
	}
}

func (h *history) rollBack(candidate, target *deployed, minRequests int) *deployed {
	candidate.isRolledBack, candidate.stopped, target.stopped = true, h.clock, time.Time{}
	h.serveAlone(target, minRequests+h.length(), h.retired())
	return target
}

// length returns a number of requests, often just enough for a rollout.
func (h *history) length() int {
	return 10 + h.random.IntN(oneOf(h.random, 12, 100, 400))
}

// draining returns how many requests a new Revision gets while the pods of the old one drain.
func (h *history) draining() int {
	return h.random.IntN(oneOf(h.random, 1, 5, 10))
}

// retired returns a Revision that no longer serves, to get requests through its tag, or nil.
func (h *history) retired() *deployed {
	if r := oneOf(h.random, h.revisions...); !r.stopped.IsZero() && r.tagged == 0 && h.random.IntN(2) == 0 {
		return r
	}
	return nil
}

// serveAlone sends all traffic to one Revision. tagged gets up to three requests meanwhile, unless it is nil.
func (h *history) serveAlone(r *deployed, requests int, tagged *deployed) {
	targets := slices.Repeat([]*deployed{r}, requests)
	h.steps = append(h.steps, fmt.Sprintf("%s×%d", r.name, requests))
	if tagged != nil {
		tagged.tagged, tagged.isTaggedLater = 1+h.random.IntN(3), !tagged.stopped.IsZero()
		for range tagged.tagged {
			targets = slices.Insert(targets, h.random.IntN(len(targets)), tagged)
		}
		h.steps = append(h.steps, fmt.Sprintf("(tag %s×%d)", tagged.name, tagged.tagged))
	}
	for _, target := range targets {
		h.send(target)
	}
}

// split gives next a share of the traffic until it has had some requests. Unless that is the larger share, it never
// gets ten in a row, which would look like a switch with draining pods.
func (h *history) split(previous, next *deployed, share float64, requests int) {
	h.steps = append(h.steps, fmt.Sprintf("%s+%s×%d@%g", previous.name, next.name, requests, share))
	for end, run := next.requests+requests, 0; next.requests < end; {
		if h.random.Float64() < share && (run < 9 || share > 0.5) {
			h.send(next)
			run++
		} else {
			h.send(previous)
			run = 0
		}
	}
}

func (h *history) send(r *deployed) {
	h.clock = h.clock.Add(time.Duration(h.random.ExpFloat64()*float64(h.interval)) + time.Microsecond)
	isFailed := h.random.Float64()*(r.failureRate+(1-r.failureRate)/float64(h.sampledRate)) < r.failureRate
	if len(h.rows) > 0 && h.rows[len(h.rows)-1].Revision != r.name {
		r.run = 0
	}
	r.run++
	r.longestRun = max(r.longestRun, r.run)
	h.rows = append(h.rows, &table.Exchange{
		Time: table.NewTimestamp(h.clock), Namespace: "ns", Service: "a", Revision: r.name,
		Failed: &isFailed, DurationMS: new(r.latencyMS + h.random.Int64N(20)),
	})
	r.requests++
	if isFailed {
		r.failures++
	} else if h.sampledRate > 1 {
		h.rows[len(h.rows)-1].SampledRate = new(int64(h.sampledRate))
	}
}

// historyQuerier answers from rows in the order of time, much faster than [rowQuerier]. Of the filter of a selection,
// it applies only the period and the Revisions.
type historyQuerier struct {
	table.Querier
	rows rowset.Rows
}

func (q historyQuerier) matching(filter table.Filter) (matches rowset.Rows) {
	first := sort.Search(len(q.rows), func(i int) bool { return !q.rows[i].Time.Time().Before(filter.Since) })
	for _, x := range q.rows[first:] {
		if !filter.Until.IsZero() && !x.Time.Time().Before(filter.Until) {
			break
		}
		if names := filter.Where[revisionField]; len(names) == 0 || slices.Contains(names, x.Revision) {
			matches = append(matches, x)
		}
	}
	return matches
}

func (q historyQuerier) Aggregate(ctx context.Context, query table.AggregateQuery) (table.Aggregation, error) {
	if slices.ContainsFunc(query.GroupBy, table.IsScore) || len(query.Filter.Where["unsplit"]) > 0 {
		return table.Aggregation{}, nil // No request has a score, and none is a WebSocket.
	}
	return rowQuerier{rows: q.matching(query.Filter)}.Aggregate(ctx, query)
}

func (q historyQuerier) Select(_ context.Context, query table.Query) iter.Seq2[*table.Exchange, error] {
	rows := q.matching(query.Filter)
	if !query.OldestFirst {
		slices.Reverse(rows)
	}
	return func(yield func(*table.Exchange, error) bool) {
		for i, x := range rows {
			if !yield(x, nil) || i+1 == query.Limit {
				return
			}
		}
	}
}
