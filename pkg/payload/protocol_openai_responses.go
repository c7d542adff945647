/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"cmp"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

// ProtocolOpenAIResponses is OpenAI's Responses API.
const ProtocolOpenAIResponses Protocol = "openai-responses"

// ResponseCreate is the type of a request on a WebSocket. Such a message has the fields of an HTTP request, and is
// always answered with a stream.
const ResponseCreate = "response.create"

// EchoedRequestPrefix starts the paths under which a frame of the Responses API repeats the request's fields.
const EchoedRequestPrefix = "response."

// IsFinalResponseEvent reports whether an event of this type is the last one of a response.
func IsFinalResponseEvent(eventType string) bool {
	return eventType == "response.completed" || eventType == "response.incomplete" || eventType == "response.failed"
}

// openAIResponses decodes OpenAI's Responses API.
type openAIResponses struct {
	openAIStyle
}

func (openAIResponses) name() Protocol { return ProtocolOpenAIResponses }

func (openAIResponses) describe() traits {
	clientTool := partType{inexact: llm.Unsupported, action: []string{"action", "actions", "operation"}}
	result := partType{inexact: llm.Unsupported, isResult: true, annotations: []string{"output"}}
	output := partType{isItem: true, isResult: true, content: [][]string{{"output"}}}
	program := partType{inexact: llm.Unsupported, annotations: []string{"code", "outputs"}}
	return traits{
		credentials: noCredentials,
		structure: expandPatterns([]string{"input.*", "output.*", "response.output.*", "item"},
			[]string{"type", "role", "id", "call_id", "name", "content.*.type"},
			"previous_response_id", "max_output_tokens", "text.format", "response.id", "response.tools", "response.usage",
			"response.max_output_tokens", "response.text.format"),
		partLists:    map[string]partListReader{"content": joinNestedParts, "output": joinNestedParts},
		historyField: "input",
		textFields: []string{
			"tools", "arguments", "summary", "image_url", "error", "message", "reason",
			"action", "query", "queries", "pattern", "sources", "results", "snippet", "caption", // Searches
			"output", "result", "logs", "stdout", "stderr",
		},
		partTypes: map[string]partType{
			"message":    messageType,
			"input_text": textType, "output_text": textType, "summary_text": textType, "reasoning_text": textType,
			"input_image": mediaType, "input_file": mediaType,

			"reasoning":     {isItem: true, content: [][]string{{"content", "summary"}}},
			"function_call": {isItem: true}, "function_call_output": output,
			"custom_tool_call": {isItem: true}, "custom_tool_call_output": output,
			"agent_message":  {isItem: true, content: [][]string{{"content"}}},
			"item_reference": {inexact: llm.ServerState},
			"compaction":     compactionType,

			"computer_call": clientTool, "local_shell_call": clientTool, "shell_call": clientTool,
			"apply_patch_call":     clientTool,
			"computer_call_output": result, "local_shell_call_output": result, "shell_call_output": result,
			"apply_patch_call_output": result,
			"code_interpreter_call":   program, "program": program,
			"image_generation_call": {inexact: llm.Unsupported, annotations: []string{"revised_prompt", "error"}},
		},
	}
}

func (r openAIResponses) matchPath(path string) (Operation, bool) {
	return OperationChat, hasAnySuffix(path, "/responses", "/responses/compact") || r.fetchesResponse(path)
}

func (openAIResponses) fetchesResponse(path string) bool {
	last := strings.LastIndexByte(path, '/') + 1
	return strings.HasPrefix(path[last:], "resp_") && strings.HasSuffix(path[:last], "/responses/")
}

func (s shape) isResponseCreate() bool {
	return s["type"].Str == ResponseCreate && s.has("input", "model")
}

func (openAIResponses) matchRequestShape(s shape) Operation {
	hasSettings := s.hasModel() && s.has("input") && s.has("instructions", "previous_response_id", "max_output_tokens")
	if item := s.first("input"); hasSettings || (item.Get("role").Exists() && item.Get("content").Exists()) {
		return OperationChat
	}
	return OperationNone
}

func (openAIResponses) matchResponseShape(s shape) (Operation, bool) {
	isEvent := strings.HasPrefix(s["type"].Str, "response.") && s.has("response")
	return OperationChat, isEvent || s["object"].Str == "response"
}

func (openAIResponses) matchResponse(frame gjson.Result) bool {
	isEvent := strings.HasPrefix(frame.Get("type").Str, "response.")
	return isEvent || strings.HasPrefix(frame.Get("object").Str, "response")
}

func (openAIResponses) observe(frame gjson.Result, s *summary) {
	switch eventType := frame.Get("type").Str; {
	case eventType == "":
		observeResponseObject(frame, s)
	case eventType == "error":
		s.observeError(frame.Get("error"))
		s.setError(errorCode(frame.Get("code")))
	case IsFinalResponseEvent(eventType):
		s.hasFinalEvent = true
		observeResponseObject(frame.Get("response"), s)
		if eventType == "response.failed" {
			s.setError("failed")
		}
	case !strings.HasSuffix(eventType, ".delta"):
		observeResponseObject(frame.Get("response"), s)
	}
}

