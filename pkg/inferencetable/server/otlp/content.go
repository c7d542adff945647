/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package otlp

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/llmtext"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

// These limits keep the content of a span under 1 MiB. Backends drop a larger span, or its whole trace.
const (
	// maxTextBytes limits an attribute that is plain text, and the texts of one message together.
	maxTextBytes = 64 << 10
	// minPartBytes is the minimum that each part keeps, even after earlier parts have used up maxTextBytes.
	minPartBytes = 1 << 10
	// maxListBytes limits an attribute that is a JSON array.
	maxListBytes = 256 << 10
)

const (
	inputValueName      = "input.value"
	outputValueName     = "output.value"
	inputMessagesName   = "gen_ai.input.messages"
	outputMessagesName  = "gen_ai.output.messages"
	toolDefinitionsName = "gen_ai.tool.definitions"
	// truncatedName is the attribute that lists the truncated attributes. It cannot clash with exported metadata, because
	// a metadata name contains an underscore only after the prefix "header.".
	truncatedName = "sidenote.truncated_attributes"

	// toolsRole is the role of the synthetic message in which package payload lists the tool definitions.
	toolsRole = "tools"
)

// content collects the attributes that contain payload text.
type content struct {
	attributes
	truncated []string
}

// contentAttributes returns what is exported only with [Options.IncludeContent].
func contentAttributes(r *record) attributes {
	decoder := r.decoder
	isLLM := decoder.Family() == payload.FamilyLLM
	request := contents.Request(decoder, r.RequestBody())
	response := contents.Response(decoder, r.ResponseBody())

	var c content
	c.addValues(r.Exchange, request, response)
	switch {
	case isLLM:
		c.addInputMessages(r.Exchange, request)
		c.addOutputMessages(r.Exchange, response)
		c.addToolDefinitions(request.Tools)
	case r.mcpMethod == toolCallMethod:
		c.addToolCall(r.Exchange, request)
	}
	c.addStrings("gen_ai.request.stop_sequences", r.settings.Content.StopSequences)
	c.addString("jsonrpc.request.id", r.settings.Content.CallID)
	c.addString("mcp.resource.uri", r.settings.Content.ResourceURI)
	c.addStrings(truncatedName, c.truncated)
	return c.attributes
}

// addValues adds the input and output under OpenInference's attribute names, which Phoenix's lists and filters read.
func (c *content) addValues(x *table.Exchange, request, response payload.Payload) {
	c.addText(inputValueName, x.Input)
	c.addText(outputValueName, x.Output)
	if request.Truncated && len(request.Messages) == 0 {
		c.markTruncated(inputValueName)
	}
	if response.Truncated && len(response.Messages) == 0 {
		c.markTruncated(outputValueName)
	}
	if x.Output != "" {
		// Phoenix otherwise labels the output of an LLM as JSON.
		c.addString("output.mime_type", "text/plain")
	}
}

// addToolCall adds the arguments and the result of an MCP tool call.
func (c *content) addToolCall(x *table.Exchange, request payload.Payload) {
	if len(request.Messages) > 0 {
		c.addText("gen_ai.tool.call.arguments", request.Messages[0].Parts[0].Text)
	}
	if !x.LacksOutput() {
		c.addText("gen_ai.tool.call.result", x.Output)
	}
}

// addInputMessages adds the request's messages. If they are too large, it keeps the first and the latest ones.
func (c *content) addInputMessages(x *table.Exchange, request payload.Payload) {
	const noteBytes = 128

	var messages []llm.Message
	for _, m := range request.Messages {
		if m.Role != toolsRole {
			messages = append(messages, separateResults(m)...)
		}
	}
	if len(messages) == 0 {
		return
	}

	first := jsonList{freeBytes: maxListBytes / 2}
	if len(messages) > 1 && first.add(c.newMessage(inputMessagesName, messages[0])) {
		messages = messages[1:]
	}
	latest := jsonList{freeBytes: maxListBytes/2 + first.freeBytes - noteBytes}
	for _, m := range slices.Backward(messages) {
		if !latest.add(c.newMessage(inputMessagesName, m)) {
			break
		}
	}
	slices.Reverse(latest.elements)

	note := jsonList{freeBytes: noteBytes}
	if omitted := len(messages) - len(latest.elements); omitted > 0 {
		text := fmt.Sprintf("[messages omitted by Sidenote: %d]", omitted)
		note.add(message{Role: llm.RoleSystem, Parts: []part{{Type: "text", Content: text}}})
	}
	if len(note.elements) > 0 || request.Truncated || x.RequestOmitted == table.OmittedHistory {
		c.markTruncated(inputMessagesName)
	}
	c.addList(inputMessagesName, slices.Concat(first.elements, note.elements, latest.elements))
}

// separateResults gives each tool result a message of its own, because Phoenix hides the other parts of a message with
// a tool result. The texts of one result are joined.
func separateResults(m llm.Message) []llm.Message {
	isResult := func(p llm.Part) bool { return p.Kind == llm.PartToolResult }
	if m.Role == llm.RoleAssistant {
		return []llm.Message{m}
	}

	var messages []llm.Message
	for rest := m.Parts; len(rest) > 0; {
		first := rest[0]
		end := slices.IndexFunc(rest, func(p llm.Part) bool {
			answersOtherCall := isResult(p) && p.ToolCallID != first.ToolCallID
			return isResult(p) != isResult(first) || answersOtherCall
		})
		if end < 0 {
			end = len(rest)
		}
		next := llm.Message{Role: m.Role, Parts: rest[:end]}
		if isResult(first) {
			first.Text = llmtext.Text(next)
			next = llm.Message{Role: llm.RoleTool, Parts: []llm.Part{first}}
		}
		messages = append(messages, next)
		rest = rest[end:]
	}
	return messages
}

