/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package erasure

import (
	"cmp"
	"context"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/hop"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/split"
)

const (
	// maxDepth limits how many links an erasure follows from a matching row, which bounds its memory. The longest usual
	// path, to an LLM judge's call about a replay behind a gateway, takes four links.
	maxDepth = 8
	// maxKept bounds the list of linked exchanges that are reported as not erased.
	maxKept = 10_000
	// chainRows is the number of rows whose hops are looked up at once, which bounds memory. Each lookup reads an
	// hour of the rows with the same IDs, so small lookups would be slow for a job that sends one request ID.
	chainRows = maxBatchRows
)

// walker follows the links of the rows that match a filter, depth first. Each step reaches all servers before the next
// begins, because any server's head can hold a score, or an unpaired request or response.
type walker struct {
	Table
	request Request
	matcher *rowfilter.Matcher
	// team is the namespace and team part of the request's filter. Links are followed only to rows that match it.
	team table.Filter
	// origins queues the rows covered by an erasure within one team. Other teams' rows that derive from them, such as
	// replays and calls of an LLM judge, are looked up later, and reported but not erased.
	origins []*table.Exchange
	// listsLinks is false for a filter that only sets a retention: see [isRetention].
	listsLinks bool
	// firstMatches has the time of the oldest match in each conversation.
	firstMatches map[string]table.Timestamp
	// isLarge is set if the matches fill more than one batch.
	isLarge bool
	// newestMatch is the time of the first match that was read, as queries return the newest first.
	newestMatch *table.Timestamp
	// isOpen marks the rows whose links are being followed, to break cycles.
	isOpen map[hop.Ref]bool

	// If isPreview is set, the linked rows are collected in previewed instead of being erased.
	isPreview bool
	previewed map[hop.Ref]*table.Exchange
	// copy is set in a preview that writes what it would erase.
	copy *Copy
	// matchedTraces has the traces of the matches, up to one more than [MaxRelatedIDs].
	matchedTraces map[string]bool
	// histories holds the matches that a model server may have stored for later turns.
	histories storedHistories
	hasScores bool
	// scoreTargets counts the rows whose scores have been erased.
	scoreTargets int

	result     Result
	kept       map[hop.Ref]KeptExchange
	isKeptFull bool
	unreadable table.UnreadableFiles
}

func newWalker(t Table, request Request) (*walker, error) {
	request.Filter.TeamBy = t.TeamBy
	matcher, err := rowfilter.Compile(request.Filter)
	if err != nil {
		return nil, err
	}
	return &walker{
		Table:         t,
		request:       request,
		matcher:       matcher,
		team:          table.Filter{}.Within(request.Filter, t.TeamBy),
		listsLinks:    !isRetention(request.Filter, t.TeamBy),
		firstMatches:  make(map[string]table.Timestamp),
		hasScores:     true,
		isOpen:        make(map[hop.Ref]bool),
		matchedTraces: make(map[string]bool),
		previewed:     make(map[hop.Ref]*table.Exchange),
		kept:          make(map[hop.Ref]KeptExchange),
	}, nil
}

func (w *walker) walk(ctx context.Context) error {
	err := w.readBatches(ctx, w.request.Filter, &w.unreadable, func(matches []*table.Exchange) error {
		w.newestMatch = cmp.Or(w.newestMatch, new(matches[0].Time))
		if w.listsLinks {
			w.histories.addMatches(w.TeamBy, matches)
			for _, x := range matches {
				w.firstMatches[x.ConversationID] = x.Time // The oldest comes last.
				if x.TraceID != "" && len(w.matchedTraces) <= MaxRelatedIDs {
					w.matchedTraces[x.TraceID] = true
				}
			}
			delete(w.firstMatches, "")
		}
		w.isLarge = w.isLarge || isFull(matches)
		return w.follow(ctx, matches, 0)
	})
	if err == nil && w.isLarge {
		err = w.followDerivedOfAllMatches(ctx)
	}
	if err == nil {
		err = w.keepLaterTurns(ctx)
	}
	if err == nil {
		err = w.keepTurnsOfConversations(ctx)
	}
	if err != nil {
		return err
	}
	return w.keepDerivedInOtherTeams(ctx)
}

