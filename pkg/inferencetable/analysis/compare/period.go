/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package compare

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/internal/format"
)

// sameMoment is how far apart two requests can be without showing that one side served alone.
const sameMoment = time.Second

// Period is the time range over which a [Pair] is compared. A request counts if it began within the range.
type Period struct {
	// Since is when the newer side got its first request, so that an outage or a busy hour affects both sides or
	// neither. If IsSequential is true, it is when the older side got its first request.
	Since time.Time `json:"since"`
	// Until is the exclusive end. Unless IsSequential is true, it follows the last request of the side that stopped first,
	// so that later load counts against neither. It also precedes now by at least the baseline's p99 latency, so that
	// each request has had time to get its response. It equals Since if no request is that old.
	Until time.Time `json:"until"`
	// IsSequential is true if one side has replaced the other, as in a rollout without a canary, or its rollback. The
	// period then has all requests of both, and the candidate cannot pass.
	IsSequential bool `json:"sequential,omitempty"`
}

// String describes the period in whole sentences.
func (p Period) String() string {
	if p.IsEmpty() {
		return p.Caveat()
	}
	text := fmt.Sprintf("The period is from %s to %s. %s", format.Time(p.Since), format.Time(p.Until), p.Caveat())
	return strings.TrimSpace(text)
}

// Caveat returns a sentence about what limits a comparison in this period, or "".
func (p Period) Caveat() string {
	switch {
	case p.IsEmpty():
		return "No request is old enough to be evaluated."
	case p.IsSequential:
		return "The two sides did not run at the same time, so a difference may have another cause."
	default:
		return ""
	}
}

// IsEmpty reports whether the period has no duration.
func (p Period) IsEmpty() bool {
	return p.Since.Equal(p.Until)
}

func (s Side) during(period Period) Side {
	s.Filter.Since, s.Filter.Until = period.Since, period.Until
	return s
}

// choosePeriod returns the time range in which to compare the two sides. findSpans must have run for both.
func (c *Comparison) choosePeriod(m match) Period {
	earlier, later := m.baseline, m.candidate
	if earlier.firstRequest.After(later.firstRequest) {
		earlier, later = later, earlier
	}
	hasEnded := !earlier.firstRequest.IsZero() && earlier.lastRequest.Before(later.firstRequest)
	if hasEnded && later.whole.Logged >= minMissedRequests {
		return c.wholePeriod(m)
	}

	p99 := time.Duration(m.baseline.whole.Duration.Quantile(0.99)) * time.Millisecond
	since := later.firstRequest
	until := slices.MinFunc([]time.Time{c.now.Add(-p99), c.queryEnd()}, time.Time.Compare)
	firstStop := slices.MinFunc([]time.Time{earlier.lastRequest, later.lastRequest}, time.Time.Compare)
	wentOn := earlier.lastRequest.Sub(later.lastRequest).Abs() > sameMoment
	if wentOn && !firstStop.Before(since) && firstStop.Before(until) {
		until = firstStop.Add(time.Microsecond)
	}
	if since.IsZero() || since.After(until) {
		since = until
	}
	return Period{Since: since.In(c.Report.Zone()), Until: until.In(c.Report.Zone())}
}

// wholePeriod returns the period that has all requests of both sides.
func (c *Comparison) wholePeriod(m match) Period {
	since := slices.MinFunc([]time.Time{m.baseline.firstRequest, m.candidate.firstRequest}, time.Time.Compare)
	return Period{Since: since.In(c.Report.Zone()), Until: c.queryEnd().In(c.Report.Zone()), IsSequential: true}
}

