/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"cmp"
	"net/http"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

// ProtocolGemini is Google's Gemini API.
const ProtocolGemini Protocol = "gemini"

// gemini decodes Google's Gemini API. A stream is server-sent events or a JSON array. Requests may use snake case.
type gemini struct{}

func (gemini) name() Protocol { return ProtocolGemini }
func (gemini) family() Family { return FamilyLLM }

func (gemini) describe() traits {
	return traits{
		routes: []Route{
			{"Gemini", RouteDiscovery, http.MethodGet, []string{"/v1beta/models", "/v1beta/models/*"}},
		},
		credentials: noCredentials, // The keys of its tools are found by their names.
		structure: expandPatterns([]string{"contents.*", "candidates.*.content"},
			[]string{"role", "parts.*.functionCall.name", "parts.*.functionResponse.name"},
			"toolConfig", "generationConfig", "usageMetadata"),
		outputRepeats:  []string{"candidates.*.groundingMetadata.groundingSupports"},
		partLists:      map[string]partListReader{"parts": joinParts, "contents": joinGeminiTurns},
		streamsAsArray: true,
		historyField:   "contents",
		textFields:     []string{"functionDeclarations", "function_declarations"},
	}
}

func (gemini) matchPath(path string) (Operation, bool) {
	if hasAnySuffix(path, ":generateContent", ":streamGenerateContent") {
		return OperationChat, true
	}
	return OperationEmbeddings, hasAnySuffix(path, ":embedContent", ":batchEmbedContents")
}

func (gemini) matchRequestShape(s shape) Operation {
	if s.first("contents").Get("parts").IsArray() {
		return OperationChat
	}
	return OperationNone
}

func (gemini) matchResponseShape(s shape) (Operation, bool) {
	countsGeneration := s.has("usageMetadata") && !s.has("embedding", "embeddings")
	return OperationChat, countsGeneration || s.first("candidates").Get("content.parts").IsArray()
}

func (gemini) matchResponse(frame gjson.Result) bool {
	return frame.Get("candidates.0").IsObject() || jsonview.HasAnyField(frame, "usageMetadata", "promptFeedback")
}

func (gemini) readRequestMetadata(d Decoder, _ Body, metadata *Metadata) {
	metadata.RequestModel = modelFromPath(d.RawPath)
}

func (gemini) observe(frame gjson.Result, s *summary) {
	for name, value := range jsonview.Fields(frame) {
		switch name {
		case "responseId":
			jsonview.SetLabel(&s.responseID, value)
		case "modelVersion":
			jsonview.SetLabel(&s.model, value)
		case "usageMetadata":
			thoughts := tokenCount(value.Get("thoughtsTokenCount"))
			toolResults := tokenCount(value.Get("toolUsePromptTokenCount"))
			input := tokenCount(value.Get("promptTokenCount")) + toolResults
			cached := tokenCount(value.Get("cachedContentTokenCount"))
			if cached == 0 && input == s.usage.InputTokens {
				cached = s.usage.CachedTokens
			}
			s.setUsage(Usage{
				InputTokens:     input,
				CachedTokens:    cached,
				OutputTokens:    tokenCount(value.Get("candidatesTokenCount")) + thoughts,
				ReasoningTokens: thoughts,
			})
		case "candidates":
			for _, candidate := range jsonview.Elements(value) {
				s.observeChoice(candidate.Get("index").Int(), GeminiFinishReason(candidate, s.isVertexAI))
			}
		case "promptFeedback":
			if reason := geminiBlockReasons.name(value.Get("blockReason"), s.isVertexAI); reason != "" {
				s.observeChoice(0, reason)
			}
		case "error":
			if status := jsonview.Label(value.Get("status")); status != "" {
				s.setError(status)
			}
			s.observeError(value)
		}
	}
}

func (gemini) allowsTemplate(*summary) bool { return false }
func (gemini) fetchesResponse(string) bool  { return false }

