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
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	// clockMargin is how long before an exchange the search for its replays and judgments starts, as clocks can differ.
	clockMargin = 24 * time.Hour
	// maxOriginBytes is the longest derived_from value that is put into a query. Clients can send longer values.
	maxOriginBytes = 256
)

// followDerived selects the rows whose derived_from is one of origins, such as replays and an LLM judge's calls. It
// ignores their user IDs, because a judge calls its model under its own ID.
func (s *selector) followDerived(ctx context.Context, origins []*table.Exchange, depth int) error {
	if s.isConfined() {
		s.origins = append(s.origins, origins...)
	}
	err := s.readDerived(ctx, s.team, origins, s.unreadable, func(own []*table.Exchange) error {
		return s.take(ctx, own, depth+1)
	})
	if err == nil && len(s.origins) >= maxBatchRows {
		return s.keepDerivedInOtherTeams(ctx)
	}
	return err
}

// keepDerivedInOtherTeams reports, but does not erase, other teams' replays and judgments of the rows in s.origins. It
// ignores unreadable files, because followDerived has reported those in the erasure's own team.
func (s *selector) keepDerivedInOtherTeams(ctx context.Context) error {
	origins := s.origins
	s.origins = nil
	return inBatches(origins, func(batch []*table.Exchange) error {
		return s.readDerived(ctx, table.Filter{}, batch, nil, func([]*table.Exchange) error { return nil })
	})
}

// readDerived searches among the matches of a filter for the rows that are derived from origins. Rows in the same
// tenant as their origin go to handle. Rows in other tenants are reported as kept.
func (s *selector) readDerived(
	ctx context.Context, among table.Filter, origins []*table.Exchange, unreadable *table.UnreadableFiles,
	handle func([]*table.Exchange) error,
) error {
	tenants := make(map[string][]table.Digest)
	earliest := table.MaxTimestamp
	for _, x := range origins {
		tenants[x.CorrelationID] = append(tenants[x.CorrelationID], x.Tenant(s.TeamBy))
		earliest = min(earliest, x.Time)
	}
	among.DerivedFrom, among.Since = slices.Sorted(maps.Keys(tenants)), earliest.Time().Add(-clockMargin)
	return s.readBatches(ctx, among, unreadable, func(derived []*table.Exchange) error {
		var own, foreign []*table.Exchange
		for _, x := range derived {
			if slices.Contains(tenants[x.DerivedFrom], x.Tenant(s.TeamBy)) {
				own = append(own, x)
			} else {
				foreign = append(foreign, x)
			}
		}
		if err := s.keep(ctx, foreign, KeptOtherTeam); err != nil {
			return err
		}
		return handle(own)
	})
}

// followDerivedOfAllMatches selects the replays and judgments of all matching rows in a large erasure. It lists the
// values of derived_from once, instead of searching the files for each batch. It runs last, to catch new rows too.
func (s *selector) followDerivedOfAllMatches(ctx context.Context) error {
	follow := func(matches []*table.Exchange) error {
		defer s.open(matches)()
		return s.followDerived(ctx, matches, 0)
	}
	filter := s.filter
	ids, isComplete, err := s.listOrigins(ctx)
	if err != nil {
		return fmt.Errorf("list the origins of derived requests: %w", err)
	}
	if !isComplete {
		return s.readBatches(ctx, filter, s.unreadable, follow)
	}
	for some := range slices.Chunk(ids, maxBatchRows) {
		filter.IDs = some
		if err := s.readBatches(ctx, filter, s.unreadable, follow); err != nil {
			return err
		}
	}
	return nil
}

// listOrigins returns the distinct derived_from values of all teams' rows, starting clockMargin before the erasure's
// period. isComplete is false if values may be missing, or if one is too long to use in a query.
func (s *selector) listOrigins(ctx context.Context) (ids []string, isComplete bool, err error) {
	query := table.AggregateQuery{GroupBy: []string{"derived_from"}, Limit: table.MaxGroups}
	// Select the rows with any derived_from. This condition lets the index skip the files without such rows.
	query.Filter.Comparisons = []table.Comparison{{Field: "derived_from", Operator: table.GreaterOrEqual, Value: "\x00"}}
	query.Filter.Engine = table.EngineEmbedded // Trino does not see the heads.
	if since := s.filter.Since; !since.IsZero() {
		query.Filter.Since = since.Add(-clockMargin)
	}
	result, err := s.Querier.Aggregate(ctx, query)
	for _, group := range result.Groups {
		if id := group.Values[0]; id != "" {
			ids = append(ids, id)
		}
	}
	hasLongID := slices.ContainsFunc(ids, func(id string) bool { return len(id) > maxOriginBytes })
	return ids, len(result.Others) == 0 && len(result.Unreadable) == 0 && !hasLongID, err
}
