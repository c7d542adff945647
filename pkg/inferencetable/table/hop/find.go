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
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
)

const (
	// maxDuration is how far back the search for an outer hop goes. Longer durations are capped to it.
	maxDuration = time.Hour
	// maxDistance is how far apart the times of two rows that [Fit] can be.
	maxDistance = maxDuration + maxDelay
	// maxRounds limits how many links in a row the search follows, with one round of queries for each link.
	maxRounds = 8
	// maxFitsPerOrigin limits a row's candidate hops per service component, in case a client always sends the same ID.
	maxFitsPerOrigin = 100
	// batchRows is the number of rows that one query looks up if they are far apart. Fewer rows span less time, so the
	// query reads less.
	batchRows = 50
)

// Finder finds the rows that all services logged for the same request. Only Querier is required.
type Finder struct {
	// Querier can be [table.Scoped], to confine the search to some teams.
	Querier table.Querier
	// Among restricts the hops to consider. It must not set IDs.
	Among table.Filter
	// IsBulk looks up all rows with one query, instead of an hour at a time. That suits thousands of rows from all over the
	// table, whose small queries would read the same files many times. Such a query is too long for a table server's API.
	IsBulk bool
	// WithScores also reads the scores of the rows found.
	WithScores bool
	// Memory is charged for the rows found.
	Memory *membudget.Scope
	// Unreadable collects the files that were skipped because they cannot be read.
	Unreadable *table.UnreadableFiles
}

// Find returns a [Chain] for each row. The given rows must include [table.ShortColumns], and the rows found include
// only those columns. For each hop, Find considers up to 100 candidates per [Origin].
//
// Each query reads only the period of the rows that it looks up. Memory grows with the number of rows.
func (f Finder) Find(ctx context.Context, rows []*table.Exchange) ([]Chain, error) {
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
		for rest := unread; len(rest) > 0; {
			batch := f.firstBatch(rest)
			rest = rest[len(batch):]
			if err := f.readFitting(ctx, batch, fitting); err != nil {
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

// firstBatch returns the first rows, as many as one query should look up. They must be sorted by time.
func (f Finder) firstBatch(rows []*table.Exchange) []*table.Exchange {
	if f.IsBulk {
		return rows
	}
	var ids table.IDBudget
	for i, x := range rows {
		// A query reads maxDistance before its first row. Another query for a row this near would read the same rows again.
		isNear := x.Time.Time().Sub(rows[0].Time.Time()) <= maxDistance
		if ids.IsSpent() || (i >= batchRows && !isNear) {
			return rows[:i]
		}
		ids.Add(sharedIDs(x)...)
	}
	return rows
}

// readFitting adds the candidate hops of each row in batch to fitting. The batch must be sorted by time.
func (f Finder) readFitting(ctx context.Context, batch []*table.Exchange, fitting map[Ref][]*table.Exchange) error {
	filter := f.Among
	var end time.Time
	index := make(rowIndex)
	for _, x := range batch {
		index.add(x)
		if latest := latestInnerStart(x); latest.After(end) {
			end = latest
		}
	}
	if since := batch[0].Time.Time().Add(-maxDistance); since.After(filter.Since) {
		filter.Since = since
	}
	if until := end.Add(time.Microsecond); filter.Until.IsZero() || until.Before(filter.Until) {
		filter.Until = until
	}
	filter.IDs = slices.Sorted(maps.Keys(index))

	found := f.Querier.Select(ctx, table.Query{Filter: filter, Projection: table.ShortColumns, WithScores: f.WithScores})
	for other, err := range table.SkipUnreadable(found, f.Unreadable) {
		if err != nil {
			return err
		}
		isKept := false
		for x := range index.near(other) {
			known := fitting[NewRef(x)]
			// Reserve half of maxFitsPerOrigin for candidates that overlap x in time. Otherwise later retries with the same
			// ID could crowd them out.
			count := countOrigin(known, other)
			hasRoom := count < maxFitsPerOrigin/2 || (count < maxFitsPerOrigin && isNested(x, other))
			if hasRoom && Fit(x, other) && !Contains(known, other) {
				fitting[NewRef(x)] = append(known, other)
				isKept = true
			}
		}
		if isKept {
			if err := f.Memory.ReserveRow(ctx, other); err != nil {
				return err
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
