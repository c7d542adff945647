/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package erasure

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/hop"
)

// MaxRelatedIDs limits how many conversations or traces a preview checks for [RelatedRows], to keep queries short.
const MaxRelatedIDs = 1000

// RelatedRows describes rows that an erasure leaves, although they share a conversation or a trace with its matches.
// That is a reason to review them, but not to delete them: a nightly job answers many users in one trace.
type RelatedRows struct {
	Count int
	// Filter selects the rows, once the matches are erased.
	Filter table.Filter
	// IsPartial is true if the matches have more than [MaxRelatedIDs] IDs, so some were not checked.
	IsPartial bool
}

// noteRelatedIDs records the conversations of the matches of a text, and the traces of a user or session, in a preview.
func (w *walker) noteRelatedIDs(matches []*table.Exchange) {
	if !w.isPreview {
		return
	}
	isByText, isByIdentity := w.request.Filter.HasWords(), w.matcher.HasIdentity()
	for _, x := range matches {
		if isByText && x.ConversationID != "" {
			w.matchedTurns[x.ConversationID]++
		}
		if isByIdentity && x.TraceID != "" && len(w.matchedTraces) <= MaxRelatedIDs {
			w.matchedTraces[x.TraceID] = 0 // No match is anonymous.
		}
	}
}

// findOtherTurns counts the turns that the erasure would leave in the matched conversations.
func (w *walker) findOtherTurns(ctx context.Context) (RelatedRows, error) {
	return w.findRelated(ctx, w.team, table.ConversationIDColumn, w.matchedTurns)
}

// findAnonymousInTraces counts the anonymous rows that the erasure would leave in the matched traces.
func (w *walker) findAnonymousInTraces(ctx context.Context) (RelatedRows, error) {
	identity := w.matcher.IdentityColumn()
	if identity == nil {
		return RelatedRows{}, nil
	}
	anonymous := w.team.Without(identity.Name, table.AnyValue)
	return w.findRelated(ctx, anonymous, table.MustColumn("trace_id"), w.matchedTraces)
}

// findRelated counts the rows in scope that the erasure would leave, even outside its period. matches maps the values
// of the column to look for to the number of the erasure's own matches in scope that have this value.
func (w *walker) findRelated(
	ctx context.Context, scope table.Filter, column *table.Column, matches map[string]int,
) (RelatedRows, error) {
	ids := slices.Sorted(maps.Keys(matches))
	if len(ids) == 0 {
		return RelatedRows{}, nil
	}
	related := RelatedRows{Filter: scope.With(column.Name, ""), IsPartial: len(ids) > MaxRelatedIDs}
	related.Filter.Where[column.Name] = ids[:min(len(ids), MaxRelatedIDs)]
	seen := make(map[string]int)
	found := w.Querier.Select(ctx, table.Query{Filter: related.Filter, Projection: table.ShortColumns})
	for x, err := range table.SkipUnreadable(found, nil) {
		if err != nil {
			return RelatedRows{}, fmt.Errorf("count the other requests with the same %s: %w", column.Name, err)
		}
		if id, _ := column.Get(x); !w.previewed[hop.NewRef(x)] {
			seen[id.Text]++
		}
	}
	related.Filter = related.Filter.With(column.Name, "")
	for _, id := range ids {
		if others := seen[id] - matches[id]; others > 0 {
			related.Count += others
			related.Filter.Where[column.Name] = append(related.Filter.Where[column.Name], id)
		}
	}
	return related, nil
}
