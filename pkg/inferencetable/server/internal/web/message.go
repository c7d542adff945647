/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"cmp"
	"html/template"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/llmtext"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/markup"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

// message is a text that a user, a model or a tool wrote.
type message struct {
	Role, Text string
	// HTML is Text rendered as Markdown. If it is empty, the page shows plain text.
	HTML template.HTML
	// Marked is the plain text with the words of a search marked. If it is empty, the page shows Text.
	Marked template.HTML
	// Tools names the tools whose results the message has, as far as they are known.
	Tools []string
	// HasFailedTool is true if one of the message's tool results is an error.
	HasFailedTool bool
	// Reasoning is the model's reasoning, if the client resent it with this message, and otherwise nil.
	Reasoning *message
}

// newMessage prepares a text for display, with search words highlighted. A nil markdown budget disables Markdown.
func newMessage(role, text string, markdown *markup.MarkdownBudget, marker *markup.Marker) message {
	formatted := message{Role: role, Text: text}
	if markdown != nil && text != "" {
		formatted.HTML = marker.MarkHTML(markdown.Render(role, text))
	}
	// If markup splits the search match, fall back to plain text so that the match is highlighted.
	if !hasMark(formatted.HTML) && marker.Matches(text) {
		formatted.HTML, formatted.Marked = "", marker.MarkText(text)
	}
	return formatted
}

// HasMatch reports whether a word of the search is marked in the message.
func (m message) HasMatch() bool {
	hasMatchInReasoning := m.Reasoning != nil && m.Reasoning.HasMatch()
	return hasMark(m.HTML) || hasMark(m.Marked) || hasMatchInReasoning
}

func hasMark(rendered template.HTML) bool {
	return strings.Contains(string(rendered), "<mark")
}

// messages is a group of messages that the page can collapse together.
type messages []message

// HasMatch reports whether a word of the search is marked in one of the messages.
func (m messages) HasMatch() bool {
	return slices.ContainsFunc(m, message.HasMatch)
}

// messageFormatter prepares the messages of one page. They share its budgets, so format the most important message
// first.
type messageFormatter struct {
	// isPlain turns Markdown off.
	isPlain bool
	marker  *markup.Marker

	markdown    markup.MarkdownBudget
	textBytes   int
	isTruncated bool
}

func (f *messageFormatter) format(role, text string) message {
	remaining := max(markup.MaxTextBytes-f.textBytes, 0)
	f.isTruncated = f.isTruncated || len(text) > remaining
	f.textBytes += min(len(text), remaining)

	if f.isPlain || remaining == 0 {
		return newMessage(role, strutil.Truncate(text, remaining), nil, f.marker)
	}
	return newMessage(role, strutil.Truncate(text, remaining), &f.markdown, f.marker)
}

// formatRequest sets view's History from the messages before the user's input, and its Steps, LastStep and Results from
// those after it. It omits the tool definitions. It also omits the input's message, unless that contains more text.
func (f *messageFormatter) formatRequest(view *chatView, all []llm.Message, input string) {
	all = separateFailedResults(all)
	end := len(all)
	for end > 0 && all[end-1].Role == llm.RoleTool {
		end--
	}
	history, steps := all[:end], all[:0]
	if i := findInput(history, input); i >= 0 {
		history, steps = all[:i+1], all[i+1:end]
		if llmtext.Text(all[i]) == input {
			history = all[:i]
		}
	}
	view.Results = f.formatResults(all[end:], toolNames(all[:end]))
	view.Steps = f.formatMessages(steps)
	if last := len(view.Steps) - 1; last >= 0 {
		view.Steps, view.LastStep = view.Steps[:last], &view.Steps[last]
	}
	view.History = f.formatMessages(history)
}

// separateFailedResults splits each tool message that has a failed result into one message for each call. Anthropic and
// Gemini put the results of parallel calls into one message, which would not show whose failure it is.
func separateFailedResults(all []llm.Message) []llm.Message {
	var separated []llm.Message
	for _, original := range all {
		if original.Role != llm.RoleTool || !hasFailedTool(original) {
			separated = append(separated, original)
			continue
		}
		var previous llm.Part
		for i, part := range original.Parts {
			isSameCall := part.ToolCallID == previous.ToolCallID && part.ToolName == previous.ToolName
			if i == 0 || !isSameCall || part.IsError != previous.IsError {
				separated = append(separated, llm.Message{Role: llm.RoleTool})
			}
			last := &separated[len(separated)-1]
			last.Parts, previous = append(last.Parts, part), part
		}
	}
	return separated
}

func hasFailedTool(original llm.Message) bool {
	return slices.ContainsFunc(original.Parts, func(part llm.Part) bool { return part.IsError })
}

// findInput returns the index of the last message of the user that contains the input, or -1.
func findInput(all []llm.Message, input string) int {
	for i, original := range slices.Backward(all) {
		if original.Role == llm.RoleUser && strings.Contains(llmtext.Text(original), input) {
			return i
		}
	}
	return -1
}

// formatResults formats tool results, and labels each with its tools. names maps call IDs to tool names.
func (f *messageFormatter) formatResults(originals []llm.Message, names map[string]string) messages {
	results := f.formatMessages(originals)
	for i, original := range originals {
		for _, part := range original.Parts {
			name := strutil.Truncate(cmp.Or(part.ToolName, names[part.ToolCallID]), partBytes)
			if name != "" && len(results[i].Tools) < maxResultTools && !slices.Contains(results[i].Tools, name) {
				results[i].Tools = append(results[i].Tools, name)
			}
		}
	}
	return results
}

// maxResultTools bounds the tool names in the heading of one message.
const maxResultTools = 20

// toolNames maps the ID of each call to its tool. If an ID is reused, the latest call counts.
func toolNames(history []llm.Message) map[string]string {
	names := make(map[string]string)
	for _, original := range history {
		for _, part := range original.Parts {
			if part.Kind == llm.PartToolCall && part.ToolCallID != "" {
				names[part.ToolCallID] = part.ToolName
			}
		}
	}
	return names
}

func (f *messageFormatter) formatMessages(originals []llm.Message) messages {
	var all messages
	for _, original := range originals {
		if original.Role == "tools" {
			continue
		}
		all = append(all, f.formatWithReasoning(original))
	}
	return all
}

// formatWithReasoning keeps what a model thought apart from what it said.
func (f *messageFormatter) formatWithReasoning(original llm.Message) message {
	var thought, said llm.Message
	for _, part := range original.Parts {
		if part.Kind == llm.PartReasoning {
			thought.Parts = append(thought.Parts, part)
		} else {
			said.Parts = append(said.Parts, part)
		}
	}
	formatted := f.format(original.Role, llmtext.Text(said))
	formatted.HasFailedTool = hasFailedTool(said)
	if text := llmtext.Text(thought); text != "" {
		formatted.Reasoning = new(f.format(original.Role, text))
	}
	return formatted
}
