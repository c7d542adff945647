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
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	// [FindMix] samples this many service components, and this many rows of each, so a busy one cannot hide the others.
	sampledOrigins       = 50
	sampledRowsPerOrigin = 25
	// sampledRowsPerEnd is the number of the oldest rows, and of the newest, that it samples as well. They show hops that
	// are a small part of both services' traffic, or that have ended.
	sampledRowsPerEnd = 1000

	day = 24 * time.Hour
)

// Mix describes the rows of a selection that several services have logged under one ID.
type Mix struct {
	// Conditions exclude each transformer whose predictor is selected too, and the upstream rows that [Repeats] finds, so
	// that no request is counted twice.
	Conditions []table.Comparison
	// spansNamespaces is true if only the namespace tells two hops apart.
	spansNamespaces bool
	// sharesIDs is true if linked rows remain after Conditions.
	sharesIDs bool
	// IsUnconfirmed is true if a total may count requests twice, because only samples were checked.
	IsUnconfirmed bool
}

// originFields are the columns of an [Origin], in the order of its fields.
var originFields = []string{"namespace", "service", "component"}

func newGroupOrigin(group table.Group) Origin {
	return Origin{Namespace: group.Values[0], Service: group.Values[1], Component: group.Values[2]}
}

// CountOrigins counts the matching rows of each origin.
func CountOrigins(ctx context.Context, querier table.Querier, filter table.Filter) (map[Origin]int64, error) {
	query := table.AggregateQuery{Filter: filter, GroupBy: originFields, Limit: table.MaxGroups}
	result, err := querier.Aggregate(ctx, query)
	if err != nil {
		return nil, fmt.Errorf("list the services: %w", err)
	}
	counts := make(map[Origin]int64)
	for _, group := range result.Groups {
		counts[newGroupOrigin(group)] = int64(group.Exchanges)
	}
	return counts, nil
}

// FindMix samples the matching rows for requests that several services logged, and returns the conditions that exclude
// the duplicates. counts comes from [CountOrigins]. If lastRequests gives the time of a service's last request, only
// the 24 hours before it are sampled. Unreadable files are skipped.
func FindMix(
	ctx context.Context, querier table.Querier, filter table.Filter,
	counts map[Origin]int64, lastRequests map[Origin]table.Timestamp,
) (Mix, error) {
	if len(counts) <= 1 {
		return Mix{}, nil
	}
	origins := slices.SortedFunc(maps.Keys(counts), func(a, b Origin) int {
		return cmp.Or(cmp.Compare(counts[b], counts[a]), compareOrigins(a, b))
	})
	// Group the sampled rows by the day of their service's last request, and call Finder.Find once per day. Rows from
	// distant days in one call would make it scan all the days in between.
	samples := make(map[int64][]*table.Exchange)
	for _, origin := range origins[:min(len(origins), sampledOrigins)] {
		query := table.Query{SkipPending: true, Projection: table.ShortColumns, Limit: sampledRowsPerOrigin}
		query.Filter = origin.restrict(filter)
		last := lastRequests[origin].Time()
		if lastRequests[origin] != 0 && last.After(filter.Since) {
			query.Filter.Since = slices.MaxFunc([]time.Time{filter.Since, last.Add(-day)}, time.Time.Compare)
			query.Filter.Until = slices.MinFunc([]time.Time{filter.Until, last.Add(time.Second)}, time.Time.Compare)
		}
		lastDay := last.Truncate(day).Unix()
		for x, err := range table.SkipUnreadable(querier.Select(ctx, query), nil) {
			if err != nil {
				return Mix{}, fmt.Errorf("read a sample of the selection: %w", err)
			}
			samples[lastDay] = append(samples[lastDay], x)
		}
	}

	var batches [][]*table.Exchange
	for _, lastDay := range slices.Sorted(maps.Keys(samples)) {
		batches = append(batches, samples[lastDay])
	}
	last := slices.Max(append(slices.Collect(maps.Values(lastRequests)), 0))
	ends, err := readEnds(ctx, querier, filter, last)
	if err != nil {
		return Mix{}, err
	}
	batches = append(batches, ends...)

	var chains []Chain
	for _, rows := range batches {
		found, err := Finder{Querier: querier, Among: filter}.Find(ctx, rows)
		if err != nil {
			return Mix{}, err
		}
		chains = append(chains, found...)
	}
	return newMix(chains, counts), nil
}

func newMix(chains []Chain, counts map[Origin]int64) Mix {
	slices.SortStableFunc(chains, func(a, b Chain) int { return cmp.Compare(len(b.Hops), len(a.Hops)) })
	var mix Mix
	for _, chain := range chains {
		for i, outer := range chain.Hops {
			for _, inner := range slices.Backward(chain.Hops[i+1:]) {
				if !Repeats(outer, inner) {
					continue
				}
				mix.spansNamespaces = mix.spansNamespaces || NewOrigin(outer).Name() == NewOrigin(inner).Name()
				mix.separate(outer, inner, counts)
			}
		}
	}
	for _, transformer := range listTransformers(counts) {
		mix.separate(findExample(chains, transformer), findExample(chains, transformer.predictor()), counts)
	}
	mix.sharesIDs = slices.ContainsFunc(chains, func(chain Chain) bool {
		return len(slices.DeleteFunc(slices.Clone(chain.Hops), mix.leavesOut)) > 1
	})
	return mix
}

