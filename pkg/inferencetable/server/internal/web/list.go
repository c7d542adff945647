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
	"maps"
	"math"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/llmtext"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/readlog"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/markup"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/site"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/hop"
	"github.com/sidenote-dev/sidenote/pkg/internal/format"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

const (
	rowsPerPage = 50
	// maxRowTags limits the metadata attributes that a row shows, because each is a link whose URL has the whole filter.
	maxRowTags = 20
	// sessionTagRunes is how many trailing runes of a long session ID are shown. Many IDs begin with a timestamp.
	sessionTagRunes = 6
	// maxAttributeMenus bounds the menus for metadata attributes. The most common attributes are chosen.
	maxAttributeMenus = 30
	maxScoreMenus     = 10

	// A live list is polled at least minPollInterval apart. A slow query is polled less often, so that it keeps the
	// server busy for at most one part in pollIntervalFactor.
	minPollInterval    = 2 * time.Second
	pollIntervalFactor = 20
	// scoreMenusTimeout bounds the query for score names, which delays the list.
	scoreMenusTimeout = 3 * time.Second
)

// asOfParameter and site.BeforeParameter set the pagination fields AsOf and Before of a [table.ConversationQuery].
// While the user reads the first page, app.js sets only asOfParameter, so that new exchanges do not move the rows.
const asOfParameter = "_as_of"

type listView struct {
	Form     filterForm
	Rows     []listRow
	Headers  sortHeaders
	Download downloadMenu
	// IsByCost is true for the list of the most expensive requests.
	IsByCost, HasPrices bool
	// EmptyMessage explains why no row matches. It is "" if the whole table is empty.
	EmptyMessage string
	Unreadable   site.UnreadableView
	// SummedSince is the time before which turns are left out of each conversation's totals, or zero if none are.
	SummedSince time.Time

	URL, ChartsURL, TotalURL, CompareURL string
	// OlderURL is empty on the last page.
	OlderURL string
	// ToggleURL is the link that pauses live updates if they are on, and turns them on otherwise.
	ToggleURL        string
	IsLive, IsPaused bool
	PollIntervalMS   int64
	// AsOf is the key of the latest exchange that the list may have, and NewExchanges counts the newer exchanges not shown.
	AsOf         string
	NewExchanges int
	// Since is the start of the range as an absolute time.
	Since string
	// Losses links to the missing events of the time range. It is hidden if its label is empty.
	Losses site.Link
	// LostBodies links to the requests whose bodies were lost. The team UI shows it instead of Losses.
	LostBodies []site.Link
}

// listRow is a conversation, or a single exchange.
type listRow struct {
	URL    string
	Latest *table.Exchange
	// Opening is the first question of a conversation, unless it is also the latest.
	Opening string
	// Summary is a conversation's request count, or a single exchange's value in the sort column.
	Summary string
	// Warning is "cut off" or "refused" if the model did not finish the latest answer.
	Warning string
	// Omission says why the row lacks its input or its output.
	Omission string
	// Duration is the formatted latency of Latest alone, not of the whole conversation.
	Duration string
	// Tokens is the total token count, and TokenParts its breakdown, such as "12 in, 34 out".
	Tokens, TokenParts string
	Cost               string
	// Service, Models and Tags are links that narrow the filter. In Models, the latest exchange's model comes first.
	Service      site.Link
	Models, Tags []site.Link
	Scores       rowScores
	Match        rowMatch
}

