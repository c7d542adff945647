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

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// maxIndexedTurns bounds a search's cache of matching chat turns (turnIndex). Beyond it, the cache is cleared.
const maxIndexedTurns = 100_000

type turnID struct {
	conversationID string
	key            table.Key
}

func newTurnID(x *table.Exchange) turnID {
	return turnID{conversationID: x.ConversationID, key: x.Key()}
}

// dayID identifies one conversation on one UTC day. Within this group, a search hides the turns that match only because
// their requests repeat earlier turns.
type dayID struct {
	conversationID string
	day            table.TimeRange
}

func (id turnID) day() dayID {
	return dayID{conversationID: id.conversationID, day: wholeDay(id.key.Time)}
}

// turn is an exchange of a conversation that matches a search.
type turn struct {
	id turnID
	// isResent is true if the turn matches only because its request repeats earlier turns.
	isResent bool
	// followsMatch is true if an earlier turn of the same conversation and day also matches the search.
	followsMatch bool
	// resent counts the turns directly after this one that match only because they repeat earlier turns.
	resent int
}

// foldTurns sorts the matching turns of one conversation and day, and counts those that match only by repeating earlier
// turns. The first turn is always shown: the turn that introduced its words may be on an earlier day, outside the
// filter, or may not have been logged.
func foldTurns(turns []turn) {
	slices.SortFunc(turns, func(a, b turn) int { return a.id.key.Compare(b.id.key) })
	shown := 0
	for i := range turns {
		turns[i].followsMatch = i > 0
		// Turns with the same key cannot be told apart, so none of them may hide the others.
		tiesPrevious := i > 0 && turns[i-1].id == turns[i].id
		tiesNext := i+1 < len(turns) && turns[i+1].id == turns[i].id
		isTied := tiesPrevious || tiesNext
		turns[i].isResent = turns[i].isResent && i > 0 && !isTied
		if turns[i].isResent {
			turns[shown].resent++
		} else {
			shown = i
		}
	}
}

// turnIndex caches, for each chat turn that matches a search, whether it matches only because its request repeats
// earlier turns. The zero value is an empty cache.
type turnIndex struct {
	isLoaded map[dayID]bool
	turns    map[turnID]turn
}

// get returns the cached entry for the chat turn x, or the zero value if there is none.
func (t *turnIndex) get(x *table.Exchange) turn {
	return t.turns[newTurnID(x)]
}

// load indexes all matching turns of the conversations in a batch of search matches, on the days of those matches.
func (t *turnIndex) load(ctx context.Context, p *planner, batch matchBatch) error {
	if t.turns == nil || len(t.turns) > maxIndexedTurns {
		t.isLoaded, t.turns = make(map[dayID]bool), make(map[turnID]turn)
	}
	counts := make(map[dayID]int)
	for _, x := range batch.matches {
		if id := newTurnID(x).day(); x.ConversationID != "" && !t.isLoaded[id] {
			counts[id]++
		}
	}
	var finder turnFinder
	if batch.hasAllMatches {
		finder.matches = batch.matches
		maps.DeleteFunc(counts, func(_ dayID, count int) bool { return count == 1 })
	}
	if len(counts) == 0 {
		return nil
	}
	var days []table.TimeRange
	for id := range counts {
		finder.ids = append(finder.ids, id.conversationID)
		days = append(days, id.day)
	}
	slices.Sort(finder.ids)

	allTurns, err := collect(ctx, p, days, finder.ids, finder.findTurns)
	if err != nil {
		return err
	}
	byDay := make(map[dayID][]turn)
	for _, found := range allTurns {
		// Skip the turns of other days, which a partition can also contain.
		if id := found.id.day(); counts[id] > 0 {
			byDay[id] = append(byDay[id], found)
		}
	}
	for id, turns := range byDay {
		foldTurns(turns)
		t.isLoaded[id] = true
		for _, folded := range turns {
			t.turns[folded.id] = folded
		}
	}
	return nil
}

type turnFinder struct {
	ids []string
	// matches holds all exchanges that match the query, if they are already known. If it is nil, the finder searches.
	matches []*table.Exchange
}

func (f turnFinder) findTurns(ctx context.Context, p *plan, partition *Partition) ([]turn, error) {
	set, release, err := partition.openConversations(ctx, f.ids)
	if err != nil {
		return nil, err
	}
	defer release()

	rows, err := f.selectTurns(ctx, p, partition, set)
	if err != nil || len(rows) == 0 {
		return nil, err
	}
	resent, err := p.matcher.SelectResent(ctx, set, rows)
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
		if err := rowset.ScanIndexed(ctx, set, column, rows, visit); err != nil {
			return nil, err
		}
	}
	return turns, nil
}

func (f turnFinder) selectTurns(
	ctx context.Context, p *plan, partition *Partition, set rowset.RowSet,
) (rowset.Selection, error) {
	rows := rowset.AllRows(set)
	var err error
	if f.matches != nil {
		if rows, err = selectMatches(ctx, p.matcher, set, f.matches); err != nil || len(rows) == 0 {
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
	return p.matcherFor(partition).Select(ctx, set, rows)
}
