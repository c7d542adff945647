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
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/split"
)

// isRetention reports whether a filter names at most a namespace, a team, a service, a component and a period. Such an
// erasure is about a place and not about a person, so the rows of other places are no leftovers.
func isRetention(filter table.Filter, teamBy string) bool {
	places := []string{"namespace", "service", "component", "time", table.TeamField(teamBy), table.MetadataPrefix + teamBy}
	isOther := func(c table.Comparison) bool { return !slices.Contains(places, c.Field) }
	return !filter.HasWords() && !filter.HasIDs() && !slices.ContainsFunc(filter.Conditions(), isOther)
}

func (w *walker) isConfined() bool {
	return len(w.team.Where) > 0
}

// withoutMatches omits the rows that match the erasure's filter. A text filter needs a query, as rows lack bodies.
func (w *walker) withoutMatches(ctx context.Context, rows []*table.Exchange) ([]*table.Exchange, error) {
	filter := w.request.Filter
	if !filter.HasWords() {
		return slices.DeleteFunc(slices.Clone(rows), w.matcher.Matches), nil
	}

	var matches []*table.Exchange
	err := inBatches(rows, func(some []*table.Exchange) error {
		filter.IDs = nil
		for _, x := range some {
			filter.IDs = append(filter.IDs, x.CorrelationID)
		}
		found := w.Querier.Select(ctx, table.Query{Filter: filter, Projection: table.ShortColumns})
		for x, err := range table.SkipUnreadable(found, &w.unreadable) {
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
	return slices.DeleteFunc(slices.Clone(rows), split.NewSet(w.TeamBy, matches).Contains), nil
}

// scope selects the rows of the erasure's namespace, team and period.
func (w *walker) scope() table.Filter {
	filter := w.team
	filter.Since, filter.Until = w.request.Filter.Since, w.request.Filter.Until
	filter.Engine = table.EngineEmbedded // Trino does not see the heads.
	return filter
}
