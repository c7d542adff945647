/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/site"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// subAgentAnchor is the ID of a sub-agent's line on the page of its caller.
func subAgentAnchor(conversationID string) string {
	return "sub-agent-" + conversationID
}

// addSubAgents finds the conversations of this conversation's sub-agents, and adds each to the turn that started it.
func (c *conversationReader) addSubAgents(ctx context.Context, view *conversationView, filter site.Filter) error {
	const maxSubAgents = 200

	if c.totals.Latest.SessionID == "" || len(view.Turns) == 0 {
		return nil
	}
	children := c.relatedFilter(view, table.ParentConversationIDColumn.Name, c.id)
	page, err := c.querier.Conversations(ctx, table.ConversationQuery{Filter: children, Limit: maxSubAgents})
	if err != nil {
		return err
	}
	c.unreadable = append(c.unreadable, page.Unreadable...)
	if page.Next != nil {
		view.RelatedNotes = append(view.RelatedNotes, "Only the latest sub-agents are shown between these turns.")
	}

	slices.SortFunc(page.Conversations, func(a, b table.Conversation) int { return cmp.Compare(a.Start, b.Start) })
	for _, child := range page.Conversations {
		x := child.Latest
		x.Input, x.DurationMS = firstInput(child), elapsedMS(child)
		caller := findCaller(view.Turns[:max(countTurnsUntil(view.Turns, child.Start), 1)], x)
		caller.SubAgents = append(caller.SubAgents, relatedView{
			Exchange: x,
			Label:    strutil.Count(child.Turns, "request"),
			URL:      site.ConversationURL(filter, x.ConversationID, child.Start.Time()),
			Anchor:   subAgentAnchor(x.ConversationID),
		})
	}
	return nil
}

// findCaller returns the turn that started a sub-agent: the first whose tool result contains the sub-agent's ID, or
// else the last turn. Timing alone is unreliable, because the caller may continue before the sub-agent starts.
func findCaller(turns []*turnView, subAgent *table.Exchange) *turnView {
	// minIDBytes is the shortest ID to search for. A shorter one could occur in a tool result by chance.
	const minIDBytes = 7

	id := cmp.Or(subAgent.Metadata[cloudevent.ThreadID], subAgent.SessionID)
	hasID := func(part partView) bool {
		return part.Call != nil && part.Call.Result != nil && strings.Contains(string(part.Call.Result.HTML), id)
	}
	for _, turn := range turns {
		if len(id) >= minIDBytes && slices.ContainsFunc(turn.Output, hasID) {
			return turn
		}
	}
	return turns[len(turns)-1]
}

// readCaller returns a link to where the parent conversation's page lists this sub-agent's conversation. It returns nil
// if there is no parent, or if the parent is missing or unreadable.
func (c *conversationReader) readCaller(ctx context.Context, filter site.Filter) (*site.Link, error) {
	id := c.totals.Latest.ParentConversationID
	if id == "" {
		return nil, nil
	}
	caller, err := openConversationAround(ctx, c.querier, id, c.totals.Start.Time())
	if file, isUnreadable := table.AsUnreadable(err); isUnreadable {
		c.unreadable = append(c.unreadable, file)
		return nil, nil
	}
	if errors.Is(err, table.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	earlier := caller.query(table.ShortColumns).Filter
	earlier.Until = (max(c.totals.Start, caller.totals.Start) + 1).Time()
	count, err := table.Count(ctx, c.querier, earlier)
	if err != nil {
		return nil, err
	}
	heading, err := caller.readHeading(ctx)
	return &site.Link{Label: heading, URL: caller.pageURL(filter, turnPage(count.Exchanges)) + "#" + subAgentAnchor(c.id)}, err
}

// elapsedMS returns the time from the first request of a conversation to its last response, or nil if it is unknown.
func elapsedMS(conversation table.Conversation) *int64 {
	latest := conversation.Latest
	if latest.DurationMS == nil {
		return nil
	}
	return new(latest.Time.Time().Sub(conversation.Start.Time()).Milliseconds() + *latest.DurationMS)
}
