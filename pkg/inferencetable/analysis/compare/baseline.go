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
	"strconv"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// matchSides gives each side of a scope but one a baseline. The values of a field other than revision have no age, so
// their baseline is the busiest.
func (c *Comparison) matchSides(ctx context.Context, querier table.Querier, s *scope) ([]match, error) {
	var matches []match
	if c.Field != revisionField || len(s.sides) == 1 {
		busiest := slices.MaxFunc(s.sides, func(a, b *Side) int { return cmp.Compare(a.whole.Requests, b.whole.Requests) })
		for _, side := range s.sides {
			if side != busiest {
				matches = append(matches, match{s.values, busiest, side})
			}
		}
		return matches, nil
	}

	if err := c.findSpans(ctx, querier, s.sides...); err != nil {
		return nil, err
	}
	revisions := sortByAge(s.sides)
	// The newest comes first, because that is the one being rolled out.
	for i := len(revisions) - 1; i > 0; i-- {
		baseline, err := c.chooseBaseline(ctx, querier, revisions[:i], revisions[i])
		if err != nil {
			return nil, err
		}
		matches = append(matches, match{s.values, baseline, revisions[i]})
	}
	return matches, nil
}

// sortByAge returns Revisions with the oldest first: by Knative's numbers, or else by the first request in the period.
func sortByAge(revisions []*Side) []*Side {
	areNumbered := !slices.ContainsFunc(revisions, func(side *Side) bool { return revisionNumber(side.Value) == 0 })
	return slices.SortedStableFunc(slices.Values(revisions), func(a, b *Side) int {
		if areNumbered {
			return cmp.Compare(revisionNumber(a.Value), revisionNumber(b.Value))
		}
		return a.firstRequest.Compare(b.firstRequest)
	})
}

// chooseBaseline returns the oldest Revision that served beside the candidate, or else its predecessor. older is sorted
// by age. A few stray requests to a retired Revision, as through its tag, count only if no other Revision had more.
func (c *Comparison) chooseBaseline(
	ctx context.Context, querier table.Querier, older []*Side, candidate *Side,
) (*Side, error) {
	predecessor := older[len(older)-1]
	mayOverlap := func(side *Side) bool { return !side.lastRequest.Before(candidate.firstRequest) }
	if !slices.ContainsFunc(older[:len(older)-1], mayOverlap) {
		return predecessor, nil
	}

	filter := candidate.Filter.With(revisionField, "")
	filter.Since, filter.Until = candidate.firstRequest, candidate.lastRequest.Add(time.Microsecond)
	query := table.AggregateQuery{Filter: filter, GroupBy: []string{revisionField}, Limit: table.MaxGroups}
	result, err := querier.Aggregate(ctx, query)
	if err != nil {
		return nil, fmt.Errorf("count the requests beside %q: %w", candidate.Value, err)
	}
	c.Report.Unreadable.Add(result.Unreadable...)
	requests := map[string]int{}
	for _, group := range result.Groups {
		requests[group.Values[0]] = min(group.Exchanges, minMissedRequests)
	}
	// Of several maximal elements, MaxFunc returns the first.
	baseline := slices.MaxFunc(older, func(a, b *Side) int { return cmp.Compare(requests[a.Value], requests[b.Value]) })
	if requests[baseline.Value] == 0 {
		return predecessor, nil
	}
	return baseline, nil
}

// revisionNumber returns the number at the end of a Revision's name, such as 2 for shop-00002, or else 0.
func revisionNumber(name string) int {
	number, _ := strconv.Atoi(name[strings.LastIndexByte(name, '-')+1:])
	return number
}