// follow erases the scores and the linked rows of a batch of rows. depth is the number of links that were followed to
// reach the batch: 0 for rows that match the erasure's filter.
func (w *walker) follow(ctx context.Context, rows []*table.Exchange, depth int) error {
	defer w.open(rows)()
	if err := w.eraseScores(ctx, rows); err != nil {
		return err
	}
	others, err := w.findOtherHalves(ctx, rows)
	if err != nil {
		return err
	}
	defer w.open(others)()

	// Follow the hops of the separately stored requests and responses (others) too, because only a response carries the
	// response ID. Use two passes, because package hop would confuse two rows with the same key.
	for _, part := range [][]*table.Exchange{rows, others} {
		if err := w.followHops(ctx, part, depth); err != nil {
			return err
		}
	}
	err = inBatches(slices.Concat(rows, others), func(batch []*table.Exchange) error {
		return w.followFetches(ctx, batch, depth)
	})
	if err != nil {
		return err
	}
	if isPostponed := depth == 0 && w.isLarge; !isPostponed {
		if err := w.followDerived(ctx, rows, depth); err != nil {
			return err
		}
	}
	return inBatches(others, func(batch []*table.Exchange) error {
		if err := w.eraseScores(ctx, batch); err != nil {
			return err
		}
		return w.eraseRows(ctx, batch)
	})
}

func (w *walker) open(rows []*table.Exchange) (closeRows func()) {
	for _, x := range rows {
		w.isOpen[hop.NewRef(x)] = true
	}
	return func() {
		for _, x := range rows {
			delete(w.isOpen, hop.NewRef(x))
		}
	}
}

// withoutOpen drops duplicates, and the rows whose links are already being followed.
func (w *walker) withoutOpen(rows []*table.Exchange) []*table.Exchange {
	isListed := make(map[hop.Ref]bool)
	return slices.DeleteFunc(slices.Clone(rows), func(x *table.Exchange) bool {
		ref := hop.NewRef(x)
		isKnown := w.isOpen[ref] || isListed[ref]
		isListed[ref] = true
		return isKnown
	})
}

func (w *walker) findOtherHalves(ctx context.Context, rows []*table.Exchange) ([]*table.Exchange, error) {
	halves := slices.DeleteFunc(slices.Clone(rows), func(x *table.Exchange) bool { return !split.IsHalf(x) })
	if len(halves) == 0 {
		return nil, nil
	}
	// First tell the servers to drop each missing request or response if it arrives, and then search for those already
	// stored. In the opposite order, an event that arrived between the two steps would survive.
	if err := w.dropOtherEvents(ctx, halves); err != nil {
		return nil, err
	}
	// Query each server separately. An unpaired request and its response can have the same key on different servers, and
	// a merged query would drop one as a duplicate.
	set := split.NewSet(w.TeamBy, halves)
	var others []*table.Exchange
	for _, server := range w.Servers {
		found, err := set.FindOthers(ctx, server, &w.unreadable)
		if err != nil {
			return nil, err
		}
		others = append(others, found.Rows()...)
	}
	return split.NewSet(w.TeamBy, others).Rows(), nil
}

// take erases linked rows, after first erasing the rows and scores that depend on them.
func (w *walker) take(ctx context.Context, rows []*table.Exchange, depth int) error {
	if depth > maxDepth {
		return w.keep(ctx, rows, KeptIndirect)
	}
	return inBatches(w.withoutOpen(rows), func(batch []*table.Exchange) error {
		if err := w.follow(ctx, batch, depth); err != nil {
			return err
		}
		return w.eraseRows(ctx, batch)
	})
}
