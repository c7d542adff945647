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
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	// maxDuration is how far back the search for an outer hop goes. Longer durations are capped to it.
	maxDuration = time.Hour
	// maxRounds limits how many links in a row the search follows, with one round of queries for each link.
	maxRounds = 8
	// maxFitsPerOrigin limits a row's candidate hops per service component, in case a client always sends the same ID.
	maxFitsPerOrigin = 100
	// batchRows is the number of rows whose IDs one query looks up. Fewer rows span less time, so the query reads less.
	batchRows = 50
)

// Find returns a [Chain] for each row: the rows that all services logged for the same request. The given rows must
// include [table.ShortColumns], and the rows found include only those columns. For each hop, Find considers up to 100
// candidates per [Origin]. Pass a [table.Scoped] querier to confine the search to some teams. Files that cannot be read
// are added to unreadable, unless that is nil.
//
// Each query is for 50 rows, and reads only their period. Memory grows with the number of rows.
func Find(
	ctx context.Context, querier table.Querier, rows []*table.Exchange, unreadable *table.UnreadableFiles,
) ([]Chain, error) {
	return FindAmong(ctx, querier, table.Filter{}, rows, unreadable)
}

// FindAmong is like [Find], but considers only the hops that match among. That filter must not set IDs.
func FindAmong(
	ctx context.Context, querier table.Querier, among table.Filter, rows []*table.Exchange,
	unreadable *table.UnreadableFiles,
) ([]Chain, error) {
	fitting := make(map[Ref][]*table.Exchange)
	// Search in rounds: a link must be unique in both directions, so each candidate's own candidates are read next.
	unread := rows
	for range maxRounds {
		unread = slices.DeleteFunc(slices.SortedFunc(slices.Values(unread), compareKeys), func(x *table.Exchange) bool {
			_, isKnown := fitting[NewRef(x)]
			if !isKnown {
				fitting[NewRef(x)] = nil
			}
			return isKnown || len(sharedIDs(x)) == 0
		})
		for batch := range slices.Chunk(unread, batchRows) {
			if err := readFitting(ctx, querier, among, batch, fitting, unreadable); err != nil {
				return nil, fmt.Errorf("look for hops: %w", err)
			}
		}
		unread = decisiveFits(unread, fitting)
	}

	chains := make([]Chain, len(rows))
	for i, x := range rows {
		chains[i] = Link(x, fitting)
	}
	return chains, nil
}

// readFitting adds the candidate hops of each row in batch to fitting. The batch must be sorted by time.
func readFitting(
	ctx context.Context, querier table.Querier, filter table.Filter, batch []*table.Exchange,
	fitting map[Ref][]*table.Exchange, unreadable *table.UnreadableFiles,
) error {
	var end time.Time
	rowsByID := make(map[string][]*table.Exchange)
	for _, x := range batch {
		for _, id := range sharedIDs(x) {
			rowsByID[id] = append(rowsByID[id], x)
		}
		if latest := latestInnerStart(x); latest.After(end) {
			end = latest
		}
	}
	if since := batch[0].Time.Time().Add(-maxDuration - maxDelay); since.After(filter.Since) {
		filter.Since = since
	}
	if until := end.Add(time.Microsecond); filter.Until.IsZero() || until.Before(filter.Until) {
		filter.Until = until
	}
	filter.IDs = slices.Sorted(maps.Keys(rowsByID))

	found := querier.Select(ctx, table.Query{Filter: filter, Projection: table.ShortColumns})
	for other, err := range table.SkipUnreadable(found, unreadable) {
		if err != nil {
			return err
		}
		for _, id := range sharedIDs(other) {
			for _, x := range rowsByID[id] {
				known := fitting[NewRef(x)]
				if !Fit(x, other) || Contains(known, other) {
					continue
				}
				// Reserve half of maxFitsPerOrigin for candidates that overlap x in time. Otherwise later retries with the same
				// ID could crowd them out.
				count := countOrigin(known, other)
				fitsReservedHalf := count < maxFitsPerOrigin && isNested(x, other)
				if count < maxFitsPerOrigin/2 || fitsReservedHalf {
					fitting[NewRef(x)] = append(known, other)
				}
			}
		}
	}
	return nil
}

// decisiveFits returns the candidate hops to search from in the next round. It skips a service component with several
// candidates during the same request, because that link is ambiguous anyway.
func decisiveFits(rows []*table.Exchange, fitting map[Ref][]*table.Exchange) []*table.Exchange {
	var decisive []*table.Exchange
	for _, x := range rows {
		others := plausibleFits(x, fitting)
		isLoose := func(other *table.Exchange) bool { return !isNested(x, other) }
		nested := slices.DeleteFunc(slices.Clone(others), isLoose)
		for _, other := range others {
			if countOrigin(nested, other) <= 1 {
				decisive = append(decisive, other)
			}
		}
	}
	return decisive
}

// sharedIDs returns the IDs that a row can have in common with another hop.
func sharedIDs(x *table.Exchange) []string {
	return slices.DeleteFunc([]string{x.RequestID, x.ClientRequestID, x.ResponseID}, func(id string) bool {
		return id == ""
	})
}
