/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/shopspring/decimal"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/history"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/transcript"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/markup"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/site"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/format"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

const (
	turnsPerPage = 250
	// contextTurns is how many turns are read before a page's first turn, to tell its new messages from resent history.
	contextTurns = 50
	// maxFailedTools bounds the tools that the link to a turn with failed calls names.
	maxFailedTools = 3
	// turnPageParameter numbers the pages of a conversation from 1.
	turnPageParameter = "_page"
)

// turnPage returns the number of the page that shows a turn.
func turnPage(number int) int {
	return (number-1)/turnsPerPage + 1
}

// conversationReader reads one conversation's exchanges, ignoring the page's filter and turns added after opening.
type conversationReader struct {
	querier table.Querier
	id      string
	totals  table.Conversation
	// day is the date in the URL (see site.DayParameter), and period describes the days around it that were searched for
	// turns. Both are empty if the whole table was searched.
	day, period string
	// unreadable accumulates the files that any query had to skip.
	unreadable table.UnreadableFiles
}

// openConversationAround searches the days around at, the time of a known turn. It widens the period until the first
// and the last day contain no turn.
func openConversationAround(
	ctx context.Context, querier table.Querier, id string, at time.Time,
) (*conversationReader, error) {
	const dateLayout = "2 Jan"

	day := at.UTC().Truncate(24 * time.Hour)
	for reach := 1; ; reach *= 2 {
		first, last := day.AddDate(0, 0, -reach), day.AddDate(0, 0, reach)
		c, err := openConversation(ctx, querier, id, table.Filter{Since: first, Until: last.AddDate(0, 0, 1)})
		if err != nil {
			return nil, err
		}
		if !c.totals.Start.Time().Before(first.AddDate(0, 0, 1)) && c.totals.Latest.Time.Time().Before(last) {
			c.day = day.Format(time.DateOnly)
			c.period = first.Format(dateLayout) + " to " + last.Format(dateLayout)
			return c, nil
		}
	}
}

// openRequestedConversation opens the conversation whose ID is in the path.
func openRequestedConversation(r *site.Request) (*conversationReader, error) {
	text := r.URL.Query().Get(site.DayParameter)
	if text == "" {
		return openConversation(r.Context(), r.Querier, r.PathValue("id"), table.Filter{})
	}
	day, err := time.Parse(time.DateOnly, text)
	if err != nil {
		return nil, table.Invalidf("invalid %s %.100q: must be a date such as 2026-12-21", site.DayParameter, text)
	}
	return openConversationAround(r.Context(), r.Querier, r.PathValue("id"), day)
}

// openConversation looks up a conversation within the filter's time range. The filter must set only that range.
func openConversation(
	ctx context.Context, querier table.Querier, id string, filter table.Filter,
) (*conversationReader, error) {
	filter.Where = map[string][]string{table.ConversationIDColumn.Name: {id}}
	summary, err := querier.Conversations(ctx, table.ConversationQuery{Filter: filter, Limit: 1})
	switch {
	case err != nil:
		return nil, err
	case len(summary.Conversations) == 0 && len(summary.Unreadable) > 0:
		return nil, summary.Unreadable[0]
	case len(summary.Conversations) == 0:
		return nil, fmt.Errorf("conversation %w", table.ErrNotFound)
	}
	totals := summary.Conversations[0]
	return &conversationReader{querier: querier, id: id, totals: totals, unreadable: summary.Unreadable}, nil
}

// PageURL links to one page of the conversation. If there are several pages, even the URL of page 1 includes the page
// number, because a URL without one opens the page with the first search match.
func (c *conversationReader) pageURL(filter site.Filter, page int) string {
	if c.totals.Turns <= turnsPerPage {
		return filter.URL(site.ConversationPath(c.id), site.DayParameter, c.day)
	}
	return filter.URL(site.ConversationPath(c.id), site.DayParameter, c.day, turnPageParameter, strconv.Itoa(page))
}

// query returns a query for the conversation's exchanges, oldest first. It covers only the time range of c.totals,
// which skips most files and excludes turns that are newer than those totals.
func (c *conversationReader) query(projection table.Projection) table.Query {
	filter := table.Filter{
		Where: map[string][]string{table.ConversationIDColumn.Name: {c.id}},
		Since: c.totals.Start.Time(),
		Until: (c.totals.Latest.Time + 1).Time(),
	}
	return table.Query{Filter: filter, OldestFirst: true, Projection: projection}
}

// each passes the result of a query to visit until that returns false. It notes the files that cannot be read.
func (c *conversationReader) each(ctx context.Context, query table.Query, visit func(*table.Exchange) bool) error {
	for x, err := range table.SkipUnreadable(c.querier.Select(ctx, query), &c.unreadable) {
		if err != nil {
			return err
		}
		if !visit(x) {
			break
		}
	}
	return nil
}

// position is a time in a conversation, with the number of exchanges before it. The zero value is the beginning.
type position struct {
	time    time.Time
	skipped int
}

