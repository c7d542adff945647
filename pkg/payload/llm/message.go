/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package llm is the model of a chat: messages, their parts, and tools, in one form for all APIs. It decides whether
// two messages are the same, and which words a user wrote.
//
// It knows no API. The decoders of package payload, one file per protocol, turn bodies into its types.
package llm

import "strings"

// The common roles. A request may name any other. The texts of a request outside its messages have the roles "tools",
// "documents", "prediction" and "suffix".
const (
	RoleSystem    = "system"
	RoleUser      = "user"
	RoleAssistant = "assistant"
	RoleTool      = "tool"
)

// Message is one turn of a conversation. It has at least one part. Of a file it has the name or URL.
type Message struct {
	Role  string
	Parts []Part
}

// Text returns all parts, one per line.
func (m Message) Text() string {
	lines := make([]string, len(m.Parts))
	for i, part := range m.Parts {
		lines[i] = part.String()
	}
	return strings.Join(lines, "\n")
}

// PartKind is the kind of a Part.
type PartKind int

// The kinds of parts.
const (
	PartText PartKind = iota
	PartReasoning
	PartToolCall
	PartToolResult
)

// Part is a part of a message.
type Part struct {
	Kind PartKind
	// Text is the content. For a tool call it is the arguments, without spaces if they are JSON.
	Text string
	// ToolName is set for a tool call, and for a result that names its tool. ToolCallID is set for both if the API has
	// one.
	ToolName, ToolCallID string
}

// String returns the text, or name(arguments) for a tool call.
func (p Part) String() string {
	if p.Kind == PartToolCall {
		return p.ToolName + "(" + p.Text + ")"
	}
	return p.Text
}

// Tool is a tool that a model may call.
type Tool struct {
	Name, Description string
	// Type is "function", or the type of a tool that is built into the API.
	Type string
	// Schema is the JSON schema of the arguments as a valid JSON object, or "".
	Schema string
	// Definition is the tool as JSON, in the form of its API.
	Definition string
}

// Parameter is a setting of a request, such as the temperature. Value is a string as it is, or else compact JSON.
type Parameter struct {
	Name, Value string
}
