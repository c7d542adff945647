/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"iter"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

// ollama decodes Ollama's native API, whose streams are JSON lines.
type ollama struct {
	llmProtocol
}

var ollamaTraits = traits{
	name:          ProtocolOllama,
	family:        FamilyLLM,
	inputRepeats:  []string{"context"},
	outputRepeats: []string{"context", "logprobs"},
}

func (ollama) traits() *traits { return &ollamaTraits }

func (ollama) matchPath(path string) (Operation, bool) {
	switch {
	case strings.HasSuffix(path, "/api/chat"):
		return OperationChat, true
	case strings.HasSuffix(path, "/api/generate"):
		return OperationTextCompletion, true
	}
	return OperationEmbeddings, hasAnySuffix(path, "/api/embed", "/api/embeddings")
}

func (ollama) matchResponse(frame gjson.Result) bool {
	return frame.Get("done").IsBool() && hasAnyField(frame, "model", "done_reason")
}

func (ollama) observe(frame gjson.Result, s *summary) {
	var usage Usage
	s.expectsMore = false
	for name, value := range fields(frame) {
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

func (ollama) merge(frame gjson.Result, m *merger) {
	m.mergeFrame(frame)
}

// replayBlocker recognises a request without input, which loads or unloads a model, as "ollama stop" does.
func (ollama) replayBlocker(d Decoder, request gjson.Result) ReplayBlocker {
	hasInput := firstField(request, "prompt", "messages", "input", "images", "suffix").Exists()
	if !hasInput && d.operation != OperationEmbeddings && request.Get("model").Exists() {
		return ReplayManagement
	}
	return ReplaySafe
}

func (ollama) historyField() string { return "messages" }

func (ollama) collectAnswers(c *collector, response gjson.Result, p *Payload) iter.Seq[string] {
	collectMessageAs(c, llm.RoleAssistant, response.Get("message"), p)
	return slices.Values([]string{response.Get("done_reason").Str})
}

func (ollama) contentTypes() map[string]contentType     { return nil }
func (ollama) hiddenInputs() map[string]llm.Inexactness { return nil }
func (ollama) naturalEnds() []string                    { return []string{"stop"} }
