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
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
)

// talliedSampleRows is the size of the sample that [TallyRepeats] links if there are more than [MaxConfirmedRows].
const talliedSampleRows = 20_000

// Route identifies the rows that an outer hop, such as a gateway, has logged for one model.
type Route struct {
	Origin Origin
	Model  string
	// IsTransformer is true for a transformer whose predictor is logged too. The route then has all its models, and Model
	// is empty.
	IsTransformer bool
}

// Includes reports whether the rows of an origin for a model belong to the route.
func (r Route) Includes(origin Origin, model string) bool {
	return r.Origin == origin && (r.IsTransformer || r.Model == model)
}

// Tally counts the requests of a route, and those among them that an inner hop has logged too.
type Tally struct {
	Route
	Total, Repeats int64
	// Unforwarded has the failed and pending rows that have reached no inner hop, as after a gateway's 429.
	Unforwarded []*table.Exchange
}

// IsPartial reports whether leaving out all rows but Unforwarded could drop a request.
func (t Tally) IsPartial() bool {
	return t.Repeats+int64(len(t.Unforwarded)) < t.Total
}

// TallyRepeats returns a tally for each route that repeats an inner hop of the selection, sorted by name. isSampled is
// true if there were too many rows to link them all. counts comes from [CountOrigins].
func TallyRepeats(
	ctx context.Context, querier table.Querier, filter table.Filter, counts map[Origin]int64,
) (tallies []Tally, isSampled bool, err error) {
	// An inner hop can begin just outside the period. It is then billed in the period next to it.
	linker := routeLinker{finder: Finder{Querier: querier, Among: filter}, transformers: listTransformers(counts)}
	linker.finder.Among.Since, linker.finder.Among.Until = time.Time{}, time.Time{}
	if tallies, err = linker.tallyTransformers(ctx, filter); err != nil {
		return nil, false, err
	}
	candidates, rows, err := findCandidates(ctx, querier, filter)
	if err != nil || rows == 0 {
		return tallies, false, err
	}
	linked, err := linker.tally(ctx, candidates, rows, func(route Route) bool { return !route.IsTransformer })
	if err != nil {
		return nil, false, err
	}
	tallies = append(tallies, linked...)
	slices.SortFunc(tallies, func(a, b Tally) int {
		return cmp.Or(compareOrigins(a.Origin, b.Origin), cmp.Compare(a.Model, b.Model))
	})
	return tallies, rows > MaxConfirmedRows, nil
}

// routeLinker tallies routes by the links of their rows.
type routeLinker struct {
	finder       Finder
	transformers []Origin
}

// routeLinks is a tally, and what the repeats among its rows show of the route.
type routeLinks struct {
	Tally
	// inner has the origins whose rows the route repeats.
	inner []Origin
	// dropsIDs is true if a repeat shares no request ID with its inner hop. A failure has no other ID, so a missing link
	// then says nothing.
	dropsIDs bool
}

func (l routeLinker) route(x *table.Exchange) Route {
	if origin := NewOrigin(x); slices.Contains(l.transformers, origin) {
		return Route{Origin: origin, IsTransformer: true}
	}
	return Route{Origin: NewOrigin(x), Model: x.Model}
}

