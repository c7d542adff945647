/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package usage

import (
	"context"
	"fmt"
	"slices"
	"sort"

	"github.com/shopspring/decimal"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/hop"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
)

// maxHops is how many services [Prices.MostExpensive] expects to log one request. With more, it may return fewer rows.
const maxHops = 4

// MostExpensive returns up to limit requests that match a filter and have a known [Prices.Cost], the most expensive
// first, and the latest first among equals. If several services logged one inference, only the highest-ranked row is
// returned. Files that cannot be read are added to unreadable.
//
// It reads every match, but without bodies or texts ([table.ShortColumns]). Its memory grows only with limit.
func (p *Prices) MostExpensive(
	ctx context.Context, querier table.Querier, filter table.Filter, limit int, unreadable *table.UnreadableFiles,
) ([]*table.Exchange, error) {
	ranking, err := p.rank(ctx, querier, filter, maxHops*limit, unreadable)
	if err != nil {
		return nil, fmt.Errorf("rank the requests by cost: %w", err)
	}

	var requests []*table.Exchange
	isListed := make(map[hop.Ref]bool)
	for rows := range slices.Chunk(ranking, limit) {
		chains, err := hop.Finder{Querier: querier, Unreadable: unreadable}.Find(ctx, rows)
		if err != nil {
			return nil, err
		}
		for i, x := range rows {
			if isListed[hop.NewRef(x)] {
				continue
			}
			if requests = append(requests, x); len(requests) == limit {
				return requests, nil
			}
			for _, other := range chains[i].Hops {
				if hop.Repeats(x, other) {
					isListed[hop.NewRef(other)] = true
				}
			}
		}
	}
	return requests, nil
}

// rank returns the limit most expensive rows. Unlike MostExpensive, it may return several rows of one request.
func (p *Prices) rank(
	ctx context.Context, querier table.Querier, filter table.Filter, limit int, unreadable *table.UnreadableFiles,
) ([]*table.Exchange, error) {
	var (
		rows  []*table.Exchange
		costs []decimal.Decimal
		bytes int64
	)
	memory := membudget.NewScope(ctx)
	query := table.Query{Filter: filter, Projection: table.ShortColumns}
	for x, err := range table.SkipUnreadable(querier.Select(ctx, query), unreadable) {
		if err != nil {
			return nil, err
		}
		cost := p.Cost(x)
		if !cost.Valid {
			continue
		}
		i := sort.Search(len(costs), func(i int) bool { return costs[i].LessThan(cost.Decimal) })
		rows, costs = slices.Insert(rows, i, x), slices.Insert(costs, i, cost.Decimal)
		bytes += x.SizeBytes()
		if len(rows) > limit {
			bytes -= rows[limit].SizeBytes()
			rows, costs = rows[:limit], costs[:limit]
		}
		if err := memory.ReserveAtLeast(ctx, bytes); err != nil {
			return nil, err
		}
	}
	return rows, nil
}
