/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/readlog"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/hop"
)

// withoutSearch returns a filter without the texts that it looks for, and reports whether it had any. It keeps negated
// texts, as in output!:sorry, because nobody wants to train on the answers that they have excluded.
func withoutSearch(filter table.Filter) (_ table.Filter, hadSearch bool) {
	isSearch := func(c table.Comparison) bool { return c.Operator == table.Contains }
	hadSearch = filter.HasWords() || slices.ContainsFunc(filter.Comparisons, isSearch)
	filter.Text, filter.Search = "", ""
	filter.Comparisons = slices.DeleteFunc(slices.Clone(filter.Comparisons), isSearch)
	return filter, hadSearch
}

// chatSelection is the requests of a download of chats after a search: the matches, and the other turns of their
// conversations. If they exceed the limit, it keeps whole conversations in the order of the list, and cuts only the last.
type chatSelection struct {
	querier table.Querier
	// filter has the conditions that every turn must meet.
	filter table.Filter
	limit  int
	// ranks has the selected requests. Those with the lowest ranks are kept.
	ranks      map[hop.Ref]turnRank
	unreadable table.UnreadableFiles
}

type turnRank struct {
	// conversation is the position of the conversation's first match in the list.
	conversation int
	// added is 0 for a match, and 1 for another turn.
	added int
}

// find selects the matches and the other turns of their conversations. The matches must not exceed the limit, and need
// only [table.ShortColumns].
func (c *chatSelection) find(ctx context.Context, matches iter.Seq2[*table.Exchange, error]) error {
	c.ranks = make(map[hop.Ref]turnRank)
	positions := make(map[string]int)
	for x, err := range table.SkipUnreadable(matches, &c.unreadable) {
		if err != nil {
			return err
		}
		position, isKnown := positions[x.ConversationID]
		if !isKnown {
			position = len(c.ranks)
		}
		if x.ConversationID != "" {
			positions[x.ConversationID] = position
		}
		c.ranks[hop.NewRef(x)] = turnRank{conversation: position}
	}

	if len(positions) == 0 {
		return nil
	}
	filter := c.filter.With(table.ConversationIDColumn.Name, "")
	filter.Where[table.ConversationIDColumn.Name] = slices.Sorted(maps.Keys(positions))
	turns := c.querier.Select(ctx, table.Query{Filter: filter, Projection: table.ShortColumns})
	for x, err := range table.SkipUnreadable(turns, &c.unreadable) {
		if err != nil {
			return err
		}
		if !c.has(x) {
			c.ranks[hop.NewRef(x)] = turnRank{conversation: positions[x.ConversationID], added: 1}
		}
		if len(c.ranks) > 2*c.limit {
			c.trim()
		}
	}
	c.trim()
	return nil
}

// trim drops the requests beyond the limit.
func (c *chatSelection) trim() {
	refs := slices.SortedFunc(maps.Keys(c.ranks), func(a, b hop.Ref) int {
		first, second := c.ranks[a], c.ranks[b]
		return cmp.Or(first.conversation-second.conversation, first.added-second.added, b.Key.Compare(a.Key))
	})
	for _, ref := range refs[min(len(refs), c.limit):] {
		delete(c.ranks, ref)
	}
}

func (c *chatSelection) has(x *table.Exchange) bool {
	_, isSelected := c.ranks[hop.NewRef(x)]
	return isSelected
}

// read yields the selected requests newest first, with the columns that query selects.
func (c *chatSelection) read(ctx context.Context, query table.Query) iter.Seq2[*table.Exchange, error] {
	return func(yield func(*table.Exchange, error) bool) {
		for _, file := range c.unreadable {
			if !yield(nil, file) {
				return
			}
		}
		if len(c.ranks) == 0 {
			return
		}
		query.Filter = c.filter
		var oldest, newest table.Timestamp
		for ref := range c.ranks {
			query.Filter.IDs = append(query.Filter.IDs, ref.Key.CorrelationID)
			oldest, newest = min(cmp.Or(oldest, ref.Key.Time), ref.Key.Time), max(newest, ref.Key.Time)
		}
		query.Filter.Since, query.Filter.Until = oldest.Time(), (newest + 1).Time()
		// Other rows can have the same IDs. They are not downloaded, so they stay out of the audit log.
		for x, err := range c.querier.Select(readlog.Skip(ctx), query) {
			if err == nil && !c.has(x) {
				continue
			}
			if err == nil {
				readlog.Add(ctx, x)
			}
			if !yield(x, err) {
				return
			}
		}
	}
}
