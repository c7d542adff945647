/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/table"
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
			f := newFixture(t, PipelineOptions{})
			x := f.row(newExchange(1, test.path, test.request, test.response)...)
			redacted := strings.NewReplacer("SECRET", "***").Replace
			if x.Request != redacted(test.request) || x.Response != redacted(test.response) {
				t.Errorf("request = %s\nresponse = %s", x.Request, x.Response)
			}
			if want := strings.Contains(test.request+test.response, "SECRET"); x.Redacted != want {
				t.Errorf("redacted = %t, want %t", x.Redacted, want)
			}
			if want := strings.Contains(test.request, "SECRET"); x.RequestRedacted != want {
				t.Errorf("request_redacted = %t, want %t", x.RequestRedacted, want)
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
				f := newFixture(t, redacting("password"))
				events := newExchange(1, test.path, test.request, test.response)
				if order == "response first" {
					slices.Reverse(events)
				}
				x := f.row(events...)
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
	f := newFixture(t, redacting("password"))
	x := f.row(newExchange(1, "/v1beta/models/g:generateContent", request, `{}`)...)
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
			f := newFixture(t, redacting("password"))
			x := f.row(newExchange(1, test.path, test.request, `{}`)...)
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
	const response = `{"model":"m","response":"OK","done":true,"context":[1,2,3]}`
	redacted := strings.NewReplacer("[1,2]", `"***"`, "[1,2,3]", `"***"`).Replace
	for name, test := range map[string]struct {
		path                      string
		names                     []string
		wantRequest, wantResponse string
	}{
		"follow-up":     {"/api/generate", []string{"password"}, redacted(request), redacted(response)},
		"without names": {"/api/generate", nil, request, response},
		"another path":  {"/invocations", []string{"password"}, redacted(request), redacted(response)},
		"another API":   {"/v2/models/m/infer", []string{"password"}, request, response},
	} {
		for _, order := range []string{"request first", "response first"} {
			t.Run(name+"/"+order, func(t *testing.T) {
				f := newFixture(t, redacting(test.names...))
				events := newExchange(1, test.path, request, response)
				if order == "response first" {
					slices.Reverse(events)
				}
				x := f.row(events...)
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
	events := newExchange(1, "/v2/models/m/infer", request, `{}`)
	events[0].SetExtension("inferenceheaderlen", len(header))
	f := newFixture(t, PipelineOptions{})
	if x := f.row(events...); string(x.RequestBinary) != request {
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

func TestRedactionOfBodies(t *testing.T) {
	const omitted = ""
	const unrelated = `{"a":"passwordless","b":["opinion","SPINNING pinned","spin","pines"],"n":1e999}`
	const system = `{"role":"system","content":"Be kind."}`
	const record = `"Here is the record: {\"password\":\"SECRET\"}"`
	nested := strings.Repeat(`[`, 2*maxJSONDepth)

	// Each of these stays as it is, except that *** replaces SECRET.
	tests := map[string]struct{ body, want string }{}
	for name, body := range map[string]string{
		"nested field":    `{ "a":[{"password" : "SECRET" , "b":1.0}],"c":"é"}`,
		"mixed case":      `{"PassWord":"SECRET"}`,
		"escaped name":    `{"p\u0061ssword":"SECRET"}`,
		"repeated field":  `{"pin":"SECRET","pin":"SECRET"}`,
		"unrelated words": unrelated,
		"longer names":    `{"new_password":"SECRET","cardPin":"SECRET","user.password":"SECRET","shipping":1}`,
		"separators":      `{"cardNumber":"SECRET","card-number":"SECRET","Card Number":"SECRET"}`,
		"no separator":    `{"CARDNUMBER":"SECRET"}`,
		"prefixes":        `{"DBPassword":"SECRET","PGPASSWORD":"SECRET","dbpassword":"SECRET"}`,
		"acronyms":        `{"SIMPin":"SECRET","PINCode":"SECRET"}`,
		"plurals":         `{"PINs":"SECRET","CARD_NUMBERS":"SECRET","identities":"SECRET","hashes":"SECRET"}`,
		"Chinese":         `{"用户密码是":"SECRET"}`,
		"JSON in JSON":    `{"a":"{\"b\":\"{\\\"password\\\":\\\"SECRET\\\"}\"}"}`,
		"JSON lines":      "{\"pin\":\"SECRET\"}\r\n\n{\"a\":1}\n{\"pin\":\"SECRET\"}",
		"tool arguments":  `{"arguments":"{\"user\":\"<é>\", \"password\":\"SECRET\"}","more":" [\"<\"]"}`,
		"clean fragment":  `{"instances":[1,2`,
		"clean text":      "502 Bad Gateway",
	} {
		tests[name] = struct{ body, want string }{body, strings.ReplaceAll(body, "SECRET", "***")}
	}
	maps.Copy(tests, map[string]struct{ body, want string }{
		"values of any type": {
			`{"password":{"x":["SECRET"]},"pin":12345678 ,"a":null,"passwords":["SECRET"]}`,
			`{"password":"***","pin":"***" ,"a":null,"passwords":"***"}`,
		},
		"text in parts": {
			`{"parts":[{"text":"The pass"},{"text":"word is"},{"text":" SECRET"}]}`,
			`{"parts":[{"text":"***"},{"text":"***"},{"text":"***"}]}`,
		},
		"parts with escaped names": {
			`{"parts":[{"te\u0078t":"The pass"},{"tex\u0074":"word is SECRET"}]}`,
			`{"parts":[{"te\u0078t":"***"},{"tex\u0074":"***"}]}`,
		},
		"tensor": {
			`{"inputs":[{"name":"age","data":[42]},{"name":"password","datatype":"BYTES","data":["SECRET"]}]}`,
			`{"inputs":[{"name":"age","data":[42]},"***"]}`,
		},
		"column names": {
			`{"dataframe_split":{"columns":["age","password"],"data":[[42,"SECRET"]]},"a":1}`,
			`{"dataframe_split":"***","a":1}`,
		},
		"message keeps only its role": {
			`{"messages":[` + system + `,{"content":` + record + `,"role":"user","name":"SECRET"}]}`,
			`{"messages":[` + system + `,{"role":"user","content":"***"}]}`,
		},
		"long text": {
			`{"system":"This is the record of the customer, use it for your answer:\n\n{\"pin\":\"SECRET\"}","a":1}`,
			`{"system":"***","a":1}`,
		},
		"unknown role":        {`[{"role":"SECRET","content":` + record + `}]`, `["***"]`},
		"key and value":       {`{"a":[{"value":"SECRET","key":"Password"}]}`, `{"a":["***"]}`},
		"CSV in a string":     {`{"a":{"csv":"age,password\n42,SECRET"},"b":1}`, `{"a":"***","b":1}`},
		"truncated arguments": {`{"a":{"arguments":"{\"password\":\"SECRET"}}`, `{"a":"***"}`},
		"JSON before a text":  {`{"a":{"content":"{\"password\":\"SECRET\"} what is this?"}}`, `{"a":"***"}`},

		"binary tensor": {
			`{"inputs":[{"name":"password","parameters":{"binary_data_size":10}}]}` + "\x06\x00\x00\x00SECRET", omitted,
		},
		"header line":        {"[\"age\",\"password\"]\n[42,\"SECRET\"]\n", omitted},
		"UTF-16":             {"{\x00\"\x00p\x00a\x00s\x00s\x00w\x00o\x00r\x00d\x00", omitted},
		"truncated":          {`{"user":"x","password":"SECRET`, omitted},
		"truncated lines":    {"{\n\"password\"\n:\n\"SECRET\"", omitted},
		"truncated, escaped": {`{"p\u0061ssword":"SECRET`, omitted},
		"multi-line event":   {"data: {\ndata: \"password\":\ndata: \"SECRET\"}\n\n", omitted},
		"form":               {"user=x&password=SECRET", omitted},
		"form with brackets": {"user%5Bpassword%5D=SECRET", omitted},
		"XML":                {"<user><Password>SECRET</Password></user>", omitted},
		"compressed":         {"\x1f\x8bSECRET\xff", omitted},
		"deep field":         {nested + `{"password":"SECRET"}`, omitted},
		"deep value":         {`{"password":` + nested + `"SECRET"`, omitted},
	})

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, redacting("password", "pin", "card_number", "identity", "hash", "密码"))
			request := f.ingest(newEvent(table.KindRequest, 1, predictPath, test.body))
			response := f.ingest(newEvent(table.KindResponse, 1, predictPath, test.body))
			// The head writes each event before the two are joined.
			checkNoSecret(t, &request.Exchange)
			checkNoSecret(t, &response.Exchange)

			x := join(request, response)
			if x.Request != test.want || x.Response != test.want || x.RequestBinary != nil || x.ResponseBinary != nil {
				t.Errorf("request  = %.200s\nresponse = %.200s\nwant       %.200s", x.Request, x.Response, test.want)
			}
			isOmitted := x.RequestOmitted == table.OmittedRedaction && x.ResponseOmitted == table.OmittedRedaction
			if isOmitted != (test.want == omitted) || x.Redacted != (test.want != test.body) {
				t.Errorf("omitted = %q and %q, redacted = %t", x.RequestOmitted, x.ResponseOmitted, x.Redacted)
			}
		})
	}
}

func TestRedactionOfStreamedArguments(t *testing.T) {
	stream := func(fragments ...string) string {
		const frame = `data: {"choices":[{"index":0,"delta":{"tool_calls":[{"index":0,"function":{"arguments":%q}}]}}]}`
		var frames strings.Builder
		for _, fragment := range fragments {
			fmt.Fprintf(&frames, frame+"\n\n", fragment)
		}
		return frames.String()
	}
	merged := func(function string) string {
		return `{"choices":[{"finish_reason":"tool_calls","index":0,"message":{"content":null,"tool_calls":[{"function":` +
			function + `}]}}]}`
	}
	const end = `data: {"choices":[{"index":0,"delta":{},"finish_reason":"tool_calls"}]}` + "\n\ndata: [DONE]\n\n"
	const ollamaLines = `{"message":{"content":"{\"pass"},"done":false}` + "\n" +
		`{"message":{"content":"word\":\"SECRET"},"done":false}` + "\n"
	const document = `{"choices":[{"message":{"content":"\"data:\""}}]}`

	for name, test := range map[string]struct{ body, want string }{
		"split name": {
			stream(`{"pass`, `word":"SECRET"}`) + end, merged(`{"arguments":"{\"password\":\"***\"}"}`),
		},
		"split text":     {stream(`The pass`, `word is SECRET`) + end, merged(`"***"`)},
		"aborted":        {stream(`{"pass`, `word":"SECRET"`), ""},
		"aborted lines":  {ollamaLines, ""},
		"clean":          {stream(`{"na`, `me":"x"}`) + end, stream(`{"na`, `me":"x"}`) + end},
		"clean, aborted": {stream(`a text`, ` that breaks off`), stream(`a text`, ` that breaks off`)},
		"not a stream":   {document, document},
	} {
		x := newFixture(t, redacting("password")).row(newEvent(table.KindResponse, 1, chatPath, test.body))
		if x.Response != test.want {
			t.Errorf("%s: response = %s\nwant %s", name, x.Response, test.want)
		}
		checkNoSecret(t, x)
	}
}

func TestRedactionOfTheQuery(t *testing.T) {
	for query, want := range map[string]string{"alt=sse": "alt=sse", "api-version=1": ""} {
		x := newFixture(t, redacting("version")).row(newExchange(1, "/predict", `{}`, `{}`, "urlquery", query)...)
		if isRedacted := want == ""; x.Query != want || x.QueryPartial != isRedacted || x.Redacted != isRedacted {
			t.Errorf("%s: query = %q, partial = %t, redacted = %t", query, x.Query, x.QueryPartial, x.Redacted)
		}
	}
}

func TestInputRepeatsAreRedactedWithoutTheRequest(t *testing.T) {
	response := newEvent(table.KindResponse, 1, "/api/generate", `{"response":"OK","done":true,"context":[1,2]}`)
	if x := newFixture(t, redacting("password")).row(response); !strings.HasSuffix(x.Response, `"context":"***"}`) {
		t.Errorf("response = %s", x.Response)
	}
}

func TestPrepareReplayResult(t *testing.T) {
	x := &table.Exchange{
		Path: "/api/generate", Model: "caf\xe9", ConversationID: "recorded",
		Request:  `{"prompt":"Hi","pin":"SECRET"}`,
		Response: `{"response":"OK","done":true,"context":[1,2]}`,
		Output:   "SECRET", SearchText: "SECRET",
	}
	newFixture(t, redacting("pin")).pipeline.PrepareReplayResult(x)

	want := &table.Exchange{
		Path: "/api/generate", Model: "caf\uFFFD", ConversationID: "recorded",
		Request:  `{"prompt":"Hi","pin":"***"}`,
		Response: `{"response":"OK","done":true,"context":"***"}`,
		Input:    "Hi", Output: "OK", Redacted: true, RequestRedacted: true,
	}
	if diff := cmp.Diff(want, x); diff != "" {
		t.Errorf("result (-want +got):\n%s", diff)
	}
}

func TestNameWithoutLettersIsAnError(t *testing.T) {
	if _, err := NewPipeline(redacting("pin", "_")); err == nil || !strings.Contains(err.Error(), `--redact name "_"`) {
		t.Errorf("error = %v", err)
	}
}
