/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package query

import (
	"context"
	"iter"
	"math"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/membudget"
)

// maxSearchBatchRows bounds the matches whose conversations are looked up together.
const maxSearchBatchRows = 1024

var requestColumn = table.MustColumn("request")

// Search implements [table.Querier]. It selects the short columns of the matches, drops those that only resend the
// words (resent.go), and then reads the rest. So it works in any order that Select has.
func (e *Engine) Search(ctx context.Context, query table.SearchQuery) iter.Seq2[table.Hit, error] {
	return func(yield func(table.Hit, error) bool) {
		search, err := table.NewSearch(query.Filter)
		switch {
		case err != nil:
			yield(table.Hit{}, err)
		case search != nil && query.Sample != table.Sample{}:
			yield(table.Hit{}, table.Invalidf("a search for words cannot be sampled: select the exchanges instead"))
		case search == nil || query.Limit < 0: // Select reports the invalid limit.
			table.Hits(e.Select(ctx, query.Query))(yield)
		default:
			planner, err := e.newPlanner(ctx, query.Filter)
			if err != nil {
				yield(table.Hit{}, err)
				return
			}
			planner.skipsPending = query.SkipPending
			planner.fillsScores = query.Canonical().WithScores
			s := &searcher{planner: planner, query: query, search: search, yield: yield}
			if err := s.run(ctx); !s.isDone && s.yieldUnreadable() && err != nil {
				yield(table.Hit{}, err)
			}
		}
	}
}

// searcher is the progress of a call to Search. While it yields, only its Select has files open.
type searcher struct {
	planner *planner
	query   table.SearchQuery
	search  *table.Search
	yield   func(table.Hit, error) bool

	turns    turnIndex
	returned int
	// isDone is true once the caller has stopped, or the limit is reached.
	isDone bool
}

func (s *searcher) run(ctx context.Context) error {
	selection := s.query.Query
	selection.Limit, selection.Projection, selection.WithScores = 0, table.ShortColumns, false
	batchRows := minBatchRows
	if s.query.Limit > 0 {
		batchRows = min(batchRows, s.query.Limit)
	}

	var matches []*table.Exchange
	isFirstBatch := true
	for x, err := range s.planner.engine.Select(ctx, selection) {
		if file, isUnreadable := table.AsUnreadable(err); isUnreadable {
			s.planner.unreadable.add(file)
			continue
		}
		if err != nil {
			return err
		}
		if matches = append(matches, x); len(matches) < batchRows {
			continue
		}
		if err := s.yieldHits(ctx, matches, false); err != nil || s.isDone {
			return err
		}
		matches, isFirstBatch = nil, false
		batchRows = min(2*batchRows, maxSearchBatchRows)
	}
	return s.yieldHits(ctx, matches, isFirstBatch && s.query.After == nil)
}

func (s *searcher) yieldUnreadable() bool {
	for _, file := range s.planner.unreadable.take() {
		if !s.yield(table.Hit{}, file) {
			s.isDone = true
			return false
		}
	}
	return true
}

// yieldHits yields the hits among some matches. isComplete says that the filter has no other matches.
func (s *searcher) yieldHits(ctx context.Context, matches []*table.Exchange, isComplete bool) error {
	if !s.query.IncludeResent {
		if err := s.turns.load(ctx, s.planner, matches, isComplete); err != nil {
			return err
		}
		matches = slices.DeleteFunc(matches, func(x *table.Exchange) bool { return s.turns.get(x).isResent })
	}

	ctx, memory := membudget.WithScope(ctx, math.MaxInt64)
	defer memory.Release()
	for len(matches) > 0 && !s.isDone {
		memory.Release()
		count := countBatchRows(matches)
		if s.query.Limit > 0 {
			count = min(count, s.query.Limit-s.returned)
		}
		purged := s.planner.engine.cache.nextPurge()
		hits, err := s.readHits(ctx, matches[:count])
		if err != nil || !s.yieldUnreadable() {
			return err
		}

		// After an erasure, the remaining hits are read again.
		for i := 0; i < len(hits) && !s.isDone && purged.Err() == nil; i++ {
			matches = matches[1:]
			if hits[i].Exchange != nil {
				s.returned++
				s.isDone = !s.yield(hits[i], nil) || s.returned == s.query.Limit
			}
		}
	}
	return nil
}

// countBatchRows returns how many of the first exchanges fit into a batch by the recorded sizes of their bodies.
func countBatchRows(exchanges []*table.Exchange) int {
	var total int64
	for i, x := range exchanges {
		for _, column := range table.BodySizeColumns {
			size, _ := column.Get(x)
			total += min(max(size.Int, 0), maxBatchBytes)
		}
		if total > maxBatchBytes {
			return max(i, 1)
		}
	}
	return len(exchanges)
}

