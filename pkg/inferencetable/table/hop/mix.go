/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package hop

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	// [FindMix] samples this many routes, and this many rows of each, so a busy one cannot hide the others.
	sampledRoutes       = 50
	sampledRowsPerRoute = 25
	// sampledRowsPerEnd is the number of the oldest rows, and of the newest, that it samples as well. They show hops that
	// are a small part of both services' traffic, or that have ended.
	sampledRowsPerEnd = 1000

	// MaxLinkedRows is the size up to which [FindMix] reads a whole selection if the samples have no repeat.
	MaxLinkedRows = 10_000
	// maxCheckedRows is the size up to which it first asks the table whether any ID is shared.
	maxCheckedRows = 2_000_000

	day = 24 * time.Hour
)

// Mix describes the rows of a selection that several services have logged under one ID.
type Mix struct {
	// IsSampled is true if repeats may have been missed, because only samples were checked.
	IsSampled bool
	// SharesUnseenIDs is true if the table has found an ID at two origins, and the samples have no such rows.
	SharesUnseenIDs bool
	// pairs counts the repeats that were found between two routes.
	pairs map[pair]int
	// spansNamespaces is true if only the namespace tells two hops apart.
	spansNamespaces bool
	// sharesIDs is true if linked rows remain without the outer hops.
	sharesIDs bool
}

type pair struct {
	outer, inner Route
}

// FindMix looks for requests that several services logged. routes comes from [CountRoutes]. If it has the time of a
// large selection's last requests, only the 24 hours before them are sampled. Unreadable files are skipped.
func FindMix(ctx context.Context, querier table.Querier, filter table.Filter, routes Routes) (Mix, error) {
	origins, total := routes.Origins(), routes.Total()
	if len(origins) <= 1 {
		return Mix{}, nil
	}
	isLocal := filter.Engine != table.EngineTrino
	canCheckIDs := isLocal && total.Exchanges <= maxCheckedRows && len(listTransformers(origins)) == 0
	if canCheckIDs && rulesOutHops(ctx, querier, filter) {
		return Mix{}, nil
	}
	// The samples come from the table server, which can read only single days of a period that needs Trino.
	if !isLocal && len(routes.Where(func(route Route) bool { return routes[route].Last == 0 })) > 0 {
		var err error
		if routes, err = dateRoutes(ctx, querier, filter); err != nil || len(routes) == 0 {
			return Mix{}, err
		}
		total = routes.Total()
	}

	var chains []Chain
	link := func(queries ...table.Query) error {
		var rows []*table.Exchange
		for _, query := range queries {
			query.SkipPending, query.Projection = true, table.ShortColumns
			for x, err := range table.SkipUnreadable(querier.Select(ctx, query), nil) {
				if err != nil {
					return fmt.Errorf("read a sample of the selection: %w", err)
				}
				rows = append(rows, x)
			}
		}
		found, err := Finder{Querier: querier, Among: filter}.Find(ctx, rows)
		chains = append(chains, found...)
		return err
	}
	if total.Exchanges > sampledRowsPerEnd || !isLocal {
		for _, queries := range listSamples(filter, routes, total) {
			if err := link(queries...); err != nil {
				return Mix{}, err
			}
		}
		if mix := newMix(chains, origins); mix.HasRepeats() || total.Exchanges > MaxLinkedRows || !isLocal {
			mix.IsSampled, mix.SharesUnseenIDs = true, canCheckIDs && !mix.sharesIDs
			return mix, nil
		}
	}
	err := link(table.Query{Filter: filter, Limit: MaxLinkedRows})
	return newMix(chains, origins), err
}

// listSamples returns the queries for the samples, in batches whose hops are looked up together. Rows from distant days
// in one batch would make the lookup scan all the days in between.
func listSamples(filter table.Filter, routes Routes, total table.Group) [][]table.Query {
	// Read only the day before a last request, so that a page with few matches does not read every file at each visit.
	lastDay := func(filter table.Filter, last table.Timestamp) table.Filter {
		if since := last.Time().Add(-day); last != 0 && since.After(filter.Since) {
			filter.Since = since
		}
		if end := last.Time().Add(time.Second); last != 0 && (filter.Until.IsZero() || end.Before(filter.Until)) {
			filter.Until = end
		}
		return filter
	}
	newest := table.Query{Filter: lastDay(filter, total.Last), Limit: sampledRowsPerEnd}
	oldest := table.Query{Filter: filter, Limit: sampledRowsPerEnd, OldestFirst: true}
	if filter.Engine == table.EngineTrino && newest.Filter.Since.After(filter.Since) {
		oldest.Filter.Until = filter.Since.Add(day)
	}

	// Each origin's busiest route comes first. Its other routes count only with tokens, which a mistyped model lacks.
	var first, others []Route
	isSampled := make(map[Origin]bool)
	for _, route := range routes.busiestFirst() {
		if !isSampled[route.Origin] {
			first, isSampled[route.Origin] = append(first, route), true
		} else if routes[route].Sums[0].Total > 0 {
			others = append(others, route)
		}
	}
	byDay := make(map[int64][]table.Query)
	for _, route := range append(first, others...)[:min(len(first)+len(others), sampledRoutes)] {
		last := routes[route].Last
		sample := lastDay(route.restrict(filter).With("model", route.Model), last)
		key := last.Time().Truncate(day).Unix()
		byDay[key] = append(byDay[key], table.Query{Filter: sample, Limit: sampledRowsPerRoute})
	}
	batches := [][]table.Query{{newest}, {oldest}}
	for _, key := range slices.Sorted(maps.Keys(byDay)) {
		batches = append(batches, byDay[key])
	}
	return batches
}

