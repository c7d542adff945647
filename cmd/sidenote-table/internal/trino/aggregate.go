/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package trino

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/groupby"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
)

// Aggregate runs [table.Querier.Aggregate] on the given tables of exchanges and scores, which must exist. No other
// table is read. Each table is named by its Iceberg identifier: the namespace levels, and then the name. The filter
// must be valid UTF-8 and contain no full-text search. The caller must have called [table.CheckNegations].
//
// Aggregate runs one SQL statement, and a second one to sum up any groups beyond query.Limit.
func (c *Client) Aggregate(
	ctx context.Context, query table.AggregateQuery, exchanges, scores [][]string,
) (table.Aggregation, error) {
	if _, err := groupby.NewAggregator(query); err != nil {
		return table.Aggregation{}, err
	}
	query.Limit = cmp.Or(query.Limit, table.DefaultGroups)
	statement, err := aggregateStatement(query, tables{exchanges, scores}, nil)
	if err != nil || len(exchanges) == 0 {
		return table.Aggregation{}, err
	}

	var result table.Aggregation
	var cutoff []string
	size := 0
	err = c.run(ctx, statement, func(rows *sql.Rows) (bool, error) {
		group, err := scanGroup(ctx, rows, query)
		// Record the first group beyond the limit in cutoff. The copy must be non-nil even if group.Values is empty,
		// because nil means that the limit was not exceeded.
		if size += groupby.Size(&group); size > query.Limit {
			cutoff = append([]string{}, group.Values...)
		}
		result.Groups = append(result.Groups, group)
		return cutoff == nil, err
	})
	if err != nil {
		return table.Aggregation{}, err
	}
	if cutoff == nil {
		return result, nil
	}

	result.Groups = slices.DeleteFunc(result.Groups, func(g table.Group) bool { return slices.Equal(g.Values, cutoff) })
	if statement, err = aggregateStatement(query, tables{exchanges, scores}, cutoff); err != nil {
		return table.Aggregation{}, err
	}
	query.GroupBy = nil
	err = c.run(ctx, statement, func(rows *sql.Rows) (bool, error) {
		group, err := scanGroup(ctx, rows, query)
		result.Others = append(result.Others, group)
		return true, err
	})
	if err != nil {
		return table.Aggregation{}, err
	}
	return result, nil
}

// MetadataKeys returns up to 50,000 attribute names of the matching exchanges. The tables are as for Aggregate.
func (c *Client) MetadataKeys(
	ctx context.Context, filter table.Filter, exchanges, scores [][]string,
) ([]string, error) {
	const stringBytes = 32

	statement, err := metadataKeysStatement(filter, tables{exchanges, scores})
	if err != nil || len(exchanges) == 0 {
		return nil, err
	}
	var names []string
	err = c.run(ctx, statement, func(rows *sql.Rows) (bool, error) {
		var name string
		if err := rows.Scan(&name); err != nil {
			return false, fmt.Errorf("read a name from Trino: %w", err)
		}
		names = append(names, name)
		return true, membudget.Reserve(ctx, int64(stringBytes+len(name)))
	})
	if err != nil {
		return nil, err
	}
	return names, nil
}

// scanGroup reads a row of [aggregateStatement], and reserves its memory for the rest of the request.
func scanGroup(ctx context.Context, rows *sql.Rows, query table.AggregateQuery) (table.Group, error) {
	group := table.Group{Values: make([]string, len(query.GroupBy)), Sums: make([]table.Sum, len(query.Sums))}
	histograms := make([]string, len(query.Histograms))
	var targets []any
	for i := range group.Values {
		targets = append(targets, &group.Values[i])
	}
	targets = append(targets, (*int64)(&group.Start), &group.Exchanges, &group.Weight)
	if query.Step != "" {
		targets = append(targets, (*int64)(&group.Last))
	}
	for i := range group.Sums {
		targets = append(targets, &group.Sums[i].Total, &group.Sums[i].Count)
	}
	for i := range histograms {
		targets = append(targets, &histograms[i])
	}
	if err := rows.Scan(targets...); err != nil {
		return table.Group{}, fmt.Errorf("read a group from Trino: %w", err)
	}
	for _, text := range histograms {
		histogram, err := parseHistogram(text)
		if err != nil {
			return table.Group{}, fmt.Errorf("read a histogram from Trino: %w", err)
		}
		group.Histograms = append(group.Histograms, histogram)
	}
	return group, membudget.Reserve(ctx, int64(groupby.SizeBytes(&group)))
}

// parseHistogram parses the text "MIN COUNT MIN COUNT …" that the SQL from [histogram] produces.
func parseHistogram(text string) (table.Histogram, error) {
	numbers := strings.Fields(text)
	buckets := make(table.Histogram, len(numbers)/2)
	for i := range buckets {
		least, leastErr := strconv.ParseInt(numbers[2*i], 10, 64)
		count, countErr := strconv.ParseInt(numbers[2*i+1], 10, 64)
		if err := cmp.Or(leastErr, countErr); err != nil {
			return nil, err
		}
		buckets[i] = table.Bucket{Min: least, Count: count}
	}
	return buckets, nil
}