func (gemini) mergeRule(name string) mergeRule {
	switch name {
	case "candidates":
		return mergeChoices
	case "content":
		return mergeDelta
	case "role", "thoughtSignature", "safetyRatings",
		"promptTokensDetails", "cacheTokensDetails", "candidatesTokensDetails", "toolUsePromptTokensDetails":
		return mergeWhole
	}
	return mergeDefault
}

// continuesText joins two parts if both are reasoning or both are not, unless a thoughtSignature ended the first.
func (gemini) continuesText(item *node, element gjson.Result) bool {
	isThought, wasThought := element.Get("thought").Type == gjson.True, item.field("thought").text() == "true"
	return isThought == wasThought && item.field("thoughtSignature") == nil
}

func (gemini) merge(frame gjson.Result, m *merger) {
	m.mergeFrame(frame)
}

func (gemini) finishMerge(m *merger, _ *summary) {
	m.root.field("candidates").sortedObjects()
}

func (gemini) readClaims(gjson.Result) Claims { return Claims{} }

// collectTurn joins consecutive turns of the model, because the SDK resends each streamed chunk as a turn.
func (gemini) collectTurn(c *Collector, turn gjson.Result, p *Payload) (tools gjson.Result) {
	if turn.Get("role").Str == "model" {
		CollectGeminiParts(c, 0, turn, llm.RoleAssistant)
		c.HasReadAnswer = true
		return gjson.Result{}
	}
	c.FlushMessage(llm.RoleAssistant, p)
	CollectGeminiParts(c, 0, turn, llm.RoleUser)
	c.FlushMessage(llm.RoleUser, p)
	return gjson.Result{}
}

// CollectGeminiParts reads the parts of a content. The model's text parts form one text, because they may end inside
// a word.
func CollectGeminiParts(c *Collector, choice int, content gjson.Result, role string) {
	for i, part := range jsonview.Elements(content.Get("parts")) {
		at := Cursor{Position: Position{choice: choice}, IsPiece: true}
		textAt := at
		textAt.Field = "text"
		if role != llm.RoleAssistant {
			textAt.Part = -i // The other fields of parts have positive numbers.
		} else if part.Get("thought").Bool() {
			textAt.section = sectionThought
		}
		if !part.IsObject() {
			c.MarkInexact(textAt, llm.Unsupported)
		}
		for name, value := range jsonview.Fields(part) {
			switch {
			case value.Type == gjson.Null:
			case name == "text":
				c.keepEmpty(textAt)
				c.AddText(textAt, value.Str)
			default:
				at.Part = len(c.Fragments) + 1
				collectGeminiField(c, at, name, value)
			}
		}
	}
}

// collectGeminiField reads a field of a part other than its text. The API accepts camel case and snake case.
func collectGeminiField(c *Collector, at Cursor, name string, value gjson.Result) {
	switch strings.ToLower(strings.ReplaceAll(name, "_", "")) {
	case "thought", "thoughtsignature", "partmetadata", "videometadata", "mediaresolution":
	case "functioncall":
		at.isCall = true
		call := c.fragmentAt(at)
		call.id, call.Name = value.Get("id").Str, value.Get("name").Str
		c.addArguments(at, value.Get("args"))
	case "functionresponse":
		if !jsonview.IsEmpty(value.Get("parts")) {
			at = c.MarkInexact(at, llm.Media)
		}
		at.section, at.isFailedResult = sectionResult, isErrorValue(value.Get("response.error"))
		c.results++
		result := c.fragmentAt(at)
		result.id, result.Name = jsonview.Label(value.Get("id")), jsonview.Label(value.Get("name"))
		c.AddText(at, jsonview.Compact(value.Get("response").Raw))
	case "inlinedata", "filedata":
		at = c.MarkInexact(at, llm.Media)
		at.Field = "text"
		c.AddText(at, jsonview.FirstField(value, "fileUri", "file_uri").Str)
	case "executablecode", "codeexecutionresult":
		at = c.MarkInexact(at, llm.Unsupported)
		at.section = sectionThought
		c.AddText(at, cmp.Or(value.Get("code").Str, value.Get("output").Str))
	default:
		c.MarkInexact(at, llm.Unsupported)
	}
}

