/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package usage

import (
	"context"
	"errors"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// RevisionFields identify a Revision.
var RevisionFields = []string{"namespace", "service", "revision"}

// aggregate runs a query that covers part of the report's period. If the report has a timeline, it also groups by time
// step and Revision, so that a single query yields both the result and the timeline's data.
func (r *reportBuilder) aggregate(
	ctx context.Context, querier table.Querier, query table.AggregateQuery,
) (table.Aggregation, error) {
	if r.timeline == nil || !query.Filter.Until.After(r.timeline.Filter.Since) {
		return querier.Aggregate(ctx, query)
	}
	fine := r.timeline.aggregation(query.Filter)
	fine.Filter, fine.Sums = query.Filter, query.Sums
	for _, name := range RevisionFields {
		if !slices.Contains(fine.GroupBy, name) {
			fine.GroupBy = append(fine.GroupBy, name)
		}
	}
	result, err := querier.Aggregate(ctx, fine)
	if err == nil {
		err = r.timeline.addGroups(query, rollUp(result.Groups, fine.GroupBy, query.GroupBy, true))
	}
	if isTooFine := errors.Is(err, table.ErrInvalid) || len(result.Others) > 0; isTooFine {
		r.timeline, r.Revisions = nil, nil
		return querier.Aggregate(ctx, query)
	}
	revisions := slices.Concat(r.Revisions, rollUp(result.Groups, fine.GroupBy, RevisionFields, false))
	r.Revisions = rollUp(revisions, RevisionFields, RevisionFields, false)
	// Merge back to the query's own grouping before costs are computed, so that a timeline does not change them. Costs
	// depend on the grouping if token counts are inconsistent, such as more cached tokens than input tokens.
	result.Groups = rollUp(result.Groups, fine.GroupBy, query.GroupBy, false)
	return result, err
}

// rollUp regroups by kept, a subset of the fields that the groups are keyed by. If keepsSteps is true, different time
// steps stay separate. A merged group has the earliest Start of its members.
func rollUp(groups []table.Group, fields, kept []string, keepsSteps bool) []table.Group {
	var merged []table.Group
	indexes := map[rowKey]int{}
	for _, group := range groups {
		values := make([]string, len(kept))
		for i, name := range kept {
			values[i] = group.Values[slices.Index(fields, name)]
		}
		key := newRowKey(values, group.Start, keepsSteps)
		if _, exists := indexes[key]; !exists {
			indexes[key] = len(merged)
			merged = append(merged, table.Group{Values: values, Start: group.Start})
		}
		sum := &merged[indexes[key]]
		sum.Add(group)
		sum.Start = min(sum.Start, group.Start)
	}
	return merged
}
