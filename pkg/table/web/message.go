/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"html/template"

	"github.com/sidenote-dev/sidenote/pkg/payload"
)

// message is a text that a user, a model or a tool wrote.
type message struct {
	Role, Text string
	// HTML is Text rendered as Markdown. If it is empty, the page shows plain text.
	HTML template.HTML
}

// messageFormatter prepares the messages of one page. The first ones use up its budgets, so begin with the most
// important.
type messageFormatter struct {
	// isPlain turns Markdown off.
	isPlain bool

	markdown    markdownBudget
	textBytes   int
	isTruncated bool
}

func (f *messageFormatter) format(text string) message {
	remaining := max(maxTextBytes-f.textBytes, 0)
	f.isTruncated = f.isTruncated || len(text) > remaining
	f.textBytes += min(len(text), remaining)

	formatted := message{Text: truncate(text, remaining)}
	if !f.isPlain && text != "" && remaining > 0 {
		formatted.HTML = f.markdown.render(formatted.Text)
	}
	return formatted
}

// formatHistory returns the messages of a request that a page does not show elsewhere: all except the tool definitions,
// and except the input if it comes last.
func (f *messageFormatter) formatHistory(request payload.Payload, input string) []message {
	messages := request.Messages
	if last := len(messages) - 1; last >= 0 && messages[last].Text() == input {
		messages = messages[:last]
	}

	var history []message
	for _, original := range messages {
		if original.Role == "tools" {
			continue
		}
		formatted := f.format(original.Text())
		formatted.Role = original.Role
		history = append(history, formatted)
	}
	return history
}
