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
	share float64
	// isBad is true if it is clearly worse than its baseline when it starts, and turnsBad if it is after a promotion.
	isBad, turnsBad bool
	// isEqual is true if it never fails more often than its baseline, and is not slower.
	isEqual bool
	// splitUntil ends the split that began at splitSince. promoted is when it got all traffic, and rolledBack when it
	// lost it. Each is zero unless that has happened.
	splitSince, splitUntil, promoted, rolledBack time.Time
	// hasClearBaseline is true if the baseline alone had the last requests before its first one.
	hasClearBaseline bool
	isStopped        bool
	requests, tagged int
}

// checkpoint is a time at which someone runs the gate for a Revision.
type checkpoint struct {
	at        time.Time
	candidate *deployed
}

// history is a seeded sequence of rollouts of one service. A rollout has at least ten requests, and a tag gets at most
// three in a phase. Counts and shares are those of logged requests.
type history struct {
	random      *rand.Rand
	interval    time.Duration
	clock       time.Time
	revisions   []*deployed
	rows        rowset.Rows
	checkpoints []checkpoint
	// steps describes the history for the message of a test.
	steps []string
	// sampledRate is how many successes a logged one stands for. As in the sidecar, sampling spares the failures.
	sampledRate int
	// slowness multiplies all latencies of successes. A failure is always fast.
	slowness int64
	// outageRate is the share of all requests that fail because of an outage. inOutage has the rows of such times.
	outageRate float64
	inOutage   map[*table.Exchange]bool
}

func oneOf[T any](random *rand.Rand, values ...T) T {
	return values[random.IntN(len(values))]
}

func newHistory(seed uint64) *history {
	h := &history{random: rand.New(rand.NewPCG(seed, 213)), clock: start, inOutage: map[*table.Exchange]bool{}}
	h.interval = oneOf(h.random, 10*time.Millisecond, 50*time.Millisecond, 200*time.Millisecond, time.Second, time.Minute)
	h.sampledRate, h.slowness = oneOf(h.random, 1, 1, 1, 4, 50), oneOf[int64](h.random, 1, 1, 100)
	serving := h.deploy(nil)
	serving.failureRate, serving.latencyMS = oneOf(h.random, 0, 0, 0.01), 100
	for remaining := 1 + h.random.IntN(3); remaining > 0; remaining-- {
		candidate := h.deploy(serving)
		isOnlyTagged := h.random.IntN(8) == 0
		if isOnlyTagged || h.random.IntN(4) == 0 {
			h.serveAlone(serving, h.length(), candidate)
		} else if len(h.rows) == 0 {
			h.serveAlone(serving, 100+h.length(), nil)
		}
		if isOnlyTagged {
			candidate.isStopped = true
			h.serveAlone(serving, 50+h.length(), nil)
		} else {
			serving = h.rollOut(candidate, remaining == 1)
		}
		h.checkpoints = append(h.checkpoints, checkpoint{h.clock, candidate})
	}
	return h
}

// deploy returns a Revision whose name says nothing about its age.
func (h *history) deploy(baseline *deployed) *deployed {
	word := oneOf(h.random, "blue", "v1-4", "v2", "0000")
	r := &deployed{name: fmt.Sprintf("a-%s-%d%d", word, h.random.IntN(10), len(h.revisions)), baseline: baseline}
	h.revisions = append(h.revisions, r)
	if baseline == nil {
		return r
	}
	usual := min(baseline.failureRate, 0.01)
	r.failureRate = oneOf(h.random, usual, usual, usual, usual, 0.3, 1)
	r.latencyMS = oneOf[int64](h.random, 100, 100, 100, 50, 200)
	r.laterFailureRate = max(r.failureRate, oneOf(h.random, 0, 0, 0.4, 1))
	r.isBad = r.failureRate > baseline.failureRate+0.25 || r.latencyMS > baseline.latencyMS
	r.turnsBad = r.laterFailureRate > baseline.failureRate+0.35
	r.isEqual = r.failureRate <= baseline.failureRate && r.latencyMS <= baseline.latencyMS
	return r
}

