/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package erasure defines an erasure ([Request], [Result]). [Table] erases what goes with its matches:
//
//   - their scores;
//   - the other half of each whose events were not joined;
//   - the exchanges that are derived from them;
//   - the GETs of their responses;
//   - the inner hops of derived exchanges, and of all matches of an erasure by user or session.
//
// It only reports the other hops of its matches, and the other turns of their conversations and stored histories.
//
// Clients choose the IDs of these links, so nothing is erased in another namespace or team. Whatever depends on a row
// is erased before that row, so that a second run finds all that an interrupted one has left.
package erasure

import (
	"context"
	"fmt"
	"iter"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/hop"
)

// Table erases the linked rows and the scores of an erasure's matches across all servers of an inference table.
type Table struct {
	// Querier reads the exchanges of all Servers.
	Querier table.Querier
	Servers []Server
	// TeamBy is the metadata attribute that names an exchange's team. If it is empty, each namespace is a team.
	TeamBy string
}

// Preview says what an erasure would delete in addition to the matching exchanges.
type Preview struct {
	// Linked counts the exchanges that do not match the filter, but would be erased because they are linked to a match.
	Linked int
	// Scores counts the current scores of the matching exchanges, and NamedScores those that have the filter's text,
	// or else its user as their ID.
	Scores, NamedScores int
	// OtherScores counts the scores that have the filter's text although their exchanges do not match.
	OtherScores int
	// IsByText is true if the filter has a text.
	IsByText bool
	// Kept lists the linked exchanges that the erasure would leave in place.
	Kept []KeptExchange
	// AnonymousInTraces is the anonymous rows that an erasure by user or session leaves in the traces that it matches,
	// such as the calls of a memory layer.
	AnonymousInTraces RelatedRows

	// newestMatch is nil if no exchange matches.
	newestMatch *table.Timestamp
}

// Preview reports what an erasure by filter would delete besides its matches, without deleting anything. Its memory
// grows with the number of linked exchanges and of matched conversations.
func (t Table) Preview(ctx context.Context, filter table.Filter) (Preview, error) {
	w, err := newWalker(t, Request{Filter: filter})
	if err != nil {
		return Preview{}, err
	}
	scores, err := t.countScores(ctx, filter)
	if err != nil {
		return Preview{}, err
	}
	preview := Preview{IsByText: filter.Text != "", Scores: scores.attached, NamedScores: scores.named}
	if preview.IsByText {
		preview.OtherScores = scores.ofOthers
	}

	w.isPreview = true
	if err := w.walk(ctx); err != nil {
		return Preview{}, err
	}
	preview.Linked, preview.Kept, preview.newestMatch = len(w.previewed), w.listKept(), w.newestMatch
	preview.AnonymousInTraces, err = w.findAnonymousInTraces(ctx)
	return preview, err
}

// Erase deletes the scores and linked rows of the matching exchanges, and the scores that contain the request's text
// or were given by its user. The caller then erases the matches themselves, and must keep [Server.HoldScores] in effect
// on all servers until then. The result counts what was deleted, even after an error.
func (t Table) Erase(ctx context.Context, request Request) (Result, error) {
	w, err := newWalker(t, request)
	if err != nil {
		return Result{}, err
	}
	return w.run(ctx)
}

// DryRun returns what [Table.Erase] would report as kept, and sends only reads.
func (t Table) DryRun(ctx context.Context, request Request) (Result, error) {
	w, err := newWalker(t, request)
	if err != nil {
		return Result{}, err
	}
	w.isPreview = true
	return w.run(ctx)
}

func (w *walker) run(ctx context.Context) (Result, error) {
	err := w.eraseNamedScores(ctx)
	if err == nil {
		err = w.walk(ctx)
	}
	if err == nil {
		// Passing no exchanges finishes an earlier erasure's score deletions, even if the scores' exchanges are gone.
		err = w.eraseScores(ctx, nil)
	}
	if err == nil {
		err = w.countAnonymous(ctx)
	}
	if err == nil {
		w.result.MissingKeys, err = w.FindMissingKeys(ctx, w.request.Filter, w.request.AllowedMissingKeys)
	}
	if err == nil {
		err = w.countRedacted(ctx)
	}
	for _, id := range w.result.MissingKeys {
		w.result.Remains = append(w.result.Remains, "requests with pseudonyms of the key "+id)
	}
	w.result.AddUnreadable(w.unreadable...)
	w.result.Kept = append(w.listKept(), w.result.Kept...)
	if w.isKeptFull && !w.request.AllowsLinked {
		w.result.Remains = append(w.result.Remains, fmt.Sprintf("linked requests beyond the first %d", maxKept))
	}
	return w.result, err
}

func (w *walker) dropOtherEvents(ctx context.Context, halves []*table.Exchange) error {
	if w.isPreview {
		return nil
	}
	for _, server := range w.Servers {
		if err := server.DropOtherEvents(ctx, halves); err != nil {
			return fmt.Errorf("drop the other events of split requests: %w", err)
		}
	}
	return nil
}

// eraseRows erases one batch of linked rows. Rows that match the filter are left to the caller of [Table.Erase].
func (w *walker) eraseRows(ctx context.Context, rows []*table.Exchange) error {
	rows, err := w.withoutMatches(ctx, rows)
	if err != nil || len(rows) == 0 {
		return err
	}
	if w.isPreview {
		for _, x := range rows {
			w.previewed[hop.NewRef(x)] = x
		}
		return nil
	}
	for _, server := range w.Servers {
		erasure, err := server.EraseRows(ctx, rows, w.request.Reason)
		w.result.Add(erasure)
		if err != nil {
			return fmt.Errorf("erase linked requests: %w", err)
		}
	}
	for _, x := range rows {
		delete(w.kept, hop.NewRef(x))
	}
	return nil
}

// Server is what [Table.Erase] needs from each table server. The exchanges passed to its methods may come from another
// server, and carry only [table.ShortColumns]. [table.MaxScoreTargetBytes] limits their total size per call.
type Server interface {
	table.Querier

	// DropOtherEvents makes the server drop the missing event of each unpaired request or response in halves, should that
	// event arrive later.
	DropOtherEvents(ctx context.Context, halves []*table.Exchange) error
	// EraseRows permanently deletes exchanges, but neither their scores nor what is linked to them. The reason is as in
	// a [Request].
	EraseRows(ctx context.Context, rows []*table.Exchange, reason string) (Result, error)
	// PurgeCaches drops all that the server has read from the storage. Call it for each server after the last one has
	// erased: until then, a server may cache rows that another server flushes and then erases.
	PurgeCaches(ctx context.Context) error

	// FindScores searches all versions of the scores, by the filter's period, and its text or user. It yields each
	// match as a scoring.Row without its explanation. The time is 0 if the score is not yet attached to an exchange. If
	// the server has never stored a score, it yields only [table.ErrNotFound].
	FindScores(ctx context.Context, filter table.Filter) iter.Seq2[*table.Exchange, error]
	// ReadScores yields the score versions that EraseScores would delete, as FindScores does but with their explanations.
	ReadScores(ctx context.Context, filter table.Filter, targets []*table.Exchange) iter.Seq2[*table.Exchange, error]
	// EraseScores permanently deletes the scores that a scoring.Matcher selects.
	EraseScores(ctx context.Context, filter table.Filter, targets []*table.Exchange) (Result, error)
	// HoldScores pauses the attaching of scores to exchanges until release is called. New scores are queued meanwhile.
	HoldScores(ctx context.Context) (release func(), err error)
}
