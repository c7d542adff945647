/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"cmp"
	"fmt"
	"html/template"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/transcript"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/markup"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/site"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/format"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

// turnLimits bound a view of a conversation. After totalBytes of text, each further turn gets only minTurnBytes.
type turnLimits struct {
	turns, totalBytes, turnBytes, textBytes int
}

var (
	pageLimits     = turnLimits{turns: turnsPerPage, totalBytes: 1 << 20, turnBytes: 256 << 10, textBytes: 64 << 10}
	downloadLimits = turnLimits{turns: 2500, totalBytes: 16 << 20, turnBytes: 4 << 20, textBytes: 4 << 20}
)

const (
	minTurnBytes = 8 << 10
	// partBytes is charged against the limits for each part's HTML.
	partBytes = 200
)

type turnView struct {
	Number int
	// Exchange is the turn's row, with its texts and bodies removed.
	Exchange      *table.Exchange
	URL, TraceURL string
	// Notes explain anything unusual about the request, such as a retry or an edited history.
	Notes []string
	// Instructions is the system prompt. It and Tools are set only if they differ from the parent turn's.
	Instructions *foldedText
	Tools        []transcript.Tool
	ToolsTitle   string

	// If the input has many parts, Earlier holds the first ones, which the page collapses, and Input holds the rest.
	Earlier, Input, Output []partView
	IsEarlierOpen          bool
	Error                  message
	// Missing says why there is no output.
	Missing     string
	ToolsMS     *int64
	IsTruncated bool
	Scores      scoresView
	// Related lists the other requests of the same traces that began before the next turn.
	Related []relatedView
	// SubAgents lists the sub-agents' conversations that this turn started.
	SubAgents []relatedView

	toolCalls int
	// failedTools names the tool of each call that has failed.
	failedTools []string
}

// partView is one part of a message. Only one of Text, Folded and Call is set.
type partView struct {
	// Role is the label that is shown with the text. It is empty for the user's question and the model's answer.
	Role   string
	IsUser bool
	Text   message
	Folded *foldedText
	Call   *callView
}

// callView is a tool call with its result. Arguments is nil if the call is unknown, and Result if none arrived.
type callView struct {
	Name, ID          string
	MarkedName        template.HTML
	Arguments, Result *foldedText
	HasFailed         bool
	// ResultURL is set if Result is truncated. It links to the request that delivered it, which is usually a later one.
	ResultURL string
}

// foldedText is collapsible plain text. It starts expanded if it contains a search word.
type foldedText struct {
	Title string
	HTML  template.HTML
	// Preview and Size are shown in place of a long text while it is collapsed. They are empty for a short text.
	Preview, Size string
	IsOpen        bool
}

// turnFormatter prepares the turns of one view, and retains only the text that it shows.
type turnFormatter struct {
	filter   site.Filter
	limits   turnLimits
	marker   *markup.Marker
	markdown markup.MarkdownBudget
	// hasThumbs lets the user rate each turn.
	hasThumbs bool

	turns, bytes int
	// textBytes bounds each text of the current turn.
	textBytes   int
	isTruncated bool

	// instructions is the system prompt that was shown last. hasInstructions marks the turns that use it.
	instructions    string
	hasInstructions map[int]bool
	// warmUp is the number of the last turn that requested no output, or 0.
	warmUp int
	// hasUnknown is true after a turn whose request is not stored.
	hasUnknown bool
}

func newTurnFormatter(filter site.Filter, limits turnLimits, marker *markup.Marker) *turnFormatter {
	return &turnFormatter{filter: filter, limits: limits, marker: marker, hasInstructions: make(map[int]bool)}
}

func (f *turnFormatter) isFull() bool {
	return f.turns >= f.limits.turns
}

// isOpening reports whether a turn has no parent, or follows a warm-up (a request that asks for no output). The system
// prompt and tools of such a turn are not labeled as changed.
func (f *turnFormatter) isOpening(turn *transcript.Turn) bool {
	return turn.Parent == 0 || turn.Parent == f.warmUp
}

