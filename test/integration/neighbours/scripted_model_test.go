//go:build neighbours

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package neighbours

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/gorilla/websocket"
)

// maxScriptedRequests ends the run of a client that has left its script, and would go round in circles.
const maxScriptedRequests = 30

type object = map[string]any

// step is one answer of a scriptedModel.
type step struct {
	// after is a regular expression for the JSON of the request and of the earlier turns that it names.
	after string
	text  string
	// tool is the tool to call, if any. In the Responses API, it may be "namespace.name".
	tool string
	// arguments is JSON, or the input of a custom tool. $1 stands for the first group of after.
	arguments string
}

// calling returns the step with another call.
func (s step) calling(tool, arguments string) step {
	s.tool = tool
	s.arguments = arguments
	return s
}

// scriptedModel serves the Chat Completions API, the Responses API over HTTP and WebSocket, and the Gemini API. It
// answers with the last step that matches, and rejects references to responses and items that it did not send.
type scriptedModel struct {
	steps []step
	// histories maps the ID of a response or an item to the JSON that it stands for.
	histories sync.Map
	requests  atomic.Int64
}

// scriptedRequest has the fields of all three APIs that the model reads.
type scriptedRequest struct {
	Model              string
	Stream             bool
	Generate           *bool
	PreviousResponseID string `json:"previous_response_id"`
	Input              json.RawMessage
}

// ServeHTTP implements http.Handler.
func (m *scriptedModel) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if websocket.IsWebSocketUpgrade(r) {
		m.serveWebSocket(w, r)
		return
	}
	if r.Method != http.MethodPost {
		http.NotFound(w, r)
		return
	}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	whole, events, err := m.answer(r.URL.Path, body)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}

	// A write only fails if the client has gone.
	if events == nil {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(whole)
		return
	}
	w.Header().Set("Content-Type", "text/event-stream")
	for _, event := range events {
		_, _ = fmt.Fprintf(w, "data: %s\n\n", encodeJSON(event))
	}
	if r.URL.Path == chatPath {
		_, _ = io.WriteString(w, "data: [DONE]\n\n")
	}
}

func (m *scriptedModel) serveWebSocket(w http.ResponseWriter, r *http.Request) {
	conn, err := (&websocket.Upgrader{EnableCompression: true}).Upgrade(w, r, nil)
	if err != nil {
		return
	}
	defer conn.Close()
	for {
		_, body, err := conn.ReadMessage()
		if err != nil {
			return
		}
		_, events, err := m.answer(r.URL.Path, body)
		if err != nil {
			rejection := object{"message": err.Error()}
			events = []object{{"type": "error", "status": http.StatusBadRequest, "error": rejection}}
		}
		for _, event := range events {
			_ = conn.WriteJSON(event)
		}
	}
}

// answer returns the response to a request, and its events if the request asks for a stream.
func (m *scriptedModel) answer(path string, body []byte) (whole object, events []object, err error) {
	var request scriptedRequest
	if err := json.Unmarshal(body, &request); err != nil {
		return nil, nil, fmt.Errorf("decode request: %w", err)
	}
	if m.requests.Add(1) > maxScriptedRequests {
		return nil, nil, errors.New("too many requests for one run")
	}
	history, err := m.resolve(request)
	if err != nil {
		return nil, nil, err
	}
	history += string(body)

	var next step
	if isWarmUp := request.Generate != nil && !*request.Generate; !isWarmUp {
		if next, err = m.nextStep(history); err != nil {
			return nil, nil, err
		}
	}
	switch {
	case path == chatPath:
		whole, events = chatCompletion(request.Model, next)
	case strings.HasSuffix(path, "/responses"):
		whole, events = m.response(request.Model, history, next)
	default:
		whole = geminiContent(next)
		events = []object{whole}
	}
	if !request.Stream && !strings.HasSuffix(path, ":streamGenerateContent") {
		events = nil
	}
	return whole, events, nil
}

// resolve returns the JSON of the response and the items that a request names.
func (m *scriptedModel) resolve(request scriptedRequest) (string, error) {
	var ids []string
	if request.PreviousResponseID != "" {
		ids = append(ids, request.PreviousResponseID)
	}
	// The input may also be a string, or absent.
	var items []struct{ Type, ID string }
	_ = json.Unmarshal(request.Input, &items)
	for _, item := range items {
		if item.Type == "item_reference" {
			ids = append(ids, item.ID)
		}
	}

	var history strings.Builder
	for _, id := range ids {
		stored, ok := m.histories.Load(id)
		if !ok {
			return "", fmt.Errorf("%s not found", id)
		}
		history.WriteString(stored.(string))
	}
	return history.String(), nil
}

