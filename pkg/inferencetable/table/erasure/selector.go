/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package erasure

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/hop"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/scoring"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/split"
)

const (
	// maxDepth limits how many links an erasure follows from a matching row, which bounds its memory. The longest usual
	// path, to an LLM judge's call about a replay behind a gateway, takes four links.
	maxDepth = 8
	// chainRows is the number of rows whose hops are looked up at once, which bounds memory. Each lookup reads an
	// hour of the rows with the same IDs, so small lookups would be slow for a job that sends one request ID.
	chainRows = maxBatchRows
)

// handler receives what a [selector] has selected, in batches that each fit into one request to a server. A deleter
// deletes it, a copier writes it, and a counter counts it. The rows have only [table.ShortColumns].
type handler interface {
	// handleRows receives every selected row, whether it matches the filter or is linked. All scores of these rows are
	// selected too. The rows must not be deleted yet, because a repeated erasure needs them to find their links.
	handleRows(ctx context.Context, rows []*table.Exchange) error
	// handleHalves receives the selected rows that have only a request or only a response, before the selector searches
	// for their other halves.
	handleHalves(ctx context.Context, halves []*table.Exchange) error
	// handleLinked receives the rows that do not match the filter again, after everything that depends on them.
	handleLinked(ctx context.Context, rows []*table.Exchange) error
	// handleScores receives scores that are selected with all their versions, whether or not their exchanges are. An empty
	// list stands for all scores that the filter specifies by its text or user.
	handleScores(ctx context.Context, scores []scoring.Version) error
}

// selector finds the rows and scores of an erasure, and passes them to a handler. It follows the links of the matching
// rows depth first. Each step reaches all servers before the next step begins, because the head of any server can hold
// a score, or an unpaired request or response.
type selector struct {
	*criteria
	handler handler
	// listsLinks is true if the linked rows that are not erased must be reported.
	listsLinks bool
	// knownMatches is optional. It has all matches, if this pass has just read them and they fit into one batch.
	knownMatches []*table.Exchange

	// isOpen marks the rows whose links are being followed, to break cycles.
	isOpen map[hop.Ref]bool
	// isLarge is set if the matches fill more than one batch.
	isLarge bool
	// origins queues the rows covered by an erasure within one team. Other teams' rows that derive from them, such as
	// replays and calls of an LLM judge, are looked up later, and reported but not erased.
	origins []*table.Exchange
	turns   *turnFinder

	// The remaining fields are the selector's findings, in addition to what it passes to the handler.
	kept       *keptRows
	unreadable *table.UnreadableFiles
	// newestMatch is the time of the first match that was read, as queries return the newest first.
	newestMatch *table.Timestamp
	// matchedTraces has the traces of the matches, up to one more than [MaxRelatedIDs].
	matchedTraces map[string]bool
}

// newSelector returns a selector whose handler the caller must set.
func newSelector(c *criteria) *selector {
	unreadable := new(table.UnreadableFiles)
	kept := newKeptRows(c, unreadable)
	return &selector{
		criteria:      c,
		listsLinks:    !isRetention(c.filter, c.TeamBy),
		isOpen:        make(map[hop.Ref]bool),
		turns:         newTurnFinder(c, kept, unreadable),
		kept:          kept,
		unreadable:    unreadable,
		matchedTraces: make(map[string]bool),
	}
}

// selectNamedScores selects the scores that contain the filter's text, or were given by its user. hasScores is false if
// the table has never stored a score.
func (s *selector) selectNamedScores(ctx context.Context) (hasScores bool, err error) {
	found := table.SkipUnreadable(s.findNamedScores(ctx, s.filter), s.unreadable)
	for batch, err := range batches(found, scoring.Version.Row) {
		if errors.Is(err, errNoScores) {
			return false, nil
		}
		if err != nil {
			return true, fmt.Errorf("find the scores to erase: %w", err)
		}
		if err := s.handler.handleScores(ctx, batch); err != nil {
			return true, err
		}
	}
	return true, nil
}

// selectRemainingScores must come last. It finishes the deletion of scores that an earlier erasure has begun, even if
// the exchanges of those scores are gone.
func (s *selector) selectRemainingScores(ctx context.Context) error {
	return s.handler.handleScores(ctx, nil)
}

// selectRows selects the matching rows, and the rows that are linked to them.
func (s *selector) selectRows(ctx context.Context) error {
	err := s.readMatches(ctx, func(matches []*table.Exchange) error {
		s.noteMatches(matches)
		return s.follow(ctx, matches, 0)
	})
	if err == nil && s.isLarge {
		err = s.followDerivedOfAllMatches(ctx)
	}
	if err == nil {
		err = s.turns.keepTurns(ctx)
	}
	if err != nil {
		return err
	}
	return s.keepDerivedInOtherTeams(ctx)
}

