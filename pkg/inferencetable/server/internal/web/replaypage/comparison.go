/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replaypage

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/valuetree"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/llmtext"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/markup"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/site"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

const (
	// maxComparedCalls bounds the tool calls of a response that a page shows, and maxComparedArguments the arguments of
	// each call.
	maxComparedCalls     = 100
	maxComparedArguments = 50
	// A page shows only a request's last maxInputSteps tool calls and results, each cut to maxStepBytes.
	maxInputSteps = 20
	maxStepBytes  = 4000
)

// comparisonView shows a recorded exchange beside a replayed one, whose request the user may have edited.
type comparisonView struct {
	Input []markup.DiffSpan
	// Steps are what followed the user's last message. An agent's answer depends on them as much as on the question.
	Steps []inputStep
	// Edits compares the request bodies. It is nil if they are equal.
	Edits              []markup.DiffSpan
	Recorded, Replayed comparedOutput
	IsTruncated        bool
}

type inputStep struct {
	Label, Text string
}

type comparedOutput struct {
	Title string
	// Exchange holds the status, model, latency and tokens. It is nil if the recorded exchange was deleted.
	Exchange *table.Exchange
	Text     []markup.DiffSpan
	Calls    []comparedCall
}

// comparedCall is one side of a pair of tool calls.
type comparedCall struct {
	Name      []markup.DiffSpan
	Arguments []comparedArgument
}

type comparedArgument struct {
	// Name is empty for arguments that are not a JSON object.
	Name  string
	Value []markup.DiffSpan
}

// newComparisonView diffs the inputs and outputs of a recorded and a replayed exchange. recorded may be nil.
func newComparisonView(recorded, replayed *table.Exchange, d *markup.Differ) comparisonView {
	view := comparisonView{
		Recorded: comparedOutput{Title: "Recorded", Exchange: withoutTexts(recorded)},
		Replayed: comparedOutput{Title: "Replayed", Exchange: withoutTexts(replayed)},
	}
	// Without the recorded exchange, compare the replayed exchange with itself, so that nothing is highlighted.
	before := cmp.Or(recorded, replayed)

	textBefore, callsBefore := splitOutput(before)
	textAfter, callsAfter := splitOutput(replayed)
	d.IsTruncated = max(len(callsBefore), len(callsAfter)) > maxComparedCalls
	callsBefore = callsBefore[:min(len(callsBefore), maxComparedCalls)]
	callsAfter = callsAfter[:min(len(callsAfter), maxComparedCalls)]
	for _, pair := range pairCalls(callsBefore, callsAfter) {
		callBefore, callAfter := compareCalls(pair, d)
		if pair.before != nil {
			view.Recorded.Calls = append(view.Recorded.Calls, callBefore)
		}
		if pair.after != nil {
			view.Replayed.Calls = append(view.Replayed.Calls, callAfter)
		}
	}
	if before.HasFailed() || replayed.HasFailed() {
		// An error is no edit of an answer.
		view.Recorded.Text, _ = markup.SplitSpans(d.Compare(textBefore, textBefore))
		view.Replayed.Text, _ = markup.SplitSpans(d.Compare(textAfter, textAfter))
	} else {
		view.Recorded.Text, view.Replayed.Text = markup.SplitSpans(d.Compare(textBefore, textAfter))
	}

	view.Input = d.Compare(before.Input, replayed.Input)
	view.Steps = newInputSteps(replayed, d)
	if before.Request != replayed.Request {
		view.Edits = d.Compare(before.Request, replayed.Request)
	}
	view.IsTruncated = d.IsTruncated
	return view
}

// withoutTexts copies only the status, model, latency and token counts of x, so that a view does not retain the bodies.
func withoutTexts(x *table.Exchange) *table.Exchange {
	if x == nil {
		return nil
	}
	return &table.Exchange{
		Status: x.Status, Failed: x.Failed, Cancelled: strings.Clone(x.Cancelled), ResponseOmitted: x.ResponseOmitted,
		Model:      strings.Clone(cmp.Or(x.ResponseModel, x.Model)),
		DurationMS: x.DurationMS, InputTokens: x.InputTokens, OutputTokens: x.OutputTokens,
	}
}

// toolCall holds a call's arguments by name, normalized so that equal JSON gives equal strings.
type toolCall struct {
	name      string
	arguments map[string]string
}

