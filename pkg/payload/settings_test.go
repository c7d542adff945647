/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/llmrequest"
	"github.com/sidenote-dev/sidenote/pkg/payload"
)

func TestRequestSettings(t *testing.T) {
	type content = llmrequest.SettingsContent
	tests := map[string]struct {
		path, body string
		want       llmrequest.Settings
	}{
		"OpenAI chat": {
			"/v1/chat/completions",
			`{"temperature":0,"top_p":0.9,"frequency_penalty":-1,"presence_penalty":2,"max_completion_tokens":7,
			"max_tokens":null,"seed":9007199254740993,"n":2,"stream":true,"response_format":{"type":"json_schema"},
			"reasoning_effort":"low","stop":"END","user":"ada"}`,
			llmrequest.Settings{
				Temperature: new(0.0), TopP: new(0.9), FrequencyPenalty: new(-1.0), PresencePenalty: new(2.0),
				MaxTokens: new(int64(7)), Seed: new(int64(9007199254740993)), Choices: new(int64(2)), Stream: true,
				OutputType: "json", ReasoningLevel: "low", Content: content{StopSequences: []string{"END"}},
			},
		},
		"OpenAI Responses": {
			"/v1/responses",
			`{"max_output_tokens":7,"reasoning":{"effort":"high"},"text":{"format":{"type":"text"}}}`,
			llmrequest.Settings{MaxTokens: new(int64(7)), ReasoningLevel: "high", OutputType: "text"},
		},
		"OpenAI Responses on a WebSocket": {"/v1/responses", `{"type":"response.create"}`, llmrequest.Settings{Stream: true}},
		"embeddings": {
			"/v1/embeddings",
			`{"encoding_format":"base64","dimensions":256}`,
			llmrequest.Settings{EncodingFormat: "base64", Dimensions: new(int64(256))},
		},
		"Anthropic": {
			"/v1/messages",
			`{"top_k":5,"stop_sequences":["a","b"],"metadata":{"user_id":"ada"},"output_config":{"effort":"max"}}`,
			llmrequest.Settings{
				TopK: new(int64(5)), ReasoningLevel: "max",
				Content: content{StopSequences: []string{"a", "b"}},
			},
		},
		"Gemini": {
			"/v1beta/models/m:streamGenerateContent",
			`{"generationConfig":{"topK":40.0,"maxOutputTokens":7,"responseMimeType":"application/json",
			"thinkingConfig":{"thinkingLevel":"HIGH"}}}`,
			llmrequest.Settings{
				TopK: new(int64(40)), MaxTokens: new(int64(7)), OutputType: "json", ReasoningLevel: "high", Stream: true,
			},
		},
		"Ollama": {
			"/api/chat",
			`{"format":{"type":"object"},"think":true,"options":{"temperature":0.5,"num_predict":7}}`,
			llmrequest.Settings{Temperature: new(0.5), MaxTokens: new(int64(7)), OutputType: "json"},
		},
		"values of another type": {
			"/v1/chat/completions",
			`{"temperature":NaN,"top_p":1e999,"top_k":1.5,"seed":"1","max_tokens":1e30,"reasoning_effort":"a secret",
			"response_format":{"type":"a secret"},"encoding_format":"a secret","stop":[1]}`,
			llmrequest.Settings{},
		},
		"a feature is no setting": {"/v1/models/m:predict", `{"temperature":37}`, llmrequest.Settings{}},
		"MCP prompt": {
			"/mcp",
			`{"id":3,"method":"prompts/get","params":{"name":"review",
			"_meta":{"io.modelcontextprotocol/protocolVersion":"2026-07-28"}}}`,
			llmrequest.Settings{CallNumber: new(int64(3)), PromptName: "review", MCPVersion: "2026-07-28"},
		},
		"MCP resource": {
			"/mcp",
			`{"id":"a","method":"resources/read","params":{"uri":"file:///ada","protocolVersion":"a secret"}}`,
			llmrequest.Settings{Content: content{CallID: "a", ResourceURI: "file:///ada"}},
		},
	}
	for name, test := range tests {
		body := []byte(test.body)
		got := llmrequest.ReadSettings(payload.ForPath(test.path), payload.Body{Data: body})
		clear(body)
		if diff := cmp.Diff(test.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestToolTypeAndSchema(t *testing.T) {
	const schema = `{"type":"object"}`
	for definition, want := range map[string][2]string{
		`{"type":"function","function":{"parameters":` + schema + `}}`: {"function", schema},
		`{"type":"function","parameters":` + schema + `}`:              {"function", schema},
		`{"input_schema":` + schema + `}`:                              {"function", schema},
		`{"parametersJsonSchema":` + schema + `}`:                      {"function", schema},
		`{"type":"web_search"}`:                                        {"web_search", ""},
		`{"parameters":"***"}`:                                         {"function", ""},
		`{"parameters":{"default":NaN}}`:                               {"function", ""},
	} {
		path, list := chatPath, `[`+definition+`]`
		if strings.Contains(definition, "JsonSchema") {
			path, list = "/v1beta/models/m:generateContent", `[{"functionDeclarations":`+list+`}]`
		}
		tool := contents.Request(payload.ForPath(path), textBody(`{"tools":`+list+`}`)).Tools[0]
		if got := [2]string{tool.Type, tool.Schema}; got != want {
			t.Errorf("%s: got %q, want %q", definition, got, want)
		}
	}
}
