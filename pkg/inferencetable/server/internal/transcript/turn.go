/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package transcript

import (
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

// Turn is what one exchange adds to its conversation.
type Turn struct {
	// Number is the turn's position in the conversation, starting at 1.
	Number int `json:"number"`
	// Exchange is the turn's row, with its texts and bodies removed.
	Exchange *table.Exchange `json:"exchange"`
	// Relation says how the request relates to the turn with the number Parent, which is 0 if there is none.
	Relation Relation `json:"relation"`
	Parent   int      `json:"parent,omitempty"`
	// Dropped is the number of the parent's texts, calls and results that an Edited history no longer has.
	Dropped int `json:"dropped,omitempty"`
	// IsWarmUp is true if the request asks for no output.
	IsWarmUp bool `json:"warm_up,omitempty"`

	// Instructions are the system prompt and the documents before the first message. They are set only if
	// HasNewInstructions, which means that they differ from the parent's instructions. The same holds for Tools.
	Instructions       []Message `json:"instructions,omitempty"`
	HasNewInstructions bool      `json:"new_instructions,omitempty"`
	Tools              []Tool    `json:"tools,omitempty"`
	HasNewTools        bool      `json:"new_tools,omitempty"`

	// Input lists the request's new messages. Tool results are attached to their calls instead.
	Input []Message `json:"input,omitempty"`
	// Output has one message for each choice of the response.
	Output []Message `json:"output,omitempty"`
	// Error is the message of an error in the response.
	Error string `json:"error,omitempty"`
	// ToolsMS is the time from the end of the response to the request that carries the results of its tool calls, in
	// milliseconds. It is nil if no results arrived, or if the response's end time is unknown.
	ToolsMS *int64 `json:"tools_ms,omitempty"`
	// IsTruncated is true if a body exceeds the limits of package payload.
	IsTruncated bool `json:"truncated,omitempty"`
}

// End returns when the response ended, or when the request began if that is unknown.
func (t *Turn) End() time.Time {
	end := t.Exchange.Time.Time()
	if duration := t.Exchange.DurationMS; duration != nil {
		end = end.Add(time.Duration(*duration) * time.Millisecond)
	}
	return end
}

// Relation is how a request relates to an earlier turn.
type Relation string

// The values of Relation.
const (
	// Starts is a chat that has nothing in common with a recent turn: the first chat, a sub-agent's first chat, or one
	// whose whole history was replaced by a summary.
	Starts Relation = "starts"
	// Continues is a request that adds to the history of its parent.
	Continues Relation = "continues"
	// Repeats is a request with the same messages as its parent: a retry, or a request for another answer.
	Repeats Relation = "repeats"
	// Restarts is a request that starts its parent's chat over: it has only the messages before the model's first answer.
	Restarts Relation = "restarts"
	// Edited is a request that lacks a part of its parent's history: a branch, or a history that was compacted.
	Edited Relation = "edited"
	// Resumes is a request that continues a server-side history whose last response is not among the recent turns.
	Resumes Relation = "resumes"
	// Standalone is a request of an API without a history, such as MCP or embeddings.
	Standalone Relation = "standalone"
	// Unknown is a request whose body is not stored.
	Unknown Relation = "unknown"
)

// RoleClient is the role of the text that a client has appended to the model's answer.
const RoleClient = "client"

// Message is a chat message with at least one part. Role is a role of package llm, RoleClient, or any custom role.
type Message struct {
	Role  string  `json:"role"`
	Parts []*Part `json:"parts"`
}

// Kind is the kind of a Part.
type Kind string

// The values of Kind.
const (
	Text      Kind = "text"
	Reasoning Kind = "reasoning"
	ToolCall  Kind = "tool_call"
	// Context is text in a user message that the user did not write: a client's insertion, or a part that is only XML.
	Context Kind = "context"
	// ToolResult is a result whose call is in no recent turn, or already has another result.
	ToolResult Kind = "tool_result"
)

var kinds = map[llm.PartKind]Kind{
	llm.PartText:       Text,
	llm.PartReasoning:  Reasoning,
	llm.PartToolCall:   ToolCall,
	llm.PartToolResult: ToolResult,
}

// Part is a part of a message.
type Part struct {
	Kind Kind `json:"kind"`
	// Text is the content, or the arguments of a call.
	Text string `json:"text"`
	// ToolName and ToolCallID are empty if the API does not have them.
	ToolName   string `json:"tool_name,omitempty"`
	ToolCallID string `json:"tool_call_id,omitempty"`
	// IsError marks a part of the kind ToolResult whose tool has failed.
	IsError bool `json:"is_error,omitempty"`
	// Result is nil unless this is a call whose result was recorded.
	Result *Result `json:"result,omitempty"`
}

func newPart(part llm.Part) *Part {
	return &Part{
		Kind: kinds[part.Kind], Text: part.Text, ToolName: part.ToolName, ToolCallID: part.ToolCallID, IsError: part.IsError,
	}
}

// Result is what a tool returned. Its text is empty if that was nothing, or only an image.
type Result struct {
	Text string `json:"text"`
	// Turn is the number of the turn that delivered this result, which is usually later than the turn with the call.
	Turn int `json:"turn"`
	// Key identifies the exchange of that turn.
	Key table.Key `json:"-"`
	// IsError is true if the tool has failed.
	IsError bool `json:"is_error,omitempty"`
}

// Tool describes a tool that the model may call. It is the subset of [llm.Tool] that a transcript shows.
type Tool struct {
	Name        string `json:"name"`
	Description string `json:"description,omitempty"`
	// Definition is the tool as JSON, in the form of its API.
	Definition string `json:"definition"`
}

// Parts returns the parts of the instructions, the input and the output, in this order.
func (t *Turn) Parts() []*Part {
	var parts []*Part
	for _, messages := range [][]Message{t.Instructions, t.Input, t.Output} {
		for _, message := range messages {
			parts = append(parts, message.Parts...)
		}
	}
	return parts
}

func (t *Turn) sizeBytes() int {
	const bytesPerPart = 100

	size := int(t.Exchange.SizeBytes()) + len(t.Error)
	for _, part := range t.Parts() {
		size += bytesPerPart + len(part.Text)
		if part.Result != nil {
			size += len(part.Result.Text)
		}
	}
	for _, tool := range t.Tools {
		size += len(tool.Description) + len(tool.Definition)
	}
	return size
}