func newMix(chains []Chain, origins []Origin) Mix {
	mix := Mix{pairs: make(map[pair]int)}
	for _, chain := range chains {
		for i, outer := range chain.Hops {
			for _, inner := range chain.Hops[i+1:] {
				if !Repeats(outer, inner) {
					continue
				}
				mix.spansNamespaces = mix.spansNamespaces || NewOrigin(outer).Name() == NewOrigin(inner).Name()
				mix.pairs[pair{Route{NewOrigin(outer), outer.Model}, Route{NewOrigin(inner), inner.Model}}]++
			}
		}
	}
	for _, transformer := range listTransformers(origins) {
		mix.pairs[pair{transformer.allModels(), transformer.predictor().allModels()}]++
	}
	outers := make(map[Origin]bool)
	for p := range mix.pairs {
		outers[p.outer.Origin] = true
	}
	isOuter := func(x *table.Exchange) bool { return outers[NewOrigin(x)] }
	mix.sharesIDs = slices.ContainsFunc(chains, func(chain Chain) bool {
		return len(slices.DeleteFunc(slices.Clone(chain.Hops), isOuter)) > 1
	})
	return mix
}

// predictor returns the predictor of the same service.
func (o Origin) predictor() Origin {
	o.Component = "predictor"
	return o
}

// listTransformers returns the transformers whose predictors are among the sorted origins too. A transformer calls its
// predictor, so these log the same requests, whether or not any two of their rows can be linked.
func listTransformers(origins []Origin) []Origin {
	return slices.DeleteFunc(slices.Clone(origins), func(origin Origin) bool {
		_, hasPredictor := slices.BinarySearchFunc(origins, origin.predictor(), compareOrigins)
		return !hasPredictor || origin.Component != "transformer"
	})
}

// Repeats reports whether there is evidence that two linked rows record the same inference. The link is no evidence,
// because an application can call two models under one request ID.
func Repeats(a, b *table.Exchange) bool {
	sharesCounts := hasSameTokens(a, b) && hasTellingCounts(a)

	// Two models can return one ID if the ID is short, or is derived from X-Request-Id, as in vLLM.
	isDerived := a.RequestID != "" && strings.HasSuffix(a.ResponseID, a.RequestID)
	mayCollide := len(a.ResponseID) < MinUniqueIDBytes || isDerived
	isCollision := mayCollide && a.HasTokenCounts() && b.HasTokenCounts() && !hasSameTokens(a, b)
	sharesResponse := a.ResponseID != "" && a.ResponseID == b.ResponseID && !isCollision
	return sharesResponse || sharesCounts || isUpstreamTransformer(a, b) || isUpstreamTransformer(b, a)
}

// hasTellingCounts reports whether a row's token counts are unlikely to be another model's too. Two classifiers with one
// tokenizer agree in their input, and both answer with one token.
func hasTellingCounts(x *table.Exchange) bool {
	isAboveOne := func(count *int64) bool { return count != nil && *count > 1 }
	return isAboveOne(x.InputTokens) && isAboveOne(x.OutputTokens)
}

// HasRepeats reports whether some requests seem to be logged by several hops.
func (m Mix) HasRepeats() bool {
	return len(m.pairs) > 0
}

// IDWarnings says whether rows share an ID although they do not seem to repeat each other.
func (m Mix) IDWarnings() []string {
	if !m.sharesIDs {
		return nil
	}
	return []string{"Some rows of different services or components share an ID. Each row is counted."}
}

// Fields returns the fields that tell the hops apart, or nil if no request repeats.
func (m Mix) Fields(origins []Origin) []string {
	if !m.HasRepeats() {
		return nil
	}
	fields := []string{"service"}
	if m.spansNamespaces {
		fields = []string{"namespace", "service"}
	}
	services, names := make(map[string]bool), make(map[string]bool)
	for _, origin := range origins {
		services[origin.Service], names[origin.Name()] = true, true
	}
	if len(services) < len(names) {
		fields = append(fields, "component")
	}
	return fields
}
