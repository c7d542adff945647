/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package llmrequest reads the settings of a request to an LLM, and the items of the Responses API, from which a
// request can be rebuilt.
package llmrequest

import (
	"cmp"
	"encoding/json"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

const (
	maxStopSequences = 64
	// maxSettingDepth limits the nesting of groups of settings.
	maxSettingDepth = 2
)

// Settings are the parameters of a request that have the same meaning in every API. A field is zero if the request
// lacks it, or has a value of another type.
//
// Except for Content and PromptName, the fields are numbers and words from fixed lists, so they cannot carry a text.
type Settings struct {
	// These sampling parameters are never NaN or infinite.
	Temperature, TopP, FrequencyPenalty, PresencePenalty *float64
	TopK, MaxTokens, Seed, Choices, Dimensions           *int64
	// Stream reports whether the body or the path asks for a stream.
	Stream bool
	// Logprobs reports whether the request asks for the probabilities of tokens.
	Logprobs bool
	// OutputType is json or text.
	OutputType string
	// ReasoningLevel is a word such as low or high.
	ReasoningLevel string
	// EncodingFormat is the encoding of embeddings, such as float or base64.
	EncodingFormat string

	// MCPVersion is the version of the Model Context Protocol, which is a date.
	MCPVersion string
	// PromptName is the prompt of MCP's prompts/get. It has at most 1 KiB.
	PromptName string
	// CallNumber is the ID of an MCP request, if that is an integer.
	CallNumber *int64

	Content SettingsContent
}

// WantsOneToken reports whether the request is for at most one token. A negative limit means none.
func (s Settings) WantsOneToken() bool {
	return s.MaxTokens != nil && (*s.MaxTokens == 0 || *s.MaxTokens == 1)
}

// IsScoring reports whether the result of the request is probabilities rather than text, as with the multiple-choice
// tasks of lm-evaluation-harness.
func (s Settings) IsScoring() bool {
	return s.Logprobs && s.WantsOneToken()
}

// SettingsContent holds the free-text settings, which are as sensitive as a prompt. Each is limited to 1 KiB.
type SettingsContent struct {
	// StopSequences is limited to the first 64 sequences.
	StopSequences []string
	// CallID is the ID of an MCP request, if that is a string. ResourceURI is the resource that it names.
	CallID, ResourceURI string
}

// ReadSettings returns the settings of an LLM or MCP request. It does not copy or retain the body.
func ReadSettings(d payload.Decoder, body payload.Body) (s Settings) {
	request := jsonview.Parse(contents.AsParsed(body).Data)
	switch d.Protocol() {
	case payload.ProtocolMCP:
		s.readMCP(request)
	case payload.ProtocolGemini:
		s.Stream = strings.HasSuffix(d.Path, ":streamGenerateContent")
	case payload.ProtocolOpenAIResponses:
		s.Stream = request.Get("type").Str == payload.ResponseCreate
	}
	if d.Family() == payload.FamilyLLM {
		walkSettings(request, maxSettingDepth, s.readField)
	}
	return s
}

// taskSettings are the settings that change what a model is asked for, rather than how its answer is sampled.
var taskSettings = []string{
	"response_format", "response_schema", "tool_choice", "parallel_tool_calls", "stop",
	"reasoning_effort", "thinking", "thinking_budget", "thinking_token_budget", "enable_thinking", "verbosity",
	"chat_template", "chat_template_kwargs",
	"structured_outputs", "guided_json", "guided_choice", "guided_regex", "guided_grammar", // vLLM
	"json_schema", "grammar", "regex", "ebnf", // llama.cpp and SGLang
}

// TaskSettings returns the settings of an LLM request that change what the model is asked for, such as response_format
// and tool_choice. Keys are OpenAI's names where they exist. A value is compact JSON, in the form of the request's API.
func TaskSettings(body payload.Body) map[string]json.RawMessage {
	settings := map[string]json.RawMessage{}
	walkSettings(jsonview.Parse(contents.AsParsed(body).Data), maxSettingDepth, func(name string, value gjson.Result) {
		if slices.Contains(taskSettings, name) && !jsonview.IsEmpty(value) && json.Valid([]byte(value.Raw)) {
			settings[strings.Clone(name)] = jsonview.AppendCompact(nil, strutil.ValidUTF8(value.Raw))
		}
	})
	return settings
}

// walkSettings calls visit for each field of an LLM request, under OpenAI's name. It descends into setting groups.
func walkSettings(object gjson.Result, depth int, visit func(name string, value gjson.Result)) {
	for name, value := range jsonview.Fields(object) {
		name = cmp.Or(contents.SettingAliases[name], name)
		if name == contents.SettingGroup && depth > 0 {
			walkSettings(value, depth-1, visit)
		} else {
			visit(name, value)
		}
	}
}

func (s *Settings) readField(name string, value gjson.Result) {
	switch name {
	case "temperature":
		s.Temperature = finiteFloat(value)
	case "top_p":
		s.TopP = finiteFloat(value)
	case "frequency_penalty":
		s.FrequencyPenalty = finiteFloat(value)
	case "presence_penalty":
		s.PresencePenalty = finiteFloat(value)
	case "top_k":
		s.TopK = wholeNumber(value)
	case "max_tokens", "max_completion_tokens":
		s.MaxTokens = cmp.Or(wholeNumber(value), s.MaxTokens)
	case "logprobs", "top_logprobs", "prompt_logprobs":
		// A number is how many alternative tokens to return, so even 0 requests the chosen token's probability.
		s.Logprobs = s.Logprobs || value.Type == gjson.True || value.Type == gjson.Number
	case "seed":
		s.Seed = wholeNumber(value)
	case "n":
		s.Choices = wholeNumber(value)
	case "dimensions":
		s.Dimensions = wholeNumber(value)
	case "stream":
		s.Stream = s.Stream || value.Type == gjson.True
	case "response_format":
		s.OutputType = cmp.Or(outputType(value), s.OutputType)
	case "reasoning_effort":
		s.ReasoningLevel = cmp.Or(reasoningLevel(value), s.ReasoningLevel)
	case "encoding_format":
		s.EncodingFormat = knownWord(value, "float", "base64", "bytes")
	case "stop":
		s.Content.StopSequences = stopSequences(value)
	}
}

func finiteFloat(value gjson.Result) *float64 {
	if value.Type != gjson.Number || math.IsNaN(value.Num) || math.IsInf(value.Num, 0) {
		return nil
	}
	return new(value.Num)
}

// wholeNumber parses an integer, or returns nil. It accepts 40.0, which Gemini's SDK writes for topK.
func wholeNumber(value gjson.Result) *int64 {
	number, err := strconv.ParseInt(strings.TrimSuffix(value.Raw, ".0"), 10, 64)
	if err != nil {
		return nil
	}
	return &number
}

// knownWord returns the word that a value equals, ignoring case, or else "".
func knownWord(value gjson.Result, words ...string) string {
	if i := slices.IndexFunc(words, func(word string) bool { return strings.EqualFold(word, value.Str) }); i >= 0 {
		return words[i]
	}
	return ""
}

func reasoningLevel(value gjson.Result) string {
	return knownWord(value, "none", "minimal", "low", "medium", "high", "xhigh", "max")
}

// outputType maps a response format to "json", "text" or "". format is a name, a media type or an object with a type.
func outputType(format gjson.Result) string {
	if format.IsObject() {
		format = format.Get("type")
	}
	switch format.Str {
	case "json", "json_object", "json_schema", "object", "array", "application/json":
		return "json"
	case "text", "text/plain":
		return "text"
	}
	return ""
}

func stopSequences(value gjson.Result) []string {
	var sequences []string
	if sequence := jsonview.Label(value); sequence != "" {
		return append(sequences, sequence)
	}
	for i, element := range jsonview.Elements(value) {
		if i == maxStopSequences {
			break
		}
		if sequence := jsonview.Label(element); sequence != "" {
			sequences = append(sequences, sequence)
		}
	}
	return sequences
}

func (s *Settings) readMCP(request gjson.Result) {
	id := request.Get("id")
	s.CallNumber, s.Content.CallID = wholeNumber(id), jsonview.Label(id)

	params := request.Get("params")
	version := jsonview.Label(
		jsonview.FirstField(params, `_meta.io\.modelcontextprotocol/protocolVersion`, "protocolVersion"))
	if _, err := time.Parse(time.DateOnly, version); err == nil {
		s.MCPVersion = version
	}
	switch method := request.Get("method").Str; {
	case method == "prompts/get":
		s.PromptName = jsonview.Label(params.Get("name"))
	case strings.HasPrefix(method, "resources/"):
		s.Content.ResourceURI = jsonview.Label(params.Get("uri"))
	}
}