func (gemini) collectFrame(c *Collector, frame gjson.Result, p *Payload) {
	jsonview.SetID(&p.ResponseID, frame, "responseId")
	for _, candidate := range jsonview.Elements(frame.Get("candidates")) {
		CollectGeminiParts(c, int(candidate.Get("index").Int()), candidate.Get("content"), llm.RoleAssistant)
	}
	c.ReadError(frame.Get("error.message"))
}

// joinGeminiTurns appends the texts that span consecutive model turns. The SDK resends each streamed chunk as a turn.
func joinGeminiTurns(texts []SplitText, turns jsonview.Value, depth int) []SplitText {
	var joiner partJoiner
	for _, turn := range turns.Elements() {
		if turn.Get("role").Str() == "model" {
			joiner.add(turn.Get("parts"))
			continue
		}
		texts = appendSplitTexts(joiner.flush(texts), turn, depth)
	}
	return joiner.flush(texts)
}

// geminiEnum lists the names of an enum's values from 1 on. Google's clients ask for numbers (enum-encoding=int), which
// the Gemini API and Vertex AI assign differently.
type geminiEnum struct {
	geminiAPI, vertexAI []string
}

// These are Candidate.FinishReason and the reasons of PromptFeedback in google.ai.generativelanguage.v1beta and
// google.cloud.aiplatform.v1.
var (
	geminiFinishReasons = geminiEnum{
		geminiAPI: []string{
			"STOP", "MAX_TOKENS", "SAFETY", "RECITATION", "OTHER", "LANGUAGE", "BLOCKLIST", "PROHIBITED_CONTENT", "SPII",
			"MALFORMED_FUNCTION_CALL", "IMAGE_SAFETY", "UNEXPECTED_TOOL_CALL", "TOO_MANY_TOOL_CALLS",
			"IMAGE_PROHIBITED_CONTENT", "IMAGE_OTHER", "NO_IMAGE", "IMAGE_RECITATION",
		},
		vertexAI: []string{
			"STOP", "MAX_TOKENS", "SAFETY", "RECITATION", "OTHER", "BLOCKLIST", "PROHIBITED_CONTENT", "SPII",
			"MALFORMED_FUNCTION_CALL", "MODEL_ARMOR",
		},
	}
	geminiBlockReasons = geminiEnum{
		geminiAPI: []string{"SAFETY", "OTHER", "BLOCKLIST", "PROHIBITED_CONTENT", "IMAGE_SAFETY"},
		vertexAI:  []string{"SAFETY", "OTHER", "BLOCKLIST", "PROHIBITED_CONTENT", "MODEL_ARMOR", "JAILBREAK"},
	}
)

// GeminiFinishReason returns the name of the finish reason of a candidate, or "".
func GeminiFinishReason(candidate gjson.Result, isVertexAI bool) string {
	return geminiFinishReasons.name(candidate.Get("finishReason"), isVertexAI)
}

// name returns the name of a value that is a name or a number. It is "" for 0, which means that there is no value.
func (e geminiEnum) name(value gjson.Result, isVertexAI bool) string {
	names := e.geminiAPI
	if isVertexAI {
		names = e.vertexAI
	}
	switch {
	case value.Type != gjson.Number || value.Num < 1:
		return value.Str
	case value.Num > float64(len(names)):
		return "OTHER"
	default:
		return names[value.Int()-1]
	}
}

// isVertexAIPath reports whether a path names a model as Vertex AI does: by its publisher, or by its endpoint.
func isVertexAIPath(path string) bool {
	return strings.Contains(path, "/publishers/") || strings.Contains(path, "/endpoints/")
}
