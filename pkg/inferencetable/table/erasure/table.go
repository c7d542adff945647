/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package erasure

import (
	"context"
	"fmt"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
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
