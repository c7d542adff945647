/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package export

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/llmtext"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

// chatLine is a conversation in the form of TRL. Hugging Face's datasets infers a schema from the first 10 MB of a
// file, and fails on a later line that does not fit. So each field has a type that it infers from any single line.
type chatLine struct {
	// Messages holds lineMessage values as JSON. It must be the first field, because encode computes offsets from it.
	Messages []json.RawMessage `json:"messages"`
	// Tools is the list of tool definitions as a JSON string, which keeps its type the same in all lines. Without tools
	// it is "[]", because Axolotl, LlamaFactory and ms-swift refuse "null". mlx-lm and oumi refuse any string, so
	// chatWriter writes JSON's null in a file without any tools.
	Tools string `json:"tools"`
	// ResponseFormat and ToolChoice are the request's settings: a word such as "auto", a JSON object, or "" if unset.
	ResponseFormat string `json:"response_format"`
	ToolChoice     string `json:"tool_choice"`
	// Settings holds the request's [llmrequest.TaskSettings] other than response_format and tool_choice, as a JSON object in
	// a string.
	Settings string `json:"settings"`
	// Scores is a JSON list in a string, with the scores of the last exchange.
	Scores string `json:"scores"`
	chatSource
}

// chatSource identifies the exchange behind a line. Unknown values are "", as loaders cannot infer a type from null.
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
	Thinking   *string    `json:"thinking,omitempty"`
	ToolCalls  []lineCall `json:"tool_calls,omitempty"`
	Name       string     `json:"name,omitempty"`
	ToolCallID string     `json:"tool_call_id,omitempty"`
	// Weight is 1 to train on an assistant message, and 0 to skip it, as in OpenAI's format. It must be the last field,
	// because encode computes its offset. Other roles omit it, which makes Hugging Face's datasets load messages as
	// free-form JSON instead of inferring a fixed schema.
	Weight *int `json:"weight,omitempty"`
}

type lineCall struct {
	ID       string `json:"id,omitempty"`
	Type     string `json:"type"`
	Function struct {
		Name      string          `json:"name"`
		Namespace string          `json:"namespace,omitempty"`
		Arguments json.RawMessage `json:"arguments"`
	} `json:"function"`
}

type lineTool struct {
	Type     string `json:"type"`
	Function struct {
		Name                 string          `json:"name"`
		Description          string          `json:"description"`
		Parameters           json.RawMessage `json:"parameters"`
		Namespace            string          `json:"namespace,omitempty"`
		NamespaceDescription string          `json:"namespace_description,omitempty"`
	} `json:"function"`
}

