/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/llmtext"
	"github.com/sidenote-dev/sidenote/pkg/payload"
)

func TestOperation(t *testing.T) {
	for path, want := range map[string]string{
		"/v1/chat/completions":                   "chat",
		"/openai/deployments/d/chat/completions": "chat",
		"/openai/v1/completions":                 "text_completion",
		"/v1/responses":                          "chat",
		"/anthropic/v1/messages":                 "chat",
		"/v1/embeddings":                         "embeddings",
		"/api/embeddings":                        "embeddings",
		"/v2/rerank":                             "rerank",
		"/v1/messages/batches":                   "",
		"/v1/messages/count_tokens":              "",
		"/v1/responses/resp_1":                   "chat",
		"/v1/responses/resp_1/cancel":            "",
		"/v1/responses/input_tokens":             "",
		"/v1/audio/transcriptions":               "transcription",
		"/v1/audio/speech":                       "",
		"/v1/models/m:predict":                   "",
		"/v2/models/m/infer":                     "",
		"/autocompletions":                       "",
		"":                                       "",
	} {
		if got := payload.ForPath(path).Operation(); string(got) != want {
			t.Errorf("%s: got %q, want %q", path, got, want)
		}
	}
}

// TestUsage expects the input, cached, output and reasoning tokens.
func TestUsage(t *testing.T) {
	for _, test := range []struct {
		name, usage string
		want        [4]int64
	}{
		{
			"cache included",
			`{"prompt_tokens":2500,"completion_tokens":30,"total_tokens":2530,"cache_read_input_tokens":2000,` +
				`"cache_creation_input_tokens":400}`,
			[4]int64{2500, 2000, 30},
		},
		{
			"cache included, without a total",
			`{"prompt_tokens":2500,"completion_tokens":30,"cache_read_input_tokens":2000}`,
			[4]int64{2500, 2000, 30},
		},
		{
			"cache counted separately",
			`{"prompt_tokens":100,"completion_tokens":30,"total_tokens":2530,"cache_read_input_tokens":2000,` +
				`"cache_creation_input_tokens":400}`,
			[4]int64{2500, 2000, 30},
		},
		{
			"cache counted separately, and out of the total",
			`{"prompt_tokens":100,"completion_tokens":30,"total_tokens":130,` +
				`"prompt_tokens_details":{"cached_tokens":2000}}`,
			[4]int64{2100, 2000, 30},
		},
		{
			"reasoning counted separately",
			`{"prompt_tokens":20,"completion_tokens":5,"total_tokens":125,` +
				`"completion_tokens_details":{"reasoning_tokens":100}}`,
			[4]int64{20, 0, 105, 100},
		},
		{"a total alone", `{"total_tokens":56}`, [4]int64{56}},
		{
			"Anthropic's",
			`{"input_tokens":3,"cache_read_input_tokens":50,"cache_creation_input_tokens":7,"output_tokens":4}`,
			[4]int64{60, 50, 4},
		},
		{
			"Anthropic's with a summary",
			`{"input_tokens":200,"output_tokens":10,"cache_read_input_tokens":0,"iterations":[{"type":"compaction",` +
				`"input_tokens":1000,"output_tokens":80,"cache_read_input_tokens":50000},{"type":"message",` +
				`"input_tokens":200,"output_tokens":10}]}`,
			[4]int64{51200, 50000, 90},
		},
		{
			"Anthropic's of two models",
			`{"input_tokens":300,"output_tokens":20,"iterations":[{"type":"message","input_tokens":290,` +
				`"output_tokens":5},{"type":"fallback_message","input_tokens":300,"output_tokens":20}]}`,
			[4]int64{590, 0, 25},
		},
		{
			"Anthropic's with advice",
			`{"input_tokens":412,"cache_read_input_tokens":0,"cache_creation_input_tokens":0,"output_tokens":531,` +
				`"iterations":[{"type":"message","input_tokens":412,"output_tokens":89},{"type":"advisor_message",` +
				`"model":"m-2","input_tokens":823,"output_tokens":1612,"cache_creation":null},{"type":"message",` +
				`"input_tokens":1348,"cache_read_input_tokens":412,"output_tokens":442}]}`,
			[4]int64{2995, 412, 2143},
		},
		{
			"OpenAI's responses",
			`{"input_tokens":36,"input_tokens_details":{"cached_tokens":30},"output_tokens":87,"total_tokens":123}`,
			[4]int64{36, 30, 87},
		},
		{"none", `{"prompt_tokens":"12","completion_tokens":-1,"total_tokens":null}`, [4]int64{}},
	} {
		metadata := payload.ForPath(chatPath).ResponseMetadata(textBody(`{"usage":` + test.usage + `}`))
		if got := tokenCounts(metadata); got != test.want {
			t.Errorf("%s: got %v, want %v", test.name, got, test.want)
		}
	}

	stream := events(
		`{"usage":{"prompt_tokens":40,"completion_tokens":3}}`,
		`{"usage":{"prompt_tokens":0,"completion_tokens":0}}`,
	)
	got := tokenCounts(payload.ForPath(chatPath).ResponseMetadata(textBody(stream)))
	if want := [4]int64{40, 0, 3}; got != want {
		t.Errorf("zeros after the counts: got %v, want %v", got, want)
	}
}

