/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package query

import (
	"context"
	"errors"
	"iter"
	"math"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// maxSearchBatchRows bounds the matches whose conversations are looked up together.
const maxSearchBatchRows = 1024

// errSearchDone ends a search whose caller has stopped, or whose limit is reached. It is never yielded.
var errSearchDone = errors.New("search is done")

// Search implements [table.Querier]. It has three stages, and works in any order that Select has:
//
//  1. Select finds the matches, the exchanges that have the words, and returns their short columns.
//  2. A turnIndex drops the matches that only resend the words.
//  3. A hitReader reads the other columns of the rest, and adds snippets, which makes them hits.
func (e *Executor) Search(ctx context.Context, query table.SearchQuery) iter.Seq2[table.Hit, error] {
	return func(yield func(table.Hit, error) bool) {
		search, err := rowfilter.NewSearch(query.Filter)
		if err != nil {
			yield(table.Hit{}, err)
			return
		}
		hasWords := search != nil
		if hasWords && query.Sample != (table.Sample{}) {
			yield(table.Hit{}, table.Invalidf("a search for words cannot be sampled: select the exchanges instead"))
			return
		}
		if !hasWords || query.Limit < 0 { // Select reports the invalid limit.
			table.Hits(e.Select(ctx, query.Query))(yield)
			return
		}

		planner, err := e.newPlanner(ctx, query.Filter)
		if err != nil {
			yield(table.Hit{}, err)
			return
		}
		planner.skipsPending = query.SkipPending
		planner.fillsScores = query.Canonical().WithScores
		s := &searcher{planner: planner, query: query, yield: yield}
		s.reader = hitReader{planner: planner, search: search, projection: query.Projection, turns: &s.turns}
		s.run(ctx)
	}
}

// searcher holds the state of one call to Search. While it yields, only the underlying Select keeps files open.
type searcher struct {
	planner *planner
	query   table.SearchQuery
	turns   turnIndex
	reader  hitReader

	yield       func(table.Hit, error) bool
	yieldedHits int
}

// matchBatch holds consecutive matches, with their short columns.
type matchBatch struct {
	matches []*table.Exchange
	// hasAllMatches is true if this batch is known to contain every match of the filter.
	hasAllMatches bool
}

// run yields the hits, then the unreadable files that are left, and last the error that ended the search, if any.
func (s *searcher) run(ctx context.Context) {
	searchErr := s.yieldAllHits(ctx)
	if errors.Is(searchErr, errSearchDone) {
		return
	}
	if err := s.yieldUnreadable(); err != nil {
		return
	}
	if searchErr != nil {
		s.yield(table.Hit{}, searchErr)
	}
}

func (s *searcher) yieldAllHits(ctx context.Context) error {
	for batch, err := range s.selectBatches(ctx) {
		if err != nil {
			return err
		}
		matches, err := s.dropResent(ctx, batch)
		if err != nil {
			return err
		}
		for len(matches) > 0 {
			consumed, err := s.yieldFirstHits(ctx, matches)
			if err != nil {
				return err
			}
			matches = matches[consumed:]
		}
	}
	return nil
}

// selectBatches yields the matching rows in the query's order. The first batch is small, for a fast first result, and
// each further one is twice as large. Unreadable files are collected in s.planner.unreadable.
func (s *searcher) selectBatches(ctx context.Context) iter.Seq2[matchBatch, error] {
	selection := s.query.Query
	selection.Limit = 0 // The limit counts hits, and not every match becomes one.
	selection.Projection = table.ShortColumns
	selection.WithScores = false

	return func(yield func(matchBatch, error) bool) {
		batchRows := s.clampToLimit(minBatchRows)
		startsAtFirstMatch := s.query.After == nil
		var matches []*table.Exchange
		for x, err := range s.planner.executor.Select(ctx, selection) {
			if file, isUnreadable := table.AsUnreadable(err); isUnreadable {
				s.planner.unreadable.add(file)
				continue
			}
			if err != nil {
				yield(matchBatch{}, err)
				return
			}
			matches = append(matches, x)
			if len(matches) < batchRows {
				continue
			}

			if !yield(matchBatch{matches: matches}, nil) {
				return
			}
			matches = nil
			startsAtFirstMatch = false
			batchRows = min(2*batchRows, maxSearchBatchRows)
		}
		yield(matchBatch{matches: matches, hasAllMatches: startsAtFirstMatch}, nil)
	}
}

// dropResent returns the matches without those that contain the search words only in repeated history, unless the query
// includes them.
func (s *searcher) dropResent(ctx context.Context, batch matchBatch) ([]*table.Exchange, error) {
	if s.query.IncludeResent {
		return batch.matches, nil
	}
	if err := s.turns.load(ctx, s.planner, batch); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(batch.matches, func(x *table.Exchange) bool { return s.turns.get(x).isResent }), nil
}

// yieldFirstHits reads as many of the first matches as fit into memory, and yields their hits. It returns how many
// matches it has consumed. It stops early at an erasure, because the hits that it holds may have been erased.
func (s *searcher) yieldFirstHits(ctx context.Context, matches []*table.Exchange) (int, error) {
	ctx, memory := membudget.WithScope(ctx, math.MaxInt64)
	defer memory.Release()

	purged := s.planner.executor.Cache.NextPurge()
	count := s.clampToLimit(countBatchRows(matches))
	hits, err := s.reader.read(ctx, matches[:count])
	if err != nil {
		return 0, err
	}
	if err := s.yieldUnreadable(); err != nil {
		return 0, err
	}

	for i, hit := range hits {
		if purged.Err() != nil {
			return i, nil
		}
		if hit.Exchange == nil {
			continue
		}
		if err := s.yieldHit(hit); err != nil {
			return 0, err
		}
	}
	return count, nil
}

// yieldHit passes a hit to the caller. It returns errSearchDone if the caller stops or the limit is reached.
func (s *searcher) yieldHit(hit table.Hit) error {
	s.yieldedHits++
	wantsMore := s.yield(hit, nil)
	if !wantsMore || s.yieldedHits == s.query.Limit {
		return errSearchDone
	}
	return nil
}

// yieldUnreadable yields the unreadable files since its last call. It returns errSearchDone if the caller stops.
func (s *searcher) yieldUnreadable() error {
	for _, file := range s.planner.unreadable.take() {
		if !s.yield(table.Hit{}, file) {
			return errSearchDone
		}
	}
	return nil
}

// clampToLimit lowers a number of rows to the number of hits that the query's limit still allows.
func (s *searcher) clampToLimit(rows int) int {
	if s.query.Limit == 0 {
		return rows
	}
	return min(rows, s.query.Limit-s.yieldedHits)
}

// countBatchRows returns how many of the first exchanges fit into maxBatchBytes, by the recorded sizes of their bodies.
func countBatchRows(exchanges []*table.Exchange) int {
	var total int64
	for i, x := range exchanges {
		for _, column := range rowset.BodySizeColumns {
			size, _ := column.Get(x)
			total += min(max(size.Int, 0), maxBatchBytes)
		}
		if total > maxBatchBytes {
			return max(i, 1)
		}
	}
	return len(exchanges)
}
