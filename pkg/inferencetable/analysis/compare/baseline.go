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
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	// ageLookback is how long before the period the first request of a Revision is searched for.
	ageLookback = 30 * 24 * time.Hour
	// minHeadStart is how many requests show that one Revision came before another.
	minHeadStart = 50
)

// matchSides gives each side of a scope but one a baseline. The values of a field other than revision have no age, so
// their baseline is the busiest.
func (c *Comparison) matchSides(ctx context.Context, querier table.Querier, s *scope) (matches []match, err error) {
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
	for _, side := range s.sides {
		if side.firstLogged, err = c.findFirstRequest(ctx, querier, c.pastOf(s, side)); err != nil {
			return nil, err
		}
	}
	slices.SortStableFunc(s.sides, func(a, b *Side) int { return a.firstLogged.Compare(b.firstLogged) })
	// The newest comes first, because that is the one being rolled out.
	for i := len(s.sides) - 1; i > 0; i-- {
		baseline, err := chooseBaseline(ctx, querier, s.sides[:i], s.sides[i])
		if err != nil {
			return nil, fmt.Errorf("find the baseline of %q: %w", s.sides[i].Value, err)
		}
		s.sides[i].isEarlier = i < len(s.sides)-1
		matches = append(matches, match{s, baseline, s.sides[i]})
	}
	return matches, nil
}

// pastOf selects the requests of a Revision that show its age. Neither the start of the period nor a filter makes a
// Revision new.
func (c *Comparison) pastOf(s *scope, side *Side) table.Filter {
	filter := table.Filter{Until: side.Filter.Until, Engine: side.Filter.Engine}.With(revisionField, side.Value)
	if !side.Filter.Since.IsZero() {
		filter.Since = side.Filter.Since.Add(-ageLookback)
	}
	for i, value := range s.values {
		if slices.Contains(serviceFields, c.Report.By[i]) {
			filter = filter.With(c.Report.By[i], value)
		}
	}
	return filter
}

// chooseBaseline returns the older Revision that has the most requests beside the candidate or just before it.
func chooseBaseline(ctx context.Context, querier table.Querier, older []*Side, candidate *Side) (*Side, error) {
	if len(older) == 1 {
		return older[0], nil
	}
	beside := candidate.Filter.With(revisionField, "")
	for _, side := range older {
		beside.Where[revisionField] = append(beside.Where[revisionField], side.Value)
	}
	before := table.Query{Filter: beside, Projection: table.ShortColumns, Limit: intervalRequests}
	before.Filter.Until, before.Filter.Engine = candidate.firstRequest, table.EngineEmbedded
	beside.Since, beside.Until = candidate.firstRequest, candidate.lastRequest.Add(time.Microsecond)

	counts, err := table.CountBy(ctx, querier, beside, revisionField)
	if err != nil {
		return nil, err
	}
	requests := map[string]int{}
	for _, group := range counts.Groups {
		requests[group.Values[0]] = group.Exchanges
	}
	for x, err := range table.SkipUnreadable(querier.Select(ctx, before), nil) {
		if err != nil {
			return nil, err
		}
		requests[x.Revision]++
	}
	return slices.MaxFunc(older, func(a, b *Side) int { return requests[a.Value] - requests[b.Value] }), nil
}

// Choice lists the values that can be compared within one service.
type Choice struct {
	// Scope is as in [Pair]. Service holds the conditions that select it, such as service=shop.
	Scope   string
	Service []string
	Values  []string
	// Baseline and Candidate are the latest rollout. Only [Comparison.SuggestNames] sets them, if their order is clear.
	Baseline, Candidate string
}

// Choices returns the values of the compared field that have requests.
func (c *Comparison) Choices() []Choice {
	choices := make([]Choice, len(c.scopes))
	for i, s := range c.scopes {
		choices[i] = Choice{Scope: s.name(), Service: c.serviceConditions(s)}
		for _, side := range s.sides {
			choices[i].Values = append(choices[i].Values, side.Value)
		}
	}
	return choices
}

// SuggestNames returns up to limit [Comparison.Choices] of a comparison without names. It omits the services with a
// single value, unless there are no others.
func (c *Comparison) SuggestNames(ctx context.Context, querier table.Querier, limit int) ([]Choice, error) {
	var suggestions []Choice
	for i, choice := range c.Choices() {
		s := c.scopes[i]
		if len(suggestions) == limit || (len(s.sides) == 1 && len(c.Pairs) > 0) {
			continue
		}
		if len(s.matches) > 0 && c.Field == revisionField {
			newest := s.matches[0]
			past := c.pastOf(s, newest.baseline)
			past.Until = newest.candidate.firstLogged
			headStart, err := table.Count(ctx, querier, past)
			if err != nil {
				return nil, fmt.Errorf("count the requests before %q: %w", newest.candidate.Value, err)
			}
			if headStart.Exchanges >= minHeadStart {
				choice.Baseline, choice.Candidate = newest.baseline.Value, newest.candidate.Value
			}
		}
		suggestions = append(suggestions, choice)
	}
	return suggestions, nil
}
