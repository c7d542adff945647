/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

func (s *Server) registerConversationRoutes() {
	s.handle("GET /conversation/{id}", s.handleConversation)
}

func conversationPath(id string) string {
	return "/conversation/" + url.PathEscape(id)
}

const (
	// A page ends after maxTurnsPerPage, or earlier if the next turn might exceed maxTextBytes.
	maxTurnsPerPage = 250
	// maxTurnTextBytes bounds the input and the output of a turn. The page of its exchange shows more.
	maxTurnTextBytes = 64 << 10

	// afterParameter is the key of the last turn of the previous page.
	afterParameter = "_after"
)

type conversationView struct {
	// Totals and Tokens cover all pages.
	Totals table.Conversation
	Tokens string
	// History has the messages that precede the first turn, such as the system prompt. Only the first page has it.
	History []message
	Turns   []turnView

	ListURL, ExchangesURL string
	// FirstURL is empty on the first page, and NextURL on the last.
	FirstURL, NextURL string
	Unreadable        unreadableView
}

type turnView struct {
	// Exchange has no texts and no bodies.
	Exchange *table.Exchange
	URL      string
	// Input is empty if it repeats that of the previous turn, as it does after each tool call of an agent.
	Input, Output message
	IsTruncated   bool
}

// handleConversation shows all turns, whatever the filter is. Each request repeats the whole history, so it reads the
// bodies of only the first turn.
func (s *Server) handleConversation(w http.ResponseWriter, r *request) error {
	id := r.PathValue("id")
	after, err := r.keyParameter(afterParameter)
	if err != nil {
		return err
	}

	filter := table.Filter{Where: map[string]string{table.ConversationIDColumn.Name: id}}
	summary, err := r.querier.Conversations(r.Context(), table.ConversationQuery{Filter: filter, Limit: 1})
	switch {
	case err != nil:
		return err
	case len(summary.Conversations) == 0 && len(summary.Unreadable) > 0:
		return summary.Unreadable[0]
	case len(summary.Conversations) == 0:
		return fmt.Errorf("conversation %w", table.ErrNotFound)
	}
	totals := summary.Conversations[0]

	// These bounds skip most files, and keep the turns consistent with the totals.
	filter.Since = totals.Start.Time()
	filter.Until = (totals.Latest.Time + 1).Time()
	query := table.Query{Filter: filter, OldestFirst: true, Projection: table.WithoutBodies}
	turns := &turnCollector{filter: r.filter}
	end, err := readPage(selectAfter(r.Context(), r.querier, query, after), turns.add)
	if err != nil {
		return err
	}
	unreadable := append(summary.Unreadable, end.unreadable...)

	view := conversationView{
		Totals:       totals,
		Tokens:       formatConversationTokens(totals),
		Turns:        turns.views,
		ListURL:      r.filter.url("/"),
		ExchangesURL: "/?" + url.Values{table.ConversationIDColumn.Name: {id}}.Encode(),
	}
	if end.next != nil {
		view.NextURL = r.filter.url(conversationPath(id), afterParameter, formatKey(end.next))
	}
	if after != nil {
		view.FirstURL = r.filter.url(conversationPath(id))
	} else if len(view.Turns) > 0 {
		view.History, err = readHistory(r, view.Turns[0].Exchange.Key())
		if file, isUnreadable := table.AsUnreadable(err); isUnreadable {
			unreadable = append(unreadable, file)
		} else if err != nil {
			return err
		}
	}
	view.Unreadable = newUnreadableView(unreadable)

	s.render(w, http.StatusOK, "conversation.html", view)
	return nil
}

// readHistory decodes the earlier messages from the request of an exchange.
func readHistory(r *request, key table.Key) ([]message, error) {
	x, err := table.Get(r.Context(), r.querier, key)
	if errors.Is(err, table.ErrNotFound) {
		// A pending exchange changes its key when its request event arrives.
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var formatter messageFormatter
	return formatter.formatHistory(x.Decoder().DecodeRequest(x.RequestBody()), x.Input), nil
}

// turnCollector builds the turns of one page, and retains only the text that it shows.
type turnCollector struct {
	filter        urlFilter
	formatter     messageFormatter
	previousInput string
	views         []turnView
}

func (c *turnCollector) add(x *table.Exchange) (isFull bool) {
	input, output := x.Input, x.Output
	if input == c.previousInput {
		input = ""
	}
	c.previousInput = x.Input
	x.Input, x.Output, x.Reasoning = "", "", ""

	c.views = append(c.views, turnView{
		Exchange:    x,
		URL:         c.filter.url(exchangePath(x.Key())),
		Input:       c.formatter.format(truncate(input, maxTurnTextBytes)),
		Output:      c.formatter.format(truncate(output, maxTurnTextBytes)),
		IsTruncated: max(len(input), len(output)) > maxTurnTextBytes,
	})

	const maxTurnBytes = 2 * (maxTurnTextBytes + len("…"))
	return len(c.views) >= maxTurnsPerPage || c.formatter.textBytes+maxTurnBytes > maxTextBytes
}
