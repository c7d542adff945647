/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package export

import (
	"cmp"
	"encoding/json"
	"io"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// chatLine is a conversation in the form of TRL. Hugging Face's datasets infers a schema from the first 10 MB of a
// file, and fails on a later line that does not fit. So each field has a type that it infers from any single line.
type chatLine struct {
	Messages []lineMessage `json:"messages"`
	// Tools is JSON in a string, as TRL accepts it. A list would get the type of the first tools, or none. Without
	// tools it is "null", because Llama's templates announce tools for an empty list.
	Tools string `json:"tools"`
	chatSource
}

// chatSource identifies the last exchange of a line. An unknown value is empty, since null has no type.
type chatSource struct {
	Time           string `json:"time"`
	Model          string `json:"model"`
	ConversationID string `json:"conversation_id"`
	CorrelationID  string `json:"correlation_id"`
	RequestID      string `json:"request_id"`
	ResponseID     string `json:"response_id"`
}

type lineMessage struct {
	Role       string     `json:"role"`
	Content    string     `json:"content"`
	Reasoning  string     `json:"reasoning_content,omitempty"`
	ToolCalls  []lineCall `json:"tool_calls,omitempty"`
	Name       string     `json:"name,omitempty"`
	ToolCallID string     `json:"tool_call_id,omitempty"`
	// Weight is 1 for the last answer, which is the default in OpenAI's format for fine-tuning. If two messages have
	// different fields, datasets keeps all messages as free-form JSON. Otherwise it fixes their fields, and the fields
	// of the arguments.
	Weight int `json:"weight,omitempty"`
}

type lineCall struct {
	ID       string `json:"id,omitempty"`
	Type     string `json:"type"`
	Function struct {
		Name      string          `json:"name"`
		Arguments json.RawMessage `json:"arguments"`
	} `json:"function"`
}

type lineTool struct {
	Type     string `json:"type"`
	Function struct {
		Name        string          `json:"name"`
		Description string          `json:"description"`
		Parameters  json.RawMessage `json:"parameters"`
	} `json:"function"`
}

func newChatSource(x *table.Exchange) chatSource {
	return chatSource{
		// Arrow takes a time without a fraction for another type.
		Time:           x.Time.Time().UTC().Format("2006-01-02T15:04:05.000000Z"),
		Model:          x.Model,
		ConversationID: x.ConversationID,
		CorrelationID:  x.CorrelationID,
		RequestID:      x.RequestID,
		ResponseID:     x.ResponseID,
	}
}

// splitInstructions returns the system prompt as one text, which is all that most templates accept, and the rest.
func (d *dialogue) splitInstructions() (instructions string, messages []lineMessage) {
	texts := []string{d.instructions}
	for messages = d.messages; len(messages) > 0 && messages[0].Role == llm.RoleSystem; messages = messages[1:] {
		texts = append(texts, messages[0].Content)
	}
	return strings.Join(slices.DeleteFunc(texts, func(text string) bool { return text == "" }), "\n\n"), messages
}

func writeChatLine(out io.Writer, d *dialogue, answer lineMessage) error {
	tools, err := formatTools(d.tools)
	if err != nil {
		return err
	}
	instructions, history := d.splitInstructions()
	var system []lineMessage
	if instructions != "" || len(history) == 0 {
		system = []lineMessage{{Role: llm.RoleSystem, Content: instructions}}
	}
	messages := slices.Concat(system, history, []lineMessage{answer})
	nameResults(messages)
	for i := range messages {
		if isWhollyRedacted(messages[i].Reasoning) {
			messages[i].Reasoning = ""
		}
	}
	messages[len(messages)-1].Weight = 1
	return encodeLine(out, chatLine{Messages: messages, Tools: tools, chatSource: d.source})
}

// nameResults gives each result the name of its tool, which some templates need. Most APIs have only the call's ID.
func nameResults(messages []lineMessage) {
	toolNames := make(map[string]string)
	for i, message := range messages {
		messages[i].Name = cmp.Or(message.Name, toolNames[message.ToolCallID])
		for _, call := range message.ToolCalls {
			if call.ID != "" {
				toolNames[call.ID] = call.Function.Name
			}
		}
	}
}

// newLineCall copies the strings of a part, which may point into a whole body.
func newLineCall(part llm.Part) lineCall {
	call := lineCall{ID: strings.Clone(part.ToolCallID), Type: "function"}
	call.Function.Name, call.Function.Arguments = strings.Clone(part.ToolName), json.RawMessage(part.Text)
	return call
}

func formatTools(tools []llm.Tool) (string, error) {
	var converted []lineTool
	for _, tool := range tools {
		next := lineTool{Type: "function"}
		next.Function.Name, next.Function.Description = tool.Name, tool.Description
		next.Function.Parameters = json.RawMessage(tool.Schema)
		converted = append(converted, next)
	}
	var text strings.Builder
	err := encodeLine(&text, converted)
	return strings.TrimSuffix(text.String(), "\n"), err
}

func encodeLine(out io.Writer, value any) error {
	encoder := json.NewEncoder(out)
	encoder.SetEscapeHTML(false)
	return encoder.Encode(value)
}
