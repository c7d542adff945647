/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package erasure

import (
	"context"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// Table erases the linked rows and the scores of an erasure's matches across all servers of an inference table.
type Table struct {
	// Querier reads the exchanges of all Servers.
	Querier table.Querier
	Servers []Server
	// TeamBy is the metadata attribute that holds an exchange's team. If it is empty, each namespace is a team.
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
	c, err := newCriteria(t, filter)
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

	s, counted := newSelector(c), newCounter()
	s.handler = counted
	if err := s.selectRows(ctx); err != nil {
		return Preview{}, err
	}
	preview.Linked, preview.Kept, preview.newestMatch = len(counted.linked), s.kept.list(counted.linked), s.newestMatch
	preview.AnonymousInTraces, err = findAnonymousInTraces(ctx, c, s.matchedTraces, counted.linked)
	return preview, err
}

// Copy writes everything that an erasure by filter would delete now. It sends only reads, and fails if a file is
// unreadable. It holds one body at a time, and a digest of each row and score.
func (t Table) Copy(ctx context.Context, filter table.Filter, out *Copy) error {
	c, err := newCriteria(t, filter)
	if err != nil {
		return err
	}
	s, writer := newSelector(c), newCopier(c, out)
	s.handler, s.listsLinks = writer, false

	// The rows come first, because each includes its current scores, which must not be written a second time.
	s.knownMatches, err = writer.writeMatches(ctx)
	writer.skipsScores = err == nil && !c.mayHaveScores(ctx)
	if err == nil {
		err = s.selectRows(ctx)
	}
	if err == nil {
		_, err = s.selectNamedScores(ctx)
	}
	if err == nil {
		err = s.selectRemainingScores(ctx)
	}
	if err == nil && len(*s.unreadable) > 0 {
		return (*s.unreadable)[0]
	}
	return err
}

// Erase deletes the scores and linked rows of the matching exchanges, and the scores that contain the request's text
// or were given by its user. The caller then erases the matches themselves, and must keep [Server.HoldScores] in effect
// on all servers until then. The result counts what was deleted, even after an error.
func (t Table) Erase(ctx context.Context, request Request) (Result, error) {
	c, err := newCriteria(t, request.Filter)
	if err != nil {
		return Result{}, err
	}
	request.Filter = c.filter
	s := newSelector(c)
	d := &deleter{servers: t.Servers, request: request, kept: s.kept}
	s.handler = d

	hasScores, err := s.selectNamedScores(ctx)
	d.skipsScores = !hasScores
	if err == nil {
		err = s.selectRows(ctx)
	}
	if err == nil {
		err = s.selectRemainingScores(ctx)
	}
	leftovers := newLeftoverCounter(s, request, nil, d.result)
	if err == nil {
		err = leftovers.count(ctx)
	}
	return leftovers.report(), err
}

// DryRun returns what [Table.Erase] would report as kept, and sends only reads.
func (t Table) DryRun(ctx context.Context, request Request) (Result, error) {
	c, err := newCriteria(t, request.Filter)
	if err != nil {
		return Result{}, err
	}
	s, counted := newSelector(c), newCounter()
	s.handler = counted

	_, err = s.selectNamedScores(ctx) // The search finds the unreadable files among the scores.
	if err == nil {
		err = s.selectRows(ctx)
	}
	leftovers := newLeftoverCounter(s, request, counted.linked, Result{})
	if err == nil {
		err = leftovers.count(ctx)
	}
	return leftovers.report(), err
}