func (c *content) addOutputMessages(x *table.Exchange, response payload.Payload) {
	choices := jsonList{freeBytes: maxListBytes}
	for i, m := range response.Messages {
		choice := c.newMessage(outputMessagesName, m)
		switch {
		case len(response.FinishReasons) == len(response.Messages):
			choice.FinishReason = standardFinishReason(response.FinishReasons[i])
		case x.LacksOutput():
			choice.FinishReason = "error"
		default:
			choice.FinishReason = "unknown" // Phoenix drops all messages if one has no reason.
		}
		if !choices.add(choice) {
			c.markTruncated(outputMessagesName)
			break
		}
	}
	c.addList(outputMessagesName, choices.elements)
}

// standardFinishReason maps an API's finish reason to OpenTelemetry's value, such as Anthropic's end_turn to stop. It
// returns other reasons unchanged.
func standardFinishReason(reason string) string {
	if llmtext.IsTokenLimit(reason) {
		return "length"
	}
	switch strings.ToLower(reason) {
	case "stop", "end_turn", "stop_sequence", "completed", "eos", "word":
		return "stop"
	case "tool_calls", "tool_use", "function_call":
		return "tool_call"
	}
	return reason
}

// addToolDefinitions adds the request's tools. If they exceed maxListBytes, it adds only their names and types.
func (c *content) addToolDefinitions(tools []llm.Tool) {
	whole := jsonList{freeBytes: maxListBytes}
	names := jsonList{freeBytes: maxListBytes}
	isWhole := true
	for _, tool := range tools {
		definition := toolDefinition{Type: tool.Type, Name: tool.Name}
		names.add(definition)
		definition.Description, definition.Parameters = tool.Description, json.RawMessage(tool.Schema)
		if isWhole {
			isWhole = whole.add(definition)
		}
	}
	if isWhole {
		c.addList(toolDefinitionsName, whole.elements)
		return
	}
	c.markTruncated(toolDefinitionsName)
	c.addList(toolDefinitionsName, names.elements)
}

// message follows the JSON schemas of gen_ai.input.messages and gen_ai.output.messages.
type message struct {
	Role         string `json:"role"`
	Parts        []part `json:"parts"`
	FinishReason string `json:"finish_reason,omitempty"`
}

type part struct {
	Type    string `json:"type"`
	Content string `json:"content,omitempty"`
	ID      string `json:"id,omitempty"`
	Name    string `json:"name,omitempty"`
	// Arguments is JSON, or a string if the model wrote something else, or if it was cut.
	Arguments any `json:"arguments,omitempty"`
	// Response is required of a tool's result, even if it is empty.
	Response *string `json:"response,omitempty"`
}

// toolDefinition follows the JSON schema of gen_ai.tool.definitions.
type toolDefinition struct {
	Type        string          `json:"type"`
	Name        string          `json:"name"`
	Description string          `json:"description,omitempty"`
	Parameters  json.RawMessage `json:"parameters,omitempty"`
}

// newMessage converts a chat message to OpenTelemetry's format. If it cuts any text, it lists attribute as truncated.
func (c *content) newMessage(attribute string, m llm.Message) message {
	converted := message{Role: m.Role}
	freeBytes := maxTextBytes
	for _, p := range m.Parts {
		text := c.truncate(attribute, p.Text, max(freeBytes, minPartBytes))
		freeBytes -= len(text)

		var next part
		switch {
		case p.Kind == llm.PartText:
			next = part{Type: "text", Content: text}
		case p.Kind == llm.PartToolCall:
			next = part{Type: "tool_call", ID: p.ToolCallID, Name: p.ToolName, Arguments: text}
			if json.Valid([]byte(text)) {
				next.Arguments = json.RawMessage(text)
			}
		case p.Kind == llm.PartToolResult && m.Role != llm.RoleAssistant:
			next = part{Type: "tool_call_response", ID: p.ToolCallID, Response: &text}
		default:
			// Export reasoning and the results of server-side tools as reasoning, as the table's reasoning column does.
			next = part{Type: "reasoning", Content: text}
		}
		converted.Parts = append(converted.Parts, next)
	}
	return converted
}

func (c *content) addText(name, text string) {
	c.addString(name, c.truncate(name, text, maxTextBytes))
}

func (c *content) addList(name string, elements []string) {
	if len(elements) > 0 {
		c.addString(name, "["+strings.Join(elements, ",")+"]")
	}
}

// truncate returns at most limit bytes of a text of the named attribute, followed by a note if there was more.
func (c *content) truncate(attribute, text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	kept := strutil.Clip(text, limit)
	c.markTruncated(attribute)
	return fmt.Sprintf("%s… [bytes omitted by Sidenote: %d]", kept, len(text)-len(kept))
}

func (c *content) markTruncated(attribute string) {
	if !slices.Contains(c.truncated, attribute) {
		c.truncated = append(c.truncated, attribute)
	}
}

// jsonList collects the elements of a JSON array of limited size.
type jsonList struct {
	elements  []string
	freeBytes int
}

// add appends a value. It returns false if the value is too large, or too deeply nested to encode.
func (l *jsonList) add(value any) bool {
	encoded, err := strutil.JSON(value)
	size := len(encoded) + len(",")
	if err != nil || size > l.freeBytes {
		return false
	}
	l.freeBytes -= size
	l.elements = append(l.elements, encoded)
	return true
}