// eachTurn passes the turns from a position on to visit, until that returns false.
func (c *conversationReader) eachTurn(ctx context.Context, from position, visit func(*transcript.Turn) bool) error {
	query := c.query(table.AllColumns)
	query.WithScores = true
	if from.skipped > 0 {
		query.Filter.Since = from.time
	}
	builder := transcript.Builder{Skipped: from.skipped}
	wantsMore := true
	visitAll := func(turns []*transcript.Turn) bool {
		for _, turn := range turns {
			if wantsMore {
				wantsMore = visit(turn)
			}
		}
		return wantsMore
	}
	resolver := history.NewResolver(ctx, c.querier)
	var resolveErr error
	err := c.each(ctx, query, func(x *table.Exchange) bool {
		x, resolveErr = resolver.Resolve(ctx, x)
		if resolveErr != nil {
			return false
		}
		return visitAll(builder.Add(x))
	})
	if err := cmp.Or(err, resolveErr); err != nil {
		return err
	}
	visitAll(builder.Flush())
	return nil
}

// costSum is what the turns of a conversation cost.
type costSum struct {
	// Cost is the sum of the known costs. WithoutCost counts the other exchanges, except for failures.
	Cost        decimal.NullDecimal
	WithoutCost int
}

func (s *costSum) addCost(prices *usage.Prices, x *table.Exchange) {
	if cost := prices.Cost(x); cost.Valid {
		s.Cost = decimal.NewNullDecimal(s.Cost.Decimal.Add(cost.Decimal))
	} else if !x.LacksOutput() {
		s.WithoutCost++
	}
}

// outline summarizes a whole conversation without reading any bodies.
type outline struct {
	// ElapsedMS is the time from the first request to the end of the last response, and ModelMS the sum of the
	// durations. Both are nil if no exchange has a duration.
	ElapsedMS, ModelMS *int64
	Models             []string
	// WithoutTokens counts the exchanges that are missing in the sums of tokens.
	WithoutTokens int
	costSum
	// totals counts each request once, however many hops have logged it.
	totals table.Conversation

	// context is where to start reading, about contextTurns before the page's first turn.
	context position
}

func (c *conversationReader) readOutline(ctx context.Context, firstTurn int, prices *usage.Prices) (outline, error) {
	const maxModels = 4

	var o outline
	var count int
	var elapsedMS int64
	sum := newTurnSum(prices)
	err := c.each(ctx, c.query(table.ShortColumns), func(x *table.Exchange) bool {
		if count < firstTurn-contextTurns && x.Time.Time().After(o.context.time) {
			o.context = position{time: x.Time.Time(), skipped: count}
		}
		count++

		if x.DurationMS != nil {
			elapsedMS = max(elapsedMS, x.Time.Time().Sub(c.totals.Start.Time()).Milliseconds()+*x.DurationMS)
			o.ElapsedMS, o.ModelMS = &elapsedMS, &sum.durationMS
		}
		sum.Add(x)
		if x.Model != "" && len(o.Models) < maxModels && !slices.Contains(o.Models, x.Model) {
			o.Models = append(o.Models, x.Model)
		}
		return true
	})
	sum.Flush()
	o.totals, o.WithoutTokens, o.costSum = sum.correct(c.totals), sum.withoutTokens, sum.costSum
	return o, err
}

// findMatch returns the number of the first turn that has the words of a filter, or 1.
func (c *conversationReader) findMatch(ctx context.Context, words table.Filter) (int, error) {
	query := c.query(table.ShortColumns)
	query.Filter.Text, query.Filter.Search, query.Limit = words.Text, words.Search, 1
	earlier := c.query(table.ShortColumns).Filter
	earlier.Until = earlier.Since
	err := c.each(ctx, query, func(x *table.Exchange) bool {
		earlier.Until = x.Time.Time()
		return false
	})
	if err != nil || !earlier.Until.After(earlier.Since) {
		return 1, err
	}
	count, err := table.Count(ctx, c.querier, earlier)
	return count.Exchanges + 1, err
}

type conversationView struct {
	Heading string
	// Caller links to the conversation that started this sub-agent. It is nil if there is none in the table.
	Caller *site.Link
	// Totals, Outline and Tokens cover all pages.
	Totals  table.Conversation
	Outline outline
	Tokens  string
	Owners  []ownerView
	// Period describes the days that were searched for turns, and is empty if the whole table was. AllDaysURL reloads the
	// conversation with a search of the whole table.
	Period, AllDaysURL string

	Turns []*turnView
	// Range names this page's turns, if there are several pages. ToolCalls and ToolsMS cover only this page.
	Range     string
	ToolCalls int
	ToolsMS   *int64
	Timeline  []timelineSpan
	// FailedCalls counts the failed tool calls of this page, and FailedTurns links to each turn that has some.
	FailedCalls int
	FailedTurns []site.Link
	// Related lists the other requests that share a trace with one of Turns, and began before the first of them.
	Related      []relatedView
	RelatedNotes []string
	// MissesMatch is true if the page was opened from a search, and shows none of its words.
	MissesMatch bool
	Unreadable  site.UnreadableView

	ListURL, ExchangesURL, CompareURL, HTMLURL, JSONURL string
	// PreviousURL is empty on the first page, and NextURL on the last.
	PreviousURL, NextURL string
}

