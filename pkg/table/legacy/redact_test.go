/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
)

func TestCredentialsAreRedactedByDefault(t *testing.T) {
	const tools = `"tools": [{"type":"mcp", "authorization": "SECRET", "headers":{"X-Key":"SECRET"}}]`
	const stream = "event: response.created\ndata: {\"type\":\"response.created\",\"response\":{" + tools + "}}\n\n"
	const form = "--b\r\nContent-Disposition: form-data; name=\"prompt\"\r\n\r\napi_key\r\n" +
		"--b\r\ncontent-disposition: form-data; name=\"api_key\"\r\n\r\nSECRET"
	for name, test := range map[string]struct{ path, request, response string }{
		"form":             {"/v1/audio/transcriptions", form + "\r\n--b--\r\n", `{}`},
		"truncated form":   {"/v1/audio/transcriptions", form, `{}`},
		"request":          {"/v1/responses", `{"input":"Hi", ` + tools + `}`, `{}`},
		"response":         {"/v1/responses", `{}`, `{` + tools + `}`},
		"stream":           {"/v1/responses", `{}`, stream},
		"Anthropic":        {"/v1/messages", `{"mcp_servers":[{"authorization_token":"SECRET"}]}`, `{}`},
		"without a secret": {"/v1/responses", `{"input":"authorization"}`, `{}`},
		"validation error": {"/v1/responses", `{}`, `{"detail":[{"type":"missing","input":{` + tools + `}}]}`},
		"Anthropic batch": {
			"/v1/messages/batches", `{"requests":[{"params":{"mcp_servers":[{"authorization_token":"SECRET"}]}}]}`,
			`{}`,
		},
		"A2A 1.0": {
			"/a2a", `{"jsonrpc":"2.0","params":{"taskId":"1","url":"u","token":"SECRET"}}`,
			`{"jsonrpc":"2.0","result":{"taskId":"1","url":"u","token":"SECRET"}}`,
		},
		"another token": {"/predict", `{"params":{"token":"Hi"}}`, `{"token":"Hi"}`},
		"A2A over REST": {
			"/tasks/1/pushNotificationConfigs", `{"config":{"pushNotificationConfig":{"token":"SECRET"}}}`,
			`{"pushNotificationConfig":{"authentication":{"credentials":"SECRET"}}}`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			to, _ := open(t, func(o *table.Options) { o.NoSync = true })
			add(t, to, exchangeEvents(test.path, test.request, test.response)...)

			x := onlyExchange(t, to, table.Filter{})
			redacted := strings.NewReplacer("SECRET", "***").Replace
			if x.Request != redacted(test.request) || x.Response != redacted(test.response) {
				t.Errorf("request = %s\nresponse = %s", x.Request, x.Response)
			}
			if want := strings.Contains(test.request+test.response, "SECRET"); x.Redacted != want {
				t.Errorf("redacted = %t, want %t", x.Redacted, want)
			}
			checkNoSecret(t, x)
		})
	}
}

func TestRedactionOfResponses(t *testing.T) {
	const secretPrompt, cleanPrompt = `{"prompt":"My password is SECRET","model":"m"}`, `{"prompt":"Hi"}`
	const generated = `{"response":"OK","done":true,"context":[1,2]}`
	const toolCall = `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"f"}}`
	mcpEvent := func(result string) string {
		return "event: message\r\ndata: {\"jsonrpc\":\"2.0\",\"id\":1,\"result\":" + result + "}\r\n\r\n"
	}
	cleanMCP := mcpEvent(`{"content":[{"type":"text","text":"sent"}]}`)
	const cleanEvents, cleanLines = "data: Hello\n\ndata: you\n\n", "{\"a\":\"Hel\"}\n{\"a\":\"lo\"}\n"
	const chunk = `{"candidates":[{"content":{"parts":[{"text":"TEXT"}]}}]}`
	geminiArray := "[" + strings.Replace(chunk, "TEXT", "The pass", 1) + ",\n" +
		strings.Replace(chunk, "TEXT", "word is SECRET", 1) + "]"

	// An empty want is an omitted body.
	for name, test := range map[string]struct{ path, request, response, want string }{
		"token IDs of a redacted prompt": {
			"/api/generate", secretPrompt, generated, `{"response":"OK","done":true,"context":"***"}`,
		},
		"token IDs of a clean prompt": {"/api/generate", cleanPrompt, generated, generated},
		"log probabilities": {
			"/v1/chat/completions", cleanPrompt,
			`{"choices":[{"message":{"content":"password=SECRET"},"logprobs":{"content":[{"token":"SECRET"}]}}]}`,
			`{"choices":[{"message":"***","logprobs":"***"}]}`,
		},
		"clean MCP stream": {"/mcp", toolCall, cleanMCP, cleanMCP},
		"MCP stream": {
			"/mcp", toolCall, mcpEvent(`{"content":[{"text":"password=SECRET"}],"structuredContent":{"a":"SECRET"}}`),
			mcpEvent(`{"content":["***"],"structuredContent":"***"}`),
		},
		"clean events":           {"/predict", cleanPrompt, cleanEvents, cleanEvents},
		"clean JSON lines":       {"/predict", cleanPrompt, cleanLines, cleanLines},
		"name in two events":     {"/predict", cleanPrompt, "data: pass\n\ndata: word=SECRET\n\n", ""},
		"value in the next line": {"/predict", cleanPrompt, "{\"a\":\"password=\"}\n{\"a\":\"SECRET\"}\n", ""},
		"stream as a JSON array": {"/v1/models/g:streamGenerateContent", cleanPrompt, geminiArray, ""},
	} {
		for _, order := range []string{"request first", "response first"} {
			t.Run(name+"/"+order, func(t *testing.T) {
				to, _ := open(t, func(o *table.Options) { o.NoSync, o.Redact = true, []string{"password"} })
				events := exchangeEvents(test.path, test.request, test.response)
				if order == "response first" {
					slices.Reverse(events)
				}
				add(t, to, events...)

				x := onlyExchange(t, to, table.Filter{})
				if x.Response != test.want || (x.ResponseOmitted == "redaction") != (test.want == "") {
					t.Errorf("response = %q, omitted = %q, want %q", x.Response, x.ResponseOmitted, test.want)
				}
				if want := test.want != test.response; x.Redacted != want {
					t.Errorf("redacted = %t, want %t", x.Redacted, want)
				}
				checkNoSecret(t, x)
			})
		}
	}
}

