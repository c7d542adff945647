/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package hop

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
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
}

// TallyRepeats returns a tally for each route that repeats an inner hop of the selection, sorted by name. isSampled is
// true if there were too many rows to link them all. counts comes from [CountOrigins].
func TallyRepeats(
	ctx context.Context, querier table.Querier, filter table.Filter, counts map[Origin]int64,
) (tallies []Tally, isSampled bool, err error) {
	transformers := listTransformers(counts)
	if tallies, err = tallyTransformers(ctx, querier, filter, transformers); err != nil {
		return nil, false, err
	}
	candidates, rows, err := findCandidates(ctx, querier, filter)
	if err != nil || rows == 0 {
		return tallies, false, err
	}
	query := table.Query{Filter: candidates, Projection: table.ShortColumns}
	if isSampled = rows > MaxConfirmedRows; isSampled {
		query.Sample.To = talliedSampleRows / float64(rows)
	}

	// An inner hop can begin just outside the period. It is then billed in the period next to it.
	finder := Finder{Querier: querier, Among: filter}
	finder.Among.Since, finder.Among.Until = time.Time{}, time.Time{}
	byRoute := make(map[Route]Tally)
	var batch []*table.Exchange
	for x, err := range table.SkipUnreadable(querier.Select(ctx, query), nil) {
		if err == nil && len(batch) == maxSuspects {
			err, batch = addToTallies(ctx, finder, batch, byRoute), nil
		}
		if err != nil {
			return nil, false, fmt.Errorf("count the repeated requests: %w", err)
		}
		if !slices.Contains(transformers, NewOrigin(x)) {
			batch = append(batch, x)
		}
	}
	if err := addToTallies(ctx, finder, batch, byRoute); err != nil {
		return nil, false, fmt.Errorf("count the repeated requests: %w", err)
	}

	for _, tally := range byRoute {
		if tally.Repeats > 0 {
			tallies = append(tallies, tally)
		}
	}
	slices.SortFunc(tallies, func(a, b Tally) int {
		return cmp.Or(compareOrigins(a.Origin, b.Origin), cmp.Compare(a.Model, b.Model))
	})
	return tallies, isSampled, nil
}

func addToTallies(ctx context.Context, finder Finder, rows []*table.Exchange, byRoute map[Route]Tally) error {
	chains, err := finder.Find(ctx, rows)
	if err != nil {
		return err
	}
	for i, x := range rows {
		route := Route{Origin: NewOrigin(x), Model: x.Model}
		tally := byRoute[route]
		tally.Route = route
		tally.Total++
		if slices.ContainsFunc(chains[i].Inner(), func(inner *table.Exchange) bool { return Repeats(x, inner) }) {
			tally.Repeats++
		}
		byRoute[route] = tally
	}
	return nil
}
