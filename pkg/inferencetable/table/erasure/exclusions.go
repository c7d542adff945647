/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package erasure

import (
	"context"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/hop"
)

// A search for linked rows by IDs or by conversations also finds the rows from which it starts, and reading those again
// would take most of an erasure's time. The functions in this file let the servers omit rows that cannot be linked.
// They never change what an erasure selects or reports.

const (
	// maxExclusions limits the origins and paths that are worth excluding from the searches of one batch.
	maxExclusions = 8
	// maxPathBytes limits an excluded path. Clients choose the paths, and a query must leave room for a [table.IDBudget].
	maxPathBytes = 1 << 10
)

// isExact reports whether a server accepts an exclusion, and takes each of its values literally.
func isExact(exclusion table.Conjunction, teamBy string) bool {
	isPattern := func(c table.Comparison) bool {
		return c.IgnoresCase(teamBy) || (c.Operator == table.Equal && c.Value == table.AnyValue)
	}
	return isSendable(exclusion) && !slices.ContainsFunc(exclusion, isPattern)
}

// isSendable reports whether an exclusion is valid, and reaches a server unchanged.
func isSendable(exclusion table.Conjunction) bool {
	parsed, err := table.ParseConjunction(exclusion.String())
	return err == nil && slices.Equal(parsed, exclusion)
}

// equals returns the condition that a column has a value, or is NULL for an empty value.
func equals(column, value string) table.Comparison {
	if value == "" {
		return table.Comparison{Field: column, Operator: table.NotEqual, Value: table.AnyValue}
	}
	return table.Comparison{Field: column, Operator: table.Equal, Value: value}
}

// excludingMatches narrows a filter to the rows that do not match the erasure's filter. It returns the filter unchanged
// if an exclusion cannot express the erasure's filter, for example because that has a text or a period.
func (c *criteria) excludingMatches(filter table.Filter) table.Filter {
	exclusion := table.Conjunction(c.filter.Conditions())
	if c.filter.HasIDs() || c.filter.Scope != nil || !isSendable(exclusion) {
		return filter
	}
	if exclusion.Filter().Values().Encode() != c.filter.Values().Encode() {
		return filter
	}
	return filter.Excluding(exclusion)
}

// excludingCreators narrows a search for the fetches of some responses. It omits the paths at which those responses were
// created, except for GET requests. Any other fetch has the response ID in its path: see isFetch.
func (c *criteria) excludingCreators(filter table.Filter, creators map[string][]*table.Exchange) table.Filter {
	paths := make(map[string]bool)
	for _, rows := range creators {
		if len(paths) < maxExclusions && len(rows[0].Path) <= maxPathBytes {
			paths[rows[0].Path] = true
		}
	}
	for _, path := range slices.Sorted(maps.Keys(paths)) {
		hasID := slices.ContainsFunc(filter.IDs, func(id string) bool { return strings.Contains(path, id) })
		exclusion := table.Conjunction{equals("path", path), {Field: "method", Operator: table.NotEqual, Value: "GET"}}
		if !hasID && isExact(exclusion, c.TeamBy) {
			filter = filter.Excluding(exclusion)
		}
	}
	return filter
}

// mayHaveHops reports whether [hop.Finder] can find a hop or a candidate for one of the rows, in any team. The hops of a
// request have different origins, so it asks whether any row of another origin shares an ID with them.
func (c *criteria) mayHaveHops(ctx context.Context, rows []*table.Exchange) bool {
	byOrigin := make(map[hop.Origin][]*table.Exchange)
	for _, x := range rows {
		byOrigin[hop.NewOrigin(x)] = append(byOrigin[hop.NewOrigin(x)], x)
	}
	if len(byOrigin) > maxExclusions {
		return true
	}
	for origin, own := range byOrigin {
		exclusion := table.Conjunction{
			equals("namespace", origin.Namespace), equals("service", origin.Service), equals("component", origin.Component),
		}
		if !isExact(exclusion, c.TeamBy) {
			return true
		}
		others := &probe{Querier: c.Querier}
		_, err := hop.Finder{Querier: others, Among: table.Filter{}.Excluding(exclusion)}.Find(ctx, own)
		if err != nil || others.hasResult {
			return true
		}
	}
	return false
}

// probe is a [table.Querier] whose Select yields nothing, and only notes whether it had a result. An error is a result
// too, so that the search that follows can report it.
type probe struct {
	table.Querier
	hasResult bool
}

func (p *probe) Select(ctx context.Context, query table.Query) iter.Seq2[*table.Exchange, error] {
	return func(func(*table.Exchange, error) bool) {
		if p.hasResult {
			return
		}
		query.Limit = 1
		for x, err := range p.Querier.Select(ctx, query) {
			p.hasResult = x != nil || err != nil
			return
		}
	}
}
