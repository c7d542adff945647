/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package groupby evaluates a [table.AggregateQuery]. An [Aggregator] reduces the rows of each [rowset.RowSet] to a
// [Partial], and partials merge exactly.
package groupby

import (
	"cmp"
	"context"
	"fmt"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// maxScanRows bounds the memory of a scan, which takes about 40 bytes per row. A query runs many scans at once.
const (
	maxScanBits = 16
	maxScanRows = 1 << maxScanBits
)

// Aggregator is a compiled [table.AggregateQuery], and aggregates the rows that its filter has selected. It reads one
// column at a time. It is safe for concurrent use.
type Aggregator struct {
	query table.AggregateQuery
	// steps holds the start of each time step, followed by the end of the last step.
	steps []table.Timestamp
}

// NewAggregator validates a query, except for the conditions of its filter. The error matches [table.ErrInvalid].
func NewAggregator(query table.AggregateQuery) (*Aggregator, error) {
	if err := query.Validate(); err != nil {
		return nil, err
	}
	query.Limit = cmp.Or(query.Limit, table.DefaultGroups)
	steps, err := query.Steps()
	if err != nil {
		return nil, err
	}
	return &Aggregator{query: query, steps: steps}, nil
}

// CacheKey identifies the query's grouping and sums, without its filter, as a key for caching partial results.
func (a *Aggregator) CacheKey() string {
	q := a.query
	var phase table.Timestamp
	if len(a.steps) > 0 && q.Step != table.Day && q.Step != table.Month {
		phase = a.steps[0] % (a.steps[1] - a.steps[0])
	}
	return fmt.Sprintf("%q %q %q %d %q %q %t %d",
		q.GroupBy, q.Step, q.TimeZone, phase, q.Sums, q.Histograms, q.IsWeighted, q.Limit)
}

// NewPartial returns the result for no rows.
func (a *Aggregator) NewPartial() *Partial {
	return newPartial(a.query.Limit, nil)
}

// EstimateBytes estimates the peak memory of aggregating this many rows, assuming short group values.
func (a *Aggregator) EstimateBytes(rows int) int {
	groups := len(a.steps) + 1
	if len(a.query.GroupBy) > 0 {
		groups += 2 * a.query.Limit
	}
	groups = min(groups, rows)
	buckets := min(groups*table.MaxBuckets, rows) * len(a.query.Histograms)
	return groups*(groupBytes+sumBytes*len(a.query.Sums)) + buckets*bucketBytes
}

// Aggregate returns the result for some rows that match the filter. Besides the groups, it takes a few MiB while it runs.
func (a *Aggregator) Aggregate(ctx context.Context, set rowset.RowSet, rows rowset.Selection) (*Partial, error) {
	total := a.NewPartial()
	for first := 0; first < len(rows); first += maxScanRows {
		partial, err := a.scan(ctx, set, rows[first:min(first+maxScanRows, len(rows))])
		switch {
		case err != nil:
			return nil, err
		case first == 0:
			total = partial
		default:
			total.Merge(partial)
		}
	}
	return total, nil
}
