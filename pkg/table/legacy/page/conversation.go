/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package page

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
)

// newest returns the newest exchanges that a filter chooses, until there are enough, and whether there are more.
func (p *page) newest(ctx context.Context, f table.Filter, enough func([]*table.Exchange) bool) (found []*table.Exchange, more bool, unreadable []string, err error) {
	// A conversation may have many exchanges, and long ones.
	const most, mostBytes = 4 * perPage, 32 << 20
	f.WithoutBodies = true
	bytes := 0
	for x, err := range p.Table.Find(ctx, f) {
		switch {
		case isUnreadable(err):
			unreadable = append(unreadable, p.said(err))
			continue
		case err != nil:
			return nil, false, unreadable, err
		case len(found) == most || bytes > mostBytes || enough(found):
			return found, true, unreadable, nil
		}
		found, bytes = append(found, x), bytes+len(x.Input)+len(x.Output)+len(x.Context)
	}
	return found, false, unreadable, nil
}

// conversations returns those that the list shows, and whether there are more.
func (p *page) conversations(ctx context.Context, f table.Filter) (found [][]*table.Exchange, more bool, unreadable []string, err error) {
	exchanges, more, unreadable, err := p.newest(ctx, f, func(all []*table.Exchange) bool {
		return len(all) > perPage && len(all)%perPage == 1 && len(table.Conversations(all)) > perPage
	})
	if found = table.Conversations(exchanges); f.Where["session_id"] != "" {
		found = slices.Collect(slices.Chunk(exchanges, 1)) // Who asks for one session wants to see what it has.
	}
	return found[:min(len(found), perPage)], more || len(found) > perPage, unreadable, err
}

// conversationLink returns the address of a conversation: its newest exchange, and the time of its oldest one.
func conversationLink(conversation []*table.Exchange, f table.Filter) string {
	values := f.Values()
	values.Set("_since", fmt.Sprint(int64(conversation[len(conversation)-1].Time)))
	return strings.Replace(addressOf(conversation[0]), "/exchange/", "/conversation/", 1) + query(values)
}

// conversation shows a conversation, or a user's session, as one.
func (p *page) conversation(w http.ResponseWriter, r *http.Request, v view) {
	x := p.get(w, r)
	if x == nil {
		return
	}
	since, _ := strconv.ParseInt(r.URL.Query().Get("_since"), 10, 64)
	f := table.Filter{Where: map[string]string{"namespace": x.Namespace, "service": x.Service}, From: table.Micros(since).Time(), To: (x.Time + 1).Time()}
	for name, value := range x.Metadata {
		f.Where[table.NameOf(name)] = value
	}
	if x.Session != "" {
		f = table.Filter{Where: map[string]string{"namespace": x.Namespace, "user_id": x.User, "session_id": x.Session}, From: x.Time.Time().Add(-24 * time.Hour)}
	}
	maps.DeleteFunc(f.Where, func(_, value string) bool { return value == "" })
	exchanges, more, _, err := p.newest(r.Context(), f, func([]*table.Exchange) bool { return false })
	if err != nil {
		p.fail(w, http.StatusInternalServerError, err)
		return
	}
	for _, conversation := range table.Conversations(exchanges) {
		if slices.ContainsFunc(conversation, func(other *table.Exchange) bool {
			return other.Time == x.Time && other.CorrelationID == x.CorrelationID
		}) {
			exchanges = conversation
		}
	}
	shown := room(maxShown)
	for _, x := range exchanges { // The newest one comes first.
		x.Output, x.Input = shown.take(x.Output), shown.take(x.Input)
	}
	slices.Reverse(exchanges)
	var turns []turn
	left := maxMarkdown
	readable := func(text string) said { return said{Text: text, HTML: rendered(text, &left)} }
	for i, x := range exchanges {
		t := turn{Exchange: x, Address: link(x, v.Filter, ""), Answer: readable(x.Output)}
		if i == 0 {
			x.Context = shown.take(x.Context)
		}
		if i == 0 || x.Input != exchanges[i-1].Input {
			t.Question = readable(x.Input)
		}
		turns = append(turns, t)
	}
	p.show(w, "conversation.html", map[string]any{"Turns": turns, "More": more, "X": x, "Query": query(v.Chosen)})
}

// turn is an exchange as a part of a conversation.
type turn struct {
	*table.Exchange
	Address string
	// Question is empty if it is that of the turn before: an agent asks again after each step.
	Question, Answer said
}