func TestMergeable(t *testing.T) {
	delta := func(delta string) string { return `{"choices":[{"index":0,"delta":` + delta + `}]}` }
	var calls []string
	for i := range 1001 {
		calls = append(calls, delta(fmt.Sprintf(`{"tool_calls":[{"index":%d,"function":{"arguments":"{}"}}]}`, i)))
	}
	for _, test := range []struct {
		name, path string
		frames     []string
		merges     bool
	}{
		{
			"one choice of two", "/v1/completions",
			[]string{`{"choices":[{"index":1,"text":"a","finish_reason":"stop"}]}`},
			false,
		},
		{
			"both", "/v1/completions",
			[]string{
				`{"choices":[{"index":1,"text":"a","finish_reason":"stop"},{"index":0,"text":"b",` +
					`"finish_reason":"stop"}]}`,
			},
			true,
		},
		{"two fragments", "/v1/chat/completions", []string{delta(`{"content":"a"}`), delta(`{"content":"b"}`)}, true},
		{"two fragments elsewhere", "/v1/other", []string{delta(`{"content":"a"}`), delta(`{"content":"b"}`)}, true},
		{
			"a character in two frames", "/v1/chat/completions",
			[]string{delta(`{"content":"\ud83d"}`), delta(`{"content":"\ude00"}`)},
			false,
		},
		{
			"a list after a text", "/v1/chat/completions",
			[]string{delta(`{"content":"a"}`), delta(`{"content":[{"type":"text","text":"b"}]}`)},
			false,
		},
		{"a thousand tools", "/v1/chat/completions", calls[:1000], true},
		{"more tools", "/v1/chat/completions", calls, false},
		{"a frame that is no JSON", "/v1/chat/completions", []string{delta(`{"content":"a"}`), `{"choices":`}, false},
		{"more than a frame", "/v1/chat/completions", []string{delta(`{"content":"a"}`) + "}"}, false},
		{
			"an unknown event", "/v1/messages",
			[]string{`{"type":"message_start","message":{"id":"m"}}`, `{"type":"content_block_swap"}`},
			false,
		},
		{
			"the input of a tool that breaks off", "/v1/messages",
			[]string{
				`{"type":"content_block_start","index":0,"content_block":{"type":"tool_use","input":{}}}`,
				`{"type":"content_block_delta","index":0,"delta":{"type":"input_json_delta","partial_json":"{\"a\":"}}`,
				`{"type":"message_delta","delta":{"stop_reason":"max_tokens"}}`,
			},
			false,
		},
		{"a response without its output", "/v1/responses", []string{`{"type":"response.output_text.delta","delta":"a"}`,
			`{"type":"response.completed","response":{"status":"completed","output":[]}}`}, false},
	} {
		stream := events(test.frames...)
		if !strings.Contains(stream, "finish_reason") {
			stream += events("[DONE]")
		}
		merged, err := contents.Merge(payload.ForPath(test.path), textBody(stream))
		if (err == nil) != test.merges {
			t.Errorf("%s: got error %v, want merged: %t: %.300s", test.name, err, test.merges, merged)
		}
	}
}

