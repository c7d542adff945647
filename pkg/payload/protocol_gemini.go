/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"cmp"
	"iter"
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
	models := []string{"/v1/models/*", "/v1beta/models/*", "/publishers/*/models/*"}
	return traits{
		inferencePaths: joinPaths(models,
			":generateContent", ":streamGenerateContent", ":embedContent", ":batchEmbedContents"),
		routes: []Route{
			{"Gemini", RouteDiscovery, http.MethodGet, []string{"/v1beta/models", "/v1beta/models/*"}},
		},
		credentials: []string{
			"tools.*.retrieval.externalApi.authConfig.apiKeyConfig.apiKeyString",
			"tools.*.retrieval.externalApi.apiAuth.apiKeyConfig.apiKeyString",
		},
		structure: expandPatterns([]string{"contents.*", "candidates.*.content"},
			[]string{"role", "parts.*.functionCall.name", "parts.*.functionResponse.name"},
			"toolConfig", "generationConfig", "usageMetadata"),
		outputRepeats: []string{"candidates.*.groundingMetadata.groundingSupports"},
		partLists:     map[string]partListReader{"parts": joinParts, "contents": joinGeminiTurns},
		volatileFields: []string{
			"responseId", "modelVersion", "createTime", "usageMetadata", "candidates.*.content.parts.*.thoughtSignature",
		},
		streamsAsArray: true,
		settingAliases: map[string]string{
			"generationConfig": SettingGroup, "generation_config": SettingGroup,
			"thinkingConfig": SettingGroup, "thinking_config": SettingGroup,
			"thinkingLevel": "reasoning_effort", "thinking_level": "reasoning_effort",
			"responseMimeType": "response_format", "response_mime_type": "response_format",
			"responseSchema": "response_schema", "responseJsonSchema": "response_schema",
			"response_json_schema": "response_schema", "thinkingBudget": "thinking_budget",
			"toolConfig": "tool_choice", "tool_config": "tool_choice",
			"candidateCount": "n", "candidate_count": "n",
			"maxOutputTokens": "max_tokens", "max_output_tokens": "max_tokens",
			"responseLogprobs": "logprobs", "response_logprobs": "logprobs",
			"stopSequences": "stop", "stop_sequences": "stop",
			"frequencyPenalty": "frequency_penalty", "presencePenalty": "presence_penalty",
			"topP": "top_p", "topK": "top_k", "outputDimensionality": "dimensions",
		},
		historyField: "contents",
		modelMarkers: []string{`"role":"model"`},
		naturalEnds:  []string{"stop"},
		textFields:   []string{"functionDeclarations", "function_declarations"},
		hiddenInputs: map[string]llm.Inexactness{
			"cachedContent": llm.ServerState, "cached_content": llm.ServerState,
			"continuationToken": llm.ServerState, "continuation_token": llm.ServerState,
		},
	}
}

func (gemini) matchPath(path string) (Operation, bool) {
	if hasAnySuffix(path, ":generateContent", ":streamGenerateContent") {
		return OperationChat, true
	}
	return OperationEmbeddings, hasAnySuffix(path, ":embedContent", ":batchEmbedContents")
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
			s.setUsage(Usage{
				InputTokens:     tokenCount(value.Get("promptTokenCount")) + toolResults,
				CachedTokens:    tokenCount(value.Get("cachedContentTokenCount")),
				OutputTokens:    tokenCount(value.Get("candidatesTokenCount")) + thoughts,
				ReasoningTokens: thoughts,
			})
		case "candidates":
			for _, candidate := range jsonview.Elements(value) {
				reason := geminiFinishReasons.name(candidate.Get("finishReason"), s.isVertexAI)
				s.observeChoice(candidate.Get("index").Int(), reason)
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

func (g gemini) decodeRequest(d Decoder, body Body, p *Payload) {
	request := jsonview.ParseCopy(body.Data)
	c := collector{isVerbatim: d.isVerbatim, isOutsideHistory: true}
	collectGeminiParts(&c, 0, jsonview.FirstField(request, "systemInstruction", "system_instruction"), llm.RoleSystem)
	c.flushMessage(llm.RoleSystem, p)

	tools := request.Get("tools")
	for _, tool := range jsonview.Elements(tools) {
		functions := jsonview.FirstField(tool, "functionDeclarations", "function_declarations")
		p.addTools(functions, gjson.Result{})
	}
	toolTexts := collector{isOutsideHistory: true}
	toolTexts.read(cursor{inexact: llm.Annotation}, tools)
	toolTexts.flushMessage("tools", p)

	for name, value := range jsonview.Fields(request) {
		c.isOutsideHistory = name != "contents"
		switch name {
		case "contents":
			for _, turn := range jsonview.Elements(value) {
				g.collectTurn(&c, turn, p)
			}
			c.flushMessage(llm.RoleAssistant, p)
		case "content":
			collectGeminiParts(&c, 0, value, llm.RoleUser)
			c.flushMessage(llm.RoleUser, p)
		case "requests":
			for i, embedding := range jsonview.Elements(value) {
				collectGeminiParts(&c, i, embedding.Get("content"), llm.RoleUser)
			}
			c.flushMessage(llm.RoleUser, p)
		case "model", "tools", "systemInstruction", "system_instruction":
		default:
			p.addParameter(name, value)
		}
	}
	p.sortParameters()
}

// collectTurn joins consecutive turns of the model, because the SDK resends each streamed chunk as a turn.
func (gemini) collectTurn(c *collector, turn gjson.Result, p *Payload) {
	if turn.Get("role").Str == "model" {
		collectGeminiParts(c, 0, turn, llm.RoleAssistant)
		c.hasReadAnswer = true
		return
	}
	c.flushMessage(llm.RoleAssistant, p)
	collectGeminiParts(c, 0, turn, llm.RoleUser)
	c.flushMessage(llm.RoleUser, p)
}

func (gemini) collectAnswers(c *collector, response gjson.Result, p *Payload) iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, candidate := range jsonview.Elements(response.Get("candidates")) {
			collectGeminiParts(c, 0, candidate.Get("content"), llm.RoleAssistant)
			c.flushMessage(llm.RoleAssistant, p)
			const isVertexAI = false // Both APIs have the same number for the only natural end.
			if !yield(cmp.Or(geminiFinishReasons.name(candidate.Get("finishReason"), isVertexAI), ErrorTypeIncomplete)) {
				return
			}
		}
	}
}