func (f *turnFormatter) format(turn *transcript.Turn) *turnView {
	const maxUnfoldedParts = 6

	f.turns++
	x := turn.Exchange
	view := &turnView{
		Number:   turn.Number,
		Exchange: x,
		URL:      f.filter.URL(site.ExchangePath(x.Key())),
		TraceURL: traceURL(x.TraceID),
		Notes:    f.describeRequest(turn),
		ToolsMS:  turn.ToolsMS,
		Scores:   newScoresView(x, f.filter, turnScoreLimits, f.hasThumbs),
	}
	x.Scores = nil // The view would keep the whole explanations in memory.
	budget := min(max(f.limits.totalBytes-f.bytes, minTurnBytes), f.limits.turnBytes)
	maxParts := budget / partBytes
	f.isTruncated = turn.IsTruncated
	f.textBytes = shareBytes(turn, budget, f.limits.textBytes)

	view.Input = f.formatParts(turn.Input, maxParts, false)
	if folded := len(view.Input) - maxUnfoldedParts; folded > 1 {
		view.Earlier, view.Input = view.Input[:folded], view.Input[folded:]
		view.IsEarlierOpen = slices.ContainsFunc(view.Earlier, partView.hasMatch)
	}
	view.Output = f.formatParts(turn.Output, maxParts, true)
	view.Error = newMessage("", f.clip(turn.Error), nil, f.marker)
	if len(view.Output) == 0 && turn.Error == "" {
		view.Missing = describeMissingOutput(turn)
	}
	// Format instructions and tools last, so that a search prefers to scroll to a match in a message.
	view.Instructions = f.formatInstructions(turn)
	f.formatTools(turn, view, maxParts)
	view.IsTruncated = f.isTruncated
	if turn.IsWarmUp {
		f.warmUp = turn.Number
	}

	for _, part := range turn.Parts() {
		if part.Kind == transcript.ToolCall {
			view.toolCalls++
		}
		if part.IsError || (part.Result != nil && part.Result.IsError) {
			view.failedTools = append(view.failedTools, toolLabel(part))
		}
	}
	return view
}

// shareBytes returns the maximum length per text, at most limit, at which all texts of a turn fit into budget.
func shareBytes(turn *transcript.Turn, budget, limit int) int {
	lengths := []int{len(turn.Error)}
	for _, part := range turn.Parts() {
		lengths = append(lengths, len(part.Text))
		if part.Result != nil {
			lengths = append(lengths, len(part.Result.Text))
		}
	}
	for _, tool := range turn.Tools {
		lengths = append(lengths, len(tool.Description))
	}
	slices.Sort(lengths)
	for i, length := range lengths {
		if share := budget / (len(lengths) - i); length > share {
			return min(max(share, partBytes), limit)
		}
		budget -= min(length, limit)
	}
	return limit
}

// clip shortens a text to f.textBytes. It keeps the part around the first search match, or else the beginning.
func (f *turnFormatter) clip(text string) string {
	f.bytes += min(len(text), f.textBytes)
	if len(text) <= f.textBytes {
		return text
	}
	f.isTruncated = true
	if f.marker != nil {
		if matches := f.marker.Find(text); len(matches) > 0 && matches[0].End > f.textBytes {
			rest := text[strutil.WordStart(text, max(matches[0].Start-f.textBytes/4, 0)):]
			return "…" + strings.ToValidUTF8(strutil.Truncate(rest, f.textBytes), "")
		}
	}
	return strutil.Truncate(text, f.textBytes)
}

func (f *turnFormatter) formatText(role, text string) message {
	return newMessage(role, f.clip(text), &f.markdown, f.marker)
}

func (f *turnFormatter) fold(title, text string) *foldedText {
	const maxShortBytes, maxShortLines, previewBytes = 700, 12, 160

	folded := &foldedText{Title: title}
	if len(text) > maxShortBytes || strings.Count(text, "\n") >= maxShortLines {
		folded.Preview = strings.Join(strings.Fields(strutil.Truncate(text, previewBytes)), " ")
		folded.Size = format.Bytes(len(text))
	}
	text = f.clip(text)
	folded.HTML, folded.IsOpen = f.marker.MarkText(text), f.marker.Matches(text)
	return folded
}

