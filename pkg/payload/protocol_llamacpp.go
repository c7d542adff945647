/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"cmp"
	"net/http"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// ProtocolLlamaCpp is the native API of llama.cpp's server.
const ProtocolLlamaCpp Protocol = "llamacpp"

// llamaCpp decodes the native API of llama.cpp's server.
type llamaCpp struct {
	openAIStyle
}

func (llamaCpp) name() Protocol { return ProtocolLlamaCpp }

func (llamaCpp) describe() traits {
	return traits{
		routes: []Route{
			{"llama.cpp", RouteManagement, http.MethodPost, []string{
				"/props", "/slots/*", "/lora-adapters", "/models/load", "/models/unload",
			}},
			{"llama.cpp", RouteDiscovery, http.MethodGet, []string{
				"/props", "/slots", "/lora-adapters", "/models", "/tools", "/cors-proxy",
			}},
			{"llama.cpp", RouteStatic, http.MethodGet, []string{"/bundle.js", "/bundle.css", "/loading.html", "/_app/**"}},
		},
		credentials: noCredentials,
		structure:   []string{"timings", "tokens_cached", "tokens_evaluated", "tokens_predicted", "json_schema"},
	}
}

func (llamaCpp) matchPath(path string) (Operation, bool) {
	if hasAnySuffix(path, "/completion", "/infill") {
		return OperationTextCompletion, true
	}
	return OperationEmbeddings, path == "/embedding"
}

func (llamaCpp) matchResponseShape(s shape) (Operation, bool) {
	return OperationTextCompletion, s["stop"].IsBool() && s.has("content") && s.has("id_slot", "tokens_predicted")
}

func (llamaCpp) matchResponse(frame gjson.Result) bool {
	return frame.Get("stop").IsBool() && frame.Get("content").Type == gjson.String
}

func (llamaCpp) observe(frame gjson.Result, s *summary) {
	var usage Usage
	var index int64
	var stopType string
	hasStopped := false
	for name, value := range jsonview.Fields(frame) {
		switch name {
		case "index":
			index = value.Int()
		case "stop":
			hasStopped = value.Type == gjson.True
			s.expectsMore = !hasStopped
		case "stop_type":
			stopType = value.Str
		case "tokens_evaluated":
			usage.InputTokens = tokenCount(value)
		case "tokens_predicted":
			usage.OutputTokens = tokenCount(value)
		case "timings":
			usage.CachedTokens = parseTimings(value).CachedTokens
		default:
			s.observeCommon(name, value)
		}
	}
	s.setUsage(usage)
	if !hasStopped {
		if s.expectsMore {
			s.observeChoice(index, "")
		}
		return
	}
	s.observeChoice(index, cmp.Or(stopType, "stop")) // Versions before 2025 have no stop_type.
	if usage.OutputTokens > 0 {
		s.addChoiceOutput()
	}
}

// parseTimings reads the token counts that llama.cpp adds to the responses of all its APIs.
func parseTimings(timings gjson.Result) Usage {
	cached := tokenCount(timings.Get("cache_n"))
	return Usage{
		InputTokens:  cached + tokenCount(timings.Get("prompt_n")),
		CachedTokens: cached,
		OutputTokens: tokenCount(timings.Get("predicted_n")),
	}
}

func (l llamaCpp) mergeRule(name string) mergeRule {
	if name == "tokens" || name == "completion_probabilities" {
		return mergeDelta
	}
	return l.openAIStyle.mergeRule(name)
}

func (llamaCpp) merge(frame gjson.Result, m *merger) {
	if frame.Get("index").Int() != 0 {
		m.fail(ErrNotMergeable) // Several completions have no common object.
		return
	}
	m.mergeFrame(frame)
}
