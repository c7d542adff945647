/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package hop

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

// The sample of [FindMix] has the newest rows of the busiest origins, so that one does not hide the others.
const (
	sampledOrigins       = 10
	sampledRowsPerOrigin = 25
)

// Mix has the origins of one request's hops that a selection contains, from the outermost to the innermost. It is empty
// if the selection is not known to mix hops.
type Mix []Origin

// CountOrigins returns how many rows of a selection each service and component has. The origins have no namespace.
func CountOrigins(ctx context.Context, querier table.Querier, filter table.Filter) (map[Origin]int64, error) {
	query := table.AggregateQuery{Filter: filter, GroupBy: []string{"service", "component"}, Limit: sampledOrigins}
	result, err := querier.Aggregate(ctx, query)
	if err != nil {
		return nil, fmt.Errorf("list the services: %w", err)
	}
	counts := make(map[Origin]int64)
	for _, group := range result.Groups {
		counts[Origin{Service: group.Values[0], Component: group.Values[1]}] = int64(group.Exchanges)
	}
	return counts, nil
}

// FindMix looks in a sample of a selection for a request that is in it more than once. counts is what [CountOrigins]
// returns. Unreadable files are skipped.
func FindMix(ctx context.Context, querier table.Querier, filter table.Filter, counts map[Origin]int64) (Mix, error) {
	origins := slices.SortedFunc(maps.Keys(counts), func(a, b Origin) int {
		return cmp.Or(cmp.Compare(counts[b], counts[a]), cmp.Compare(a.Name(), b.Name()))
	})
	var sample []*table.Exchange
	for _, origin := range origins[:min(len(origins), sampledOrigins)] {
		query := table.Query{SkipPending: true, Projection: table.ShortColumns, Limit: sampledRowsPerOrigin}
		query.Filter = filter.With("service", origin.Service).With("component", origin.Component)
		for x, err := range table.SkipUnreadable(querier.Select(ctx, query), nil) {
			if err != nil {
				return nil, fmt.Errorf("read a sample of the selection: %w", err)
			}
			sample = append(sample, x)
		}
	}

	chains, err := FindAmong(ctx, querier, filter, sample, nil)
	var mix Mix
	for _, chain := range chains {
		if len(chain.Hops) > max(len(mix), 1) {
			mix = nil
			for _, x := range chain.Hops {
				mix = append(mix, NewOrigin(x))
			}
		}
	}
	return mix, err
}

// Warning returns sentences with the filter that picks each hop. The mix must not be empty.
func (m Mix) Warning() string {
	var filters []string
	for _, origin := range m {
		filters = append(filters, m.filter(origin))
	}
	filters[0] += " (the outermost)"
	return "The selection mixes hops, so it has some requests twice or more. Pick one hop with the filter " +
		strings.Join(filters, ", or ") + "."
}

// filter returns the fewest conditions that tell one hop from the others.
func (m Mix) filter(origin Origin) string {
	var conditions []string
	others := slices.Clone(m)
	narrow := func(field string, value func(Origin) string) {
		before := len(others)
		others = slices.DeleteFunc(others, func(other Origin) bool { return value(other) != value(origin) })
		if len(others) == before {
			return
		}
		condition := table.Comparison{Field: field, Operator: table.Equal, Value: value(origin)}
		if condition.Value == "" {
			condition.Operator, condition.Value = table.NotEqual, table.AnyValue
		}
		conditions = append(conditions, condition.String())
	}
	narrow("service", func(o Origin) string { return o.Service })
	narrow("component", func(o Origin) string { return o.Component })
	narrow("namespace", func(o Origin) string { return o.Namespace })
	return strings.Join(conditions, " and ")
}
