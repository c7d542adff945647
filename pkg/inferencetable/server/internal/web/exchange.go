/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"cmp"
	"html/template"
	"maps"
	"net/http"
	"net/url"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/replay"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/llmtext"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/rows"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/markup"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/site"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

// formatParameter names the format in which an exchange is shown.
const formatParameter = "_format"

type exchangeFormat struct {
	name, label string
}

var (
	chatFormat = exchangeFormat{name: "chat", label: "Chat"}
	textFormat = exchangeFormat{name: "text", label: "Text"}
	rowsFormat = exchangeFormat{name: "table", label: "Table"}
	jsonFormat = exchangeFormat{name: "json", label: "Formatted"}
	rawFormat  = exchangeFormat{name: "raw", label: "Raw"}
)

type exchangeView struct {
	Exchange *table.Exchange
	Title    string
	// Cost is empty if it is unknown.
	Cost    string
	Owners  []ownerView
	Formats []site.Link
	ListURL string
	Context contextView
	Scores  scoresView
	// ResendURL links to the "Send again" form. It is empty for teams, or if SkipReason rules out a replay.
	ResendURL, SkipReason string

	// Chat and Rows show the exchange as messages or as a table. Each is nil unless its format is selected.
	Chat *chatView
	Rows *rowsView
	// RowsProblem says why the request to a predictive model cannot be shown as a table of features.
	RowsProblem       rows.Problem
	Request, Response bodyView
	// ErrorMessage is extracted from a failed response, because a stack trace is hard to read as a JSON string.
	ErrorMessage string

	Metadata   []metadataEntry
	Parameters []llm.Parameter
	Tools      []llm.Tool
}

// chatView is an exchange with a language model, as messages.
type chatView struct {
	Input, Output, Reasoning message
	// History holds the messages before the user's input. Steps and LastStep are the messages after it, such as tool
	// calls. Results are the tool results at the end of the request.
	History, Steps, Results messages
	LastStep                *message
	// InputTitle and OutputTitle are headings, such as "User" and "Assistant". Warning describes a problem with the
	// output that the HTTP status does not show.
	InputTitle, OutputTitle, Warning string
	IsTruncated                      bool
}

// HasOtherTurns reports whether the request contains messages besides the input and the instructions. If so, an image
// in the body does not necessarily belong to the input.
func (v *chatView) HasOtherTurns() bool {
	isTurn := func(m message) bool { return m.Role == llm.RoleUser || m.Role == llm.RoleAssistant }
	return slices.ContainsFunc(v.History, isTurn) || v.LastStep != nil || len(v.Results) > 0
}

type metadataEntry struct {
	Field, Value, URL string
	Marked            template.HTML
	// IsFolded hides a long value until it is asked for.
	IsFolded bool
}

func (s *queryPages) handleExchange(w http.ResponseWriter, r *site.Request) error {
	x, err := r.SelectExchange(table.Query{WithScores: true})
	if err != nil {
		return err
	}

	view := newExchangeView(x, r.Filter, r.URL.Query())
	view.Title = strutil.TruncateRunes(exchangeTitle(x), maxTitleRunes)
	if cost := s.prices.Cost(x); cost.Valid {
		view.Cost = s.formatCost(cost.Decimal.InexactFloat64())
	}
	view.Scores = newScoresView(x, r.Filter, exchangeScoreLimits, s.IsOperator())
	matchesResult := view.Chat != nil && view.Chat.Results.HasMatch()
	view.Context = s.readContext(r, x, matchesResult)
	if s.IsOperator() {
		resolved, err := r.WithHistory(x)
		if err != nil {
			return err
		}
		view.SkipReason = replay.SkipReason(resolved, x.Path) // The form asks whether to allow an unknown path.
		if view.SkipReason == "" {
			view.ResendURL = r.Filter.URL(site.ResendPath(x.Key()))
		}
	}
	tabTitle := view.Title
	if input, _ := x.Excerpts(); input != "" {
		tabTitle = strutil.Abridge(input, maxTitleRunes) + " – " + view.Title
	}
	s.RenderPage(w, r, http.StatusOK, tabTitle, "exchange.html", view)
	return nil
}

const maxTitleRunes = 100

// exchangeTitle returns "Request to" and the service or path. A bare name such as "assistant" could look like a role.
func exchangeTitle(x *table.Exchange) string {
	if target := cmp.Or(serviceLabel(x), x.Path); target != "" {
		return "Request to " + target
	}
	return "Request"
}

// ownerView is the user or the session of an exchange, with a link to all of their requests.
type ownerView struct {
	Title, URL string
	Marked     template.HTML
}

func newOwnerViews(x *table.Exchange, filter site.Filter, marker *markup.Marker) []ownerView {
	var views []ownerView
	add := func(title, field, id string) {
		if id != "" {
			listURL := filter.WithoutConditions().URL("/", field, id)
			views = append(views, ownerView{Title: title, URL: listURL, Marked: marker.MarkText(id)})
		}
	}
	add("User", "user_id", x.UserID)
	add("Session", "session_id", x.SessionID)
	return views
}

