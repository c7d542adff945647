/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"sort"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/site"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/hop"
)

const (
	traceField = "trace_id"
	// relatedMargin is how far before and after a request to look for its sub-agents and the rest of its trace.
	relatedMargin = time.Hour
	// contextTimeout limits the search for related requests, so that it does not hold up a request's page.
	contextTimeout = 3 * time.Second
)

// traceURL returns the list of all requests of a trace, or "" if there is no trace.
func traceURL(traceID string) string {
	if traceID == "" {
		return ""
	}
	return "/?" + url.Values{traceField: {traceID}, table.SinceParameter: {site.AllTime}}.Encode()
}

// relatedView is a request that shares a trace with what a page shows, or the whole conversation of a sub-agent.
type relatedView struct {
	// Exchange has no bodies, and only excerpts of its texts.
	Exchange           *table.Exchange
	Label, URL, Anchor string
	IsCurrent          bool
}

func newRelatedView(x *table.Exchange, filter site.Filter) relatedView {
	label := cmp.Or(x.Model, x.Service, x.Path)
	if method := x.Metadata[cloudevent.MCPMethod]; method != "" {
		label = "MCP " + method
	}
	x = withExcerpts(x)
	return relatedView{Exchange: x, Label: table.Excerpt(label), URL: filter.URL(site.ExchangePath(x.Key()))}
}

// filterAround selects the exchanges with field=value, from relatedMargin before first to relatedMargin after last.
func filterAround(field, value string, first, last table.Timestamp) table.Filter {
	return table.Filter{
		Where: map[string][]string{field: {value}},
		Since: first.Time().Add(-relatedMargin),
		Until: last.Time().Add(relatedMargin),
	}
}

// relatedFilter selects exchanges with field=value around the time of this page's turns. view.Turns must not be empty.
func (c *conversationReader) relatedFilter(view *conversationView, field, value string) table.Filter {
	first, last := view.Turns[0], view.Turns[len(view.Turns)-1]
	filter := filterAround(field, value, first.Exchange.Time, last.Exchange.Time)
	if first.Number > 1 {
		filter.Since = first.Exchange.Time.Time()
	}
	if last.Number < c.totals.Turns {
		filter.Until = last.Exchange.Time.Time().Add(turnDuration(last) + time.Microsecond)
	}
	return filter
}

func relatedQuery(filter table.Filter) table.Query {
	return table.Query{Filter: filter, OldestFirst: true, Projection: table.WithoutBodies}
}

// countTurnsUntil returns how many turns had begun at a time.
func countTurnsUntil(turns []*turnView, at table.Timestamp) int {
	return sort.Search(len(turns), func(i int) bool { return turns[i].Exchange.Time > at })
}

// addRelated puts the requests that share a trace with a turn, such as sub-agents' requests and MCP calls, after
// the turn during which they began.
func (c *conversationReader) addRelated(ctx context.Context, view *conversationView, filter site.Filter) error {
	const maxTraces, maxRelated = 25, 500

	var traceIDs []string
	for _, turn := range view.Turns {
		if id := turn.Exchange.TraceID; id != "" && len(traceIDs) <= maxTraces && !slices.Contains(traceIDs, id) {
			traceIDs = append(traceIDs, id)
		}
	}
	if len(traceIDs) == 0 {
		return nil
	}
	isPartial := len(traceIDs) > maxTraces

	var related []relatedView
	for _, id := range traceIDs[:min(len(traceIDs), maxTraces)] {
		err := c.each(ctx, relatedQuery(c.relatedFilter(view, traceField, id)), func(x *table.Exchange) bool {
			if x.ConversationID == c.id || x.ParentConversationID == c.id {
				return true
			}
			if len(related) == maxRelated {
				isPartial = true
				return false
			}
			related = append(related, newRelatedView(x, filter))
			return true
		})
		if err != nil {
			return err
		}
	}
	if isPartial {
		view.RelatedNotes = append(view.RelatedNotes, "Not all requests of the same traces are shown between these turns.")
	}

	slices.SortStableFunc(related, func(a, b relatedView) int { return a.Exchange.Key().Compare(b.Exchange.Key()) })
	for _, other := range related {
		later := countTurnsUntil(view.Turns, other.Exchange.Time)
		if later == 0 {
			view.Related = append(view.Related, other)
		} else {
			view.Turns[later-1].Related = append(view.Turns[later-1].Related, other)
		}
	}
	return nil
}

// turnDuration returns the model's response time plus the time that the turn's tool calls took.
func turnDuration(turn *turnView) time.Duration {
	var milliseconds int64
	for _, part := range []*int64{turn.Exchange.DurationMS, turn.ToolsMS} {
		if part != nil {
			milliseconds += *part
		}
	}
	return time.Duration(milliseconds) * time.Millisecond
}

