/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package erasure

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// MaxRelatedIDs limits how many conversations or traces a query lists, to keep it short.
const MaxRelatedIDs = 1000

// RelatedRows describes rows that an erasure leaves, although they share a trace with its matches. That is a reason to
// review them, but not to delete them: a nightly job answers many users in one trace.
type RelatedRows struct {
	Count int
	// Filter selects the rows, once the matches are erased.
	Filter table.Filter
	// IsPartial is true if the matches have more than [MaxRelatedIDs] traces, so some were not checked.
	IsPartial bool
}

// findAnonymousInTraces counts the anonymous rows that the erasure would leave in the matched traces, even outside its
// period.
func findAnonymousInTraces(
	ctx context.Context, c *criteria, matchedTraces map[string]bool, previewed linkedRows,
) (RelatedRows, error) {
	identity, ids := c.matcher.IdentityColumn(), slices.Sorted(maps.Keys(matchedTraces))
	if identity == nil || len(ids) == 0 {
		return RelatedRows{}, nil
	}
	related := RelatedRows{IsPartial: len(ids) > MaxRelatedIDs}
	related.Filter = c.team.Without(identity.Name, table.AnyValue).With("trace_id", "")
	related.Filter.Where["trace_id"] = ids[:min(len(ids), MaxRelatedIDs)]
	traces := make(map[string]bool)
	found := c.Querier.Select(ctx, table.Query{Filter: related.Filter, Projection: table.ShortColumns})
	for x, err := range table.SkipUnreadable(found, nil) {
		if err != nil {
			return RelatedRows{}, fmt.Errorf("count the other requests with the same trace_id: %w", err)
		}
		if !previewed.contains(x) {
			related.Count++
			traces[x.TraceID] = true
		}
	}
	related.Filter.Where["trace_id"] = slices.Sorted(maps.Keys(traces))
	return related, nil
}