// rollOut returns the Revision that serves afterwards.
func (h *history) rollOut(candidate *deployed, isLast bool) *deployed {
	baseline := candidate.baseline
	isOfOther := func(x *table.Exchange) bool { return x.Revision != baseline.name }
	candidate.hasClearBaseline = candidate.requests == 0 && !slices.ContainsFunc(h.rows[max(len(h.rows)-20, 0):], isOfOther)
	if candidate.share = oneOf(h.random, 0, 0, 0, 0.1, 0.25, 0.5, 0.5, 0.5, 0.5, 0.9); candidate.share > 0 {
		candidate.splitSince = h.clock
		requests := h.length()
		enough := int(600 * max(1, candidate.share/(1-candidate.share)))
		requests += oneOf(h.random, 0, 150, enough, enough)
		first := h.random.IntN(requests)
		h.split(baseline, candidate, candidate.share, first)
		if h.random.IntN(3) == 0 {
			h.duringOutage(func() { h.split(baseline, candidate, candidate.share, h.length()) })
		}
		h.split(baseline, candidate, candidate.share, requests-first)
		if next := oneOf(h.random, 0.1, 0.25, 0.5); h.random.IntN(2) == 0 {
			candidate.share = next
			h.split(baseline, candidate, next, 20+h.length())
		}
		candidate.splitUntil = h.clock
		h.checkpoints = append(h.checkpoints, checkpoint{h.clock, candidate})
		switch ending := h.random.IntN(4); {
		case ending == 0 && isLast:
			return baseline
		case ending <= 1:
			return h.rollBack(candidate, baseline, int(50/candidate.share))
		}
		candidate.failureRate = candidate.laterFailureRate
	} else {
		candidate.turnsBad = false
		h.alternate(candidate, baseline, oneOf(h.random, 0, 0, 0, 1, 3, 15))
		h.split(baseline, candidate, 0.5, h.draining())
	}

	candidate.promoted, baseline.isStopped = h.clock, true
	h.serveAlone(candidate, 2*h.draining()+h.length(), h.retired())
	h.checkpoints = append(h.checkpoints, checkpoint{h.clock, candidate})
	if h.random.IntN(2) == 0 {
		h.serveAlone(candidate, oneOf(h.random, 0, 100), nil)
		return candidate
	}
	// A rollback may go further back than to the baseline.
	if baseline.baseline != nil && h.random.IntN(4) == 0 {
		baseline = baseline.baseline
	} else if h.random.IntN(4) == 0 {
		h.duringOutage(func() {
			h.serveAlone(candidate, 40, nil)
			h.serveAlone(baseline, 40, nil)
		})
	}
	h.split(candidate, baseline, 0.5, h.draining())
	return h.rollBack(candidate, baseline, int(50/cmp.Or(candidate.share, 0.5)))
}

// duringOutage makes some or all of the requests that send sends fail, whichever Revision gets them.
func (h *history) duringOutage(send func()) {
	h.outageRate = oneOf(h.random, 1, 1, 0.3)
	h.steps = append(h.steps, fmt.Sprintf("[outage %g", h.outageRate))
	send()
	h.outageRate, h.steps = 0, append(h.steps, "]")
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
	candidate.rolledBack, candidate.isStopped, target.isStopped = h.clock, true, false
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
	if r := oneOf(h.random, h.revisions...); r.isStopped && r.tagged == 0 && h.random.IntN(2) == 0 {
		return r
	}
	return nil
}

// serveAlone sends all traffic to one Revision. tagged gets up to three requests meanwhile, unless it is nil.
func (h *history) serveAlone(r *deployed, requests int, tagged *deployed) {
	targets := slices.Repeat([]*deployed{r}, requests)
	h.steps = append(h.steps, fmt.Sprintf("%s×%d", r.name, requests))
	if tagged != nil {
		tagged.tagged = 1 + h.random.IntN(3)
		for range tagged.tagged {
			targets = slices.Insert(targets, 1+h.random.IntN(len(targets)-1), tagged)
		}
		h.steps = append(h.steps, fmt.Sprintf("(tag %s×%d)", tagged.name, tagged.tagged))
	}
	for _, target := range targets {
		h.send(target)
	}
}

// split gives next a share of the traffic until it has had some requests.
func (h *history) split(previous, next *deployed, share float64, requests int) {
	h.steps = append(h.steps, fmt.Sprintf("%s+%s×%d@%g", previous.name, next.name, requests, share))
	for end := next.requests + requests; next.requests < end; {
		target := previous
		if h.random.Float64() < share {
			target = next
		}
		h.send(target)
	}
}

// send logs one request.
func (h *history) send(r *deployed) {
	h.clock = h.clock.Add(time.Duration(h.random.ExpFloat64()*float64(h.interval)).Truncate(time.Microsecond) + time.Microsecond)
	rate := 1 - (1-r.failureRate)*(1-h.outageRate)
	isFailed := h.random.Float64()*(rate+(1-rate)/float64(h.sampledRate)) < rate
	x := &table.Exchange{
		Time: table.NewTimestamp(h.clock), Namespace: "ns", Service: "a", Revision: r.name,
		Failed: &isFailed, DurationMS: new(int64(5)),
	}
	if !isFailed {
		x.DurationMS = new(h.slowness*r.latencyMS + h.random.Int64N(20*h.slowness))
		x.SampledRate = new(int64(h.sampledRate))
	}
	h.rows, h.inOutage[x] = append(h.rows, x), h.outageRate > 0
	r.requests++
}

// rowsAt returns what the table holds at a time. A request that is in flight has no outcome.
func (h *history) rowsAt(now time.Time) rowset.Rows {
	rows := historyQuerier{rows: h.rows}.matching(table.Filter{Until: now})
	for i, x := range rows {
		if x.Time.Time().Add(time.Duration(*x.DurationMS) * time.Millisecond).After(now) {
			rows[i] = new(*x)
			rows[i].Failed, rows[i].DurationMS = nil, nil
		}
	}
	return rows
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
	if slices.ContainsFunc(query.GroupBy, table.IsScore) || slices.Contains(query.GroupBy, "path") ||
		len(query.Filter.Where["unsplit"]) > 0 {
		return table.Aggregation{}, nil // No request has a score or a path, and none is a WebSocket.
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
