/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package shopmodel

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"
)

const (
	// PromptWords is the delay before the first token, as a multiple of [Server.WordTime].
	PromptWords = 12
	// bytesPerToken turns sizes into plausible token counts.
	bytesPerToken = 4
	// created is the timestamp of every response. The real time could contain a number that a test searches for.
	created = 1700000000
)

type object = map[string]any

// Server serves /v1/models and /v1/chat/completions. The zero value answers without delay.
type Server struct {
	// WordTime is the time that it takes to generate one word.
	WordTime time.Duration
}

// ServeHTTP implements http.Handler.
func (s Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch r.URL.Path {
	case "/v1/models":
		writeJSON(w, object{"object": "list", "data": []object{{"id": Careless}, {"id": Careful}}})
	case "/v1/chat/completions":
		s.serveChat(w, r)
	default:
		http.NotFound(w, r)
	}
}

func (s Server) serveChat(w http.ResponseWriter, r *http.Request) {
	var request struct {
		Model    string
		Messages []Message
		Stream   bool
	}
	body, err := io.ReadAll(r.Body)
	if err == nil {
		err = json.Unmarshal(body, &request)
	}
	if err != nil {
		http.Error(w, "decode request: "+err.Error(), http.StatusBadRequest)
		return
	}
	if request.Model != Careless && request.Model != Careful && request.Model != Mini {
		http.Error(w, fmt.Sprintf("unknown model %q", request.Model), http.StatusNotFound)
		return
	}

	answer := reply(request.Model, request.Messages)
	answer.Role = "assistant"
	deltas := splitMessage(answer)
	finishReason := "stop"
	if len(answer.ToolCalls) > 0 {
		finishReason = "tool_calls"
	}
	inputTokens := len(body) / bytesPerToken
	usage := object{
		"prompt_tokens":     inputTokens,
		"completion_tokens": len(deltas),
		"total_tokens":      inputTokens + len(deltas),
	}
	response := object{"id": "chatcmpl-" + rand.Text(), "created": created, "model": request.Model}

	time.Sleep(PromptWords * s.WordTime)
	if !request.Stream {
		time.Sleep(time.Duration(len(deltas)) * s.WordTime)
		response["object"] = "chat.completion"
		response["choices"] = []object{{"index": 0, "message": answer, "finish_reason": finishReason}}
		response["usage"] = usage
		writeJSON(w, response)
		return
	}

	w.Header().Set("Content-Type", "text/event-stream")
	response["object"] = "chat.completion.chunk"
	for _, delta := range deltas {
		response["choices"] = []object{{"index": 0, "delta": delta}}
		writeFrame(w, response)
		time.Sleep(s.WordTime)
	}
	response["choices"] = []object{{"index": 0, "delta": object{}, "finish_reason": finishReason}}
	response["usage"] = usage
	writeFrame(w, response)
	_, _ = io.WriteString(w, "data: [DONE]\n\n")
}

// splitMessage divides a message into the deltas of a stream.
func splitMessage(m Message) []Message {
	deltas := []Message{{Role: m.Role}}
	for word := range strings.SplitAfterSeq(m.Reasoning, " ") {
		deltas = append(deltas, Message{Reasoning: word})
	}
	for word := range strings.SplitAfterSeq(m.Content, " ") {
		deltas = append(deltas, Message{Content: word})
	}
	for _, call := range m.ToolCalls {
		arguments := call.Function.Arguments
		call.Function.Arguments = ""
		deltas = append(deltas, Message{ToolCalls: []toolCall{call}})
		for part := range strings.SplitAfterSeq(arguments, ":") {
			continuation := toolCall{Index: call.Index, Function: function{Arguments: part}}
			deltas = append(deltas, Message{ToolCalls: []toolCall{continuation}})
		}
	}
	return deltas
}

// The following functions ignore errors, because a write only fails if the client has gone.

func writeJSON(w http.ResponseWriter, value object) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(value)
}

func writeFrame(w http.ResponseWriter, value object) {
	data, _ := json.Marshal(value)
	_, _ = fmt.Fprintf(w, "data: %s\n\n", data)
	_ = http.NewResponseController(w).Flush()
}
