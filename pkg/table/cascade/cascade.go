/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package cascade finds and erases what goes with the exchanges that an erasure matches:
//
//   - their scores;
//   - the other half of each whose events were not joined;
//   - the exchanges that are derived from them;
//   - the inner hops of derived exchanges, and of all matches of an erasure by user or session.
//
// Clients choose the IDs of these links, so nothing is erased in another namespace or team. Whatever depends on a row
// is erased before that row, so that a second run finds all that an interrupted one has left.
package cascade

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/hop"
	"github.com/sidenote-dev/sidenote/pkg/table/scoring"
)

// Server is the part that one table server has in [Table.Erase].
type Server interface {
	table.Querier
	table.ScoreEraser
	table.RowEraser
	// Completeness is as in [table.Store].
	Completeness(ctx context.Context, since time.Time) ([]table.Completeness, error)
}

// Table is all servers of an inference table.
type Table struct {
	// Querier reads the exchanges of all Servers.
	Querier table.Querier
	Servers []Server
	// TeamBy is as for [table.Exchange.Tenant].
	TeamBy string
}

// Preview says what an erasure would delete in addition to the matching exchanges.
type Preview struct {
	// Linked counts the exchanges that do not match, and would be erased too.
	Linked int
	// Scores counts the current scores of the matching exchanges, and ScoresWithText those that have the filter's text.
	Scores, ScoresWithText int
	// Kept is as in [table.Erasure].
	Kept []table.KeptExchange
}

// Preview changes nothing. Its memory grows with the number of linked exchanges.
func (t Table) Preview(ctx context.Context, filter table.Filter) (Preview, error) {
	w, err := newWalker(t, filter)
	if err != nil {
		return Preview{}, err
	}
	var preview Preview
	preview.Scores, preview.ScoresWithText, err = scoring.Count(ctx, t.Querier, t.scoreErasers(), filter)
	if err != nil {
		return Preview{}, err
	}

	counter := linkCounter{}
	if err := w.walk(ctx, counter); err != nil {
		return Preview{}, err
	}
	for ref := range counter {
		delete(w.kept, ref)
	}
	preview.Linked, preview.Kept = len(counter), w.listKept()
	return preview, nil
}

// linkCounter is a visitor that collects the linked rows.
type linkCounter map[hop.Ref]bool

func (linkCounter) dropOtherEvents(context.Context, []*table.Exchange) error {
	return nil
}

func (linkCounter) eraseScores(context.Context, []*table.Exchange) error {
	return nil
}

func (c linkCounter) eraseRows(_ context.Context, rows []*table.Exchange) error {
	for _, x := range rows {
		c[hop.NewRef(x)] = true
	}
	return nil
}

// Erase deletes all that goes with the exchanges that match a request, and the scores that have its text. The caller
// then erases the matches, and must hold the scores of all servers until that has ended. The result counts what is
// done, also after an error.
func (t Table) Erase(ctx context.Context, request table.EraseRequest) (table.Erasure, error) {
	w, err := newWalker(t, request.Filter)
	if err != nil {
		return table.Erasure{}, err
	}
	e := &linkEraser{Table: t, request: request, hasScores: true}
	if e.result.Unjudged, err = t.findUnjudged(ctx, request, w.matcher); err != nil {
		return table.Erasure{}, fmt.Errorf("look for requests that have lost their user: %w", err)
	}
	err = e.eraseScoresWithText(ctx, &w.unreadable)
	if err == nil {
		err = w.walk(ctx, e)
	}
	if err == nil {
		// Without targets, this finishes what an earlier erasure has left, whose exchanges may be gone.
		err = e.eraseScores(ctx, nil)
	}
	e.result.AddUnreadable(w.unreadable...)
	e.result.Kept = w.listKept()
	if w.isKeptFull {
		e.result.Remains = append(e.result.Remains, fmt.Sprintf("linked requests beyond the first %d", maxKept))
	}
	return e.result, err
}

func (t Table) scoreErasers() []table.ScoreEraser {
	var erasers []table.ScoreEraser
	for _, server := range t.Servers {
		erasers = append(erasers, server)
	}
	return erasers
}

// linkEraser is the visitor of an erasure. Each step reaches all servers before the next begins, because the head of
// any of them can have a score or a half of a row.
type linkEraser struct {
	Table
	request   table.EraseRequest
	hasScores bool
	// scoreTargets counts the rows whose scores are gone.
	scoreTargets int
	result       table.Erasure
}

func (e *linkEraser) eraseScoresWithText(ctx context.Context, unreadable *table.UnreadableFiles) error {
	found := scoring.FindByText(ctx, e.Querier, e.scoreErasers(), e.request.Filter)
	for batch, err := range batches(table.SkipUnreadable(found, unreadable)) {
		if errors.Is(err, scoring.ErrNoScores) {
			e.hasScores = false
			return nil
		}
		if err != nil {
			return fmt.Errorf("find the scores to erase: %w", err)
		}
		if err := e.eraseScores(ctx, batch); err != nil {
			return err
		}
	}
	return nil
}

func (e *linkEraser) eraseScores(ctx context.Context, targets []*table.Exchange) error {
	if !e.hasScores {
		return nil
	}
	erasure, err := scoring.Erase(ctx, e.scoreErasers(), e.request.Filter, targets)
	e.result.Add(erasure)
	e.scoreTargets += len(targets)
	if e.request.Progress != nil && len(targets) > 0 {
		e.request.Progress(table.EraseProgress{Stage: table.StageScores, Done: e.scoreTargets})
	}
	return err
}

func (e *linkEraser) dropOtherEvents(ctx context.Context, halves []*table.Exchange) error {
	for _, server := range e.Servers {
		if err := server.DropOtherEvents(ctx, halves); err != nil {
			return fmt.Errorf("drop the other events of split requests: %w", err)
		}
	}
	return nil
}

func (e *linkEraser) eraseRows(ctx context.Context, rows []*table.Exchange) error {
	for _, server := range e.Servers {
		erasure, err := server.EraseRows(ctx, rows, e.request.Reason)
		e.result.Add(erasure)
		if err != nil {
			return fmt.Errorf("erase linked requests: %w", err)
		}
	}
	return nil
}