// separate adds a condition that leaves out the outer hop, unless a condition leaves out one of the two already.
func (m *Mix) separate(outer, inner *table.Exchange, counts map[Origin]int64) {
	if !m.leavesOut(outer) && !m.leavesOut(inner) {
		m.Conditions = append(m.Conditions, leaveOut(outer, inner, counts))
	}
}

// findExample returns a sampled row of an origin, or else a row that has only the origin's columns.
func findExample(chains []Chain, origin Origin) *table.Exchange {
	for _, chain := range chains {
		if x := chain.Hops[chain.Index]; NewOrigin(x) == origin {
			return x
		}
	}
	return &table.Exchange{Namespace: origin.Namespace, Service: origin.Service, Component: origin.Component}
}

// readEnds returns the newest and the oldest rows of a selection. If the time of its last request is given, it reads
// only a day at each end, so that a page with few matches does not read every file at each visit.
func readEnds(
	ctx context.Context, querier table.Querier, filter table.Filter, last table.Timestamp,
) ([][]*table.Exchange, error) {
	newest := table.Query{Filter: filter, SkipPending: true, Projection: table.ShortColumns, Limit: sampledRowsPerEnd}
	oldest := newest
	oldest.OldestFirst = true
	if last != 0 && last.Time().Sub(filter.Since) > day {
		newest.Filter.Since, oldest.Filter.Until = last.Time().Add(-day), filter.Since.Add(day)
	}
	var ends [][]*table.Exchange
	for _, query := range []table.Query{newest, oldest} {
		var rows []*table.Exchange
		for x, err := range table.SkipUnreadable(querier.Select(ctx, query), nil) {
			if err != nil {
				return nil, fmt.Errorf("read a sample of the selection: %w", err)
			}
			rows = append(rows, x)
		}
		ends = append(ends, rows)
	}
	return ends, nil
}

// Repeats reports whether there is evidence that two linked rows record the same inference. The link is no evidence,
// because an application can call two models under one request ID. Evidence from a response has its [clue].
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

// Warnings says whether requests repeat, and which filter avoids that. consequence begins that sentence.
func (m Mix) Warnings(consequence string) []string {
	var warnings []string
	if len(m.Conditions) > 0 {
		warnings = append(warnings, consequence+", because several hops have logged some requests, such as a gateway and "+
			"its model. To leave out the outer hops, and with them the requests that only they have logged, as for hosted "+
			"models, add the filter "+table.JoinSearch(m.Conditions, ""))
	}
	if m.sharesIDs {
		warnings = append(warnings, "Some rows of different services or components share an ID. Each row is counted.")
	}
	return warnings
}

// Fields returns the fields that tell the hops apart, or nil if no request repeats. counts is as for [FindMix].
func (m Mix) Fields(counts map[Origin]int64) []string {
	if len(m.Conditions) == 0 {
		return nil
	}
	fields := []string{"service"}
	if m.spansNamespaces {
		fields = []string{"namespace", "service"}
	}
	services, names := make(map[string]bool), make(map[string]bool)
	for origin := range counts {
		services[origin.Service], names[origin.Name()] = true, true
	}
	if len(services) < len(names) {
		fields = append(fields, "component")
	}
	return fields
}

func (m Mix) leavesOut(x *table.Exchange) bool {
	return slices.ContainsFunc(m.Conditions, func(c table.Comparison) bool {
		return (columnText(x, c.Field) == c.Value) == (c.Operator == table.NotEqual)
	})
}

// leaveOut returns a condition that drops an outer hop, and keeps the inner hop and the other services.
func leaveOut(outer, inner *table.Exchange, counts map[Origin]int64) table.Comparison {
	fields := []string{"service", "component", "source", "namespace"}
	if isOnlyComponent(outer.Component, counts) {
		fields = []string{"service", "source", "component", "namespace"}
	}
	isShared := func(field string) bool { return columnText(outer, field) == columnText(inner, field) }
	fields = slices.DeleteFunc(fields, isShared)
	for _, field := range fields {
		if value := columnText(outer, field); value != "" {
			return table.Comparison{Field: field, Operator: table.NotEqual, Value: value}
		}
	}
	// The upstream row (outer) is empty in every field in which the rows differ, so != cannot exclude it. Require the
	// downstream row's value instead.
	return table.Comparison{Field: fields[0], Operator: table.Equal, Value: columnText(inner, fields[0])}
}

// isOnlyComponent reports whether some service logs only this component, such as a transformer without its predictor.
func isOnlyComponent(component string, counts map[Origin]int64) bool {
	components := make(map[[2]string]int)
	for origin := range counts {
		components[[2]string{origin.Namespace, origin.Service}]++
	}
	for origin := range counts {
		if origin.Component == component && components[[2]string{origin.Namespace, origin.Service}] == 1 {
			return true
		}
	}
	return false
}

func columnText(x *table.Exchange, name string) string {
	value, _ := table.MustColumn(name).Get(x)
	return value.Text
}
