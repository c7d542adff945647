/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package query

import (
	"context"
	"math"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

// maxCandidates bounds the conversations that are summed up in one pass over the partitions.
const maxCandidates = 4096

var (
	inputColumn        = table.MustColumn("input")
	failedColumn       = table.MustColumn("failed")
	inputTokensColumn  = table.MustColumn("input_tokens")
	outputTokensColumn = table.MustColumn("output_tokens")
	modelColumn        = table.MustColumn("model")
)

// Conversations implements [table.Querier].
func (e *Engine) Conversations(ctx context.Context, query table.ConversationQuery) (table.ConversationPage, error) {
	if query.Limit < 1 || query.Limit > table.MaxConversationsPerPage {
		return table.ConversationPage{}, table.Invalidf("invalid limit %d: must be from 1 to %d",
			query.Limit, table.MaxConversationsPerPage)
	}
	var page table.ConversationPage
	err := retryReplaced(func() (err error) {
		page, err = e.readPage(ctx, query)
		return err
	})
	return page, err
}

func (e *Engine) readPage(ctx context.Context, query table.ConversationQuery) (table.ConversationPage, error) {
	p, err := e.newPlan(ctx, query.Filter, new(unreadableFiles))
	if err != nil {
		return table.ConversationPage{}, err
	}
	defer p.close()

	after := query.Before
	if query.AsOf != nil && (after == nil || after.Compare(*query.AsOf) > 0) {
		// The smallest key that is greater than AsOf.
		after = &table.Key{Time: query.AsOf.Time, CorrelationID: query.AsOf.CorrelationID + "\x00"}
	}
	lister := &conversationLister{
		query:  query,
		plan:   p,
		merger: newMerger(p, newestFirst, after),
		isSeen: make(map[string]bool),
	}
	defer lister.merger.close()

	page, err := lister.fillPage(ctx)
	page.Unreadable = p.unreadable.take()
	return page, err
}

// conversationLister finds the conversations of one page. Walking back from the end of the previous page, the first
// turn that it meets of each conversation is a candidate. A candidate is on this page unless it has a later turn.
type conversationLister struct {
	query  table.ConversationQuery
	plan   *plan
	merger *merger
	// isSeen has the IDs of the candidates so far. Each is on this page or on an earlier one.
	isSeen map[string]bool
}

func (l *conversationLister) fillPage(ctx context.Context) (table.ConversationPage, error) {
	var page table.ConversationPage
	// One more than the limit shows whether there is a next page.
	for wanted := l.query.Limit + 1; ; wanted = min(2*wanted, maxCandidates) {
		candidates, err := l.nextCandidates(ctx, wanted)
		if err != nil {
			return table.ConversationPage{}, err
		}
		conversations, err := l.summarize(ctx, candidates)
		if err != nil {
			return table.ConversationPage{}, err
		}

		for _, conversation := range conversations {
			if l.endsBefore(page.Conversations, conversation) {
				page.Next = new(page.Conversations[len(page.Conversations)-1].Latest.Key())
				page.AsOf = l.query.AsOf
				if l.query.AsOf == nil && l.query.Before == nil {
					page.AsOf = new(page.Conversations[0].Latest.Key())
				}
				return page, nil
			}
			page.Conversations = append(page.Conversations, conversation)
		}
		if len(candidates) < wanted {
			return page, nil
		}
	}
}

// endsBefore reports whether a page is full. The next page starts after the last key, so a page includes all
// conversations with that key. Only forged events can have so many of them that the second bound applies.
func (l *conversationLister) endsBefore(page []table.Conversation, next table.Conversation) bool {
	if len(page) < l.query.Limit {
		return false
	}
	return page[len(page)-1].Latest.Key() != next.Latest.Key() || len(page) >= 2*table.MaxConversationsPerPage
}

// nextCandidates returns the wanted number of candidates, or fewer at the end of the table.
func (l *conversationLister) nextCandidates(ctx context.Context, wanted int) ([]*table.Exchange, error) {
	var candidates []*table.Exchange
	for batchRows := wanted; len(candidates) < wanted; batchRows = min(batchGrowth*batchRows, maxBatchRows) {
		refs, err := l.merger.peek(ctx, batchRows)
		if err != nil || len(refs) == 0 {
			return candidates, err
		}
		ids := make([]string, len(refs))
		err = l.merger.scan(ctx, refs, table.ConversationIDColumn, func(i int, value table.Value) {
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
		exchanges, err := l.readExcerpts(ctx, unseen)
		if err != nil {
			return nil, err
		}
		if slices.Contains(exchanges, nil) {
			// A partition has turned out to be unreadable. Other turns of its conversations take the place of its rows.
			continue
		}

		for _, index := range indexes {
			l.isSeen[ids[index]] = ids[index] != ""
		}
		candidates = append(candidates, exchanges...)
		l.merger.consume(walked)
	}
	return candidates, nil
}

// findUnseen returns the indexes of up to limit references that are candidates, and how many references it looked at.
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

// readExcerpts returns the row of each reference as [table.Conversation.Latest] has it, or nil if it is unreadable.
func (l *conversationLister) readExcerpts(ctx context.Context, refs []reference) ([]*table.Exchange, error) {
	var exchanges []*table.Exchange
	for len(exchanges) < len(refs) {
		batch, err := l.merger.read(ctx, refs[len(exchanges):], table.WithoutBodies)
		if err != nil {
			return nil, err
		}
		for _, x := range batch {
			if x != nil {
				shortenTexts(x)
			}
		}
		exchanges = append(exchanges, batch...)
	}
	return exchanges, nil
}

func shortenTexts(x *table.Exchange) {
	for _, column := range table.Columns {
		if column.Class == table.ClassText {
			text, _ := column.Get(x)
			// The copy lets go of the whole text.
			column.Set(x, table.Value{Text: strings.Clone(table.Excerpt(text.Text))})
		}
	}
}

// summarize returns a conversation for each candidate that was not on an earlier page.
func (l *conversationLister) summarize(
	ctx context.Context, candidates []*table.Exchange,
) ([]table.Conversation, error) {
	lookup := &turnLookup{query: l.query, plan: l.plan, candidates: candidates, indexByID: make(map[string]int)}
	totals := make([]turnTotals, len(candidates))
	for i, x := range candidates {
		if x.ConversationID == "" {
			totals[i] = singleTurn(x)
			continue
		}
		lookup.ids = append(lookup.ids, x.ConversationID)
		lookup.indexByID[x.ConversationID] = i
	}
	if len(lookup.ids) > 0 {
		err := mapPartitions(ctx, l.plan, l.plan.partitions, lookup.sumPartition, func(partial map[int]*turnTotals) {
			for i, sum := range partial {
				totals[i].add(*sum)
			}
		})
		if err != nil {
			return nil, err
		}
	}

	var conversations []table.Conversation
	for i, total := range totals {
		// A candidate has no turns if they were erased since it was read.
		if total.Turns > 0 && !total.isOnEarlierPage {
			total.Latest = candidates[i]
			conversations = append(conversations, total.Conversation)
		}
	}
	return conversations, nil
}

// turnTotals sums up some turns of a conversation.
type turnTotals struct {
	table.Conversation
	isOnEarlierPage bool
}

func singleTurn(x *table.Exchange) turnTotals {
	turn := turnTotals{Conversation: table.Conversation{Start: x.Time, Turns: 1}}
	for _, column := range turnColumns {
		column.Values(x, func(value table.Value) { turn.addValue(column, value) })
	}
	return turn
}

// turnColumns are the columns that addValue uses.
var turnColumns = []*table.Column{table.TimeColumn, failedColumn, inputTokensColumn, outputTokensColumn, modelColumn}

func (t *turnTotals) addValue(column *table.Column, value table.Value) {
	switch column {
	case table.TimeColumn:
		t.Start = min(t.Start, max(table.Timestamp(value.Int), 0))
	case failedColumn:
		t.Failures += int(value.Int)
	case inputTokensColumn:
		t.InputTokens = addTokens(t.InputTokens, value.Int)
	case outputTokensColumn:
		t.OutputTokens = addTokens(t.OutputTokens, value.Int)
	case modelColumn:
		t.addModel(value.Text)
	}
}

// addModel keeps the smallest names, so that the result does not depend on the order of the partitions.
func (t *turnTotals) addModel(name string) {
	index, isKnown := slices.BinarySearch(t.Models, name)
	if name == "" || isKnown || index >= table.MaxConversationModels {
		return
	}
	kept := t.Models[:min(len(t.Models), table.MaxConversationModels-1)]
	t.Models = slices.Insert(kept, index, strings.Clone(name))
}

func (t *turnTotals) add(other turnTotals) {
	// Partitions finish in any order, so the text decides a tie.
	if t.Turns == 0 || other.Start < t.Start || other.Start == t.Start && other.FirstInput < t.FirstInput {
		t.Start, t.FirstInput = other.Start, other.FirstInput
	}
	t.Turns += other.Turns
	t.Failures += other.Failures
	t.InputTokens = addTokens(t.InputTokens, other.InputTokens)
	t.OutputTokens = addTokens(t.OutputTokens, other.OutputTokens)
	for _, name := range other.Models {
		t.addModel(name)
	}
	t.isOnEarlierPage = t.isOnEarlierPage || other.isOnEarlierPage
}

// addTokens adds a count that a sender may have forged. It ignores a negative one, and saturates.
func addTokens(sum, count int64) int64 {
	return sum + min(max(count, 0), math.MaxInt64-sum)
}

// turnLookup finds the matching turns of some candidates.
type turnLookup struct {
	query      table.ConversationQuery
	plan       *plan
	candidates []*table.Exchange
	ids        []string
	indexByID  map[string]int
}

// sumPartition returns totals by the index of the candidate.
func (l *turnLookup) sumPartition(ctx context.Context, partition *Partition) (map[int]*turnTotals, error) {
	if mayContain, err := partition.mayContain(ctx, l.ids); !mayContain {
		return nil, err
	}
	set, release, err := partition.open(ctx)
	if err != nil {
		return nil, err
	}
	defer release()

	rows, err := l.matchTurns(ctx, partition, set)
	if err != nil || len(rows) == 0 {
		return nil, err
	}

	totals := make(map[int]*turnTotals)
	// A corrupt file can skip a row in the scan that it has just matched. That row counts in totals that are dropped.
	totalsByRow := slices.Repeat([]*turnTotals{{}}, len(rows))
	err = table.ScanIndexed(ctx, set, table.ConversationIDColumn, rows, func(i int, value table.Value) {
		index := l.indexByID[value.Text]
		if totals[index] == nil {
			totals[index] = &turnTotals{Conversation: table.Conversation{Start: table.MaxTimestamp}}
		}
		totals[index].Turns++
		totalsByRow[i] = totals[index]
	})
	if err != nil {
		return nil, err
	}
	for _, column := range turnColumns {
		err := table.ScanIndexed(ctx, set, column, rows, func(i int, value table.Value) {
			totalsByRow[i].addValue(column, value)
		})
		if err != nil {
			return nil, err
		}
	}

	if err := l.readFirstInputs(ctx, set, rows, totals, totalsByRow); err != nil {
		return nil, err
	}

	if l.query.Before == nil {
		return totals, nil
	}
	listed, err := selectByKey(ctx, partition, set, rows, *l.query.Before, func(order int) bool { return order >= 0 })
	for _, row := range listed {
		i, _ := slices.BinarySearch(rows, row)
		totalsByRow[i].isOnEarlierPage = true
	}
	return totals, err
}

// readFirstInputs sets FirstInput in the totals of a partition. It reads one text for each conversation, and none for
// a conversation of one turn.
func (l *turnLookup) readFirstInputs(
	ctx context.Context, set table.RowSet, rows table.Selection, totals map[int]*turnTotals, totalsByRow []*turnTotals,
) error {
	isWanted := make(map[*turnTotals]bool)
	for index, total := range totals {
		isWanted[total] = total.Start < l.candidates[index].Time
	}

	var firstRows table.Selection
	var firstTotals []*turnTotals
	err := table.ScanIndexed(ctx, set, table.TimeColumn, rows, func(i int, value table.Value) {
		if total := totalsByRow[i]; isWanted[total] && table.Timestamp(value.Int) == total.Start {
			isWanted[total] = false
			firstRows = append(firstRows, rows[i])
			firstTotals = append(firstTotals, total)
		}
	})
	if err != nil {
		return err
	}
	return table.ScanIndexed(ctx, set, inputColumn, firstRows, func(i int, value table.Value) {
		firstTotals[i].FirstInput = strings.Clone(table.Excerpt(value.Text))
	})
}

// matchTurns applies the filter last, because it can include a search of the bodies.
func (l *turnLookup) matchTurns(ctx context.Context, partition *Partition, set table.RowSet) (table.Selection, error) {
	rows, err := set.Match(ctx, table.ConversationIDColumn, table.AllRows(set), func(value table.Value) bool {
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
	return l.plan.matcherFor(partition).Select(ctx, set, rows)
}
