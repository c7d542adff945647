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
		return "The two sides mostly did not run at the same time, so a difference may have another cause."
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
	since := slices.MaxFunc([]time.Time{m.baseline.firstRequest, m.candidate.firstRequest}, time.Time.Compare)
	until := c.answeredUntil(m)
	firstStop := slices.MinFunc([]time.Time{m.baseline.lastRequest, m.candidate.lastRequest}, time.Time.Compare)
	wentOn := m.baseline.lastRequest.Sub(m.candidate.lastRequest).Abs() > sameMoment
	if wentOn && !firstStop.Before(since) && firstStop.Before(until) {
		until = firstStop.Add(time.Microsecond)
	}
	if since.IsZero() || since.After(until) {
		since = until
	}
	return Period{Since: since.In(c.Report.Zone()), Until: until.In(c.Report.Zone())}
}

// answeredUntil returns the time before which each request has had time to get its response.
func (c *Comparison) answeredUntil(m match) time.Time {
	p99 := time.Duration(m.baseline.whole.Duration.Quantile(0.99)) * time.Millisecond
	return slices.MinFunc([]time.Time{c.now.Add(-p99), c.queryEnd()}, time.Time.Compare)
}

// wholePeriod returns the period that has all requests of both sides.
func (c *Comparison) wholePeriod(m match) Period {
	since := slices.MinFunc([]time.Time{m.baseline.firstRequest, m.candidate.firstRequest}, time.Time.Compare)
	return Period{Since: since.In(c.Report.Zone()), Until: c.queryEnd().In(c.Report.Zone()), IsSequential: true}
}

// isSwitch reports whether the traffic was switched between the sides, and not split: the candidate got most of its
// requests in one run, or each side got most of its requests in turns. pair is the result for the common period.
// It keeps a pass only if the requests have changed sides more often than draining pods and tags can cause.
func (c *Comparison) isSwitch(ctx context.Context, querier table.Querier, m match, pair *Pair) (bool, error) {
	const minRuns, maxRuns, maxRows = 25, 1000, 10_000

	if pair.Baseline.whole.Logged == 0 || pair.Candidate.whole.Logged < minServedRequests {
		return false, nil
	}
	query := table.Query{Filter: c.bothSides(m, pair.Period), Projection: table.ShortColumns, Limit: maxRows}
	query.Filter.Engine = table.EngineEmbedded
	// If the common period is too short for a verdict, as when pods drain, the time after it counts too.
	if pair.Verdict == TooFewRequests {
		query.Filter = between(query.Filter, pair.Candidate.firstRequest, pair.Candidate.lastRequest)
	} else if pair.Verdict != Worse {
		query.Limit = 0 // A pass needs maxRuns or all requests, because the newest can all be one side's.
	}
	candidate, err := rowfilter.Compile(table.Filter{}.With(usage.GroupField(c.Field), pair.Candidate.Value))
	if err != nil {
		return false, err
	}
	runs, ties := []int{0}, 0
	var previous table.Timestamp
	for x, err := range table.SkipUnreadable(querier.Select(ctx, query), nil) {
		if err != nil {
			return false, fmt.Errorf("read the order of the requests: %w", err)
		}
		switch {
		case len(runs) == maxRuns:
			return showsSwitch(runs), nil
		case candidate.Matches(x) != (len(runs)%2 == 0):
			runs = append(runs, 1)
		case x.Time != previous: // Requests with the same time have no order.
			runs[len(runs)-1]++
		default:
			ties++
		}
		previous = x.Time
	}
	if pair.Verdict != Worse && len(runs)+ties < minRuns {
		pair.Verdict = TooFewRequests
	}
	return showsSwitch(runs), nil
}

// showsSwitch takes the lengths of the runs of the baseline and the candidate in alternation. A split gives many runs
// of ten too, but only to the side with the larger share. So they are turns only if they change sides, or are long.
func showsSwitch(runs []int) bool {
	const longRun = 30
	var all, inTurns, longest [2]int
	lastTurn := -1
	for i, length := range runs {
		side := i % 2
		all[side], longest[side] = all[side]+length, max(longest[side], length)
		if length >= longRun || (length >= minServedRequests && side != lastTurn) {
			inTurns[side], lastTurn = inTurns[side]+length, side
		}
	}
	isOneRun := all[0] == 0 || (longest[1] >= minServedRequests && 2*longest[1] > all[1])
	return isOneRun || (2*inTurns[0] > all[0] && 2*inTurns[1] > all[1])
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

// bothSides returns the filter for the requests of both sides in a period.
func (c *Comparison) bothSides(m match, period Period) table.Filter {
	field := usage.GroupField(c.Field)
	filter := m.baseline.during(period).Filter.With(field, "")
	for _, side := range []*Side{m.baseline, m.candidate} {
		// Select only the sides that have requests. Adding an empty side could override a user's filter that excludes it.
		if side.whole.Logged > 0 {
			filter.Where[field] = append(filter.Where[field], side.Value)
		}
	}
	return filter
}

// readSamples reads both sides in one pass over the table.
func (c *Comparison) readSamples(
	ctx context.Context, querier table.Querier, m match, period Period,
) (baseline, candidate *sample, err error) {
	baseline, candidate = &sample{}, &sample{}
	if period.IsEmpty() {
		return baseline, candidate, nil
	}
	report, err := c.Report.Regroup(ctx, querier, c.bothSides(m, period), append(slices.Clip(sampleFields), c.Field))
	if err != nil {
		return nil, nil, fmt.Errorf("count the requests of both sides: %w", err)
	}
	c.Report.Unreadable.Add(report.Unreadable...)
	for _, row := range report.Rows {
		switch row.Values[len(sampleFields)] {
		case m.baseline.Value:
			baseline.add(row)
		case m.candidate.Value:
			candidate.add(row)
		}
	}
	return baseline, candidate, nil
}