func (s *queryPages) handleList(w http.ResponseWriter, r *site.Request) error {
	isPaused := r.URL.Query().Has(site.PausedParameter)
	if isPaused && r.Filter.Until.IsZero() && r.Filter.Since.Before(r.Now) {
		http.Redirect(w, r.Request, s.ExternalURL(site.PausedURL(r)), http.StatusSeeOther)
		return nil
	}

	// The queries also read rows of the next page, so only those that are shown get recorded.
	recorded := r.Context()
	r.Request = r.WithContext(readlog.Skip(recorded))

	start := s.Now()
	asOf, err := listAsOf(r)
	if err != nil {
		return err
	}
	var (
		query      table.ConversationQuery
		page       table.ConversationPage
		sortedNext string
	)
	hits := make(listHits)
	switch {
	case r.Filter.Sort == site.CostSort:
		columns := table.Query{Projection: table.WithoutBodies, WithScores: true}
		page, err = hits.readPage(s.searchMostExpensive(r.Context(), endingAt(*r, asOf), columns), math.MaxInt)
	case r.Filter.IsSorted():
		page, sortedNext, err = querySortedList(endingAt(*r, asOf), hits)
	default:
		if query, err = parseListQuery(r, asOf); err == nil {
			page, err = queryList(r, query, hits)
		}
	}
	if err != nil {
		return err
	}
	totals, err := s.sumTurns(r, page.Conversations)
	if err != nil {
		return err
	}

	view := newListView(r.Filter, query, page, isPaused)
	view.IsPaused = isPaused && !r.URL.Query().Has(site.BeforeParameter)
	costs := s.formatCosts(totals)
	for i, row := range view.Rows {
		view.Rows[i].showHit(r.Filter, hits[row.Latest])
		view.Rows[i].Cost = costs[i]
		if totals[i].scores != nil {
			view.Rows[i].Scores = newConversationScores(r.Filter, row.Latest.ConversationID, totals[i].scores)
		}
	}
	view.Form = newListForm(r, page.Conversations)
	view.AsOf, view.Since = formatKey(asOf), r.Filter.FixedSince()
	view.Download = newDownloadMenu(r)
	pinned := pinnedRange(r, asOf)
	if !view.IsLive { // The links of a live list outlast its rows, so app.js pins them.
		view.Download, view.TotalURL = newDownloadMenu(r, pinned...), r.Filter.URL("/total", pinned...)
	}
	view.HasPrices = s.prices != nil
	if next := cmp.Or(sortedNext, formatKey(page.Next)); next != "" {
		position := append(r.Filter.LaterPageParameters(), site.BeforeParameter, next)
		view.OlderURL = r.Filter.URL("/", append(pinned, position...)...)
	}
	if len(page.Conversations) == 0 {
		view.EmptyMessage = explainEmptyList(r)
	}
	if query.Before == nil && query.AsOf != nil && r.URL.Query().Has(asOfParameter) {
		if view.NewExchanges, err = countAfter(r, *query.AsOf); err != nil {
			return err
		}
	}
	if isPoll := r.Header.Get("Hx-Request") != ""; !isPoll {
		s.addLosses(&view, r)
	}
	view.CompareURL = r.Filter.URL(site.ComparePath)
	view.PollIntervalMS = s.pollIntervalMS(start)

	readlog.AddList(recorded, page.Conversations)
	s.RenderPage(w, r, http.StatusOK, "Requests", "list.html", view)
	return nil
}

// pollIntervalMS returns the delay until the next poll. It grows with the time that the queries took since start.
func (s *queryPages) pollIntervalMS(start time.Time) int64 {
	return max(minPollInterval, pollIntervalFactor*s.Now().Sub(start)).Milliseconds()
}

// sumTurns returns the totals of each row. It reads a conversation's turns again, for their scores, and because its
// token totals may mix models with different prices. If hops repeat a turn, it also corrects rows in place.
func (s *queryPages) sumTurns(r *site.Request, rows []table.Conversation) ([]*turnSum, error) {
	totals := make([]*turnSum, len(rows))
	filter := r.Filter.With(table.ConversationIDColumn.Name, "")
	var since table.Timestamp
	rowsByID := make(map[string]int)
	for i, row := range rows {
		totals[i] = newTurnSum(s.prices)
		if row.Turns == 1 {
			totals[i].Add(row.Latest)
			continue
		}
		rowsByID[row.Latest.ConversationID], totals[i].scores = i, make(scoreRanges)
		since = min(cmp.Or(since, row.Start), row.Start)
	}
	if len(rowsByID) > 0 {
		filter.Where[table.ConversationIDColumn.Name] = slices.Collect(maps.Keys(rowsByID))
		filter.Since, filter.Until = since.Time(), (rows[0].Latest.Time + 1).Time()
		turns := r.Querier.Select(r.Context(), table.Query{Filter: filter, Projection: table.ShortColumns, WithScores: true})
		for x, err := range table.SkipUnreadable(turns, nil) {
			if err != nil {
				return nil, err
			}
			total := totals[rowsByID[x.ConversationID]]
			total.scores.add(x)
			total.Add(x)
		}
	}

	for i, total := range totals {
		total.Flush()
		rows[i] = total.correct(rows[i])
	}
	return totals, nil
}