// matchID recognizes a match when it is read again. Senders choose the keys, so two models can use the same one.
type matchID struct {
	turnID
	namespace, service, component string
}

func newMatchID(x *table.Exchange) matchID {
	return matchID{turnID: newTurnID(x), namespace: x.Namespace, service: x.Service, component: x.Component}
}

// readHits returns a hit for each match. It has no exchange if that is gone or unreadable.
func (s *searcher) readHits(ctx context.Context, matches []*table.Exchange) ([]table.Hit, error) {
	wanted := make(map[matchID][]int)
	times := make([]table.TimeRange, len(matches))
	for i, x := range matches {
		wanted[newMatchID(x)] = append(wanted[newMatchID(x)], i)
		times[i] = table.TimeRange{Min: x.Time, Max: x.Time}
	}

	read := func(ctx context.Context, p *plan, partition *Partition) ([]table.Hit, error) {
		set, release, err := partition.open(ctx)
		if err != nil {
			return nil, err
		}
		defer release()
		rows, err := selectMatches(ctx, p.matcher, set, matches)
		if err != nil || len(rows) == 0 {
			return nil, err
		}
		return s.readRows(ctx, set, rows)
	}
	found, err := collect(ctx, s.planner, times, read)

	hits := make([]table.Hit, len(matches))
	for _, hit := range found {
		if id := newMatchID(hit.Exchange); len(wanted[id]) > 0 {
			hits[wanted[id][0]] = hit
			wanted[id] = wanted[id][1:]
		}
	}
	return hits, err
}

// readRows returns the hits for rows that were matches, without those that have turned out not to have the words. It
// reads the bodies only if the query or a snippet needs them.
func (s *searcher) readRows(ctx context.Context, set table.RowSet, rows table.Selection) ([]table.Hit, error) {
	var hits []table.Hit
	returnsBodies := s.query.Projection.Includes(requestColumn)
	for _, projection := range []table.Projection{table.WithoutBodies, table.AllColumns} {
		hasBodies := projection == table.AllColumns
		if len(rows) == 0 || !hasBodies && returnsBodies {
			continue
		}
		exchanges, err := set.Read(ctx, rows, projection)
		if err != nil {
			return nil, err
		}

		if err := membudget.Reserve(ctx, workingBytes(exchanges)); err != nil {
			return nil, err
		}

		var remaining table.Selection
		for i, x := range exchanges {
			turn := s.turns.get(x)
			snippets, isComplete := s.search.Snippets(x)
			if !hasBodies && (!isComplete || needsRequest(x, turn, snippets)) {
				remaining = append(remaining, rows[i])
				continue
			}
			if !isComplete && !s.search.Matches(x) {
				continue
			}
			snippets = s.search.AddExcerpts(snippets, x)
			hits = append(hits, table.Hit{Exchange: s.query.Projection.Apply(x), Snippets: snippets, Resent: turn.resent})
		}
		rows = remaining
	}
	return hits, nil
}

// needsRequest reports whether a turn's request must be read for its snippets. It may have the words in a tool's
// result, which says more than an answer that repeats them. A match in the input rules that out only for the first
// matching turn: in a loop of tool calls, every turn has the same input, the user's original question.
func needsRequest(x *table.Exchange, turn turn, snippets []table.Snippet) bool {
	isElsewhere := func(snippet table.Snippet) bool { return snippet.Place != "input" }
	return x.ConversationID != "" && (turn.followsMatch || slices.ContainsFunc(snippets, isElsewhere))
}

// selectMatches finds the rows of known matches by their keys, without searching them again.
func selectMatches(
	ctx context.Context, matcher *table.Matcher, set table.RowSet, matches []*table.Exchange,
) (table.Selection, error) {
	times, ids := make(map[int64]bool), make(map[string]bool)
	for _, x := range matches {
		times[int64(x.Time)], ids[x.CorrelationID] = true, true
	}
	rows, err := set.Match(ctx, table.TimeColumn, table.AllRows(set), func(v table.Value) bool { return times[v.Int] })
	if err == nil && len(rows) > 0 && !ids[""] {
		rows, err = set.Match(ctx, table.CorrelationIDColumn, rows, func(v table.Value) bool { return ids[v.Text] })
	}
	if err != nil {
		return nil, err
	}
	// A sender chooses the key, so another team's row can have the same one.
	return matcher.SelectWithoutWords(ctx, set, rows)
}
