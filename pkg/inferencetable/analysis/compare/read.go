/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package compare

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	// maxSteps bounds the steps between two cuts of a timeline.
	maxSteps = 2000
	// silenceLookback is how long before the period a side's last request is searched for.
	silenceLookback = 24 * time.Hour
)

// readTimeline reads the counts of both sides over time. findSpans must have run for both. The timeline is cut at the
// first and last request of each side, so that a short split has short steps even in a long period.
func (c *Comparison) readTimeline(ctx context.Context, querier table.Querier, m match) (timeline, error) {
	// A younger request may have its response if it failed at once, but not if it is going to succeed.
	p99 := time.Duration(m.baseline.whole.Duration.Quantile(0.99)) * time.Millisecond
	settled := earliest(c.now.Add(-p99), c.end()).Truncate(time.Microsecond)

	field := usage.GroupField(c.Field)
	filter := m.baseline.Filter.With(field, "")
	var cuts []time.Time
	for _, side := range []*Side{m.baseline, m.candidate} {
		if !side.firstRequest.IsZero() {
			filter.Where[field] = append(filter.Where[field], side.Value)
			cuts = append(cuts, earliest(side.firstRequest, settled), earliest(side.lastRequest.Add(time.Microsecond), settled))
		}
	}
	if c.Field == revisionField && !m.candidate.isEarlier { // Another Revision may have replaced both.
		filter, cuts = filter.With(field, ""), append(cuts, settled)
		if selected := c.Report.Filter.Where[field]; len(selected) > 0 {
			filter.Where[field] = selected
		}
	}
	slices.SortFunc(cuts, time.Time.Compare)

	t := timeline{settled: settled, end: c.end()}
	for i := 1; i < len(cuts); i++ {
		filter.Since, filter.Until = cuts[i-1].In(c.Report.Zone()), cuts[i].In(c.Report.Zone())
		part, err := c.readSteps(ctx, querier, m, filter)
		if err != nil {
			return timeline{}, fmt.Errorf("count the requests over time: %w", err)
		}
		t.steps = append(t.steps, part...)
	}
	if len(t.steps) == 0 {
		return t, nil
	}
	filter.Since, filter.Until = settled.In(c.Report.Zone()), t.end.Truncate(time.Microsecond).In(c.Report.Zone())
	var err error
	if t.young, err = c.readSteps(ctx, querier, m, filter); err != nil {
		return timeline{}, fmt.Errorf("count the latest requests: %w", err)
	}
	return t, nil
}

func (c *Comparison) readSteps(
	ctx context.Context, querier table.Querier, m match, filter table.Filter,
) (steps, error) {
	byStart := map[int64]*step{}
	add := func(row usage.Row) {
		s := byStart[row.Start.Unix()]
		if s == nil {
			s = &step{since: latest(row.Start, filter.Since)}
			byStart[row.Start.Unix()] = s
		}
		s.until = latest(s.until, earliest(row.Last.Time().Add(time.Second).In(c.Report.Zone()), filter.Until))
		switch row.Values[len(sampleFields)] {
		case m.baseline.Value:
			s.sides[baselineSide].add(row)
		case m.candidate.Value:
			s.sides[candidateSide].add(row)
		default:
			s.others += row.Logged
		}
	}
	by, length := append(slices.Clip(sampleFields), c.Field), stepLength(filter.Until.Sub(filter.Since))
	for _, part := range c.splitByEngine(filter) {
		if err := c.Report.VisitSteps(ctx, querier, part, by, table.Step(length.String()), add); err != nil {
			return nil, err
		}
	}
	return slices.SortedFunc(maps.Values(byStart), func(a, b *step) int { return a.since.Compare(b.since) }), nil
}

// stepLength returns a round length, so that the steps fit into those of a chart.
func stepLength(period time.Duration) time.Duration {
	for _, seconds := range []int{1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800} {
		if length := time.Duration(seconds) * time.Second; period <= maxSteps*length {
			return length
		}
	}
	return (period / maxSteps).Truncate(time.Hour) + time.Hour
}

// splitByEngine leaves the time that Trino cannot see yet to the embedded engine, so that a verdict does not depend on
// the engine. The filter must have Until. No part is empty.
func (c *Comparison) splitByEngine(filter table.Filter) []table.Filter {
	parts := []table.Filter{filter}
	if flushed := c.Report.CompleteUntil; !flushed.IsZero() {
		parts = append(parts, filter)
		parts[0].Until = earliest(flushed, filter.Until)
		parts[1].Since, parts[1].Engine = latest(flushed, filter.Since), table.EngineEmbedded
	}
	return slices.DeleteFunc(parts, func(part table.Filter) bool { return !part.Since.Before(part.Until) })
}

// findSpans looks up the times of each side's first and last request, unless they are known, as for a shared baseline.
func (c *Comparison) findSpans(ctx context.Context, querier table.Querier, sides ...*Side) (err error) {
	for _, side := range sides {
		// side.Filter overrides a condition of the user that excludes the side.
		isExcluded := side.whole.Logged == 0 && !c.Report.Filter.Admits(usage.GroupField(c.Field), side.Value)
		if !side.lastRequest.IsZero() || isExcluded {
			continue
		}
		if side.firstRequest, err = c.findFirstRequest(ctx, querier, side.Filter); err != nil {
			return err
		}
		filter := side.Filter
		if filter.Engine = table.EngineEmbedded; !filter.Since.IsZero() {
			filter.Since = filter.Since.Add(-silenceLookback)
		}
		if side.lastRequest, err = usage.FindRequestTime(ctx, querier, table.Query{Filter: filter}); err != nil {
			return err
		}
		side.lastRequest = latest(side.firstRequest, side.lastRequest) // Rows may have been erased in between.
	}
	return nil
}

// findFirstRequest returns the time of the oldest request that matches, or the zero time.
func (c *Comparison) findFirstRequest(
	ctx context.Context, querier table.Querier, filter table.Filter,
) (time.Time, error) {
	// A sidecar's clock can be ahead.
	filter.Until = cmp.Or(filter.Until, c.now.Add(time.Hour))
	for _, part := range c.splitByEngine(filter) {
		if first, err := usage.FindFirstRequest(ctx, querier, part); err != nil || !first.IsZero() {
			return first, err
		}
	}
	return time.Time{}, nil
}

func (c *Comparison) end() time.Time {
	return earliest(c.now, cmp.Or(c.Report.Filter.Until, c.now))
}

func earliest(times ...time.Time) time.Time {
	return slices.MinFunc(times, time.Time.Compare)
}

func latest(times ...time.Time) time.Time {
	return slices.MaxFunc(times, time.Time.Compare)
}
