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

// MaxConversations limits how many conversations a preview checks for unmatched turns, to keep queries short.
const MaxConversations = 1000

// OtherTurns describes what an erasure by text leaves of the conversations that it matches, such as the turns before a
// person gave their name.
type OtherTurns struct {
	Count int
	// Filter selects the conversations in which the erasure would leave some turns.
	Filter table.Filter
	// IsPartial is true if the erasure matches more than [MaxConversations] conversations, so some were not checked.
	IsPartial bool
}

// noteTurns counts the matches of each conversation in the preview of an erasure by text.
func (w *walker) noteTurns(matches []*table.Exchange) {
	for _, x := range matches {
		if w.isPreview && w.request.Filter.HasWords() && x.ConversationID != "" {
			w.matchedTurns[x.ConversationID]++
		}
	}
}

// findOtherTurns counts the turns that the erasure would leave in the matched conversations, even outside its period.
func (w *walker) findOtherTurns(ctx context.Context) (OtherTurns, error) {
	const field = "conversation_id"

	ids := slices.Sorted(maps.Keys(w.matchedTurns))
	if len(ids) == 0 {
		return OtherTurns{}, nil
	}
	turns := OtherTurns{Filter: w.team.With(field, ""), IsPartial: len(ids) > MaxConversations}
	turns.Filter.Where[field] = ids[:min(len(ids), MaxConversations)]
	seen := make(map[string]int)
	found := w.Querier.Select(ctx, table.Query{Filter: turns.Filter, Projection: table.ShortColumns})
	for x, err := range table.SkipUnreadable(found, nil) {
		if err != nil {
			return OtherTurns{}, fmt.Errorf("count the other turns of the conversations: %w", err)
		}
		if !w.previewed[hop.NewRef(x)] {
			seen[x.ConversationID]++
		}
	}
	turns.Filter = turns.Filter.With(field, "")
	for _, id := range ids {
		if others := seen[id] - w.matchedTurns[id]; others > 0 {
			turns.Count += others
			turns.Filter.Where[field] = append(turns.Filter.Where[field], id)
		}
	}
	return turns, nil
}