func TestRedactionOfSplitTurns(t *testing.T) {
	const request = `{"contents":[{"role":"user","parts":[{"text":"Hi"}]},` +
		`{"role":"model","parts":[{"text":"The password"}]},{"role":"model","parts":[{"text":" is SECRET"}]},` +
		`{"role":"user","parts":[{"text":"Thanks"}]}]}`
	to, _ := open(t, func(o *table.Options) { o.NoSync, o.Redact = true, []string{"password"} })
	add(t, to, exchangeEvents("/v1beta/models/g:generateContent", request, `{}`)...)

	x := onlyExchange(t, to, table.Filter{})
	if want := strings.NewReplacer("The password", "***", " is SECRET", "***").Replace(request); x.Request != want {
		t.Errorf("request = %s, want %s", x.Request, want)
	}
	checkNoSecret(t, x)
}

func TestRedactionOfContentParts(t *testing.T) {
	const first, second = `{"type":"text","text":"My password"}`, `{"type":"text","text":" is SECRET"}`
	const parts = first + "," + second
	for name, test := range map[string]struct{ path, request string }{
		"chat":        {"/v1/chat/completions", `{"messages":[{"role":"user","content":[` + parts + `]}]}`},
		"tool output": {"/v1/responses", `{"input":[{"type":"function_call_output","output":[` + parts + `]}]}`},
		"system":      {"/v1/messages", `{"system":[` + parts + `]}`},
		"nested": {
			"/v1/messages", `{"messages":[{"content":[` + first + `,{"content":[` + parts + `]},` + second + `]}]}`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			to, _ := open(t, func(o *table.Options) { o.NoSync, o.Redact = true, []string{"password"} })
			add(t, to, exchangeEvents(test.path, test.request, `{}`)...)

			x := onlyExchange(t, to, table.Filter{})
			want := strings.NewReplacer("My password", "***", " is SECRET", "***").Replace(test.request)
			if x.Request != want {
				t.Errorf("request = %s, want %s", x.Request, want)
			}
			checkNoSecret(t, x)
		})
	}
}

func TestRedactionOfOllamaContext(t *testing.T) {
	const request = `{"model":"m","prompt":"Go on","context":[1,2]}`
	const response = `{"response":"OK","done":true,"context":[1,2,3]}`
	redacted := strings.NewReplacer("[1,2]", `"***"`, "[1,2,3]", `"***"`).Replace
	for name, test := range map[string]struct {
		path                      string
		names                     []string
		wantRequest, wantResponse string
	}{
		"follow-up":     {"/api/generate", []string{"password"}, redacted(request), redacted(response)},
		"without names": {"/api/generate", nil, request, response},
		"another API":   {"/predict", []string{"password"}, request, response},
	} {
		for _, order := range []string{"request first", "response first"} {
			t.Run(name+"/"+order, func(t *testing.T) {
				to, _ := open(t, func(o *table.Options) { o.NoSync, o.Redact = true, test.names })
				events := exchangeEvents(test.path, request, response)
				if order == "response first" {
					slices.Reverse(events)
				}
				add(t, to, events...)

				x := onlyExchange(t, to, table.Filter{})
				if x.Request != test.wantRequest || x.Response != test.wantResponse {
					t.Errorf("request = %s\nresponse = %s", x.Request, x.Response)
				}
			})
		}
	}
}

func TestBinaryTensorsKeepTheirLength(t *testing.T) {
	const header = `{"inputs":[{"name":"a","datatype":"BYTES","parameters":{"binary_data_size":24}}]}`
	const request = header + "\x14\x00\x00\x00" + `{"api_key":"sample"}`
	events := exchangeEvents("/v2/models/m/infer", request, `{}`)
	events[0].SetExtension("inferenceheaderlen", len(header))
	to, _ := open(t, func(o *table.Options) { o.NoSync = true })
	add(t, to, events...)

	if x := onlyExchange(t, to, table.Filter{}); string(x.RequestBinary) != request {
		t.Errorf("request = %q, want %q", x.RequestBinary, request)
	}
}

func checkNoSecret(t *testing.T, x *table.Exchange) {
	t.Helper()
	row, err := json.Marshal(x)
	if err != nil || strings.Contains(string(row), "SECRET") {
		t.Errorf("the row has the secret: %s, %v", row, err)
	}
}
