/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"cmp"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

// gemini decodes Google's Gemini API. A stream is server-sent events or a JSON array. Requests may use snake case.
type gemini struct{}

var geminiTraits = traits{
	name:   ProtocolGemini,
	family: FamilyLLM,
	credentials: []string{
		"tools.*.mcpServers.*.streamableHttpTransport.headers.*",
		"tools.*.mcp_servers.*.streamable_http_transport.headers.*",
		"tools.*.retrieval.externalApi.authConfig.apiKeyConfig.apiKeyString",
		"tools.*.retrieval.externalApi.apiAuth.apiKeyConfig.apiKeyString",
	},
	outputRepeats: []string{"candidates.*.logprobsResult", "candidates.*.groundingMetadata.groundingSupports"},
}

func (gemini) traits() *traits { return &geminiTraits }

func (gemini) matchPath(path string) (Operation, bool) {
	if hasAnySuffix(path, ":generateContent", ":streamGenerateContent") {
		return OperationChat, true
	}
	return OperationEmbeddings, hasAnySuffix(path, ":embedContent", ":batchEmbedContents")
}

func (gemini) matchRequest(request Request) (Operation, bool) {
	return OperationChat, request.Path == "" && parseView(request.Body.Data).Get("contents.0.parts").IsArray()
}

func (gemini) matchResponse(frame gjson.Result) bool {
	return frame.Get("candidates.0").IsObject() || hasAnyField(frame, "usageMetadata", "promptFeedback")
}

func (gemini) readRequestMetadata(d Decoder, _ Body, metadata *Metadata) {
	metadata.RequestModel = modelFromPath(d.rawPath)
}

func (gemini) observe(frame gjson.Result, s *summary) {
	for name, value := range fields(frame) {
		switch name {
		case "modelVersion":
			setLabel(&s.model, value)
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
			for _, candidate := range elements(value) {
				s.observeChoice(candidate.Get("index").Int(), candidate.Get("finishReason").Str)
			}
		case "promptFeedback":
			if reason := value.Get("blockReason").Str; reason != "" {
				s.observeChoice(0, reason)
			}
		case "error":
			if status := label(value.Get("status")); status != "" {
				s.setError(status)
			}
			s.observeError(value)
		}
	}
}

func (gemini) merge(frame gjson.Result, m *merger) {
	m.mergeFrame(frame)
}

func (gemini) finishMerge(m *merger, _ *summary) {
	m.root.field("candidates").sortedObjects()
}

func (gemini) decodeRequest(_ Decoder, body Body, p *Payload) {
	request := parseCopy(body.Data)
	c := collector{isStream: true}
	collectGeminiParts(&c, 0, firstField(request, "systemInstruction", "system_instruction"))
	c.flushMessage(llm.RoleSystem, p)

	tools := request.Get("tools")
	for _, tool := range elements(tools) {
		functions := firstField(tool, "functionDeclarations", "function_declarations")
		p.addTools(functions, "parameters", "parametersJsonSchema", "parameters_json_schema")
	}
	var toolTexts collector
	toolTexts.read(position{}, tools)
	toolTexts.flushMessage("tools", p)

	for name, value := range fields(request) {
		switch name {
		case "contents":
			collectGeminiTurns(&c, value, p)
		case "content":
			collectGeminiParts(&c, 0, value)
			c.flushMessage(llm.RoleUser, p)
		case "requests":
			for i, embedding := range elements(value) {
				collectGeminiParts(&c, i, embedding.Get("content"))
			}
			c.flushMessage(llm.RoleUser, p)
		case "model", "tools", "systemInstruction", "system_instruction":
		default:
			p.addParameter(name, value)
		}
	}
	p.sortParameters()
}

// collectGeminiTurns joins consecutive turns of the model, because the SDK resends each streamed chunk as a turn.
func collectGeminiTurns(c *collector, contents gjson.Result, p *Payload) {
	for _, content := range elements(contents) {
		collectGeminiTurn(c, content, p)
	}
	c.flushMessage(llm.RoleAssistant, p)
}

// collectGeminiTurn leaves a turn of the model in the collector.
func collectGeminiTurn(c *collector, content gjson.Result, p *Payload) {
	if content.Get("role").Str == "model" {
		collectGeminiParts(c, 0, content)
		return
	}
	c.flushMessage(llm.RoleAssistant, p)
	collectGeminiParts(c, 0, content)
	c.flushMessage(llm.RoleUser, p)
}

// collectGeminiParts reads the parts of a content. Its text parts form one text, because they may end inside a word.
func collectGeminiParts(c *collector, choice int, content gjson.Result) {
	for _, part := range elements(content.Get("parts")) {
		if part.Type == gjson.String { // Redaction replaces a part or a call with a string.
			c.addText(position{choice: choice, field: "text"}, part.Str)
			continue
		}
		if text := part.Get("text"); text.Exists() {
			c.addText(position{choice: choice, field: "text", isAside: part.Get("thought").Bool()}, text.Str)
			continue
		}
		at := position{choice: choice, part: len(c.fragments) + 1}
		for name, value := range fields(part) {
			switch strings.ToLower(strings.ReplaceAll(name, "_", "")) {
			case "functioncall":
				at.isCall = true
				call := c.fragmentAt(at)
				call.id, call.name = value.Get("id").Str, value.Get("name").Str
				c.addArguments(at, value.Get("args"))
				c.addText(at, value.Str)
			case "functionresponse":
				at.isAside, at.isResult = true, true
				c.resultID = label(value.Get("id"))
				c.fragmentAt(at).name = label(value.Get("name"))
				c.addText(at, compact(value.Get("response").Raw))
				c.resultID = ""
			case "executablecode", "codeexecutionresult":
				at.isAside = true
				c.addText(at, cmp.Or(value.Get("code").Str, value.Get("output").Str))
			case "filedata":
				at.field = "text"
				c.addText(at, firstField(value, "fileUri", "file_uri").Str)
			}
		}
	}
}

func (gemini) decodeResponse(_ Decoder, body Body, p *Payload) {
	collectResponse(body, p, func(c *collector, frame gjson.Result) {
		c.isStream = true
		setLabel(&p.ResponseID, frame.Get("responseId"))
		for _, candidate := range elements(frame.Get("candidates")) {
			collectGeminiParts(c, int(candidate.Get("index").Int()), candidate.Get("content"))
		}
		c.read(position{choice: errorChoice}, frame.Get("error.message"))
	})
}

func (gemini) replayBlocker(_ Decoder, request gjson.Result) ReplayBlocker {
	if firstField(request, "cachedContent", "cached_content").Exists() {
		return ReplayServerState
	}
	for _, tool := range elements(request.Get("tools")) {
		if hasAnyField(tool, "mcpServers", "mcp_servers") {
			return ReplayAgentCall
		}
	}
	return ReplaySafe
}