// formatCosts returns the cost of each row, or "" if it is unknown.
func (s *queryPages) formatCosts(totals []*turnSum) []string {
	amounts := make([]float64, len(totals))
	for i, total := range totals {
		amounts[i] = total.Cost.Decimal.InexactFloat64()
	}
	costs := make([]string, len(totals))
	formatCost := format.MoneyColumn(amounts, s.costMeasure().Unit)
	for i, total := range totals {
		if total.Cost.Valid {
			costs[i] = atLeast(total.WithoutCost > 0) + formatCost(amounts[i])
		}
	}
	return costs
}

// atLeast returns the prefix that marks an incomplete sum as a lower bound.
func atLeast(isLowerBound bool) string {
	if isLowerBound {
		return "≥ "
	}
	return ""
}

func parseListQuery(r *site.Request, asOf *table.Key) (table.ConversationQuery, error) {
	before, err := r.KeyParameter(site.BeforeParameter)
	query := table.ConversationQuery{
		Filter: r.Filter.Filter, Before: before, AsOf: asOf, Limit: rowsPerPage, WithScores: true,
	}
	return query, err
}

// listsExchanges reports whether the list shows a row per exchange, as it does for a text search or one conversation.
func listsExchanges(filter table.Filter) bool {
	return filter.HasWords() || filter.Only("session_id") != "" || filter.Only(table.ConversationIDColumn.Name) != ""
}

func queryList(r *site.Request, query table.ConversationQuery, hits listHits) (table.ConversationPage, error) {
	if !listsExchanges(query.Filter) {
		return r.Querier.Conversations(r.Context(), query)
	}

	cursor := query.Before
	if cursor == nil && query.AsOf != nil {
		// The cursor is exclusive, so use the smallest key after AsOf to include AsOf itself.
		cursor = &table.Key{Time: query.AsOf.Time, CorrelationID: query.AsOf.CorrelationID + "\x00"}
	}
	selection := table.Query{Filter: query.Filter, Projection: table.WithoutBodies, WithScores: true}
	if cursor != nil {
		selection.After = &table.Position{Key: *cursor}
	}
	return hits.readPage(r.Querier.Search(r.Context(), table.SearchQuery{Query: selection}), query.Limit)
}

// withExcerpts shortens the texts of an exchange for a row of a list, and releases the memory of the whole texts.
func withExcerpts(x *table.Exchange) *table.Exchange {
	x.Input, x.Output = x.Excerpts()
	x.Reasoning = ""
	return x
}

// countAfter counts the matching exchanges that are later than a key. The list reports unreadable files itself.
func countAfter(r *site.Request, key table.Key) (int, error) {
	if r.Filter.HasWords() {
		query := table.Query{Filter: r.Filter.Filter, OldestFirst: true, After: &table.Position{Key: key}}
		return countHits(r.Context(), r.Querier, query)
	}
	filter := r.Filter.Filter
	if since := (key.Time + 1).Time(); since.After(filter.Since) {
		filter.Since = since
	}
	count, err := table.Count(r.Context(), r.Querier, filter)
	return count.Exchanges, err
}

