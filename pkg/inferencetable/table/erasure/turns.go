/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package erasure

import (
	"context"
	"maps"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/hop"
)

// keepTurnsOfConversations reports the turns that follow a match in its conversation, unless another link has. For a
// text it also reports the earlier turns, because a person can give their name at any time.
func (w *walker) keepTurnsOfConversations(ctx context.Context) error {
	if len(w.firstMatches) == 0 {
		return nil
	}
	filter := w.team.With(table.ConversationIDColumn.Name, table.AnyValue)
	isByText := w.request.Filter.HasWords()
	if !isByText {
		filter.Since = slices.Min(slices.Collect(maps.Values(w.firstMatches))).Time()
	}
	if len(w.firstMatches) <= MaxRelatedIDs {
		filter.Where[table.ConversationIDColumn.Name] = slices.Sorted(maps.Keys(w.firstMatches))
	}
	return w.readBatches(ctx, filter, &w.unreadable, func(turns []*table.Exchange) error {
		kept := make(map[KeptReason][]*table.Exchange)
		for _, x := range turns {
			first, isMatched := w.firstMatches[x.ConversationID]
			switch _, isKept := w.kept[hop.NewRef(x)]; {
			case !isMatched, x.Time < first && !isByText, isKept:
			case x.Time < first && x.SessionID == "":
				kept[KeptPossibleEarlierTurn] = append(kept[KeptPossibleEarlierTurn], x)
			case x.Time < first:
				kept[KeptEarlierTurn] = append(kept[KeptEarlierTurn], x)
			case x.SessionID == "":
				kept[KeptPossibleTurn] = append(kept[KeptPossibleTurn], x)
			default:
				kept[KeptSessionTurn] = append(kept[KeptSessionTurn], x)
			}
		}
		return w.keepAll(ctx, kept)
	})
}
