/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"net/http"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// ProtocolOllama is Ollama's native API.
const ProtocolOllama Protocol = "ollama"

// ollama decodes Ollama's native API, whose streams are JSON lines.
type ollama struct {
	openAIStyle
}

func (ollama) name() Protocol { return ProtocolOllama }

func (ollama) describe() traits {
	return traits{
		routes: []Route{
			{"Ollama", RouteManagement, http.MethodPost, []string{
				"/api/copy", "/api/create", "/api/pull", "/api/push", "/api/blobs/*", "/api/signout",
			}},
			{"Ollama", RouteManagement, http.MethodDelete, []string{"/api/delete", "/api/user/keys/*"}},
			{"Ollama", RouteDiscovery, http.MethodGet, []string{
				"/api/tags", "/api/ps", "/api/version", "/api/status", "/api/blobs/*",
				"/api/experimental/model-recommendations",
			}},
			{"Ollama", RouteDiscovery, http.MethodPost, []string{"/api/show", "/api/me"}},
		},
		credentials:  noCredentials,
		structure:    []string{"format", "messages.*.tool_name", "message.role", "message.tool_calls.*.function.name"},
		historyField: "messages",
	}
}

func (ollama) matchPath(path string) (Operation, bool) {
	switch {
	case strings.HasSuffix(path, "/api/chat"):
		return OperationChat, true
	case strings.HasSuffix(path, "/api/generate"):
		return OperationTextCompletion, true
	}
	return OperationEmbeddings, hasAnySuffix(path, "/api/embed", "/api/embeddings")
}

func (ollama) matchResponseShape(s shape) (Operation, bool) {
	switch generates := s["done"].IsBool() && s.has("model"); {
	case generates && s["message"].IsObject():
		return OperationChat, true
	case generates && s.has("response"):
		return OperationTextCompletion, true
	}
	return OperationEmbeddings, s.has("embeddings") && s.has("prompt_eval_count")
}

func (ollama) matchResponse(frame gjson.Result) bool {
	return frame.Get("done").IsBool() && jsonview.HasAnyField(frame, "model", "done_reason")
}

func (ollama) observe(frame gjson.Result, s *summary) {
	var usage Usage
	s.expectsMore = false
	for name, value := range jsonview.Fields(frame) {
		switch name {
		case "done":
			s.expectsMore = value.Type == gjson.False
			s.hasFinalEvent = s.hasFinalEvent || value.Type == gjson.True
		case "done_reason":
			if value.Str != "" {
				s.observeChoice(0, value.Str)
			}
		case "prompt_eval_count":
			usage.InputTokens = tokenCount(value)
		case "prompt_eval_cached_count":
			usage.CachedTokens = tokenCount(value)
		case "eval_count":
			usage.OutputTokens = tokenCount(value)
		default:
			s.observeCommon(name, value)
		}
	}
	if usage.CachedTokens > usage.InputTokens {
		usage.InputTokens += usage.CachedTokens
	}
	s.setUsage(usage)
}

func (o ollama) mergeRule(name string) mergeRule {
	if name == "response" || name == "thinking" {
		return mergeDelta
	}
	return o.openAIStyle.mergeRule(name)
}

func (ollama) merge(frame gjson.Result, m *merger) {
	m.mergeFrame(frame)
}