// explainEmptyList returns a message that says why no request matches, or "" if the whole table is empty.
func explainEmptyList(r *site.Request) string {
	isEmpty := func(filter table.Filter) bool {
		_, err := table.First(r.Context(), r.Querier, table.Query{Filter: filter, Projection: table.ShortColumns})
		return errors.Is(err, table.ErrNotFound)
	}
	switch {
	case r.Filter.IsEmpty() && isEmpty(table.Filter{}):
		return ""
	case r.Filter.IsEmpty():
		return "There are none in this time range."
	case isEmpty(table.Filter{Since: r.Filter.Since, Until: r.Filter.Until}):
		return "This time range has no requests at all, whatever the filter."
	default:
		return strings.TrimSpace(r.Filter.ExplainEmpty())
	}
}

func newListView(filter site.Filter, query table.ConversationQuery, page table.ConversationPage, isPaused bool) listView {
	view := listView{
		URL:         filter.URL("/"),
		ToggleURL:   filter.LatestURL(),
		TotalURL:    filter.URL("/total"),
		Headers:     newSortHeaders(filter.ForNewList()),
		IsByCost:    filter.Sort == site.CostSort,
		IsLive:      !isPaused && filter.Until.IsZero() && query.Before == nil && !filter.IsSorted(),
		Unreadable:  site.NewUnreadableView(page.Unreadable),
		SummedSince: page.Since,
	}
	if view.IsLive {
		view.ToggleURL = filter.URL("/", site.PausedParameter, site.PausedByDefault)
		view.TotalURL = filter.URL("/total", liveParameter, "true")
	}
	for _, conversation := range page.Conversations {
		view.Rows = append(view.Rows, newListRow(filter, conversation))
	}
	tokensBy := chooseTokensBy(chartableAttributes(filter.Filter, page.Conversations))
	view.ChartsURL = filter.URL("/charts", tokensByParameter, tokensBy)
	return view
}

// commonAttributes returns the sorted names of the attributes that get a menu.
func commonAttributes(rows []table.Conversation) []string {
	rowCounts := make(map[string]int)
	for _, conversation := range rows {
		for _, attribute := range listedAttributes(conversation.Latest.Metadata) {
			rowCounts[attribute]++
		}
	}
	attributes := slices.SortedFunc(maps.Keys(rowCounts), func(a, b string) int {
		return cmp.Or(cmp.Compare(rowCounts[b], rowCounts[a]), strings.Compare(a, b))
	})
	attributes = attributes[:min(len(attributes), maxAttributeMenus)]
	slices.Sort(attributes)
	return attributes
}

// newListForm builds menus for the attributes of the listed rows, and for the scores of the whole time range, because
// the listed rows may all be unscored.
func newListForm(r *site.Request, rows []table.Conversation) filterForm {
	var scoreFields []string
	if isPoll := r.Header.Get("Hx-Request") != ""; !isPoll {
		ctx, cancel := context.WithTimeout(r.Context(), scoreMenusTimeout)
		defer cancel()
		// Ignore errors: without the menus, users can still filter by clicking a score in a row.
		names, _ := table.ScoreNames(ctx, r.Querier, table.Filter{Since: r.Filter.Since, Until: r.Filter.Until})
		for _, name := range names[:min(len(names), maxScoreMenus)] {
			scoreFields = append(scoreFields, table.ScorePrefix+name)
		}
	}
	form := newFilterForm(r.Filter.ForNewList(), commonAttributes(rows), scoreFields...)
	form.Sort = r.Filter.Sort.String()
	return form
}

