/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package export

import (
	"cmp"
	"encoding/json"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

// reasonsByInexactness maps each kind of content that cannot be exported exactly to the reason for skipping it.
// llm.Annotation, such as a citation, is not listed: it is dropped, and the rest of the message is exported.
var reasonsByInexactness = map[llm.Inexactness]string{
	llm.Media:            "image, audio or file",
	llm.Unsupported:      "built-in tool or unknown content",
	llm.ServerState:      "history on the server",
	llm.InvalidArguments: "invalid tool arguments",
	llm.Unreadable:       "unreadable body",
}

// chat is a request converted to the message format of the export.
type chat struct {
	// instructions is the system prompt of an API that has a field for it.
	instructions string
	messages     []lineMessage
	tools        []llm.Tool
	settings     map[string]json.RawMessage
}

// answer is one choice of a response. If skipReason is set, message may be incomplete.
type answer struct {
	message    lineMessage
	skipReason string
}

// newChat converts the result of [contents.Chat], or returns a reason to skip it.
func newChat(request payload.Payload) (c chat, skipReason string) {
	var preamble, history turnBuilder
	for _, message := range request.Messages {
		switch {
		case !message.IsOutsideHistory:
			history.add(message)
		case message.Role == llm.RoleSystem:
			preamble.add(message)
		}
	}
	c = chat{messages: history.finish()}
	for _, message := range preamble.finish() {
		c.instructions = cmp.Or(message.Content, c.instructions)
	}
	for _, tool := range request.Tools {
		history.check(tool.Inexact)
		if tool.Inexact == llm.Exact {
			c.tools = append(c.tools, tool)
		}
	}

	skipReason = cmp.Or(preamble.skipReason, history.skipReason)
	switch {
	case skipReason != "":
		return chat{}, skipReason
	case request.IsWarmUp:
		return chat{}, reasonChatWarmUp
	case request.PreviousResponseID != "":
		return chat{}, reasonMissingHistory
	case len(c.messages) == 0:
		return chat{}, reasonsByInexactness[llm.Unreadable]
	case c.messages[len(c.messages)-1].Role == llm.RoleAssistant:
		// Skip a request that ends with an assistant message: servers differ in whether the answer continues that message.
		return chat{}, reasonChatPrefill
	}
	return c, ""
}

func newAnswer(choice contents.Answer) answer {
	var b turnBuilder
	for _, message := range choice.Messages {
		b.add(message)
	}
	var a answer
	turns := b.finish()
	if len(turns) > 0 {
		a.message = turns[0]
	}
	switch {
	case !choice.IsFinished:
		a.skipReason = reasonChatUnfinished
	case b.skipReason != "":
		a.skipReason = b.skipReason
	case len(turns) > 1, len(turns) == 1 && a.message.Role != llm.RoleAssistant:
		a.skipReason = reasonsByInexactness[llm.Unsupported]
	case strings.TrimSpace(a.message.Content) == "" && len(a.message.ToolCalls) == 0:
		a.skipReason = reasonChatEmpty
	}
	return a
}

// turnBuilder joins the parts of each message into one text. It also joins consecutive assistant messages, because some
// APIs spread an answer over several messages.
type turnBuilder struct {
	turns []lineMessage
	// skipReason comes from the first part that cannot be exported exactly.
	skipReason string

	// current is the turn being built. Its Role is empty between turns.
	current            lineMessage
	content, reasoning strings.Builder
}

func (b *turnBuilder) check(inexact llm.Inexactness) {
	b.skipReason = cmp.Or(b.skipReason, reasonsByInexactness[inexact])
}

func (b *turnBuilder) add(message llm.Message) {
	role := message.Role
	switch role {
	case "developer":
		role = llm.RoleSystem
	case "agent":
		role = llm.RoleUser
	case "function":
		role = llm.RoleTool
	case llm.RoleSystem, llm.RoleUser, llm.RoleAssistant, llm.RoleTool:
	default:
		b.check(llm.Unsupported)
	}
	if role != llm.RoleAssistant || b.current.Role != llm.RoleAssistant {
		b.finish()
	}
	b.current.Role, b.current.Name = role, cmp.Or(message.Name, b.current.Name)

	separator := "\n"
	for _, part := range message.Parts {
		b.check(part.Inexact)
		if part.Kind == llm.PartToolResult && role == llm.RoleTool {
			b.current.ToolCallID, b.current.Name = part.ToolCallID, part.ToolName
		}
		switch isAssistant := role == llm.RoleAssistant; {
		case part.Inexact != llm.Exact:
		case part.Kind == llm.PartText, part.Kind == llm.PartToolResult && role == llm.RoleTool:
			appendPiece(&b.content, separator, part.Text)
			if isAssistant {
				separator = "" // A citation splits an answer inside a sentence.
			}
		case part.Kind == llm.PartReasoning && isAssistant:
			appendPiece(&b.reasoning, "\n", part.Text)
		case part.Kind == llm.PartToolCall && isAssistant:
			b.current.ToolCalls = append(b.current.ToolCalls, newLineCall(part))
		default:
			b.check(llm.Unsupported)
		}
	}
}

// finish ends the current turn, and returns all turns so far.
func (b *turnBuilder) finish() []lineMessage {
	if b.current.Role != "" {
		b.current.Content, b.current.Reasoning = b.content.String(), b.reasoning.String()
		b.turns = append(b.turns, b.current)
	}
	b.current = lineMessage{}
	b.content.Reset()
	b.reasoning.Reset()
	return b.turns
}

func appendPiece(target *strings.Builder, separator, text string) {
	if target.Len() > 0 && text != "" {
		target.WriteString(separator)
	}
	target.WriteString(text)
}