func (m *scriptedModel) nextStep(history string) (step, error) {
	for _, next := range slices.Backward(m.steps) {
		after := regexp.MustCompile(next.after)
		if match := after.FindStringSubmatchIndex(history); match != nil {
			next.arguments = string(after.ExpandString(nil, next.arguments, history, match))
			return next, nil
		}
	}
	return step{}, errors.New("no step of the script matches")
}

func chatCompletion(model string, next step) (whole object, events []object) {
	message := object{"role": "assistant", "content": next.text}
	finishReason := "stop"
	if next.tool != "" {
		function := object{"name": next.tool, "arguments": next.arguments}
		message["tool_calls"] = []object{{"index": 0, "id": newID("call"), "type": "function", "function": function}}
		finishReason = "tool_calls"
	}
	usage := object{"prompt_tokens": 100, "completion_tokens": 10, "total_tokens": 110}
	whole = object{
		"id": newID("chatcmpl"), "object": "chat.completion", "created": 1, "model": model, "usage": usage,
		"choices": []object{{"index": 0, "message": message, "finish_reason": finishReason}},
	}
	chunk := func(usage object, choices []object) object {
		return with(whole, object{"object": "chat.completion.chunk", "usage": usage, "choices": choices})
	}
	return whole, []object{
		chunk(nil, []object{{"index": 0, "delta": message}}),
		chunk(nil, []object{{"index": 0, "delta": object{}, "finish_reason": finishReason}}),
		chunk(usage, []object{}),
	}
}

// response answers in the Responses API, and stores the response and its items.
func (m *scriptedModel) response(model, history string, next step) (whole object, events []object) {
	output := []object{}
	whole = object{"id": newID("resp"), "object": "response", "created_at": 1, "model": model, "output": output}
	events = []object{{"type": "response.created", "response": with(whole, object{"status": "in_progress"})}}
	addItem := func(item, emptyFields, delta object) {
		position := object{"output_index": len(output), "item_id": item["id"]}
		events = append(events,
			with(position, object{"type": "response.output_item.added", "item": with(item, emptyFields)}),
			with(position, delta),
			with(position, object{"type": "response.output_item.done", "item": item}))
		output = append(output, item)
		m.histories.Store(item["id"], encodeJSON(item))
	}

	if next.text != "" {
		item := object{
			"type": "message", "id": newID("msg"), "status": "completed", "role": "assistant",
			"content": []object{{"type": "output_text", "text": next.text, "annotations": []object{}}},
		}
		delta := object{"type": "response.output_text.delta", "content_index": 0, "delta": next.text}
		addItem(item, object{"content": []object{}}, delta)
	}
	if next.tool != "" {
		call := object{"id": newID("fc"), "status": "completed", "call_id": newID("call"), "name": next.tool}
		if namespace, name, ok := strings.Cut(next.tool, "."); ok {
			call = with(call, object{"namespace": namespace, "name": name})
		}
		itemType, field := "function_call", "arguments"
		if !json.Valid([]byte(next.arguments)) {
			itemType, field = "custom_tool_call", "input"
		}
		delta := object{"type": "response." + itemType + "_" + field + ".delta", "delta": next.arguments}
		addItem(with(call, object{"type": itemType, field: next.arguments}), object{field: ""}, delta)
	}

	usage := object{"input_tokens": 100, "output_tokens": 10, "total_tokens": 110}
	whole = with(whole, object{"status": "completed", "output": output, "usage": usage})
	m.histories.Store(whole["id"], history+encodeJSON(output))
	return whole, append(events, object{"type": "response.completed", "response": whole})
}

func geminiContent(next step) object {
	var parts []object
	if next.text != "" {
		parts = append(parts, object{"text": next.text})
	}
	if next.tool != "" {
		call := object{"name": next.tool, "args": json.RawMessage(next.arguments)}
		parts = append(parts, object{"functionCall": call})
	}
	return object{
		"responseId":    newID("gen"),
		"candidates":    []object{{"content": object{"role": "model", "parts": parts}, "finishReason": "STOP"}},
		"usageMetadata": object{"promptTokenCount": 100, "candidatesTokenCount": 10, "totalTokenCount": 110},
	}
}

func newID(prefix string) string {
	return prefix + "_" + rand.Text()
}

// with returns a copy of base that has the given fields.
func with(base, fields object) object {
	merged := maps.Clone(base)
	maps.Copy(merged, fields)
	return merged
}

func encodeJSON(value any) string {
	data, err := json.Marshal(value)
	if err != nil {
		panic(err)
	}
	return string(data)
}