func newExchangeView(x *table.Exchange, filter site.Filter, query url.Values) exchangeView {
	formatName := query.Get(formatParameter)
	request := contents.Request(x.Decoder(), x.RequestBody())
	formats := []exchangeFormat{jsonFormat, rawFormat}
	batch := x.Rows(&rows.Reader{MaxCells: maxTableCells})
	switch {
	case len(request.Messages) > 0:
		formats = []exchangeFormat{chatFormat, textFormat, jsonFormat, rawFormat}
	case len(batch.Features.Names) > 0:
		formats = []exchangeFormat{rowsFormat, jsonFormat, rawFormat}
		if formatName == "" && filter.HasWords() {
			// Default to JSON for a search, because the table shows only part of the bodies and could hide the match.
			formatName = jsonFormat.name
		}
	}
	index := slices.IndexFunc(formats, func(format exchangeFormat) bool { return format.name == formatName })
	current := formats[max(index, 0)]

	view := exchangeView{
		Exchange: x,
		ListURL:  filter.PageURL("/"),
		Request:  newBodyView(requestBody(x), current == jsonFormat),
		Response: newBodyView(responseBody(x), current == jsonFormat || current == rowsFormat),
	}
	for _, format := range formats {
		formatURL := filter.URL(site.ExchangePath(x.Key()), formatParameter, format.name)
		view.Formats = append(view.Formats, site.Link{Label: format.label, URL: formatURL, IsCurrent: format == current})
	}
	for _, attribute := range slices.Sorted(maps.Keys(x.Metadata)) {
		if attribute == cloudevent.UserID || attribute == cloudevent.SessionID {
			continue // These are the Owners.
		}
		entry := metadataEntry{Field: attributeField(attribute), Value: x.Metadata[attribute]}
		entry.URL = filter.WithoutConditions().URL("/", entry.Field, entry.Value)
		entry.IsFolded = attribute == table.FeatureNamesAttribute
		view.Metadata = append(view.Metadata, entry)
	}
	if len(request.Messages) > 0 {
		view.Parameters = truncateParameters(request.Parameters)
		view.Tools = request.Tools
	}
	if current == rowsFormat {
		view.Rows = newRowsView(batch, query, func(pairs ...string) string {
			return filter.URL(site.ExchangePath(x.Key()), append(pairs, formatParameter, formatName)...)
		})
	}
	if x.Decoder().Family() == payload.FamilyPredictive && batch.Features.Problem != rows.ProblemNoBody {
		view.RowsProblem = batch.Features.Problem
	}

	marker := markup.NewMarker(filter.Filter)
	if current == chatFormat || current == textFormat {
		view.Chat = newChatView(x, request, &messageFormatter{isPlain: current == textFormat, marker: marker})
	} else {
		view.ErrorMessage = errorMessage(x)
		view.Request.mark(marker)
		view.Response.mark(marker)
	}
	view.Owners = newOwnerViews(x, filter, marker)
	for i, entry := range view.Metadata {
		view.Metadata[i].Marked = marker.MarkText(entry.Value)
		view.Metadata[i].IsFolded = entry.IsFolded && !marker.Matches(entry.Value)
	}
	return view
}

func newChatView(x *table.Exchange, request payload.Payload, formatter *messageFormatter) *chatView {
	view := &chatView{InputTitle: "Input", OutputTitle: "Output"}
	if request.Operation == payload.OperationChat {
		view.InputTitle, view.OutputTitle = "User", "Assistant"
	}
	// Format the output first, because all texts share one size limit. The page must still scroll to the search match
	// that the request list showed, so HoldAnchor keeps matches in the other texts from becoming the scroll target.
	marker := formatter.marker
	place := marker.FirstPlace(x)
	outputRole := llm.RoleAssistant
	if x.Decoder().Protocol() == payload.ProtocolMCP || x.LacksOutput() {
		outputRole = llm.RoleTool
	}
	marker.HoldAnchor(place != "output")
	view.Output = formatter.format(outputRole, x.Output)
	// A tool that the model server runs has its result in the response.
	response := contents.Response(x.Decoder(), x.ResponseBody())
	view.Output.HasFailedTool = slices.ContainsFunc(response.Messages, hasFailedTool)
	marker.HoldAnchor(place != "input")
	view.Input = formatter.format(llm.RoleUser, x.Input)
	marker.HoldAnchor(place != "reasoning")
	view.Reasoning = formatter.format(llm.RoleAssistant, x.Reasoning)
	marker.HoldAnchor(false)
	formatter.formatRequest(view, request.Messages, x.Input)
	view.IsTruncated = formatter.isTruncated

	switch {
	case x.IsCancelled(), x.HasFailed() && x.Status/100 == 2:
		view.Warning = site.NewStatusBadge(x).Title
	case x.HasFailed():
		view.OutputTitle = "Error"
	}
	return view
}

func truncateParameters(parameters []llm.Parameter) []llm.Parameter {
	const maxValueBytes = 100

	truncated := slices.Clone(parameters)
	for i := range truncated {
		truncated[i].Value = strutil.Truncate(truncated[i].Value, maxValueBytes)
	}
	return truncated
}

// errorMessage extracts the message from a failed response. It returns "" on success, or if that is the whole body.
func errorMessage(x *table.Exchange) string {
	if !x.HasFailed() {
		return ""
	}
	text := llmtext.ErrorMessage([]byte(x.Response))
	if body := x.ResponseBody(); body.IsProtobuf() {
		text = contents.Response(x.Decoder(), body).ErrorMessage
	}
	if text == x.Response {
		return ""
	}
	return strutil.Truncate(text, markup.MaxTextBytes)
}
