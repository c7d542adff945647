/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package erasure

import (
	"context"
	"fmt"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/split"
)

// criteria is an erasure's filter in the forms that a pass needs, with the table to which it applies. It never changes.
type criteria struct {
	Table
	filter  table.Filter
	matcher *rowfilter.Matcher
	// team is the namespace and team part of the filter. Links are followed only to rows that match it.
	team table.Filter
}

func newCriteria(t Table, filter table.Filter) (*criteria, error) {
	filter.TeamBy = t.TeamBy
	matcher, err := rowfilter.Compile(filter)
	if err != nil {
		return nil, err
	}
	return &criteria{Table: t, filter: filter, matcher: matcher, team: table.Filter{}.Within(filter, t.TeamBy)}, nil
}

// isRetention reports whether a filter specifies at most a namespace, a team, a service, a component and a period.
// That erasure is about a place and not about a person, so it does not report the linked rows in other places.
func isRetention(filter table.Filter, teamBy string) bool {
	places := []string{"namespace", "service", "component", "time", table.TeamField(teamBy), table.MetadataPrefix + teamBy}
	isOther := func(c table.Comparison) bool { return !slices.Contains(places, c.Field) }
	return !filter.HasWords() && !filter.HasIDs() && !slices.ContainsFunc(filter.Conditions(), isOther)
}

func (c *criteria) isConfined() bool {
	return len(c.team.Where) > 0
}

// withoutMatches omits the rows that match the erasure's filter. A text needs a query, as the rows have no bodies.
func (c *criteria) withoutMatches(
	ctx context.Context, rows []*table.Exchange, unreadable *table.UnreadableFiles,
) ([]*table.Exchange, error) {
	filter := c.filter
	if !filter.HasWords() {
		return slices.DeleteFunc(slices.Clone(rows), c.matcher.Matches), nil
	}

	var matches []*table.Exchange
	err := inBatches(rows, func(some []*table.Exchange) error {
		filter.IDs = nil
		for _, x := range some {
			filter.IDs = append(filter.IDs, x.CorrelationID)
		}
		found := c.Querier.Select(ctx, table.Query{Filter: filter, Projection: table.ShortColumns})
		for x, err := range table.SkipUnreadable(found, unreadable) {
			if err != nil {
				return fmt.Errorf("search linked requests: %w", err)
			}
			matches = append(matches, x)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(slices.Clone(rows), split.NewSet(c.TeamBy, matches).Contains), nil
}

// scope selects the rows of the erasure's namespace, team and period.
func (c *criteria) scope() table.Filter {
	filter := c.team
	filter.Since, filter.Until = c.filter.Since, c.filter.Until
	filter.Engine = table.EngineEmbedded // Trino does not see the heads.
	return filter
}