// splitOutput separates the tool calls of a response from the rest of its output.
func splitOutput(x *table.Exchange) (text string, calls []*toolCall) {
	response := contents.Response(x.Decoder(), x.ResponseBody())
	parser := valuetree.NewParser(len(x.Response))
	var lines []string
	for _, message := range response.Messages {
		for _, part := range message.Parts {
			switch part.Kind {
			case llm.PartText:
				lines = append(lines, part.Text)
			case llm.PartToolCall:
				calls = append(calls, newToolCall(part, parser))
			default:
			}
		}
	}
	if len(calls) == 0 {
		return x.Output, nil
	}
	return strings.TrimSpace(strings.Join(append(lines, response.ErrorMessage), "\n")), calls
}

func newToolCall(part llm.Part, parser *valuetree.Parser) *toolCall {
	call := &toolCall{name: part.ToolName, arguments: map[string]string{"": part.Text}}
	value, _ := parser.ParseJSON(part.Text)
	fields, isObject := value.(map[string]any)
	if !isObject || len(fields) > maxComparedArguments {
		return call
	}
	clear(call.arguments)
	for name, field := range fields {
		call.arguments[name] = formatArgument(field)
	}
	return call
}

// formatArgument formats a tool argument for display. Strings are quoted but not escaped, to keep their line breaks.
func formatArgument(value any) string {
	if text, isString := value.(string); isString {
		return `"` + text + `"`
	}
	encoded, err := strutil.JSON(value)
	if err != nil {
		return fmt.Sprint(value) // JSON has no NaN.
	}
	return encoded
}

// callPair matches the tool calls of two responses. A side is nil if that response lacks the call.
type callPair struct {
	before, after *toolCall
}

// pairCalls pairs equal calls in any order, and then the remaining calls of the same tool.
func pairCalls(before, after []*toolCall) []callPair {
	pairs := make([]callPair, len(before))
	unpaired := slices.Clone(after)
	for _, mustBeEqual := range []bool{true, false} {
		for i, call := range before {
			index := slices.IndexFunc(unpaired, func(other *toolCall) bool {
				return call.name == other.name && (!mustBeEqual || maps.Equal(call.arguments, other.arguments))
			})
			pairs[i].before = call
			if pairs[i].after == nil && index >= 0 {
				pairs[i].after = unpaired[index]
				unpaired = slices.Delete(unpaired, index, index+1)
			}
		}
	}
	for _, call := range unpaired {
		pairs = append(pairs, callPair{after: call})
	}
	return pairs
}

func compareCalls(pair callPair, d *markup.Differ) (before, after comparedCall) {
	a, b := cmp.Or(pair.before, &toolCall{}), cmp.Or(pair.after, &toolCall{})
	nameA, nameB := strutil.Truncate(a.name, site.MaxNameBytes), strutil.Truncate(b.name, site.MaxNameBytes)
	before.Name, after.Name = markup.SplitSpans(d.Compare(nameA, nameB))

	names := slices.AppendSeq(slices.Collect(maps.Keys(a.arguments)), maps.Keys(b.arguments))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		valueBefore, valueAfter := markup.SplitSpans(d.Compare(a.arguments[name], b.arguments[name]))
		label := d.Take(name, site.MaxNameBytes)
		if valueBefore != nil {
			before.Arguments = append(before.Arguments, comparedArgument{Name: label, Value: valueBefore})
		}
		if valueAfter != nil {
			after.Arguments = append(after.Arguments, comparedArgument{Name: label, Value: valueAfter})
		}
	}
	return before, after
}

var stepLabels = map[llm.PartKind]string{llm.PartToolCall: "Tool call", llm.PartToolResult: "Result"}

// newInputSteps returns the tool calls and results after the user's last message, the oldest first.
func newInputSteps(x *table.Exchange, d *markup.Differ) []inputStep {
	var steps []inputStep
	for _, message := range slices.Backward(contents.Request(x.Decoder(), x.RequestBody()).Messages) {
		for _, part := range slices.Backward(message.Parts) {
			label := stepLabels[part.Kind]
			if label == "" {
				continue
			}
			if part.IsError {
				label = "Failed"
			}
			if len(steps) == maxInputSteps {
				d.IsTruncated = true
				break
			}
			steps = append(steps, inputStep{Label: label, Text: d.Take(part.String(), maxStepBytes)})
		}
		if message.Role == llm.RoleUser && llmtext.OwnWords(message) != "" {
			break
		}
	}
	slices.Reverse(steps)
	return steps
}