// TestOutput expects the reasoning in parentheses. An empty expectation means that the body has no messages.
func TestOutput(t *testing.T) {
	const chat, responses, audio = "/v1/chat/completions", "/v1/responses", "/v1/audio/transcriptions"
	for _, test := range []struct{ name, path, body, want string }{
		{
			"speech", chat,
			`{"choices":[{"index":0,"message":{"role":"assistant","content":null,"audio":{"id":"a-1",` +
				`"data":"UklGRgAA","transcript":"Good morning"}}}]}`,
			`Good morning`,
		},
		{
			"speech in frames", chat,
			events(
				`{"choices":[{"index":0,"delta":{"audio":{"id":"a-1","transcript":"Good"}}}]}`,
				`{"choices":[{"index":0,"delta":{"audio":{"transcript":" morning"}}}]}`,
				`{"choices":[{"index":0,"delta":{"audio":{"data":"UklGRgAA"}}}]}`,
			),
			`Good morning`,
		},
		{
			"JSON", chat,
			`{"choices":[{"message":{"content":"{\"name\": \"M\\u00fcller\\n\"}"}}]}`,
			`{"name": "Müller\n"}`,
		},
		{
			"the call of a tool without JSON", responses,
			`{"output":[{"type":"custom_tool_call","name":"run","input":"ls -l"},{"type":"message",` +
				`"content":[{"type":"refusal","refusal":"No."}]}]}`,
			`run(ls -l) / No.`,
		},
		{
			"a response that broke off", responses,
			events(
				`{"type":"response.output_text.delta","output_index":1,"delta":"I lo"}`,
				`{"type":"response.output_text.delta","output_index":1,"delta":"ok."}`,
				`{"type":"response.output_item.added","output_index":2,"item":{"type":"function_call","name":"look",`+
					`"arguments":""}}`,
				`{"type":"response.function_call_arguments.delta","output_index":2,"delta":"{\"at\":"}`,
			),
			`I look. / look({"at":)`,
		},
		{
			"a response whose last event broke off", responses,
			events(
				`{"type":"response.output_text.delta","output_index":0,"delta":"I look."}`,
				`{"type":"response.completed","response":{"output":[{"type":"message",`+
					`"content":[{"type":"output_text","text":"I lo`,
			),
			`I look.`,
		},
		{
			"a stream that broke off", chat,
			events(
				`{"choices":[{"index":0,"delta":{"content":"I lo"}}]}`,
				`{"choices":[{"index":0,"delta":{"content":"ok`,
			),
			`I look`,
		},
		{
			"an answer that broke off", chat,
			`{"choices":[{"index":0,"message":{"role":"assistant","content":"I lo`,
			`I lo`,
		},
		{
			"compaction", "/v1/messages",
			`{"content":[{"type":"compaction","content":"They said hello."},{"type":"text","text":"Hello"}]}`,
			`Hello (They said hello.)`,
		},
		{
			"a tool of the server", responses,
			`{"output":[{"type":"file_search_call","queries":["bill"],"results":[{"filename":"a.txt",` +
				`"text":"Two euros"}]},{"type":"message","content":[{"type":"output_text","text":"It is two."}]}]}`,
			`It is two. (bill / a.txt / Two euros)`,
		},
		{
			"sources", chat,
			`{"choices":[{"message":{"content":"Dry.","annotations":[{"type":"url_citation",` +
				`"url_citation":{"title":"Weather","url":"https://example.com/"}}]}}]}`,
			`Dry. (Weather / https://example.com/)`,
		},
		{
			"a transcript", audio,
			`{"text":"Hello there","segments":[{"id":0,"text":"Hello there"}],"usage":{"type":"tokens"}}`,
			`Hello there`,
		},
		{"a transcript as text", audio, "Hello there\n", "Hello there / "},
		{
			"a transcript in frames", audio,
			events(
				`{"type":"transcript.text.delta","delta":"Hello"}`,
				`{"type":"transcript.text.delta","delta":" there"}`,
				`{"type":"transcript.text.done","text":"Hello there"}`,
			),
			`Hello there`,
		},
		{
			"OpenAI's error", chat,
			`{"error":{"message":"Too long.","type":"invalid_request_error","param":"messages",` +
				`"code":"context_length_exceeded"}}`,
			`Too long.`,
		},
		{
			"Anthropic's error", "/v1/messages",
			`{"type":"error","error":{"type":"overloaded_error","message":"Overloaded"},"request_id":"req_1"}`,
			`Overloaded`,
		},
		{
			"vLLM's earlier error", chat,
			`{"object":"error","message":"No such model.","type":"NotFoundError","param":null,"code":404}`,
			`No such model.`,
		},
		{"TGI's error", chat, `{"error":"too long","error_type":"validation"}`, `too long`},
		{"FastAPI's error", chat, `{"detail":"Not Found"}`, `Not Found`},
		{
			"FastAPI's error about a field", chat,
			`{"detail":[{"type":"missing","loc":["body","messages"],"msg":"Field required",` +
				`"input":{"prompt":"Hello"}}]}`,
			`body / messages / Field required`,
		},
		{
			"OpenRouter's error", chat,
			`{"error":{"code":502,"message":"The provider failed.","metadata":{"raw":"out of memory"}}}`,
			`The provider failed. / out of memory`,
		},
		{"a proxy's error", chat, `upstream connect error`, `upstream connect error`},
		{"another path", "/v1/models/iris:predict", `{"choices":[{"text":"Hello"}]}`, ``},
		{"no path", "", `{"choices":[{"text":"Hello","finish_reason":"stop"}]}`, `Hello`},
		{"no path, and no language model", "", `{"predictions":["Hello"],"message":"Hello"}`, ``},
	} {
		response := contents.Response(payload.ForPath(test.path), textBody(test.body))
		if test.want == "" {
			response.Text = ""
		}
		got := llmtext.Output(response)
		if reasoning := llmtext.Reasoning(response); reasoning != "" {
			got += " (" + reasoning + ")"
		}
		if got = oneLine(got); got != test.want {
			t.Errorf("%s\ngot  %s\nwant %s", test.name, got, test.want)
		}
	}
}

