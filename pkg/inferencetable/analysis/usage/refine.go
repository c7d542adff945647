/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package usage

import (
	"cmp"
	"context"
	"hash/maphash"
	"maps"
	"reflect"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	// KeptRows is how many rows [Query.KeepsLargest] keeps for each of requests, tokens and cost.
	KeptRows = 1000
	// maxRankedRows bounds the rows among which the largest are chosen. Each takes about 50 bytes.
	maxRankedRows = 1_000_000
)

// refine returns r, or reads the table again if the first pass has shown that the rows must be formed in another way:
// by hop, with the empty bodies apart, or only for the largest groups. Most reports need none of that, and so read each
// file once.
func (r *reportBuilder) refine(ctx context.Context, querier table.Querier) (*reportBuilder, error) {
	var err error
	if by := r.withHopFields(); len(by) > len(r.By) || r.hasEmptyBodies {
		if r, err = r.repeat(ctx, querier, by, nil); err != nil {
			return nil, err
		}
	}
	if len(r.sizes) > len(r.Rows) {
		if r, err = r.repeat(ctx, querier, r.By, r.sizes.largest()); err != nil {
			return nil, err
		}
		r.OmittedRows = len(r.sizes) - len(r.Rows)
	}
	return r, nil
}

// repeat makes another pass over the table, with a new builder.
func (r *reportBuilder) repeat(
	ctx context.Context, querier table.Querier, by []string, keptRows map[rowID]bool,
) (*reportBuilder, error) {
	query := r.Query
	query.By = by
	next, err := newReportBuilder(query)
	if err == nil && r.timeline != nil {
		timeline := r.timeline.Query
		timeline.By = by
		next.timeline, err = newReportBuilder(timeline)
	}
	if err != nil {
		return nil, err
	}
	next.scores, next.omittedScores, next.hops = r.scores, r.omittedScores, r.hops
	next.readsEmptyBodiesApart, next.keptRows = r.hasEmptyBodies, keptRows
	return next, next.addPeriods(ctx, querier)
}

// repeatQuerier answers a repeat of the latest aggregation from memory. Another pass often needs the same groups, and
// those of many users are too large for the table's cache.
type repeatQuerier struct {
	table.Querier
	query  *table.AggregateQuery
	result table.Aggregation
}

func (q *repeatQuerier) Aggregate(ctx context.Context, query table.AggregateQuery) (_ table.Aggregation, err error) {
	if reflect.DeepEqual(q.query, &query) {
		return q.result, nil
	}
	q.query, q.result = nil, table.Aggregation{}
	if q.result, err = q.Querier.Aggregate(ctx, query); err == nil {
		q.query = &query
	}
	return q.result, err
}

// withHopFields returns the fields to group by, so that no row sums two hops of one request. Leaving one hop out instead
// would hide the requests that only it has logged, such as a gateway's calls of a hosted model.
func (r *reportBuilder) withHopFields() []string {
	by := slices.Clone(r.By)
	for _, name := range r.HopFields() {
		if !slices.Contains(by, name) {
			by = append(by, name)
		}
	}
	return by
}

// rowID is the hash of a rowKey, which needs less memory.
type rowID uint64

var rowIDSeed = maphash.MakeSeed()

func (k rowKey) id() rowID {
	return rowID(maphash.Comparable(rowIDSeed, k))
}

// rowSizes holds the requests, tokens and cost of each row.
type rowSizes map[rowID][3]float64

func (s rowSizes) add(id rowID, totals Totals) error {
	size := s[id]
	size[0] += float64(totals.Requests)
	size[1] += float64(totals.InputTokens.Total) + float64(totals.OutputTokens.Total)
	size[2] += totals.Cost.Decimal.InexactFloat64()
	if s[id] = size; len(s) > maxRankedRows {
		return table.Invalidf("there are more than %d groups: group by fewer fields, or add a filter", maxRankedRows)
	}
	return nil
}

// largest returns the rows that are among the first [KeptRows] by any measure.
func (s rowSizes) largest() map[rowID]bool {
	kept := make(map[rowID]bool)
	ids := slices.Collect(maps.Keys(s))
	for measure := range len(s[0]) {
		slices.SortFunc(ids, func(a, b rowID) int {
			x, y := s[a], s[b]
			return cmp.Or(cmp.Compare(y[measure], x[measure]), cmp.Compare(y[0], x[0]), cmp.Compare(a, b))
		})
		for _, id := range ids[:min(len(ids), KeptRows)] {
			kept[id] = true
		}
	}
	return kept
}
