/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package llmtext reads decoded messages as a person does: what the user wrote, what the model answered, and whether
// two messages are the same.
package llmtext

import (
	"cmp"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

// Input returns the latest text that the user wrote in a request, and the user's other texts since the answer before it:
// see [OwnWords]. If there is none, it falls back to the last user message, then to the last system message
// of a request without turns, and then to Text. A request that continues a stored response falls back directly to Text.
func Input(p payload.Payload) string {
	var lastMessage string
	for i, message := range slices.Backward(p.Messages) {
		if message.Role != llm.RoleUser {
			continue
		}
		if OwnWords(message) != "" {
			return wordsSinceAnswer(p.Messages[:i+1])
		}
		if lastMessage == "" && p.PreviousResponseID == "" {
			lastMessage = Text(message)
		}
	}
	// Without a user message, use the system prompt as the input. Do not do so for a request that only preloads messages
	// (IsWarmUp) or continues a stored response, because these requests need no user message.
	if lastMessage == "" && !p.IsWarmUp && p.PreviousResponseID == "" {
		lastMessage = loneInstruction(p.Messages)
	}
	return cmp.Or(lastMessage, p.Text)
}

// loneInstruction returns the last system message of a request without any turns. Tools and documents are not turns.
func loneInstruction(messages []llm.Message) string {
	var last llm.Message
	for _, message := range messages {
		switch message.Role {
		case llm.RoleSystem, "developer":
			last = message
		case llm.RoleUser, llm.RoleAssistant, llm.RoleTool:
			return ""
		}
	}
	return Text(last)
}

// wordsSinceAnswer joins the user's own words after the last answer in messages. The last message alone may lack the
// question: Genkit 1.42.0 sends retrieved documents after it, as another user message.
func wordsSinceAnswer(messages []llm.Message) string {
	var texts []string
	for _, message := range slices.Backward(messages) {
		if words := OwnWords(message); words != "" && message.Role == llm.RoleUser {
			texts = append(texts, words)
		}
		if message.Role == llm.RoleAssistant || message.FollowsEmptyAnswer {
			break
		}
	}
	slices.Reverse(texts)
	return strings.Join(texts, "\n")
}

// Output returns the texts and the tool calls of a response, or else Text, and then its error message, one per
// line.
func Output(p payload.Payload) string {
	// Join adjacent texts, because citations can split a sentence. The Responses API never splits its texts that way.
	joinsTexts := p.Operation == payload.OperationChat && p.Protocol != payload.ProtocolOpenAIResponses
	var generated strings.Builder
	for _, message := range p.Messages {
		followsText := false
		for _, part := range message.Parts {
			if part.Kind != llm.PartText && part.Kind != llm.PartToolCall {
				// A citation may interrupt a sentence, but a tool result always ends the preceding text.
				followsText = followsText && part.Kind != llm.PartToolResult
				continue
			}
			isText := part.Kind == llm.PartText && part.Inexact == llm.Exact
			continuesText := joinsTexts && followsText && isText
			if generated.Len() > 0 && !continuesText {
				generated.WriteByte('\n')
			}
			generated.WriteString(part.String())
			followsText = isText
		}
	}
	return strutil.JoinLines(cmp.Or(generated.String(), p.Text), p.ErrorMessage)
}

// Reasoning returns how the model arrived at a response: its thoughts, sources, and results of server-side tools.
func Reasoning(p payload.Payload) string {
	var lines []string
	for _, message := range p.Messages {
		for _, part := range message.Parts {
			if part.Kind == llm.PartReasoning || part.Kind == llm.PartToolResult {
				lines = append(lines, part.String())
			}
		}
	}
	return strings.Join(lines, "\n")
}

// IsTokenLimit reports whether a finish reason says that an answer reached its token limit.
func IsTokenLimit(finishReason string) bool {
	limits := []string{"length", "limit", "max_tokens", "max_output_tokens", "model_context_window_exceeded"}
	return slices.Contains(limits, strings.ToLower(finishReason))
}

// ErrorMessage returns the text of an error response of any server, or "" if it has none in the usual fields. A body
// that is plain text is returned as it is.
func ErrorMessage(body []byte) string {
	isPlainText := !jsonview.StartsWithContainer(jsonview.View(body)) && bodyparse.IsText(body)
	if message := Output(contents.AnyResponse(body)); message != "" || !isPlainText {
		return message
	}
	return strutil.ValidUTF8(string(body))
}

// Text returns all parts of a message, one per line.
func Text(m llm.Message) string {
	lines := make([]string, len(m.Parts))
	for i, part := range m.Parts {
		lines[i] = part.String()
	}
	return strings.Join(lines, "\n")
}
