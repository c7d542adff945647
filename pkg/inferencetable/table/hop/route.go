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
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// Route identifies the rows that an origin has logged for one model, or for all if Model is [table.AnyValue].
type Route struct {
	Origin
	Model string
}

// Routes holds the traffic of each route. A group has one sum, which is that of the input and output tokens.
type Routes map[Route]table.Group

// CountRoutes sums up the matching rows of each route. Those beyond [table.MaxGroups] count for the zero route.
func CountRoutes(ctx context.Context, querier table.Querier, filter table.Filter) (Routes, error) {
	return countRoutes(ctx, querier, filter, "")
}

// dateRoutes is [CountRoutes] with the time of each route's last request, which only a query with steps returns.
func dateRoutes(ctx context.Context, querier table.Querier, filter table.Filter) (Routes, error) {
	const maxYears = 10
	filter.Until = cmp.Or(filter.Until, time.Now())
	if since := filter.Until.AddDate(-maxYears, 0, 0); since.After(filter.Since) {
		filter.Since = since
	}
	return countRoutes(ctx, querier, filter, table.Month)
}

func countRoutes(ctx context.Context, querier table.Querier, filter table.Filter, step table.Step) (Routes, error) {
	result, err := querier.Aggregate(ctx, table.AggregateQuery{
		Filter: filter, Step: step, GroupBy: []string{"namespace", "service", "component", "model"},
		Sums: []string{"input_tokens", "output_tokens"}, IsWeighted: true, Limit: table.MaxGroups,
	})
	if err != nil {
		return nil, fmt.Errorf("list the services: %w", err)
	}
	routes := make(Routes)
	for _, group := range slices.Concat(result.Groups, result.Others) {
		var route Route
		if v := group.Values; len(v) > 0 {
			route = Route{Origin{Namespace: v[0], Service: v[1], Component: v[2]}, v[3]}
		}
		routes.Add(route, group, group.Sums[0], group.Sums[1])
	}
	return routes, nil
}

// Add adds the rows of a group, which have these tokens, to a route.
func (r Routes) Add(route Route, group table.Group, input, output table.Sum) {
	input.Add(output)
	r.Merge(Routes{route: {Exchanges: group.Exchanges, Weight: group.Weight, Last: group.Last, Sums: []table.Sum{input}}})
}

// Merge adds the traffic of other routes.
func (r Routes) Merge(other Routes) {
	for route, group := range other {
		sum := r[route]
		sum.Add(group)
		r[route] = sum
	}
}

// Where returns the routes that isKept accepts.
func (r Routes) Where(isKept func(Route) bool) Routes {
	kept := maps.Clone(r)
	maps.DeleteFunc(kept, func(route Route, _ table.Group) bool { return !isKept(route) })
	return kept
}

// Total returns the traffic of all routes.
func (r Routes) Total() table.Group {
	total := table.Group{Sums: make([]table.Sum, 1)}
	for _, group := range r {
		total.Add(group)
	}
	return total
}

// Origins returns the origins of the routes, sorted by name.
func (r Routes) Origins() []Origin {
	origins := make(map[Origin]bool)
	for route := range r {
		origins[route.Origin] = true
	}
	return slices.SortedFunc(maps.Keys(origins), compareOrigins)
}

// busiestFirst returns the routes in descending order of their requests.
func (r Routes) busiestFirst() []Route {
	return slices.SortedFunc(maps.Keys(r), func(a, b Route) int {
		return cmp.Or(cmp.Compare(r[b].Weight, r[a].Weight), compareRoutes(a, b))
	})
}

func compareRoutes(a, b Route) int {
	return cmp.Or(compareOrigins(a.Origin, b.Origin), cmp.Compare(a.Model, b.Model))
}

func (o Origin) allModels() Route {
	return Route{o, table.AnyValue}
}

// routeSet can also hold all routes of an origin, as one element.
type routeSet map[Route]bool

func (s routeSet) has(route Route) bool {
	return s[route] || s[route.allModels()]
}