func newChatSource(x *table.Exchange) chatSource {
	return chatSource{
		// Always write the fraction, or Arrow infers a different type for whole seconds.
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

// newChatLine returns the line of a dialogue without its messages.
func newChatLine(d *dialogue) (line chatLine, err error) {
	settings := maps.Clone(d.settings)
	take := func(name string) string {
		text := string(settings[name])
		_ = json.Unmarshal(settings[name], &text) // Anything but a string stays JSON.
		delete(settings, name)
		return text
	}
	line = chatLine{ResponseFormat: take("response_format"), ToolChoice: take("tool_choice"), chatSource: d.source}
	if line.Settings, err = strutil.JSON(settings); err != nil {
		return line, err
	}
	if line.Scores, err = strutil.JSON(append([]table.Score{}, d.scores...)); err != nil {
		return line, err
	}
	line.Tools, err = strutil.JSON(newLineTools(d.tools))
	return line, err
}

// encode returns the JSON line for a dialogue, in which only the final answer gets the training weight 1. It also
// returns the offsets of the earlier answers' weights, so that they can be overwritten later.
func (l chatLine) encode(d *dialogue, answer lineMessage) (text string, weightOffsets []int, err error) {
	instructions, history := d.splitInstructions()
	var system []lineMessage
	if instructions != "" || len(history) == 0 {
		system = []lineMessage{{Role: llm.RoleSystem, Content: instructions}}
	}
	messages := slices.Concat(system, history, []lineMessage{answer})
	pairResults(messages)

	end := len(`{"messages":`)
	for i, message := range messages {
		if len(message.ToolCalls) > 0 && strings.TrimSpace(message.Content) == "" {
			message.Content = "" // vLLM leaves the line breaks between the thoughts and a call.
		}
		switch {
		case message.Reasoning == "" || isWhollyRedacted(message.Reasoning):
			message.Reasoning = ""
		case len(message.ToolCalls) > 0 && message.Content != "":
			// Set an explicit empty value: gpt-oss's template rejects a tool call with both thinking and text, and
			// Transformers would fill in a missing field.
			message.Thinking = new("")
		default:
			message.Thinking = new(message.Reasoning)
		}
		isEarlierAnswer := message.Role == llm.RoleAssistant && i < len(messages)-1
		if isEarlierAnswer {
			message.Weight = new(0)
		} else if message.Role == llm.RoleAssistant {
			message.Weight = new(1)
		}
		encoded, err := strutil.JSON(message)
		if err != nil {
			return "", nil, err
		}
		l.Messages = append(l.Messages, json.RawMessage(encoded))
		end += len(",") + len(encoded)
		if isEarlierAnswer {
			weightOffsets = append(weightOffsets, end-len("0}"))
		}
	}
	text, err = strutil.JSON(l)
	return text + "\n", weightOffsets, err
}

// pairResults gives each tool result the name and the ID of its tool call: see [llmtext.Fit]. Calls with equal
// or missing IDs get unique IDs, because templates such as Gemma's match results by ID alone, and NeMo requires one.
func pairResults(messages []lineMessage) {
	type pendingCall struct {
		sent   llm.Part
		lineID string
	}
	var pending []pendingCall
	toolNames := make(map[string]string)
	for i := range messages {
		message := &messages[i]
		switch message.Role {
		case llm.RoleAssistant:
			pending, message.ToolCalls = nil, slices.Clone(message.ToolCalls)
			uses := make(map[string]int)
			for _, call := range message.ToolCalls {
				uses[call.ID]++
			}
			for j, call := range message.ToolCalls {
				if call.ID == "" || uses[call.ID] > 1 {
					message.ToolCalls[j].ID = fmt.Sprintf("%s_%d_%d", cmp.Or(call.ID, "call"), i, j)
				}
				sent := llm.Part{ToolCallID: call.ID, ToolName: call.Function.Name}
				pending = append(pending, pendingCall{sent: sent, lineID: message.ToolCalls[j].ID})
				toolNames[call.ID] = call.Function.Name
			}
		case llm.RoleTool:
			result := llm.Part{ToolCallID: message.ToolCallID, ToolName: message.Name}
			best, bestFit := 0, 0
			for j, call := range pending {
				if fit := llmtext.Fit(result, call.sent); fit > bestFit {
					best, bestFit = j, fit
				}
			}
			if bestFit > 0 {
				message.Name, message.ToolCallID = pending[best].sent.ToolName, pending[best].lineID
				pending = slices.Delete(pending, best, best+1)
			} else if result.ToolCallID != "" {
				message.Name = cmp.Or(message.Name, toolNames[result.ToolCallID])
			}
		}
	}
}

func newLineCall(part llm.Part) lineCall {
	call := lineCall{ID: part.ToolCallID, Type: "function"}
	call.Function.Name, call.Function.Namespace = part.ToolName, part.Namespace
	call.Function.Arguments = json.RawMessage(part.Text)
	return call
}

func newLineTools(tools []llm.Tool) []lineTool {
	converted := []lineTool{}
	for _, tool := range tools {
		next := lineTool{Type: "function"}
		next.Function.Name, next.Function.Description = tool.Name, tool.Description
		next.Function.Parameters = json.RawMessage(tool.Schema)
		next.Function.Namespace, next.Function.NamespaceDescription = tool.Namespace, tool.NamespaceDescription
		converted = append(converted, next)
	}
	return converted
}