// contextView links an exchange to its conversation, its trace, and the other components that logged the same request.
type contextView struct {
	// ConversationURL is empty for an exchange without a conversation.
	ConversationURL string
	// Turn is "Turn 3 of 7", or empty if the exchange is the only one. Period names the days that were searched.
	Turn, Period         string
	PreviousURL, NextURL string

	// Hops lists each component that logged this request, such as a transformer and its predictor, outermost first. It is
	// empty if only one did. HopCandidates lists exchanges that may be further hops.
	Hops, HopCandidates []relatedView

	TraceURL string
	// Trace lists this request and its nearest neighbours in the trace. It is empty without other requests.
	Trace          []relatedView
	IsTracePartial bool

	// Error says why some of the related requests could not be loaded.
	Error      string
	Unreadable site.UnreadableView
}

// readContext loads the requests that are related to x. It reports errors in the view, so that the page still renders.
// matchesResult says that a search word occurs in the tool results at the end of the request.
func (s *queryPages) readContext(r *site.Request, x *table.Exchange, matchesResult bool) contextView {
	ctx, cancel := context.WithTimeout(r.Context(), contextTimeout)
	defer cancel()

	view := contextView{TraceURL: traceURL(x.TraceID)}
	c := &conversationReader{querier: r.Querier}
	var err error
	if x.ConversationID != "" {
		view.ConversationURL = site.ConversationURL(r.Filter, x.ConversationID, x.Time.Time())
		var opened *conversationReader
		if opened, err = openConversationAround(ctx, r.Querier, x.ConversationID, x.Time.Time()); err == nil {
			c = opened
			err = view.readNeighbours(ctx, c, x, r.Filter, matchesResult)
		}
	}
	if err == nil {
		err = view.readHops(ctx, c, x, r.Filter)
	}
	if err == nil && x.TraceID != "" {
		err = view.readTrace(ctx, c, x, r.Filter)
	}

	switch {
	case errors.Is(err, context.DeadlineExceeded):
		view.Error = "Looking up the related requests took too long. Search for an ID in a short time range."
	case err != nil:
		s.LogError(err)
		view.Error = "The related requests cannot be read: " + err.Error()
	}
	view.Unreadable = site.NewUnreadableView(c.unreadable)
	return view
}

func (v *contextView) readNeighbours(
	ctx context.Context, c *conversationReader, x *table.Exchange, filter site.Filter, matchesResult bool,
) error {
	if c.totals.Turns == 1 {
		return nil
	}
	number := 1
	var previous *table.Exchange
	err := c.each(ctx, c.query(table.ShortColumns), func(other *table.Exchange) bool {
		order := other.Key().Compare(x.Key())
		if order < 0 {
			previous = other
			number++
		} else if order > 0 {
			v.NextURL = filter.URL(site.ExchangePath(other.Key()))
		}
		return order <= 0
	})
	if err != nil {
		return err
	}
	if previous != nil {
		v.PreviousURL = filter.URL(site.ExchangePath(previous.Key()))
	}
	v.Turn = fmt.Sprintf("Turn %d of %d", number, c.totals.Turns)
	v.Period = c.period
	if matchesResult && previous != nil {
		// Link to the previous turn, because the conversation page shows a tool result beside its call.
		number--
	}
	v.ConversationURL = fmt.Sprintf("%s#turn-%d", c.pageURL(filter, turnPage(number)), number)
	return nil
}

func (v *contextView) readHops(ctx context.Context, c *conversationReader, x *table.Exchange, filter site.Filter) error {
	const maxCandidates = 10

	chains, err := hop.Finder{Querier: c.querier, Unreadable: &c.unreadable}.Find(ctx, []*table.Exchange{x})
	if err != nil {
		return err
	}
	newViews := func(rows []*table.Exchange) (views []relatedView) {
		for _, row := range rows {
			view := newRelatedView(table.ShortColumns.Apply(row), filter)
			view.Label, view.IsCurrent = table.Excerpt(hop.NewOrigin(row).Name()), row == x
			views = append(views, view)
		}
		return views
	}
	chain := chains[0]
	if len(chain.Hops) > 1 {
		v.Hops = newViews(chain.Hops)
	}
	v.HopCandidates = newViews(chain.Candidates[:min(len(chain.Candidates), maxCandidates)])
	return nil
}

func (v *contextView) readTrace(ctx context.Context, c *conversationReader, x *table.Exchange, filter site.Filter) error {
	const maxBefore, maxRequests = 10, 21

	query := relatedQuery(filterAround(traceField, x.TraceID, x.Time, x.Time))
	err := c.each(ctx, query, func(other *table.Exchange) bool {
		order := other.Key().Compare(x.Key())
		if len(v.Trace) == maxRequests {
			v.IsTracePartial = true
			return false
		}
		if order < 0 && len(v.Trace) == maxBefore {
			v.Trace, v.IsTracePartial = slices.Delete(v.Trace, 0, 1), true
		}
		related := newRelatedView(other, filter)
		related.IsCurrent = order == 0
		v.Trace = append(v.Trace, related)
		return true
	})
	if len(v.Trace) == 1 {
		v.Trace = nil
	}
	return err
}
