/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package llm is the model of a chat: messages, their parts, and tools, in one form for all APIs.
//
// It knows no API. The decoders of package payload, one file per protocol, turn bodies into its types.
package llm

// The common roles. A request may name any other. The texts of a request outside its messages have the roles "tools",
// "documents", "prediction" and "suffix".
const (
	RoleSystem    = "system"
	RoleUser      = "user"
	RoleAssistant = "assistant"
	RoleTool      = "tool"
)

// Message is one turn of a conversation, with at least one part. A file is represented by its name or URL. A user
// message that contains only embedded media gets one part without text.
type Message struct {
	Role string
	// Name is the name of the participant, if the request has one.
	Name  string
	Parts []Part
	// IsOutsideHistory marks a message that comes from outside the request's message list, such as the field "system".
	IsOutsideHistory bool
	// IsToolMedia marks a user message with media that directly follows tool results. Clients send a tool's picture that
	// way, with a caption of their own, because many APIs allow only text in a result.
	IsToolMedia bool
	// FollowsEmptyAnswer marks the message after an answer that yields no message of its own, such as a picture or a
	// reference to a stored item.
	FollowsEmptyAnswer bool
}

// PartKind is the kind of a Part.
type PartKind uint8

// The kinds of parts.
const (
	PartText PartKind = iota
	PartReasoning
	PartToolCall
	PartToolResult
)

// Inexactness says how a part of a chat differs from what the model read or wrote. Callers that only display text
// ignore it. Callers that need the exact chat skip an Annotation, and reject any other inexact part.
type Inexactness uint8

// The values of Inexactness.
const (
	// Exact means that a text, reasoning, a function call or a tool result was decoded with nothing missing.
	Exact Inexactness = iota
	// Annotation is a text beside the content, such as a citation.
	Annotation
	// Media stands for an image, audio or a file.
	Media
	// Unsupported stands for the use of a built-in tool, or for content of an unknown type.
	Unsupported
	// ServerState stands for something that only the server has, such as a stored prompt.
	ServerState
	// InvalidArguments is a tool call without a name, or whose arguments are not a JSON object that all parsers accept.
	InvalidArguments
	// Unreadable is invalid JSON, or more than a decoder's limits allow.
	Unreadable
)

// Part is a part of a message.
type Part struct {
	Kind    PartKind
	Inexact Inexactness
	// IsError marks the result of a tool that has failed.
	IsError bool
	// Text is the content. For a tool call it is the arguments, without spaces if they are JSON.
	Text string
	// ToolName is set for a tool call, and for a result that names its tool. ToolCallID is set for both if the API has
	// one.
	ToolName, ToolCallID string
	// Namespace is the group of the tool that is called. It is set only when a chat is decoded verbatim.
	Namespace string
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
	// Namespace is the group of the tool, or "". NamespaceDescription is set only on a group's first tool.
	Namespace, NamespaceDescription string
	// Type is "function", "custom" for a tool that takes any text, or the type of a tool that is built into the API.
	Type string
	// Schema is the JSON schema of the arguments as a valid JSON object, or "". A custom tool has the one
	// argument "input".
	Schema string
	// Definition is the tool as JSON, in the form of its API.
	Definition string
	// Inexact is Annotation for a built-in tool, which has no schema, and Unreadable for an invalid schema.
	Inexact Inexactness
}

// Parameter is a setting of a request, such as the temperature. Value is a string as it is, or else compact JSON.
type Parameter struct {
	Name, Value string
}