// collectGeminiParts reads the parts of a content. The model's text parts form one text, because they may end inside
// a word.
func collectGeminiParts(c *collector, choice int, content gjson.Result, role string) {
	for i, part := range jsonview.Elements(content.Get("parts")) {
		at := cursor{position: position{choice: choice}, isPiece: true}
		textAt := at
		textAt.field = "text"
		if role != llm.RoleAssistant {
			textAt.part = -i // The other fields of parts have positive numbers.
		} else if part.Get("thought").Bool() {
			textAt.section = sectionThought
		}
		if !part.IsObject() {
			c.markInexact(textAt, llm.Unsupported)
		}
		for name, value := range jsonview.Fields(part) {
			switch {
			case value.Type == gjson.Null:
			case name == "text":
				c.keepEmpty(textAt)
				c.addText(textAt, value.Str)
			default:
				at.part = len(c.fragments) + 1
				collectGeminiField(c, at, name, value)
			}
		}
	}
}

// collectGeminiField reads a field of a part other than its text. The API accepts camel case and snake case.
func collectGeminiField(c *collector, at cursor, name string, value gjson.Result) {
	switch strings.ToLower(strings.ReplaceAll(name, "_", "")) {
	case "thought", "thoughtsignature", "partmetadata", "videometadata", "mediaresolution":
	case "functioncall":
		at.isCall = true
		call := c.fragmentAt(at)
		call.id, call.name = value.Get("id").Str, value.Get("name").Str
		c.addArguments(at, value.Get("args"))
	case "functionresponse":
		if !jsonview.IsEmpty(value.Get("parts")) {
			at = c.markInexact(at, llm.Media)
		}
		at.section = sectionResult
		c.results++
		result := c.fragmentAt(at)
		result.id, result.name = jsonview.Label(value.Get("id")), jsonview.Label(value.Get("name"))
		c.addText(at, jsonview.Compact(value.Get("response").Raw))
	case "inlinedata", "filedata":
		at = c.markInexact(at, llm.Media)
		at.field = "text"
		c.addText(at, jsonview.FirstField(value, "fileUri", "file_uri").Str)
	case "executablecode", "codeexecutionresult":
		at = c.markInexact(at, llm.Unsupported)
		at.section = sectionThought
		c.addText(at, cmp.Or(value.Get("code").Str, value.Get("output").Str))
	default:
		c.markInexact(at, llm.Unsupported)
	}
}

func (gemini) decodeResponse(_ Decoder, body Body, p *Payload) {
	collectResponse(body, p, func(c *collector, frame gjson.Result) {
		jsonview.SetID(&p.ResponseID, frame, "responseId")
		for _, candidate := range jsonview.Elements(frame.Get("candidates")) {
			collectGeminiParts(c, int(candidate.Get("index").Int()), candidate.Get("content"), llm.RoleAssistant)
		}
		c.readError(frame.Get("error.message"))
	})
}

// joinGeminiTurns appends the texts that span consecutive model turns. The SDK resends each streamed chunk as a turn.
func joinGeminiTurns(texts []SplitText, turns gjson.Result, depth int) []SplitText {
	var joiner partJoiner
	for _, turn := range jsonview.Elements(turns) {
		if turn.Get("role").Str == "model" {
			joiner.add(turn.Get("parts"))
			continue
		}
		texts = appendSplitTexts(joiner.flush(texts), turn, depth)
	}
	return joiner.flush(texts)
}