func TestMessages(t *testing.T) {
	const chat = "/v1/chat/completions"
	form := strings.Join([]string{
		"--X", `Content-Disposition: form-data; name="model"`, "", "whisper-1",
		"--X", `Content-Disposition: form-data; name="prompt"`, "", "A call with Kim",
		"--X", `Content-Disposition: form-data; name="language"`, "", "en",
		"--X", `Content-Disposition: form-data; name="file"; filename="call.wav"`,
		"Content-Type: audio/wav", "", "RIFF$\xff",
		"--X--", "",
	}, "\r\n")
	for _, test := range []struct{ name, path, body, want string }{
		{
			"a tool of OpenAI's chat", chat,
			`{"model":"m","temperature":0.5,"messages":[{"role":"system","content":"Be brief."},{"role":"user",` +
				`"content":[{"type":"text","text":"Weather?"}]},{"role":"assistant","content":null,` +
				`"tool_calls":[{"id":"1","type":"function","function":{"name":"weather",` +
				`"arguments":"{\"city\": \"K\\u00f6ln\"}"}}]},{"role":"tool","tool_call_id":"1",` +
				`"content":"{\"sky\": \"tr\\u00fcb\", \"sign\": \"\\ud83c\\udf27\", \"quote\": \"\\u0022\"}"},` +
				`{"role":"user","content":"And now?"}],"tools":[{"type":"function","function":{"name":"weather",` +
				`"description":"The sky of a city","parameters":{"type":"object","required":["city"],` +
				`"properties":{"city":{"type":"string","description":"Its name"},"id":{"type":"string",` +
				`"description":"Its number"}}}}}]}`,
			`tools: weather / The sky of a city / city / Its name / Its number | system: Be brief. | user: Weather? | ` +
				`assistant: weather({"city":"Köln"}) | tool: {"sky": "trüb", "sign": "🌧", "quote": "\u0022"} | ` +
				`user: And now?`,
		},
		{
			"a tool of Anthropic's", "/v1/messages",
			`{"system":[{"type":"text","text":"Be brief.","cache_control":{"type":"ephemeral","ttl":"5m"}}],` +
				`"messages":[{"role":"user","content":"Weather?"},{"role":"assistant","content":[{"type":"thinking",` +
				`"thinking":"Look.","signature":"EqQB"},{"type":"tool_use","id":"1","name":"weather",` +
				`"input":{"city":"Bonn"}}]},{"role":"user","content":[{"type":"tool_result","tool_use_id":"1",` +
				`"content":[{"type":"text","text":"rain"}]},{"type":"text","text":"And now?"}]}],` +
				`"tools":[{"name":"weather","description":"The sky of a city","input_schema":{"type":"object"}}],` +
				`"metadata":{"user_id":"u-1"}}`,
			`system: Be brief. | tools: weather / The sky of a city | user: Weather? | ` +
				`assistant: Look. / weather({"city":"Bonn"}) | tool: rain | user: And now?`,
		},
		{
			"a tool of OpenAI's responses", "/v1/responses",
			`{"instructions":"Be brief.","input":[{"role":"user","content":"Weather?"},{"type":"reasoning",` +
				`"summary":[{"type":"summary_text","text":"Look."}],"encrypted_content":"gAAA"},` +
				`{"type":"function_call","name":"weather","arguments":"{}"},{"type":"function_call_output",` +
				`"call_id":"1","output":"rain"}]}`,
			`system: Be brief. | user: Weather? | assistant: Look. | assistant: weather({}) | tool: rain`,
		},
		{
			"files", chat,
			`{"messages":[{"role":"user","name":"kim","content":[{"type":"text","text":"What is it?"},` +
				`{"type":"image_url","image_url":{"url":"data:image/png;base64,iVBO","detail":"low"}},` +
				`{"type":"image_url","image_url":{"url":"https://example.com/cat.png"}},{"type":"input_audio",` +
				`"input_audio":{"data":"UklG","format":"wav"}},{"type":"file","file":{"filename":"bill.pdf",` +
				`"file_data":"JVBE"}}]}]}`,
			`user: What is it? / https://example.com/cat.png / bill.pdf`,
		},
		{
			"files of Anthropic's", "/v1/messages",
			`{"messages":[{"role":"user","content":[{"type":"image","source":{"type":"base64",` +
				`"media_type":"image/png","data":"iVBO"}},{"type":"document","title":"Bill","source":{"type":"text",` +
				`"media_type":"text/plain","data":"Two euros"}}]}]}`,
			`user: Bill / Two euros`,
		},
		{
			"JSON within JSON", chat,
			`{"messages":[{"role":"assistant","tool_calls":[{"function":{"name":"send",` +
				`"arguments":"{\"body\":\"{\\\"to\\\":\\\"M\\\\u00fcller\\\"}\"}"}}]}]}`,
			`assistant: send({"body":"{\"to\":\"Müller\"}"})`,
		},
		{
			"files of Ollama's", "/api/chat",
			`{"messages":[{"role":"user","content":"What is it?","images":["iVBO"]}]}`,
			`user: What is it?`,
		},
		{"a text", "/v1/responses", `{"input":"Hello"}`, `user: Hello`},
		{
			"a text of Ollama's", "/api/generate",
			`{"system":"Be brief.","prompt":"Hello"}`,
			`system: Be brief. | user: Hello`,
		},
		{"several texts", "/v1/embeddings", `{"input":["One","Two"]}`, `user: One / Two`},
		{"tokens", "/v1/completions", `{"prompt":[[1,2],[3]]}`, ``},
		{
			"a gap", "/v1/fim/completions",
			`{"prompt":"func add(","suffix":"return a + b"}`,
			`suffix: return a + b | user: func add(`,
		},
		{
			"a reranker", "/v1/rerank",
			`{"query":"capital","documents":["Paris",{"text":"Rome"}]}`,
			`documents: Paris / Rome | user: capital`,
		},
		{"a form", "/v1/audio/transcriptions", form, `user: A call with Kim / call.wav`},
		{
			"a result that is JSON", chat,
			`{"messages":[{"role":"tool","content":{"type":"stock","left": 4}}]}`,
			`tool: {"type":"stock","left":4}`,
		},
		{
			"a truncated request", chat,
			`{"messages":[{"role":"system","content":"Be brief."},{"role":"user","content":"cut o`,
			`system: Be brief. | user: cut o`,
		},
		{"another path", "/v1/models/iris:predict", `{"messages":[{"role":"user","content":"Hello"}]}`, `user: Hello`},
		{"no path", "", `{"messages":[{"role":"user","content":"Hello"}]}`, `user: Hello`},
		{"no path, and no language model", "", `{"instances":["Hello"]}`, ``},
	} {
		body := textBody(test.body)
		var messages []string
		decoder := payload.Detect(payload.Request{Path: test.path, Body: body})
		for _, message := range contents.Request(decoder, body).Messages {
			messages = append(messages, message.Role+": "+oneLine(llmtext.Text(message)))
		}
		if got := strings.Join(messages, " | "); got != test.want {
			t.Errorf("%s\ngot  %s\nwant %s", test.name, got, test.want)
		}
	}
}

func TestWebSocketFieldsAreNoParameters(t *testing.T) {
	request := textBody(`{"type":"response.create","stream_id":"a","model":"m","input":"Hi","temperature":0}`)
	got := contents.Request(payload.ForPath("/v1/responses"), request).Parameters
	if len(got) != 1 || got[0].Name != "temperature" {
		t.Errorf("got parameters %v, want only the temperature", got)
	}
}

func TestWarmUpHasNoOutput(t *testing.T) {
	response := textBody(events(
		`{"type":"response.created","response":{"id":"resp_1","status":"in_progress","output":[]}}`,
		`{"type":"response.completed","response":{"id":"resp_1","status":"completed","output":[]}}`))
	if got := contents.Response(payload.ForPath("/v1/responses"), response); llmtext.Output(got) != "" || got.Failure() != "" {
		t.Errorf("got output %q and failure %q, want neither", llmtext.Output(got), got.Failure())
	}
}
