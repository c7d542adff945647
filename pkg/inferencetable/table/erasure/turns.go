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
)

// turnFinder finds the other turns of the matches' conversations, and reports them as kept. It selects none of them.
type turnFinder struct {
	*criteria
	kept       *keptRows
	unreadable *table.UnreadableFiles

	// firstMatches has the time of the oldest match in each conversation.
	firstMatches map[string]table.Timestamp
	// histories holds the matches that a model server may have stored for later turns.
	histories storedHistories
}

func newTurnFinder(c *criteria, kept *keptRows, unreadable *table.UnreadableFiles) *turnFinder {
	return &turnFinder{criteria: c, kept: kept, unreadable: unreadable, firstMatches: make(map[string]table.Timestamp)}
}

// addMatches notes a batch of matches. They must arrive with the newest first.
func (f *turnFinder) addMatches(matches []*table.Exchange) {
	f.histories.addMatches(f.TeamBy, matches)
	for _, x := range matches {
		if x.ConversationID != "" {
			f.firstMatches[x.ConversationID] = x.Time
		}
	}
}

// keepTurns reports the turns of all matches that were added.
func (f *turnFinder) keepTurns(ctx context.Context) error {
	if err := f.keepLaterTurns(ctx); err != nil {
		return err
	}
	return f.keepTurnsOfConversations(ctx)
}

// keepTurnsOfConversations reports the turns that follow a match in its conversation, unless another link has. For a
// text it also reports the earlier turns, because a person can give their name at any time.
func (f *turnFinder) keepTurnsOfConversations(ctx context.Context) error {
	if len(f.firstMatches) == 0 {
		return nil
	}
	filter := f.team.With(table.ConversationIDColumn.Name, table.AnyValue)
	isByText := f.filter.HasWords()
	if !isByText {
		filter.Since = slices.Min(slices.Collect(maps.Values(f.firstMatches))).Time()
	}
	if len(f.firstMatches) <= MaxRelatedIDs {
		filter.Where[table.ConversationIDColumn.Name] = slices.Sorted(maps.Keys(f.firstMatches))
	}
	return f.readBatches(ctx, f.excludingMatches(filter), f.unreadable, func(turns []*table.Exchange) error {
		kept := make(map[KeptReason][]*table.Exchange)
		for _, x := range turns {
			first, isMatched := f.firstMatches[x.ConversationID]
			switch {
			case !isMatched, x.Time < first && !isByText, f.kept.contains(x):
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
		for _, reason := range slices.Sorted(maps.Keys(kept)) {
			if err := f.kept.add(ctx, kept[reason], reason); err != nil {
				return err
			}
		}
		return nil
	})
}
