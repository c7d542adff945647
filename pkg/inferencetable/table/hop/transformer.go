/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package hop

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// maxSamplingErrors is by how many standard errors two estimates of the same number may differ.
const maxSamplingErrors = 3

// predictor returns the predictor of the same service.
func (o Origin) predictor() Origin {
	o.Component = "predictor"
	return o
}

// listTransformers returns the transformers whose predictors are among the origins too. A transformer calls its
// predictor, so these log the same requests, whether or not any two of their rows can be linked.
func listTransformers(counts map[Origin]int64) []Origin {
	var transformers []Origin
	for origin := range counts {
		if _, hasPredictor := counts[origin.predictor()]; hasPredictor && origin.Component == "transformer" {
			transformers = append(transformers, origin)
		}
	}
	slices.SortFunc(transformers, compareOrigins)
	return transformers
}

// estimate is a number of requests, from rows with sampling weights. Its variance is 0 if all requests were logged.
type estimate struct {
	requests int64
	variance float64
}

func (e *estimate) add(group table.Group) {
	weight := float64(group.Weight) / float64(group.Exchanges)
	e.requests += min(group.Weight, math.MaxInt64-e.requests)
	e.variance += float64(group.Weight) * (weight - 1)
}

// excessOver returns how many more requests e has than other, or 0 if sampling explains the difference.
func (e estimate) excessOver(other estimate) int64 {
	if excess := e.requests - other.requests; float64(excess) > maxSamplingErrors*math.Sqrt(e.variance+other.variance) {
		return excess
	}
	return 0
}

// outcomes counts the requests of an origin, and the failures among them.
type outcomes struct {
	all, failed estimate
}

// tallyTransformers compares each transformer with its predictor by their numbers of requests, which needs no link. A
// transformer with more requests, or more failures, has answered some by itself. Direct requests to the predictor can
// hide that, so links count too, where there are any.
func (l routeLinker) tallyTransformers(ctx context.Context, filter table.Filter) ([]Tally, error) {
	if len(l.transformers) == 0 {
		return nil, nil
	}
	querier := l.finder.Querier
	// Polls and health checks are not passed on.
	filter = filter.Without("request_bytes", "0")
	outer, err := countOutcomes(ctx, querier, filter)
	if err != nil {
		return nil, err
	}
	// The last requests of the period reach the predictor after its end.
	longer := filter
	if !filter.Until.IsZero() {
		longer.Until = filter.Until.Add(maxSkew)
	}
	inner, err := countOutcomes(ctx, querier, longer)
	if err != nil {
		return nil, err
	}

	var tallies []Tally
	for _, transformer := range l.transformers {
		own, passed := outer[transformer], inner[transformer.predictor()]
		var linked Tally
		// After sampling, a missing link says nothing.
		if own.all.variance+passed.all.variance == 0 {
			if linked, err = l.linkTransformer(ctx, filter, transformer); err != nil {
				return nil, err
			}
		}
		tally := Tally{Route: Route{Origin: transformer, IsTransformer: true}, Total: own.all.requests}
		tally.Unforwarded = linked.Unforwarded
		for _, x := range tally.Unforwarded {
			own.all.requests--
			if x.Failed != nil {
				own.failed.requests--
			}
		}
		unlinked := linked.Total - linked.Repeats - int64(len(linked.Unforwarded))
		tally.Repeats = own.all.requests - max(own.all.excessOver(passed.all), own.failed.excessOver(passed.failed), unlinked)
		tallies = append(tallies, tally)
	}
	return tallies, nil
}

// linkTransformer tallies a transformer's rows that have a request ID. The tally is empty if it passes on no ID.
func (l routeLinker) linkTransformer(ctx context.Context, filter table.Filter, transformer Origin) (Tally, error) {
	filter = transformer.restrict(filter)
	if len(filter.Where["request_id"]) == 0 {
		filter = filter.With("request_id", table.AnyValue)
	}
	count, err := table.Count(ctx, l.finder.Querier, filter)
	if err != nil || count.Exchanges == 0 {
		return Tally{}, err
	}
	isWanted := func(route Route) bool { return route.Origin == transformer }
	tallies, err := l.tally(ctx, filter, int64(count.Exchanges), isWanted)
	if err != nil || len(tallies) == 0 {
		return Tally{}, err
	}
	return tallies[0], nil
}

func countOutcomes(ctx context.Context, querier table.Querier, filter table.Filter) (map[Origin]outcomes, error) {
	fields := append(slices.Clip(originFields), "failed", "sampled_rate")
	query := table.AggregateQuery{Filter: filter, GroupBy: fields, IsWeighted: true, Limit: table.MaxGroups}
	result, err := querier.Aggregate(ctx, query)
	if err != nil {
		return nil, fmt.Errorf("count the requests of the transformers: %w", err)
	}
	if len(result.Others) > 0 {
		return nil, table.Invalidf("too many services and sampling weights to count each request once: add a filter")
	}
	counts := make(map[Origin]outcomes)
	for _, group := range result.Groups {
		count := counts[newGroupOrigin(group)]
		count.all.add(group)
		if group.Values[len(originFields)] == "true" {
			count.failed.add(group)
		}
		counts[newGroupOrigin(group)] = count
	}
	return counts, nil
}
