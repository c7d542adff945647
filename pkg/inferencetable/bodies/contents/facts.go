/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package contents

import (
	"regexp"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

// The facts of the protocols that only the table needs. None of them may be modified.

// InferencePaths are the paths at which a POST only asks a model for an answer. A * matches one segment. They are all
// that replay sends by default, so a path at which a request can change the server must not be among them.
var InferencePaths = slices.Concat(
	payload.GenericInferencePaths,
	// OpenAI's API, also under the base paths of KServe and Azure
	joinPaths([]string{"", "/v1", "/openai/v1", "/openai/deployments/*"},
		"/chat/completions", "/completions", "/responses", "/responses/compact", "/embeddings", "/rerank", "/reranking",
		"/audio/transcriptions", "/audio/translations", "/audio/speech"),
	joinPaths([]string{"/v1/models/*", "/v1beta/models/*", "/publishers/*/models/*"}, // Gemini
		":generateContent", ":streamGenerateContent", ":embedContent", ":batchEmbedContents"),
	joinPaths([]string{"/v1/models/*", "/v1/models/*/versions/*", "/v1/models/*/labels/*"}, // KServe V1
		":predict", ":explain", ":classify", ":regress"),
	joinPaths([]string{"/v2/models/*", "/v2/models/*/versions/*"}, // The Open Inference Protocol
		"/infer", "/explain", "/generate", "/generate_stream", "/infer_stream"),
	[]string{
		"/v1/messages", "/v2/embed", "/v2/rerank", // Anthropic and Cohere
		"/api/chat", "/api/generate", "/api/embed", "/api/embeddings", // Ollama
		"/completion", "/infill", "/embedding", // llama.cpp
		"/v1/timeseries/forecast", "/invocations", // KServe and MLflow
	},
)

func joinPaths(bases []string, suffixes ...string) []string {
	var paths []string
	for _, base := range bases {
		for _, suffix := range suffixes {
			paths = append(paths, base+suffix)
		}
	}
	return paths
}

// VolatileFields returns the patterns of the response fields that differ between two equal answers. A * is any element
// of a list.
func VolatileFields(protocol payload.Protocol) []string {
	switch {
	case protocol.Family() == payload.FamilyLLM:
		return volatileLLMFields
	case protocol.Family() == payload.FamilyAIAgent:
		return []string{"id"}
	case protocol == payload.ProtocolOpenInference:
		return []string{"id", "model_name", "model_version"}
	}
	return nil
}

// volatileLLMFields is one list for all LLM APIs, because servers mix them.
var volatileLLMFields = []string{
	// OpenAI's chats
	"id", "model", "created", "system_fingerprint", "service_tier", "usage", "obfuscation", "choices.*.usage",
	"created_at", "completed_at", "output.*.id", "output.*.encrypted_content", // The Responses API
	"x_groq", "provider", "p", "meta", // Groq, OpenRouter, Mistral and Cohere
	"content.*.signature", "outputs.*.id", // Anthropic, and KServe's forecasts
	// Gemini
	"responseId", "modelVersion", "createTime", "usageMetadata", "candidates.*.content.parts.*.thoughtSignature",
	// Ollama
	"context", "total_duration", "load_duration", "prompt_eval_duration", "eval_duration", "prompt_eval_count",
	"prompt_eval_cached_count", "eval_count",
	"timings", "id_slot", "tokens_cached", "tokens_evaluated", "generation_settings", "__verbose", // llama.cpp
}

// SettingGroup marks, in SettingAliases, an object that contains more settings.
const SettingGroup = "{}"

// SettingAliases maps the names of an LLM's settings to those of OpenAI's chats, or to SettingGroup.
var SettingAliases = map[string]string{
	"function_call": "tool_choice", "enabled": "enable_thinking", // OpenRouter's reasoning
	// The Responses API
	"reasoning": SettingGroup, "text": SettingGroup,
	"max_output_tokens": "max_tokens", "effort": "reasoning_effort", "format": "response_format",
	"output_config": SettingGroup, "stop_sequences": "stop", "output_format": "response_format", // Anthropic
	"options": SettingGroup, "num_predict": "max_tokens", "think": "reasoning_effort", // Ollama
	"n_predict": "max_tokens", "n_probs": "logprobs", // llama.cpp
	// Gemini
	"generationConfig": SettingGroup, "generation_config": SettingGroup,
	"thinkingConfig": SettingGroup, "thinking_config": SettingGroup,
	"thinkingLevel": "reasoning_effort", "thinking_level": "reasoning_effort",
	"responseMimeType": "response_format", "response_mime_type": "response_format",
	"responseSchema": "response_schema", "responseJsonSchema": "response_schema",
	"response_json_schema": "response_schema", "thinkingBudget": "thinking_budget",
	"toolConfig": "tool_choice", "tool_config": "tool_choice",
	"candidateCount": "n", "candidate_count": "n",
	"maxOutputTokens": "max_tokens", "stopSequences": "stop",
	"responseLogprobs": "logprobs", "response_logprobs": "logprobs",
	"frequencyPenalty": "frequency_penalty", "presencePenalty": "presence_penalty",
	"topP": "top_p", "topK": "top_k", "outputDimensionality": "dimensions",
}

// HiddenInputs lists the request fields that give the model input beyond the messages and tools. Each value says why
// the decoded request is then incomplete.
var HiddenInputs = map[string]llm.Inexactness{
	"documents": llm.Unsupported, "data_sources": llm.Unsupported, // vLLM and Azure
	"conversation": llm.ServerState, "prompt": llm.ServerState, // The Responses API
	"cachedContent": llm.ServerState, "cached_content": llm.ServerState, // Gemini
	"continuationToken": llm.ServerState, "continuation_token": llm.ServerState,
}

// naturalEnds are the finish reasons, in lower case, with which the model itself ends an answer.
var naturalEnds = []string{
	"stop", "tool_calls", "function_call", "eos", "eos_token", "completed", // OpenAI, Gemini and Ollama
	"end_turn", "stop_sequence", "tool_use", // Anthropic
	"complete", "tool_call", // Cohere
}

// IsCutOff reports whether a finish reason says that a limit or a filter ended an answer, rather than the model.
func IsCutOff(finishReason string) bool {
	const stopWord = "word" // The native API of llama.cpp, which has no chats.
	return finishReason != "" && finishReason != stopWord && !slices.Contains(naturalEnds, strings.ToLower(finishReason))
}

// modelField includes the tool calls of the Responses API, which are items without a role.
var modelField = regexp.MustCompile(`^("role"\s*:\s*"(assistant|model)"|` +
	`"type"\s*:\s*"((function|custom_tool|computer|local_shell|shell|apply_patch)_call|item_reference)")`)

// StartsWithModelField reports whether JSON begins with a field that identifies a turn as the model's.
func StartsWithModelField(text string) bool {
	return (strings.HasPrefix(text, `"role"`) || strings.HasPrefix(text, `"type"`)) && modelField.MatchString(text)
}
