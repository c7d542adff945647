/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package query

import (
	"context"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

var requestColumn = table.MustColumn("request")

// hitReader turns the matches of a search into hits. It finds their rows again, in a new snapshot, and reads the bodies
// only if the projection or a snippet needs them.
type hitReader struct {
	planner    *planner
	search     *rowfilter.Search
	projection table.Projection
	turns      *turnIndex
}

// read returns a search result (a hit) for each matching exchange, in the same order. A hit has no exchange if the row
// is gone or unreadable, or no longer contains the words. The hits count against the memory budget in ctx.
func (r *hitReader) read(ctx context.Context, matches []*table.Exchange) ([]table.Hit, error) {
	times := make([]table.TimeRange, len(matches))
	for i, x := range matches {
		times[i] = table.TimeRange{Min: x.Time, Max: x.Time}
	}
	readPartition := func(ctx context.Context, p *plan, partition *Partition) ([]table.Hit, error) {
		set, release, err := partition.open(ctx)
		if err != nil {
			return nil, err
		}
		defer release()
		rows, err := selectMatches(ctx, p.matcher, set, matches)
		if err != nil || len(rows) == 0 {
			return nil, err
		}
		return r.readRows(ctx, set, rows)
	}
	hits, err := collect(ctx, r.planner, times, nil, readPartition)
	if err != nil {
		return nil, err
	}
	return alignHits(hits, matches), nil
}

func (r *hitReader) readRows(ctx context.Context, set rowset.RowSet, rows rowset.Selection) ([]table.Hit, error) {
	if r.projection.Includes(requestColumn) {
		return r.readWithBodies(ctx, set, rows)
	}
	hits, remaining, err := r.readWithoutBodies(ctx, set, rows)
	if err != nil || len(remaining) == 0 {
		return hits, err
	}
	remainingHits, err := r.readWithBodies(ctx, set, remaining)
	if err != nil {
		return nil, err
	}
	return append(hits, remainingHits...), nil
}

// readWithoutBodies returns the hits whose snippets need no bodies, and the remaining rows.
func (r *hitReader) readWithoutBodies(
	ctx context.Context, set rowset.RowSet, rows rowset.Selection,
) (hits []table.Hit, remaining rowset.Selection, err error) {
	exchanges, err := readAndReserve(ctx, set, rows, table.WithoutBodies)
	if err != nil {
		return nil, nil, err
	}
	for i, x := range exchanges {
		snippets, showsAllWords := r.search.Snippets(x)
		if showsAllWords && !needsRequest(x, r.turns.get(x), snippets) {
			hits = append(hits, r.newHit(x, snippets))
		} else {
			remaining = append(remaining, rows[i])
		}
	}
	return hits, remaining, nil
}

// readWithBodies reads whole rows and returns their hits. It skips a row that lacks the search words: such a row only
// shares its time and correlation ID with a match.
func (r *hitReader) readWithBodies(ctx context.Context, set rowset.RowSet, rows rowset.Selection) ([]table.Hit, error) {
	exchanges, err := readAndReserve(ctx, set, rows, table.AllColumns)
	if err != nil {
		return nil, err
	}
	var hits []table.Hit
	for _, x := range exchanges {
		snippets, showsAllWords := r.search.Snippets(x)
		if showsAllWords || r.search.Matches(x) {
			hits = append(hits, r.newHit(x, snippets))
		}
	}
	return hits, nil
}

func (r *hitReader) newHit(x *table.Exchange, snippets []table.Snippet) table.Hit {
	// Add the excerpts before applying the projection, which may drop the columns that they come from.
	snippets = r.search.AddExcerpts(snippets, x)
	resent := r.turns.get(x).resent
	return table.Hit{Exchange: r.projection.Apply(x), Snippets: snippets, Resent: resent}
}

// readAndReserve reads rows, and reserves the memory for working with them.
func readAndReserve(
	ctx context.Context, set rowset.RowSet, rows rowset.Selection, projection table.Projection,
) ([]*table.Exchange, error) {
	exchanges, err := set.Read(ctx, rows, projection)
	if err != nil {
		return nil, err
	}
	if err := membudget.Reserve(ctx, workingBytes(exchanges)); err != nil {
		return nil, err
	}
	return exchanges, nil
}

// needsRequest reports whether a chat turn's request body must be read for its search snippets, because the best match
// may be in a tool result there. The body is skipped only for the first matching turn, and only if all its snippets
// come from its input. Later turns always need the body, because in a loop of tool calls they share the same input.
func needsRequest(x *table.Exchange, turn turn, snippets []table.Snippet) bool {
	isElsewhere := func(snippet table.Snippet) bool { return snippet.Place != "input" }
	return x.ConversationID != "" && (turn.followsMatch || slices.ContainsFunc(snippets, isElsewhere))
}

// selectMatches finds the rows of known matches by their keys, without searching them again.
func selectMatches(
	ctx context.Context, matcher *rowfilter.Matcher, set rowset.RowSet, matches []*table.Exchange,
) (rowset.Selection, error) {
	times := make(map[int64]bool)
	ids := make(map[string]bool)
	for _, x := range matches {
		times[int64(x.Time)] = true
		ids[x.CorrelationID] = true
	}
	rows, err := set.Match(ctx, table.TimeColumn, rowset.AllRows(set), func(v table.Value) bool { return times[v.Int] })
	if err != nil {
		return nil, err
	}
	allHaveIDs := !ids[""]
	if len(rows) > 0 && allHaveIDs {
		rows, err = set.Match(ctx, table.CorrelationIDColumn, rows, func(v table.Value) bool { return ids[v.Text] })
		if err != nil {
			return nil, err
		}
	}
	// Apply the filter again: senders choose times and correlation IDs, so another team's row can have the same ones.
	return matcher.SelectWithoutWords(ctx, set, rows)
}

// matchID identifies a matching row when it is read again. It includes the service, because senders can reuse IDs.
type matchID struct {
	turnID
	namespace, service, component string
}

func newMatchID(x *table.Exchange) matchID {
	return matchID{turnID: newTurnID(x), namespace: x.Namespace, service: x.Service, component: x.Component}
}

// alignHits reorders hits so that element i belongs to matches[i], or is zero if that match has no hit. Each hit is
// used at most once, even if several matches share an ID.
func alignHits(hits []table.Hit, matches []*table.Exchange) []table.Hit {
	unassigned := make(map[matchID][]table.Hit)
	for _, hit := range hits {
		id := newMatchID(hit.Exchange)
		unassigned[id] = append(unassigned[id], hit)
	}

	aligned := make([]table.Hit, len(matches))
	for i, x := range matches {
		id := newMatchID(x)
		if candidates := unassigned[id]; len(candidates) > 0 {
			aligned[i] = candidates[0]
			unassigned[id] = candidates[1:]
		}
	}
	return aligned
}