func newListRow(filter site.Filter, conversation table.Conversation) listRow {
	latest := conversation.Latest
	row := listRow{
		URL:      filter.PageURL(site.ExchangePath(latest.Key())),
		Latest:   latest,
		Warning:  finishWarning(latest),
		Omission: describeMissingBodies(latest),
		Duration: site.FormatDuration(latest.DurationMS),
		Service:  filter.Link(serviceLabel(latest), "service", latest.Service),
		Tags:     newRowTags(filter, latest.Metadata),
		Scores:   newExchangeScores(filter, latest),
	}
	for i, model := range append([]string{latest.Model}, conversation.Models...) {
		if model != "" && model != latest.Service && (i == 0 || model != latest.Model) {
			row.Models = append(row.Models, filter.Link(model, "model", model))
		}
	}
	latest.Output = markup.WithoutBold(latest.Output)
	latest.Path = table.Excerpt(latest.Path)
	if conversation.Turns == 1 {
		row.Summary = describeSortValue(filter.Sort, latest)
		if tokens := (table.Sort{By: table.TotalTokens}).Position(latest); tokens.HasValue {
			row.Tokens, row.TokenParts = format.Count(tokens.Int), site.FormatExchangeTokens(latest)
		}
		return row
	}

	row.URL = site.ConversationURL(filter, latest.ConversationID, latest.Time.Time())
	// Fall back to the first input, because a request with server-side history may contain only tool results.
	// A shortened request may have lost a newer question, though.
	if latest.RequestOmitted != table.OmittedHistory {
		latest.Input = cmp.Or(latest.Input, conversation.FirstInput)
	}
	if conversation.FirstInput != latest.Input {
		row.Opening = conversation.FirstInput
	}
	if row.TokenParts = formatConversationTokens(conversation); row.TokenParts != "" {
		tokens := float64(conversation.InputTokens) + float64(conversation.OutputTokens)
		row.Tokens = atLeast(conversation.TurnsWithTokens < conversation.Turns) + format.Count(tokens)
	}
	row.Summary = strutil.Count(conversation.Turns, "request")
	if !filter.IsEmpty() {
		row.Summary = strutil.Count(conversation.Turns, "matching request")
	}
	if conversation.Failures > 0 {
		row.Summary += fmt.Sprintf(", %d failed", conversation.Failures)
	}
	return row
}

// serviceLabel returns the service and its component for display. The component "predictor" is omitted.
func serviceLabel(x *table.Exchange) string {
	return strings.TrimSuffix(hop.NewOrigin(x).Name(), "/predictor")
}

// finishWarning returns "cut off" or "refused" if the finish reason shows that the answer is incomplete, or else "".
func finishWarning(x *table.Exchange) string {
	for reason := range strings.SplitSeq(strings.ToLower(x.FinishReason), ",") {
		switch {
		case llmtext.IsTokenLimit(reason) && x.InferenceStatus != table.InferenceFinished:
			return "cut off"
		case reason == "content_filter", reason == "refusal", reason == "safety":
			return "refused"
		}
	}
	return ""
}

// describeMissingBodies says why an exchange has no input or no output to show, or returns "".
func describeMissingBodies(x *table.Exchange) string {
	lacksInput := x.Input == "" && x.RequestOmitted != ""
	lacksOutput := x.Output == "" && x.ResponseOmitted != ""
	var sentences []string
	switch {
	case lacksInput && lacksOutput && x.RequestOmitted == x.ResponseOmitted:
		return describeOmission("body", x.RequestOmitted)
	case lacksInput:
		sentences = append(sentences, describeOmission("request", x.RequestOmitted))
	case x.Input == "" && x.RequestBytes == nil:
		sentences = append(sentences, "No request event has arrived.")
	}
	if lacksOutput {
		sentences = append(sentences, describeOmission("response", x.ResponseOmitted))
	}
	return strings.Join(sentences, " ")
}

// newRowTags returns links that narrow the filter to metadata attributes.
func newRowTags(filter site.Filter, values map[string]string) []site.Link {
	var tags []site.Link
	attributes := listedAttributes(values)
	for _, attribute := range attributes[:min(len(attributes), maxRowTags)] {
		field, value := attributeField(attribute), values[attribute]
		prefix := field + "="
		if name := fieldLabel(field); name != field {
			prefix = name + "\u00a0"
		}
		label := prefix + value
		if id := []rune(value); attribute == cloudevent.SessionID && len(id) > 2*sessionTagRunes {
			label = prefix + "…" + string(id[len(id)-sessionTagRunes:])
		}
		tags = append(tags, filter.Link(label, field, value))
	}
	return tags
}
