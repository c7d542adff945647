/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package query

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

// maxIndexedTurns is the size beyond which a turnIndex forgets the conversations of earlier batches.
const maxIndexedTurns = 100_000

type turnID struct {
	conversationID string
	key            table.Key
}

func newTurnID(x *table.Exchange) turnID {
	return turnID{conversationID: x.ConversationID, key: x.Key()}
}

// turn is a matching exchange of a conversation.
type turn struct {
	id turnID
	// isResent is true if the turn has the words only because it resends history.
	isResent bool
	// followsMatch is true unless the turn is the first match of its conversation.
	followsMatch bool
	// resent counts the turns with isResent between this one and the next without.
	resent int
}

// foldTurns sorts the matching turns of one conversation, and counts the resent ones. The first is never resent: the
// turn that introduced its words may be outside the filter, or may not have been logged.
func foldTurns(turns []turn) {
	slices.SortFunc(turns, func(a, b turn) int { return a.id.key.Compare(b.id.key) })
	shown := 0
	for i := range turns {
		turns[i].followsMatch = i > 0
		// Turns with the same key cannot be told apart, so none of them may hide the others.
		isTied := i+1 < len(turns) && turns[i+1].id == turns[i].id || i > 0 && turns[i-1].id == turns[i].id
		turns[i].isResent = turns[i].isResent && i > 0 && !isTied
		if turns[i].isResent {
			turns[shown].resent++
		} else {
			shown = i
		}
	}
}

// turnIndex knows all matching turns of some conversations. The zero value is empty.
type turnIndex struct {
	isLoaded map[string]bool
	turns    map[turnID]turn
}

// get returns the zero value for an exchange that stands alone.
func (t *turnIndex) get(x *table.Exchange) turn {
	return t.turns[newTurnID(x)]
}

// load adds the conversations of some matches. isComplete says that the filter has no other matches.
func (t *turnIndex) load(ctx context.Context, p *plan, matches []*table.Exchange, isComplete bool) error {
	if t.turns == nil || len(t.turns) > maxIndexedTurns {
		t.isLoaded, t.turns = make(map[string]bool), make(map[turnID]turn)
	}
	counts := make(map[string]int)
	for _, x := range matches {
		if x.ConversationID != "" && !t.isLoaded[x.ConversationID] {
			counts[x.ConversationID]++
		}
	}
	finder := turnFinder{plan: p}
	if isComplete {
		finder.matches = matches
		maps.DeleteFunc(counts, func(_ string, count int) bool { return count == 1 })
	}
	if finder.ids = slices.Sorted(maps.Keys(counts)); len(finder.ids) == 0 {
		return nil
	}

	byConversation := make(map[string][]turn)
	err := mapPartitions(ctx, p, p.partitions, finder.findTurns, func(turns []turn) {
		for _, found := range turns {
			byConversation[found.id.conversationID] = append(byConversation[found.id.conversationID], found)
		}
	})
	if err != nil {
		return err
	}
	for id, turns := range byConversation {
		foldTurns(turns)
		t.isLoaded[id] = true
		for _, folded := range turns {
			t.turns[folded.id] = folded
		}
	}
	return nil
}

// turnFinder finds the matching turns of some conversations.
type turnFinder struct {
	plan *plan
	// ids is sorted.
	ids []string
	// matches has all matches of the filter, or is nil if the turns have to be searched.
	matches []*table.Exchange
}

func (f turnFinder) findTurns(ctx context.Context, partition *Partition) ([]turn, error) {
	if mayContain, err := partition.mayContain(ctx, f.ids); !mayContain {
		return nil, err
	}
	set, release, err := partition.open(ctx)
	if err != nil {
		return nil, err
	}
	defer release()

	rows, err := f.selectTurns(ctx, partition, set)
	if err != nil || len(rows) == 0 {
		return nil, err
	}
	resent, err := f.plan.matcher.SelectResent(ctx, set, rows)
	if err != nil {
		return nil, err
	}

	turns := make([]turn, len(rows))
	for i, row := range rows {
		_, turns[i].isResent = slices.BinarySearch(resent, row)
	}
	for column, visit := range map[*table.Column]func(int, table.Value){
		table.TimeColumn:           func(i int, v table.Value) { turns[i].id.key.Time = table.Timestamp(v.Int) },
		table.CorrelationIDColumn:  func(i int, v table.Value) { turns[i].id.key.CorrelationID = strings.Clone(v.Text) },
		table.ConversationIDColumn: func(i int, v table.Value) { turns[i].id.conversationID = strings.Clone(v.Text) },
	} {
		if err := table.ScanIndexed(ctx, set, column, rows, visit); err != nil {
			return nil, err
		}
	}
	return turns, nil
}

func (f turnFinder) selectTurns(ctx context.Context, partition *Partition, set table.RowSet) (table.Selection, error) {
	rows := table.AllRows(set)
	var err error
	if f.matches != nil {
		if rows, err = selectMatches(ctx, f.plan.matcher, set, f.matches); err != nil || len(rows) == 0 {
			return nil, err
		}
	}
	rows, err = set.Match(ctx, table.ConversationIDColumn, rows, func(value table.Value) bool {
		_, isWanted := slices.BinarySearch(f.ids, value.Text)
		return isWanted
	})
	if err != nil || f.matches != nil {
		return rows, err
	}
	return f.plan.matcherFor(partition).Select(ctx, set, rows)
}