func observeResponseObject(response gjson.Result, s *summary) {
	var id gjson.Result
	var status, incompleteReason string
	isBackground := false
	for name, value := range jsonview.Fields(response) {
		switch name {
		case "id":
			id = value
			jsonview.SetLabel(&s.responseID, value)
		case "status":
			status = value.Str
		case "incomplete_details":
			incompleteReason = value.Get("reason").Str
		case "background":
			isBackground = value.Type == gjson.True
		default:
			s.observeCommon(name, value)
		}
	}
	if isBackground {
		jsonview.SetLabel(&s.backgroundID, id)
	}
	switch status {
	case "", "queued", "in_progress":
	case "completed", "incomplete":
		s.observeChoice(0, cmp.Or(incompleteReason, status))
	default:
		s.observeChoice(0, cmp.Or(incompleteReason, status))
		s.badStatus = strings.Clone(strutil.Clip(status, maxFinishReasonBytes))
	}
}

func (openAIResponses) mergeRule(string) mergeRule { return mergeWhole }

// merge adds finished output items and the final response to m. It skips delta events, which the finished items repeat.
func (openAIResponses) merge(frame gjson.Result, m *merger) {
	switch eventType := frame.Get("type").Str; {
	case eventType == "response.output_item.done":
		item := frame.Get("item")
		if !item.IsObject() {
			return
		}
		output := m.array(m.root, "output")
		added := m.appendItem(output, nodeRaw, item.Raw, parseIndex(frame.Get("output_index")))
		isRepeated := slices.ContainsFunc(output.items[:len(output.items)-1], func(earlier *node) bool {
			return earlier.index == added.index && earlier.text() == added.text()
		})
		if isRepeated {
			m.release(added)
			output.items = output.items[:len(output.items)-1]
		}
	case eventType == "response.completed", eventType == "response.incomplete":
		m.mergeFrame(frame.Get("response"))
	case !strings.HasPrefix(eventType, "response."), eventType == "response.failed":
		if eventType != "keepalive" && eventType != "ping" {
			m.fail(ErrNotMergeable)
		}
	case !jsonview.HasAnyField(frame, "item_id", "output_index", "item", "response"):
		m.fail(ErrNotMergeable)
	}
}

func (openAIResponses) finishMerge(m *merger, s *summary) {
	output := m.root.field("output")
	hasResponse := s.hasFinalEvent && len(m.root.fields) > 1 // A gateway's [DONE] is no final event.
	if !hasResponse || output == nil || len(output.items) == 0 {
		m.fail(ErrNotMergeable)
		return
	}
	output.sortedObjects()
}

func (openAIResponses) collectFrame(c *Collector, frame gjson.Result, p *Payload) {
	eventType := frame.Get("type").Str
	if !strings.HasPrefix(eventType, "response.") {
		p.addStoredIDs(frame)
		collectFrame(c, frame)
		return
	}
	at := Cursor{Position: Position{Item: int(frame.Get("output_index").Int()), hasItem: true}}
	switch {
	case strings.HasPrefix(eventType, "response.output_item."):
		item := frame.Get("item")
		p.addItemID(item)
		c.replace(at, item)
	case hasAnySuffix(eventType, "audio.delta", ".partial_image"):
		c.hasMedia = true
	case strings.HasSuffix(eventType, ".delta"):
		collectResponseDelta(c, eventType, at, frame.Get("delta"))
	default:
		response := frame.Get("response")
		p.addStoredIDs(response)
		collectFrame(c, response)
	}
}

func (p *Payload) addStoredIDs(response gjson.Result) {
	jsonview.SetID(&p.ResponseID, response, "id")
	for _, item := range jsonview.Elements(response.Get("output")) {
		p.addItemID(item)
	}
}

func (p *Payload) addItemID(item gjson.Result) {
	const maxItemIDs = 16
	id := jsonview.Label(item.Get("id"))
	if id != "" && len(p.ItemIDs) < maxItemIDs && !slices.Contains(p.ItemIDs, id) {
		p.ItemIDs = append(p.ItemIDs, id)
	}
}

func collectResponseDelta(c *Collector, eventType string, at Cursor, delta gjson.Result) {
	switch {
	case strings.Contains(eventType, "arguments"), strings.Contains(eventType, "_input"):
		c.addArguments(at.inCall(), delta)
	default:
		at.Field = "text"
		if strings.Contains(eventType, "reasoning") || strings.Contains(eventType, "call") {
			at.section = sectionThought
		}
		c.Read(at, delta)
	}
}

// IsItemReference recognises an item that only refers to a stored item by ID. Its "type" field is optional.
func IsItemReference(item gjson.Result) bool {
	itemType := item.Get("type").Str
	if itemType != "" {
		return itemType == "item_reference"
	}
	return item.Get("id").Exists() && !item.Get("role").Exists()
}

func (s *Stream) createsResponse() bool {
	// Only a background response can be cancelled, and KServe's logger does not say which request it has logged.
	isBackgroundWithoutPath := s.hasUnknownPath() && s.summary.backgroundID != ""
	mayCancel := strings.HasSuffix(s.decoder.Path, "/cancel") || isBackgroundWithoutPath
	return s.decoder.isPost() && !s.repeatsResponse() && !mayCancel
}