// foldJSON indents JSON, unless it fits on a line.
func (f *turnFormatter) foldJSON(text string) *foldedText {
	const maxLineBytes, maxIndentedBytes = 200, 8 << 10

	mayBeJSON := strings.HasPrefix(text, "{") || strings.HasPrefix(text, "[")
	if !mayBeJSON || len(text) <= maxLineBytes || len(text) > maxIndentedBytes {
		return f.fold("", text)
	}
	indented := markup.IndentJSON(text)
	if len(indented) > f.textBytes {
		return f.fold("", text)
	}
	folded := f.fold("", indented)
	if folded.Size != "" {
		folded.Size = format.Bytes(len(text))
	}
	return folded
}

// formatParts formats the last maxParts parts of some messages.
func (f *turnFormatter) formatParts(messages []transcript.Message, maxParts int, isOutput bool) []partView {
	omitted := -maxParts
	for _, message := range messages {
		omitted += len(message.Parts)
	}
	f.isTruncated = f.isTruncated || omitted > 0

	var views []partView
	for i, message := range messages {
		label := message.Role
		switch {
		case isOutput && len(messages) > 1:
			label = fmt.Sprintf("choice %d", i+1)
		case isOutput:
			label = ""
		}
		for _, part := range message.Parts {
			if omitted--; omitted < 0 {
				f.bytes += partBytes
				views = append(views, f.formatPart(message.Role, label, part))
			}
		}
	}
	return views
}

func (f *turnFormatter) formatPart(role, label string, part *transcript.Part) partView {
	const maxTitleBytes = 60

	firstLine, _, _ := strings.Cut(part.Text, "\n")
	firstLine = strutil.Truncate(firstLine, maxTitleBytes)
	switch {
	case part.Kind == transcript.Reasoning:
		return partView{Folded: f.fold("Reasoning", part.Text)}
	case part.Kind == transcript.Context:
		return partView{Folded: f.fold("Context: "+firstLine, part.Text)}
	case part.Kind != transcript.Text:
		return partView{Call: f.formatCall(part)}
	case label == llm.RoleSystem || label == "developer":
		return partView{Folded: f.fold(label+": "+firstLine, part.Text)}
	case label == llm.RoleUser:
		return partView{IsUser: true, Text: f.formatText(role, part.Text)}
	default:
		return partView{Role: strutil.Truncate(label, partBytes), Text: f.formatText(role, part.Text)}
	}
}

func toolLabel(part *transcript.Part) string {
	return strutil.Truncate(cmp.Or(part.ToolName, "tool"), partBytes)
}

func (f *turnFormatter) formatCall(part *transcript.Part) *callView {
	call := &callView{
		Name: toolLabel(part),
		ID:   strutil.Truncate(part.ToolCallID, partBytes),
	}
	call.MarkedName = f.marker.MarkText(call.Name)
	if part.Kind == transcript.ToolResult {
		call.Result, call.HasFailed = f.foldJSON(part.Text), part.IsError
		return call
	}
	call.Arguments = f.foldJSON(part.Text)
	if result := part.Result; result != nil {
		// The link of this turn would lead to a request that lacks the result.
		isTurnTruncated := f.isTruncated
		call.Result, call.HasFailed = f.foldJSON(result.Text), result.IsError
		f.isTruncated = isTurnTruncated
		if len(result.Text) > f.textBytes {
			call.ResultURL = f.filter.URL(site.ExchangePath(result.Key))
		}
	}
	return call
}

func (p partView) hasMatch() bool {
	isOpen := func(text *foldedText) bool { return text != nil && text.IsOpen }
	if call := p.Call; call != nil {
		return hasMark(call.MarkedName) || isOpen(call.Arguments) || isOpen(call.Result)
	}
	return p.Text.HasMatch() || isOpen(p.Folded)
}

// formatInstructions returns a turn's system prompt if it is new, or nil. If the previous prompt is on the page, it
// shows only the changed lines, because a prompt that contains the time changes in every turn.
func (f *turnFormatter) formatInstructions(turn *transcript.Turn) *foldedText {
	isParentShown := f.hasInstructions[turn.Parent]
	if len(turn.Instructions) == 0 {
		f.hasInstructions[turn.Number] = isParentShown && !turn.HasNewInstructions
		return nil
	}

	var texts []string
	for _, message := range turn.Instructions {
		for _, part := range message.Parts {
			texts = append(texts, part.Text)
		}
	}
	previous := f.instructions
	f.instructions = strings.Join(texts, "\n\n")
	f.hasInstructions = map[int]bool{turn.Number: true}

	switch {
	case f.isOpening(turn):
		return f.fold("System prompt", f.instructions)
	case isParentShown:
		return f.fold("Changed system prompt", changedLines(previous, f.instructions))
	default:
		return f.fold("Changed system prompt", f.instructions)
	}
}

