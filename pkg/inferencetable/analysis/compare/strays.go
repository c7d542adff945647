/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package compare

import (
	"context"
	"fmt"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	// maxStrays is the most requests at one end of a side's traffic that can be strays.
	maxStrays = minMissedRequests - 1
	// minMissedBeforeStrays is how many expected requests a side must miss between its traffic and its strays. It exceeds
	// minMissedRequests, because the longest of many gaps is tested, and the side's share may have been lowered.
	minMissedBeforeStrays = 100
)

// trimStrays returns m with copies of its sides that lack their strays: the few requests that a Revision gets long
// before or after it serves, as through its tag. They would stretch the period over a time in which one side served
// alone. findSpans must have run for both sides.
func (c *Comparison) trimStrays(ctx context.Context, querier table.Querier, m match) (match, error) {
	trimmed := match{m.scope, new(*m.baseline), new(*m.candidate)}
	for _, sides := range [][2]*Side{{trimmed.baseline, m.candidate}, {trimmed.candidate, m.baseline}} {
		for _, isStart := range []bool{false, true} {
			if err := sides[0].trimEnd(ctx, querier, sides[1], isStart); err != nil {
				return match{}, fmt.Errorf("look for stray requests of %q: %w", sides[0].Value, err)
			}
		}
	}
	return trimmed, nil
}

// trimEnd removes the strays at the start or the end of a side's traffic.
func (s *Side) trimEnd(ctx context.Context, querier table.Querier, other *Side, isStart bool) error {
	limit := min(maxStrays+1, s.whole.Logged-minMissedRequests+1)
	if limit < 2 || other.whole.Logged < minMissedBeforeStrays {
		return nil
	}
	filter := between(s.Filter, s.firstRequest, s.lastRequest)
	times, err := requestTimes(ctx, querier, table.Query{Filter: filter, OldestFirst: isStart, Limit: limit})
	if err != nil {
		return err
	}

	otherEnd := s.firstRequest
	if isStart {
		otherEnd = s.lastRequest
	}
	for strays := len(times) - 1; strays > 0; strays-- {
		end, stray, requests := times[strays], times[strays-1], s.whole.Logged-strays
		// Only a gap that is long for this side is worth two more passes over the table.
		meanInterval := end.Sub(otherEnd).Abs() / time.Duration(requests)
		if stray.Sub(end).Abs() < max(minSilence, minMissedRequests*meanInterval) {
			continue
		}
		beside, err := table.Count(ctx, querier, between(other.Filter, otherEnd, end))
		if err != nil {
			return err
		}
		gap := between(other.Filter, end, stray)
		gap.Since, gap.Until = gap.Since.Add(sameMoment), gap.Until.Add(-sameMoment)
		alone, err := table.Count(ctx, querier, gap)
		if err != nil {
			return err
		}
		share := float64(requests) / float64(requests+beside.Exchanges)
		if share*float64(alone.Exchanges) < minMissedBeforeStrays {
			continue
		}
		s.whole.Logged = requests
		if isStart {
			s.firstRequest = end
		} else {
			s.lastRequest, s.strays = end, strays
		}
		return nil
	}
	return nil
}

// requestTimes returns the times of the readable exchanges of a query.
func requestTimes(ctx context.Context, querier table.Querier, query table.Query) (times []time.Time, err error) {
	query.Projection, query.Filter.Engine = table.ShortColumns, table.EngineEmbedded
	for x, err := range table.SkipUnreadable(querier.Select(ctx, query), nil) {
		if err != nil {
			return nil, fmt.Errorf("read the times of requests: %w", err)
		}
		times = append(times, x.Time.Time())
	}
	return times, nil
}

// between returns the filter for the time between two instants, in either order, and including both.
func between(filter table.Filter, a, b time.Time) table.Filter {
	if a.After(b) {
		a, b = b, a
	}
	filter.Since, filter.Until = a, b.Add(time.Microsecond)
	return filter
}
