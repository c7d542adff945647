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
				matches = append(matches, match{s, busiest, side})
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
		baseline, err := chooseBaseline(ctx, querier, revisions[:i], revisions[i])
		if err != nil {
			return nil, fmt.Errorf("find the baseline of %q: %w", revisions[i].Value, err)
		}
		revisions[i].isEarlier = i < len(revisions)-1
		baseline.isAncestor = baseline.isAncestor || revisions[i].isAncestor || !revisions[i].isEarlier
		matches = append(matches, match{s, baseline, revisions[i]})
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

// chooseBaseline returns the oldest Revision that served beside the candidate as it began, or else the one that served
// last before it. older is sorted by age.
func chooseBaseline(ctx context.Context, querier table.Querier, older []*Side, candidate *Side) (*Side, error) {
	times, err := requestTimes(ctx, querier, table.Query{Filter: candidate.Filter, OldestFirst: true, Limit: 200})
	if err != nil || len(times) == 0 || len(older) == 1 {
		return older[len(older)-1], err
	}
	// The candidate's first and last requests may have come through its tag, while another Revision served.
	began, middle := times[min(len(times)/2, minServedRequests-1)], times[len(times)/2]
	query := table.Query{Filter: candidate.Filter.With(revisionField, ""), Projection: table.ShortColumns, Limit: 1000}
	query.Filter.Until, query.Filter.Engine = middle.Add(time.Microsecond), table.EngineEmbedded
	for _, side := range older {
		query.Filter.Where[revisionField] = append(query.Filter.Where[revisionField], side.Value)
	}
	requests, most := map[string]int{}, 0
	for x, err := range table.SkipUnreadable(querier.Select(ctx, query), nil) {
		if err != nil {
			return nil, err
		}
		if most >= minServedRequests && x.Time.Time().Before(began) {
			break
		}
		requests[x.Revision]++
		most = max(most, requests[x.Revision])
	}
	if most == 0 {
		return older[len(older)-1], nil
	}
	hasServed := func(side *Side) bool { return requests[side.Value] >= min(minServedRequests, (most+1)/2) }
	return older[slices.IndexFunc(older, hasServed)], nil
}

// revisionNumber returns the number at the end of a Revision's name, such as 2 for shop-00002, or else 0.
func revisionNumber(name string) int {
	number, _ := strconv.Atoi(name[strings.LastIndexByte(name, '-')+1:])
	return number
}