// servedAlone reports whether the candidate had all traffic for a while, and shared too little of it to be judged, as in
// a switch with draining pods or a rollback. pair is the result for the common period.
func (c *Comparison) servedAlone(ctx context.Context, querier table.Querier, pair Pair) (bool, error) {
	const maxRows = 10_000

	if pair.Period.IsSequential || pair.Baseline.whole.Logged == 0 || pair.Candidate.whole.Logged < minMissedRequests {
		return false, nil
	}
	// A turn is a request of the baseline next to one of the candidate. Many turns show a split of the traffic.
	filter, maxTurns := c.bothSides(pair), 100
	if pair.Verdict == TooFewRequests {
		filter, maxTurns = between(filter, pair.Candidate.firstRequest, pair.Candidate.lastRequest), plannedRequests
	}
	filter.Engine = table.EngineEmbedded
	candidate, err := rowfilter.Compile(table.Filter{}.With(usage.GroupField(c.Field), pair.Candidate.Value))
	if err != nil {
		return false, err
	}
	var requests, run, longestRun, turns, baselineRequests, baselineRun int
	var hasGap, wentBack bool // A gap is a long run of the baseline before one of the candidate.
	var previous table.Timestamp
	query := table.Query{Filter: filter, Projection: table.ShortColumns, Limit: maxRows}
	if pair.Verdict == NoDifference || pair.Verdict == Better {
		query.Limit = 0 // A pass needs maxTurns or all requests, because the newest can all be the baseline's.
	}
	for x, err := range table.SkipUnreadable(querier.Select(ctx, query), nil) {
		switch {
		case err != nil:
			return false, fmt.Errorf("read the order of the requests: %w", err)
		case turns == maxTurns:
			return false, nil
		case !candidate.Matches(x):
			baselineRequests, turns, run = baselineRequests+1, turns+min(run, 1), 0
			baselineRun++
			hasGap = hasGap || min(baselineRun, longestRun) >= minMissedRequests
		case x.Time != previous: // Requests with the same time have no order.
			requests, run, baselineRun, previous = requests+1, run+1, 0, x.Time
			longestRun = max(longestRun, run)
			wentBack = wentBack || (hasGap && run >= minMissedRequests)
		}
	}
	// A canary with a large share has long runs by chance. So the run must have most of its requests, or the baseline
	// must have missed minMissedRequests turns in it.
	isUnusual := longestRun*max(turns, minMissedRequests) >= minMissedRequests*(requests-longestRun)
	// Beside such a canary, the baseline's requests come singly. If they too come in runs, the traffic went back and forth.
	// A canary whose share was raised in steps has runs of both sides too, but its own are short on average, and come last.
	isAlternating := pair.Verdict != TooFewRequests && baselineRequests > 2*turns && (wentBack || requests > 10*turns)
	return longestRun >= minMissedRequests && (isUnusual || isAlternating), nil
}

func (c *Comparison) queryEnd() time.Time {
	return cmp.Or(c.Report.Filter.Until, c.now)
}

// findSpans looks up the times of each side's first and last request, unless they are known, as for a shared baseline.
func (c *Comparison) findSpans(ctx context.Context, querier table.Querier, sides ...*Side) (err error) {
	for _, side := range sides {
		if !side.lastRequest.IsZero() {
			continue
		}
		if side.lastRequest, err = findLastRequest(ctx, querier, side.Filter); err != nil {
			return err
		}
		if side.whole.Logged == 0 {
			continue
		}
		filter := side.Filter
		filter.Until = c.queryEnd()
		if side.firstRequest, err = usage.FindFirstRequest(ctx, querier, filter); err != nil {
			return err
		}
	}
	return nil
}

// bothSides returns the filter for the requests of both sides in a pair's period.
func (c *Comparison) bothSides(pair Pair) table.Filter {
	field := usage.GroupField(c.Field)
	filter := pair.Baseline.Filter.With(field, "")
	for _, side := range []Side{pair.Baseline, pair.Candidate} {
		// Select only the sides that have requests. Adding an empty side could override a user's filter that excludes it.
		if side.whole.Logged > 0 {
			filter.Where[field] = append(filter.Where[field], side.Value)
		}
	}
	return filter
}

// readSamples reads both sides of a pair in one pass over the table.
func (c *Comparison) readSamples(
	ctx context.Context, querier table.Querier, pair Pair,
) (baseline, candidate *sample, err error) {
	baseline, candidate = &sample{}, &sample{}
	if pair.Period.IsEmpty() {
		return baseline, candidate, nil
	}
	report, err := c.Report.Regroup(ctx, querier, c.bothSides(pair), slices.Concat(sampleFields, []string{c.Field}))
	if err != nil {
		return nil, nil, fmt.Errorf("count the requests of the common period: %w", err)
	}
	c.Report.Unreadable.Add(report.Unreadable...)
	for _, row := range report.Rows {
		switch row.Values[len(sampleFields)] {
		case pair.Baseline.Value:
			baseline.add(row)
		case pair.Candidate.Value:
			candidate.add(row)
		}
	}
	return baseline, candidate, nil
}
