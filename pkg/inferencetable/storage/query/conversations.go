/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package query

import (
	"context"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// maxCandidates bounds the conversations that are looked up in one scan of the partitions.
const maxCandidates = 4096

var (
	inputColumn        = table.MustColumn("input")
	failedColumn       = table.MustColumn("failed")
	cancelledColumn    = table.MustColumn("cancelled")
	inputTokensColumn  = table.MustColumn("input_tokens")
	outputTokensColumn = table.MustColumn("output_tokens")
	modelColumn        = table.MustColumn("model")
)

// Conversations implements [table.Querier].
func (e *Executor) Conversations(ctx context.Context, query table.ConversationQuery) (table.ConversationPage, error) {
	if query.Limit < 1 || query.Limit > table.MaxConversationsPerPage {
		return table.ConversationPage{}, table.Invalidf("invalid limit %d: must be from 1 to %d",
			query.Limit, table.MaxConversationsPerPage)
	}
	planner, err := e.newPlanner(ctx, query.Filter)
	if err != nil {
		return table.ConversationPage{}, err
	}
	planner.fillsScores = query.WithScores
	lister := &conversationLister{query: query, planner: planner, isSeen: make(map[string]bool)}
	if err := lister.findLatestTurns(ctx); err != nil {
		return table.ConversationPage{}, err
	}
	return lister.newPage(ctx)
}

// conversationLister finds the conversations of one page. It walks back in time from the end of the previous page. It
// lists each conversation at the first turn that it meets, unless an earlier page had a later turn.
type conversationLister struct {
	query   table.ConversationQuery
	planner *planner
	// isSeen holds the IDs of the conversations met so far. Each is on this page or on an earlier one.
	isSeen map[string]bool
	// latest holds the latest turn of each conversation on the page.
	latest  []*table.Exchange
	hasNext bool
}

func (l *conversationLister) findLatestTurns(ctx context.Context) error {
	after := l.query.Before
	if asOf := l.query.AsOf; asOf != nil {
		l.planner.period.Max = min(l.planner.period.Max, asOf.Time)
		if after == nil || after.Compare(*asOf) > 0 {
			// Start at the smallest key that is greater than AsOf, so that the walk back in time includes the row at AsOf.
			after = &table.Key{Time: asOf.Time, CorrelationID: asOf.CorrelationID + "\x00"}
		}
	}
	period := l.planner.period
	if after != nil {
		period.Max = min(period.Max, after.Time)
	}
	windows, err := l.planner.windows(ctx, period, newestFirst, 1)
	if err != nil {
		return err
	}

	for _, window := range windows {
		isSeen, latest := l.isSeen, l.latest
		_, err := readWindow(ctx, l.planner, window, func(p *plan) (struct{}, error) {
			// Reset the state, because readWindow repeats this function if a file changes during the query.
			l.isSeen, l.latest = maps.Clone(isSeen), latest
			m := newMerger(p, newestFirst, after)
			defer m.close()
			return struct{}{}, l.fillPage(ctx, m)
		})
		if err != nil || l.hasNext {
			return err
		}
	}
	return nil
}

// fillPage adds the conversations in the merger's rows to the page, until the page is full.
func (l *conversationLister) fillPage(ctx context.Context, m *merger) error {
	// Look for one conversation more than the limit, to learn whether there is a next page.
	for wanted := max(l.query.Limit-len(l.latest), 0) + 1; ; wanted = min(2*wanted, maxCandidates) {
		candidates, err := l.nextCandidates(ctx, m, wanted)
		if err != nil {
			return err
		}
		wasListed, err := l.findListed(ctx, candidates)
		if err != nil {
			return err
		}

		for _, x := range candidates {
			if wasListed[x.ConversationID] {
				continue
			}
			if l.hasNext = l.endsBefore(x); l.hasNext {
				return nil
			}
			if err := membudget.Reserve(ctx, x.SizeBytes()); err != nil {
				return err
			}
			l.latest = append(l.latest, x)
		}
		if len(candidates) < wanted {
			return nil
		}
	}
}

// endsBefore reports whether the page must end before the conversation whose latest turn is next. A full page still
// takes conversations with the same key as its last one, because the next page starts after that key. Forged events
// could all share a key, so a page always ends at twice table.MaxConversationsPerPage.
func (l *conversationLister) endsBefore(next *table.Exchange) bool {
	if len(l.latest) < l.query.Limit {
		return false
	}
	return l.latest[len(l.latest)-1].Key() != next.Key() || len(l.latest) >= 2*table.MaxConversationsPerPage
}

// nextCandidates reads on, newest row first, and returns the latest turn of each conversation not seen before. It stops
// after wanted conversations, or when m runs out of rows.
func (l *conversationLister) nextCandidates(ctx context.Context, m *merger, wanted int) ([]*table.Exchange, error) {
	var candidates []*table.Exchange
	for batchRows := wanted; len(candidates) < wanted; batchRows = min(batchGrowth*batchRows, maxBatchRows) {
		refs, err := m.peek(ctx, batchRows)
		if err != nil || len(refs) == 0 {
			return candidates, err
		}
		ids := make([]string, len(refs))
		err = m.scan(ctx, refs, table.ConversationIDColumn, func(i int, value table.Value) {
			ids[i] = strings.Clone(value.Text)
		})
		if err != nil {
			return nil, err
		}

		indexes, walked := l.findUnseen(refs, ids, wanted-len(candidates))
		unseen := make([]reference, len(indexes))
		for i, index := range indexes {
			unseen[i] = refs[index]
		}
		exchanges, err := readExcerpts(ctx, m, unseen)
		if err != nil {
			return nil, err
		}
		if slices.Contains(exchanges, nil) {
			// Retry the batch without the unreadable partition. Its conversations can still be found in other partitions.
			continue
		}

		for _, index := range indexes {
			l.isSeen[ids[index]] = ids[index] != ""
		}
		candidates = append(candidates, exchanges...)
		m.consume(walked)
	}
	return candidates, nil
}

// findUnseen returns the index of the first row of each conversation that was not seen before, for up to limit
// conversations. walked is the number of rows that it examined.
func (l *conversationLister) findUnseen(refs []reference, ids []string, limit int) (indexes []int, walked int) {
	isFound := make(map[string]bool)
	for ; walked < len(refs) && len(indexes) < limit; walked++ {
		id := ids[walked]
		if !l.isSeen[id] && !isFound[id] && !refs[walked].cursor.isUnreadable {
			isFound[id] = id != ""
			indexes = append(indexes, walked)
		}
	}
	return indexes, walked
}

// readExcerpts reads the referenced rows without bodies and with shortened texts. An unreadable row is nil.
func readExcerpts(ctx context.Context, m *merger, refs []reference) ([]*table.Exchange, error) {
	var exchanges []*table.Exchange
	for len(exchanges) < len(refs) {
		batch, err := m.read(ctx, refs[len(exchanges):], table.WithoutBodies)
		if err != nil {
			return nil, err
		}
		for _, x := range batch {
			if x != nil {
				x.Input, x.Output = x.Excerpts()
				x.Reasoning = strings.Clone(table.Excerpt(x.Reasoning))
			}
		}
		exchanges = append(exchanges, batch...)
	}
	return exchanges, nil
}

// findListed returns the IDs of those of the given conversations that an earlier page has listed.
func (l *conversationLister) findListed(ctx context.Context, candidates []*table.Exchange) (map[string]bool, error) {
	lookup := newTurnLookup(l.query, candidates)
	if l.query.Before == nil || len(lookup.ids) == 0 {
		return nil, nil
	}
	later := table.TimeRange{Min: l.query.Before.Time, Max: math.MaxInt64}
	ids, err := collectTurns(ctx, l.planner, later, lookup, lookup.findListed)
	wasListed := make(map[string]bool)
	for _, id := range ids {
		wasListed[id] = true
	}
	return wasListed, err
}

// newPage sums up the turns of the conversations that were found.
func (l *conversationLister) newPage(ctx context.Context) (table.ConversationPage, error) {
	var page table.ConversationPage
	period := l.planner.period
	if l.hasNext {
		page.Next = new(l.latest[len(l.latest)-1].Key())
		page.AsOf = l.query.AsOf
		if l.query.AsOf == nil && l.query.Before == nil {
			page.AsOf = new(l.latest[0].Key())
		}
		if since := wholeDay(page.Next.Time).Min - day; since > period.Min {
			period.Min, page.Since = since, since.Time()
		}
	}

	totals := make([]turnTotals, len(l.latest))
	if lookup := newTurnLookup(l.query, l.latest); len(lookup.ids) > 0 {
		period.Max = l.latest[0].Time
		partials, err := collectTurns(ctx, l.planner, period, lookup, lookup.sumPartition)
		if err != nil {
			return table.ConversationPage{}, err
		}
		for _, partial := range partials {
			totals[partial.index].add(*partial)
		}
	}
	for i, total := range totals {
		if l.latest[i].ConversationID == "" {
			total = singleTurn(l.latest[i])
		}
		// Skip a conversation whose turns were all erased during the query.
		if total.Turns > 0 {
			total.Latest = l.latest[i]
			page.Conversations = append(page.Conversations, total.Conversation)
		}
	}
	page.Unreadable = l.planner.unreadable.take()
	return page, nil
}

// turnTotals sums up some turns of a conversation.
type turnTotals struct {
	table.Conversation
	// index is the conversation's position in turnLookup.candidates.
	index int
	// inputTime is the time of the turn that FirstInput is from.
	inputTime table.Timestamp
}

func singleTurn(x *table.Exchange) turnTotals {
	turn := turnTotals{Conversation: table.Conversation{Start: x.Time, Turns: 1}}
	for _, column := range turnColumns {
		column.Values(x, func(value table.Value) { turn.addValue(column, value) })
	}
	return turn
}

// turnColumns are the columns from which the totals of a conversation are computed.
var turnColumns = []*table.Column{
	table.TimeColumn, failedColumn, cancelledColumn, inputTokensColumn, outputTokensColumn, modelColumn,
}

func (t *turnTotals) addValue(column *table.Column, value table.Value) {
	switch column {
	case table.TimeColumn:
		t.Start = min(t.Start, max(table.Timestamp(value.Int), 0))
	case failedColumn:
		t.Failures += int(value.Int)
	case cancelledColumn:
		t.Failures-- // The column failed has counted this turn.
	case inputTokensColumn:
		t.TurnsWithTokens++
		t.InputTokens = addTokens(t.InputTokens, value.Int)
	case outputTokensColumn:
		t.OutputTokens = addTokens(t.OutputTokens, value.Int)
	case modelColumn:
		t.addModel(value.Text)
	}
}

// addModel records a model's name. It keeps the alphabetically first names, so the order of partitions does not matter.
func (t *turnTotals) addModel(name string) {
	index, isKnown := slices.BinarySearch(t.Models, name)
	if name == "" || isKnown || index >= table.MaxConversationModels {
		return
	}
	kept := t.Models[:min(len(t.Models), table.MaxConversationModels-1)]
	t.Models = slices.Insert(kept, index, strings.Clone(name))
}

// addInput keeps the earliest non-empty input. For equal times it keeps the text that sorts first, so that the result
// does not depend on the order in which partitions are read.
func (t *turnTotals) addInput(at table.Timestamp, input string) {
	winsTie := at == t.inputTime && input < t.FirstInput
	isEarlier := at < t.inputTime || winsTie
	if input != "" && (t.FirstInput == "" || isEarlier) {
		t.inputTime, t.FirstInput = at, strings.Clone(input)
	}
}

func (t *turnTotals) add(other turnTotals) {
	if t.Turns == 0 || other.Start < t.Start {
		t.Start = other.Start
	}
	t.addInput(other.inputTime, other.FirstInput)
	t.Turns += other.Turns
	t.TurnsWithTokens += other.TurnsWithTokens
	t.Failures += other.Failures
	t.InputTokens = addTokens(t.InputTokens, other.InputTokens)
	t.OutputTokens = addTokens(t.OutputTokens, other.OutputTokens)
	for _, name := range other.Models {
		t.addModel(name)
	}
}

// addTokens adds a token count that a sender may have forged. It ignores a negative one, and saturates.
func addTokens(sum, count int64) int64 {
	return sum + min(max(count, 0), math.MaxInt64-sum)
}

// turnLookup searches partitions for the turns of a given set of conversations that match the query's filter.
type turnLookup struct {
	query      table.ConversationQuery
	candidates []*table.Exchange
	ids        []string
	indexByID  map[string]int
}

func newTurnLookup(query table.ConversationQuery, candidates []*table.Exchange) *turnLookup {
	lookup := &turnLookup{query: query, candidates: candidates, indexByID: make(map[string]int)}
	for i, x := range candidates {
		if x.ConversationID != "" {
			lookup.ids = append(lookup.ids, x.ConversationID)
			lookup.indexByID[x.ConversationID] = i
		}
	}
	return lookup
}

// collectTurns calls read for each partition of a period that has turns of a lookup's conversations, with those turns.
func collectTurns[T any](
	ctx context.Context, planner *planner, period table.TimeRange, l *turnLookup,
	read func(context.Context, *Partition, rowset.RowSet, rowset.Selection) ([]T, error),
) ([]T, error) {
	find := func(ctx context.Context, p *plan, partition *Partition) ([]T, error) {
		set, release, err := partition.openConversations(ctx, l.ids)
		if err != nil {
			return nil, err
		}
		defer release()

		rows, err := l.matchTurns(ctx, p, partition, set)
		if err != nil || len(rows) == 0 {
			return nil, err
		}
		return read(ctx, partition, set, rows)
	}
	return collect(ctx, planner, []table.TimeRange{period}, l.ids, find)
}

// findListed returns the IDs of the conversations that an earlier page has listed, as far as this partition shows.
func (l *turnLookup) findListed(
	ctx context.Context, partition *Partition, set rowset.RowSet, rows rowset.Selection,
) ([]string, error) {
	rows, err := selectByKey(ctx, partition, set, rows, *l.query.Before, func(order int) bool { return order >= 0 })
	if err != nil {
		return nil, err
	}
	isListed := make(map[string]bool)
	err = rowset.ScanIndexed(ctx, set, table.ConversationIDColumn, rows, func(_ int, value table.Value) {
		isListed[strings.Clone(value.Text)] = true
	})
	return slices.Collect(maps.Keys(isListed)), err
}

// sumPartition returns totals for those of the lookup's conversations that have turns in a partition.
func (l *turnLookup) sumPartition(
	ctx context.Context, _ *Partition, set rowset.RowSet, rows rowset.Selection,
) ([]*turnTotals, error) {
	totals := make(map[int]*turnTotals)
	// Point every row at a throwaway total first. In a corrupt file, the scan below can skip a row, which would otherwise
	// be left with a nil pointer.
	totalsByRow := slices.Repeat([]*turnTotals{{}}, len(rows))
	err := rowset.ScanIndexed(ctx, set, table.ConversationIDColumn, rows, func(i int, value table.Value) {
		index := l.indexByID[value.Text]
		if totals[index] == nil {
			totals[index] = &turnTotals{Conversation: table.Conversation{Start: table.MaxTimestamp}, index: index}
		}
		totals[index].Turns++
		totalsByRow[i] = totals[index]
	})
	if err != nil {
		return nil, err
	}
	for _, column := range turnColumns {
		err := rowset.ScanIndexed(ctx, set, column, rows, func(i int, value table.Value) {
			totalsByRow[i].addValue(column, value)
		})
		if err != nil {
			return nil, err
		}
	}

	err = l.readFirstInputs(ctx, set, rows, totalsByRow)
	return slices.Collect(maps.Values(totals)), err
}

// readFirstInputs sets FirstInput in each conversation's totals for one partition. It reads the input of the first
// turn, and reads later turns only if that input is empty, as in a warm-up request. It skips conversations of one turn.
func (l *turnLookup) readFirstInputs(
	ctx context.Context, set rowset.RowSet, rows rowset.Selection, totalsByRow []*turnTotals,
) error {
	times, err := rowset.ScanTimes(ctx, set, rows)
	if err != nil {
		return err
	}

	for _, wantsFirstTurns := range []bool{true, false} {
		var selected rowset.Selection
		var indexes []int
		for i, total := range totalsByRow {
			isWanted := total.FirstInput == "" && (times[i] == total.Start) == wantsFirstTurns
			if isWanted && times[i] < l.candidates[total.index].Time {
				selected = append(selected, rows[i])
				indexes = append(indexes, i)
			}
		}
		err := rowset.ScanIndexed(ctx, set, inputColumn, selected, func(i int, value table.Value) {
			totalsByRow[indexes[i]].addInput(times[indexes[i]], table.Excerpt(value.Text))
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// matchTurns selects rows by conversation ID first, and only then applies the filter, which may have to search bodies.
func (l *turnLookup) matchTurns(
	ctx context.Context, p *plan, partition *Partition, set rowset.RowSet,
) (rowset.Selection, error) {
	rows, err := set.Match(ctx, table.ConversationIDColumn, rowset.AllRows(set), func(value table.Value) bool {
		_, isCandidate := l.indexByID[value.Text]
		return isCandidate
	})
	if err != nil || len(rows) == 0 {
		return nil, err
	}
	if l.query.AsOf != nil {
		rows, err = selectByKey(ctx, partition, set, rows, *l.query.AsOf, func(order int) bool { return order <= 0 })
		if err != nil {
			return nil, err
		}
	}
	return p.matcherFor(partition).Select(ctx, set, rows)
}