func (s *selector) readMatches(ctx context.Context, handle func([]*table.Exchange) error) error {
	if len(s.knownMatches) > 0 {
		return handle(s.knownMatches)
	}
	return s.readBatches(ctx, s.filter, s.unreadable, handle)
}

func (s *selector) noteMatches(matches []*table.Exchange) {
	s.newestMatch = cmp.Or(s.newestMatch, new(matches[0].Time))
	s.isLarge = s.isLarge || isFull(matches)
	if !s.listsLinks {
		return
	}
	s.turns.addMatches(matches)
	for _, x := range matches {
		if x.TraceID != "" && len(s.matchedTraces) <= MaxRelatedIDs {
			s.matchedTraces[x.TraceID] = true
		}
	}
}

// follow selects a batch of rows, and follows every kind of link from them. depth is the number of links that were
// followed to reach the batch: 0 for rows that match the erasure's filter.
//
// Each kind of link has one method, which finds the linked rows. It passes those that must be erased to
// [selector.take], and those that must only be reported to [selector.keep].
func (s *selector) follow(ctx context.Context, rows []*table.Exchange, depth int) error {
	defer s.open(rows)()
	if err := s.handler.handleRows(ctx, rows); err != nil {
		return err
	}
	others, err := s.findOtherHalves(ctx, rows)
	if err != nil {
		return err
	}
	defer s.open(others)()

	// Follow the hops of the separately stored requests and responses (others) too, because only a response carries the
	// response ID. Use two passes, because package hop would confuse two rows with the same key.
	for _, part := range [][]*table.Exchange{rows, others} {
		if err := s.followHops(ctx, part, depth); err != nil {
			return err
		}
	}
	err = inBatches(slices.Concat(rows, others), func(batch []*table.Exchange) error {
		return s.followFetches(ctx, batch, depth)
	})
	if err != nil {
		return err
	}
	if isPostponed := depth == 0 && s.isLarge; !isPostponed {
		if err := s.followDerived(ctx, rows, depth); err != nil {
			return err
		}
	}
	return inBatches(others, func(batch []*table.Exchange) error {
		if err := s.handler.handleRows(ctx, batch); err != nil {
			return err
		}
		return s.finish(ctx, batch)
	})
}

func (s *selector) open(rows []*table.Exchange) (closeRows func()) {
	for _, x := range rows {
		s.isOpen[hop.NewRef(x)] = true
	}
	return func() {
		for _, x := range rows {
			delete(s.isOpen, hop.NewRef(x))
		}
	}
}

// withoutOpen omits the rows whose links are already being followed.
func (s *selector) withoutOpen(rows []*table.Exchange) []*table.Exchange {
	return slices.DeleteFunc(slices.Clone(rows), func(x *table.Exchange) bool { return s.isOpen[hop.NewRef(x)] })
}

func (s *selector) findOtherHalves(ctx context.Context, rows []*table.Exchange) ([]*table.Exchange, error) {
	halves := slices.DeleteFunc(slices.Clone(rows), func(x *table.Exchange) bool { return !split.IsHalf(x) })
	if len(halves) == 0 {
		return nil, nil
	}
	// First tell the servers to drop each missing request or response if it arrives, and then search for those already
	// stored. In the opposite order, an event that arrived between the two steps would survive.
	if err := s.handler.handleHalves(ctx, halves); err != nil {
		return nil, err
	}
	// Query each server separately. An unpaired request and its response can have the same key on different servers, and
	// a merged query would drop one as a duplicate.
	set := split.NewSet(s.TeamBy, halves)
	var others []*table.Exchange
	for _, server := range s.Servers {
		found, err := set.FindOthers(ctx, server, s.unreadable)
		if err != nil {
			return nil, err
		}
		others = append(others, found.Rows()...)
	}
	return split.NewSet(s.TeamBy, others).Rows(), nil
}

// take selects linked rows, and the rows and scores that depend on them.
func (s *selector) take(ctx context.Context, rows []*table.Exchange, depth int) error {
	if depth > maxDepth {
		return s.keep(ctx, rows, KeptIndirect)
	}
	return inBatches(distinct(s.withoutOpen(rows)), func(batch []*table.Exchange) error {
		if err := s.follow(ctx, batch, depth); err != nil {
			return err
		}
		return s.finish(ctx, batch)
	})
}

// finish passes on one batch of linked rows whose own links have been followed. Rows that match the filter are left to
// the caller of [Table.Erase].
func (s *selector) finish(ctx context.Context, rows []*table.Exchange) error {
	rows, err := s.withoutMatches(ctx, rows, s.unreadable)
	if err != nil || len(rows) == 0 {
		return err
	}
	return s.handler.handleLinked(ctx, rows)
}

// keep reports linked rows as not erased. Another link may still select them later.
func (s *selector) keep(ctx context.Context, rows []*table.Exchange, reason KeptReason) error {
	return s.kept.add(ctx, s.withoutOpen(rows), reason)
}