func (s *queryPages) handleConversation(w http.ResponseWriter, r *site.Request) error {
	c, err := openRequestedConversation(r)
	if err != nil {
		return err
	}
	marker := markup.NewMarker(r.Filter.Filter)
	page, err := c.choosePage(r, marker != nil)
	if err != nil {
		return err
	}

	formatter := newTurnFormatter(r.Filter, pageLimits, marker)
	formatter.hasThumbs = s.IsOperator()
	view, err := c.readView(r.Context(), formatter, (page-1)*turnsPerPage+1, s.prices)
	if err != nil {
		return err
	}
	view.MissesMatch = marker != nil && !marker.HasMarked()
	view.Period, view.AllDaysURL = c.period, r.Filter.URL(site.ConversationPath(c.id))
	view.ListURL = r.Filter.PageURL("/")
	view.ExchangesURL = site.Filter{}.URL("/", table.ConversationIDColumn.Name, c.id, table.SinceParameter, site.AllTime)
	view.CompareURL = site.CompareConversationURL(c.id)
	view.HTMLURL = site.ConversationPath(c.id) + "/download.html"
	view.JSONURL = site.ConversationPath(c.id) + "/download.json"
	if page > 1 {
		view.PreviousURL = c.pageURL(r.Filter, page-1)
	}
	if page < turnPage(c.totals.Turns) {
		view.NextURL = c.pageURL(r.Filter, page+1)
	}
	s.RenderPage(w, r, http.StatusOK, view.Heading, "conversation.html", view)
	return nil
}

// choosePage returns the page that the URL names, or else the one with the first match of a search.
func (c *conversationReader) choosePage(r *site.Request, isSearch bool) (int, error) {
	lastPage := turnPage(c.totals.Turns)
	if text := r.URL.Query().Get(turnPageParameter); text != "" {
		page, err := strconv.Atoi(text)
		if err != nil || page < 1 || page > lastPage {
			return 0, table.Invalidf("invalid %s %q: must be from 1 to %d", turnPageParameter, text, lastPage)
		}
		return page, nil
	}
	if !isSearch || lastPage == 1 {
		return 1, nil
	}
	number, err := c.findMatch(r.Context(), r.Filter.Filter)
	return min(turnPage(number), lastPage), err
}

// readView reads turns, starting at the turn number first, until the formatter's limits are reached.
func (c *conversationReader) readView(
	ctx context.Context, formatter *turnFormatter, first int, prices *usage.Prices,
) (conversationView, error) {
	outline, err := c.readOutline(ctx, first, prices)
	if err != nil {
		return conversationView{}, err
	}
	view := conversationView{Totals: outline.totals, Outline: outline, Tokens: formatConversationTokens(outline.totals)}
	view.Owners = newOwnerViews(c.totals.Latest, formatter.filter, nil)

	var toolsMS int64
	err = c.eachTurn(ctx, outline.context, func(turn *transcript.Turn) bool {
		if turn.Number < first {
			return true
		}
		formatted := formatter.format(turn)
		view.Turns = append(view.Turns, formatted)
		view.ToolCalls += formatted.toolCalls
		if failed := formatted.failedTools; len(failed) > 0 {
			view.FailedCalls += len(failed)
			view.FailedTurns = append(view.FailedTurns, site.Link{
				Label: fmt.Sprintf("%s in turn %d", strutil.JoinFirst(failed, maxFailedTools), turn.Number),
				URL:   fmt.Sprintf("#turn-%d", turn.Number),
			})
		}
		if turn.ToolsMS != nil {
			toolsMS += *turn.ToolsMS
			view.ToolsMS = &toolsMS
		}
		return !formatter.isFull()
	})
	if err != nil {
		return conversationView{}, err
	}

	if count := len(view.Turns); count > 0 && count < c.totals.Turns {
		view.Range = fmt.Sprintf("Turns %d to %d of %d", first, first+count-1, c.totals.Turns)
	}
	view.Timeline = newTimeline(view.Turns)
	if err := c.addRelated(ctx, &view, formatter.filter); err != nil {
		return conversationView{}, err
	}
	if err := c.addSubAgents(ctx, &view, formatter.filter); err != nil {
		return conversationView{}, err
	}
	if view.Heading, err = c.readHeading(ctx); err != nil {
		return conversationView{}, err
	}
	if view.Caller, err = c.readCaller(ctx, formatter.filter); err != nil {
		return conversationView{}, err
	}
	view.Unreadable = site.NewUnreadableView(c.unreadable)
	return view, nil
}

func formatConversationTokens(conversation table.Conversation) string {
	if conversation.InputTokens == 0 && conversation.OutputTokens == 0 {
		return ""
	}
	return format.Count(conversation.InputTokens) + " in, " + format.Count(conversation.OutputTokens) + " out"
}