// tally returns the tallies of the wanted routes that have repeats. rows is the size of the selection.
//
// A failed or pending row has no response that could show a repeat. So a first pass finds out where each route leads,
// and a second one looks there for those rows. Only the first pass is sampled, because Unforwarded must be complete.
func (l routeLinker) tally(
	ctx context.Context, filter table.Filter, rows int64, isWanted func(Route) bool,
) ([]Tally, error) {
	query := table.Query{Filter: filter, Projection: table.ShortColumns}
	if rows > MaxConfirmedRows {
		query.Sample.To = talliedSampleRows / float64(rows)
	}
	routes := make(map[Route]*routeLinks)
	err := l.visit(ctx, query, isWanted, func(route Route, chain Chain) error {
		if routes[route] == nil {
			routes[route] = &routeLinks{Tally: Tally{Route: route}}
		}
		routes[route].addEvidence(chain)
		return nil
	})
	if err != nil {
		return nil, err
	}
	shareEvidence(routes)
	maps.DeleteFunc(routes, func(_ Route, links *routeLinks) bool { return len(links.inner) == 0 })
	if len(routes) == 0 {
		return nil, nil
	}

	// No success leads to a model that is down. Its own failed or pending row shows that it has the request, unless that
	// row belongs to an outer hop too, and so may be left out.
	isOuter := make(map[Origin]bool)
	for route := range routes {
		isOuter[route.Origin] = true
	}
	isUnanswered := func(x *table.Exchange) bool { return (x.Failed == nil || *x.Failed) && !isOuter[NewOrigin(x)] }

	query = table.Query{Filter: filter.Without("failed", "false"), Projection: table.ShortColumns, WithScores: true}
	memory, kept := membudget.NewScope(ctx), 0
	err = l.visit(ctx, query, func(route Route) bool { return routes[route] != nil }, func(route Route, chain Chain) error {
		links, x := routes[route], chain.Hops[chain.Index]
		links.Total++
		switch {
		case links.reachesInner(chain), !route.IsTransformer && slices.ContainsFunc(chain.Inner(), isUnanswered):
			links.Repeats++
		case !links.dropsIDs && hasRequestID(x) && len(chain.Candidates) == 0 && kept < MaxConfirmedRows:
			links.Unforwarded, kept = append(links.Unforwarded, x), kept+1
			return memory.ReserveRow(ctx, x)
		}
		return nil
	})
	var tallies []Tally
	for _, links := range routes {
		if links.Repeats > 0 {
			tallies = append(tallies, links.Tally)
		}
	}
	return tallies, err
}

// shareEvidence assumes that a route without a success, as for a mistyped model, leads where its origin's others do.
func shareEvidence(routes map[Route]*routeLinks) {
	byOrigin := make(map[Origin]routeLinks)
	for route, links := range routes {
		shared := byOrigin[route.Origin]
		shared.inner, shared.dropsIDs = append(shared.inner, links.inner...), shared.dropsIDs || links.dropsIDs
		byOrigin[route.Origin] = shared
	}
	for route, links := range routes {
		if shared := byOrigin[route.Origin]; links.Total == 0 {
			links.inner, links.dropsIDs = shared.inner, shared.dropsIDs
		}
	}
}

// addEvidence records where a row repeats, and counts it if it has succeeded.
func (r *routeLinks) addEvidence(chain Chain) {
	x := chain.Hops[chain.Index]
	isRepeat := r.IsTransformer && r.reachesInner(chain)
	for _, inner := range chain.Inner() {
		if !Repeats(x, inner) {
			continue
		}
		isRepeat, r.dropsIDs = true, r.dropsIDs || !sharesRequestID(x, inner)
		if !slices.Contains(r.inner, NewOrigin(inner)) {
			r.inner = append(r.inner, NewOrigin(inner))
		}
	}
	if x.Failed != nil && !*x.Failed {
		r.Total++
		if isRepeat {
			r.Repeats++
		}
	}
}

// reachesInner reports whether a row is linked to an origin that its route leads to. A transformer may call its
// predictor several times for one request, so an ambiguous link is enough for it.
func (r *routeLinks) reachesInner(chain Chain) bool {
	isPredictor := func(x *table.Exchange) bool { return NewOrigin(x) == r.Origin.predictor() }
	isInner := func(x *table.Exchange) bool { return slices.Contains(r.inner, NewOrigin(x)) }
	return slices.ContainsFunc(chain.Hops, isInner) ||
		(r.IsTransformer && slices.ContainsFunc(chain.Candidates, isPredictor))
}

// visit calls add with the chain of each row that a query selects from the wanted routes.
func (l routeLinker) visit(
	ctx context.Context, query table.Query, isWanted func(Route) bool, add func(Route, Chain) error,
) error {
	var batch []*table.Exchange
	flush := func() error {
		chains, err := l.finder.Find(ctx, batch)
		for i := 0; err == nil && i < len(chains); i++ {
			err = add(l.route(batch[i]), chains[i])
		}
		batch = nil
		return err
	}
	for x, err := range table.SkipUnreadable(l.finder.Querier.Select(ctx, query), nil) {
		if err == nil && len(batch) == maxSuspects {
			err = flush()
		}
		if err != nil {
			return fmt.Errorf("count the repeated requests: %w", err)
		}
		if isWanted(l.route(x)) {
			batch = append(batch, x)
		}
	}
	if err := flush(); err != nil {
		return fmt.Errorf("count the repeated requests: %w", err)
	}
	return nil
}