// changedLines returns a text with an ellipsis in place of the first and last lines that it shares with an older one.
// One line of context remains on each side.
func changedLines(older, text string) string {
	old, lines := strings.Split(older, "\n"), strings.Split(text, "\n")
	shared := min(len(old), len(lines))
	var leading, trailing int
	for leading < shared && old[leading] == lines[leading] {
		leading++
	}
	for leading+trailing < shared && old[len(old)-1-trailing] == lines[len(lines)-1-trailing] {
		trailing++
	}
	if trailing > 1 {
		lines = append(lines[:len(lines)-trailing+1], "…")
	}
	if leading > 1 {
		lines = append([]string{"…"}, lines[leading-1:]...)
	}
	return strings.Join(lines, "\n")
}

func (f *turnFormatter) formatTools(turn *transcript.Turn, view *turnView, maxTools int) {
	view.ToolsTitle = strutil.Count(len(turn.Tools), "available tool")
	if !f.isOpening(turn) {
		view.ToolsTitle = "Changed to " + view.ToolsTitle
	}
	f.isTruncated = f.isTruncated || len(turn.Tools) > maxTools
	for _, tool := range turn.Tools[:min(len(turn.Tools), maxTools)] {
		f.bytes += partBytes
		// Clone the description, so that it does not keep the whole request body in memory.
		description := strings.Clone(f.clip(tool.Description))
		name := strutil.Truncate(tool.Name, partBytes)
		view.Tools = append(view.Tools, transcript.Tool{Name: name, Description: description})
	}
}

func (f *turnFormatter) describeRequest(turn *transcript.Turn) []string {
	f.hasUnknown = f.hasUnknown || turn.Relation == transcript.Unknown
	var notes []string
	addNote := func(format string, arguments ...any) { notes = append(notes, fmt.Sprintf(format, arguments...)) }
	switch relation := turn.Relation; {
	case relation == transcript.Starts && f.hasUnknown:
		addNote("May continue a turn whose request is not stored.")
	case relation == transcript.Starts && turn.Number > 1:
		addNote("Begins a new history, without the messages above.")
	case relation == transcript.Continues && turn.Parent != turn.Number-1:
		addNote("Continues turn %d.", turn.Parent)
	case relation == transcript.Repeats:
		addNote("Sends the messages of turn %d again.", turn.Parent)
	case relation == transcript.Restarts:
		addNote("Starts over with the same question, without the history of turn %d.", turn.Parent)
	case relation == transcript.Edited:
		addNote("The history was edited or compacted: it does not include %s of turn %d.",
			strutil.Count(turn.Dropped, "message part"), turn.Parent)
	case relation == transcript.Resumes:
		addNote("Continues a history that the server has stored, and that is not shown here.")
	case relation == transcript.Unknown && turn.Exchange.RequestOmitted != "":
		addNote("%s", describeOmission("request", turn.Exchange.RequestOmitted))
	case relation == transcript.Unknown:
		addNote("No request event has arrived.")
	}
	if turn.Exchange.RequestOmitted == table.OmittedHistory {
		addNote("%s", describeOmission("request", table.OmittedHistory))
	}
	if turn.HasNewInstructions && len(turn.Instructions) == 0 {
		addNote("The system prompt was removed.")
	}
	if turn.HasNewTools && len(turn.Tools) == 0 {
		addNote("No tools are available any more.")
	}
	return notes
}

func describeMissingOutput(turn *transcript.Turn) string {
	hasResult := slices.ContainsFunc(turn.Parts(), func(part *transcript.Part) bool { return part.Result != nil })
	switch x := turn.Exchange; {
	case turn.Relation == transcript.Standalone && hasResult:
		return ""
	case x.ResponseOmitted != "":
		return describeOmission("response", x.ResponseOmitted)
	case x.Failed == nil || x.LacksOutput():
		return site.NewStatusBadge(x).Title + "."
	case turn.IsWarmUp:
		return "A warm-up, which asks for no answer."
	default:
		return "No text"
	}
}
