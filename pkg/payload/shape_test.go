/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload_test

import (
	"bytes"
	"cmp"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/replayable"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/llmtext"
	"github.com/sidenote-dev/sidenote/pkg/payload"
)

// Whatever a server answers at the path of its API means the same at any other path, even to an unknown request.
func TestResponsesAtUnlistedPaths(t *testing.T) {
	checked := 0
	for _, s := range loadSamples(t, "servers") {
		want := s.decoder().ResponseMetadata(s.body)
		if s.isRequest || !want.Operation.GeneratesText() || want.Usage == (payload.Usage{}) {
			continue
		}
		checked++
		for _, path := range []string{"/invocations", "/v1/models/m:predict", ""} {
			decoder := payload.ForPath(path)
			got := decoder.ResponseMetadata(s.body)
			if got.Usage != want.Usage || got.ResponseModel != want.ResponseModel || got.Failure() != want.Failure() {
				t.Errorf("%s at %q:\ngot  %+v\nwant %+v", s.name, path, got, want)
			}
			if operation := decoder.ForResponse(s.body).Operation(); operation != got.Operation {
				t.Errorf("%s at %q: ForResponse gives %q, and the metadata %q", s.name, path, operation, got.Operation)
			}
		}
	}
	if checked < 30 {
		t.Errorf("checked %d responses, want at least 30", checked)
	}
}

func TestShapes(t *testing.T) {
	const (
		messages = `"messages":[{"role":"user","content":"Hi"}]`
		chat     = `{"model":"m",` + messages + `}`
		usage    = `"model":"m","usage":{"prompt_tokens":3,"total_tokens":3}`
		turn     = `{"input":"Hi","model":"m","type":"response.create"}`
	)
	for _, test := range []struct {
		name, path, request, response string
		// want has the protocol, the operation, the input tokens, the input and the output. A * is raw JSON.
		want string
	}{
		{"a turn", "/ws", turn, `{"type":"codex.rate_limits"}`, "openai-responses chat 0 Hi *"},
		{"a turn at another API's path", "/api/embed", turn, ``, "openai-responses chat 0 Hi "},
		{"a turn at a chat's path", "/api/chat", turn, ``, "openai-responses chat 0 Hi "},
		{"a long one", "/api/chat", `{"x":"` + strings.Repeat("x", 9000) + `",` + turn[1:], ``, "openai-responses chat 0 Hi "},
		{"a turn without input", "/ws", `{"model":"m","type": "response.create"}`, ``, "openai-responses chat 0 * "},
		{"a late field", "/x", `{"x":"` + strings.Repeat("x", 9000) + `",` + messages + `}`, ``, "openai-chat chat 0 Hi "},
		{"a rejected chat", "/invocations", chat, `{"error":{"message":"Too long"}}`, "openai-chat chat 0 Hi Too long"},
		{"a gateway's error", "/x", chat, `{"message":"Forbidden"}`, "openai-chat chat 0 Hi Forbidden"},
		{"a truncated answer", "/x", chat, `{"id":"c","obj`, "openai-chat chat 0 Hi *"},
		{"a chat without a model", "/x", `{` + messages + `}`, ``, "openai-chat chat 0 Hi "},
		{"Gemini", "/x", `{"contents":[{"parts":[{"text":"Hi"}]}]}`, ``, "gemini chat 0 Hi "},
		{
			"a completion", "/invocations", `{"prompt":"Hi"}`,
			`{"choices":[{"text":"Ho","finish_reason":"stop"}],` + usage + `}`, "openai-chat text_completion 3 Hi Ho",
		},
		{
			"Responses", "/x", `{"model":"m","input":"Hi"}`,
			`{"object":"response","output":[{"type":"message","content":[{"type":"output_text","text":"Ho"}]}]}`,
			"openai-responses chat 0 Hi Ho",
		},
		{
			"an embedding", "/invocations", `{"model":"m","input":"Hi"}`,
			`{"object":"list","data":[{"embedding":[1]}],` + usage + `}`, "openai-embeddings embeddings 3 Hi *",
		},
		{
			"pooling of a chat", "/pooling", chat,
			`{"object":"list","data":[{"object":"pooling"}],` + usage + `}`, "openai-embeddings embeddings 3 Hi *",
		},
		{
			"a score", "/score", `{"text_1":"Hi","text_2":["Ho"]}`,
			`{"object":"list","data":[{"object":"score"}],` + usage + `}`, "openai-embeddings rerank 3 Hi *",
		},
		{
			"Cohere's embedding", "/x", `{"texts":["Hi"]}`,
			`{"embeddings":{"float":[[1]]},"meta":{"billed_units":{"input_tokens":3}}}`,
			"openai-embeddings embeddings 3 Hi *",
		},
		{
			"token IDs", "/inference/v1/generate", `{"token_ids":[1]}`,
			`{"choices":[{"finish_reason":"stop","token_ids":[2]}],` + usage + `}`, "openai-chat text_completion 3 * ",
		},
		{
			"a rejected score", "/score", `{"text_1":"Hi","text_2":["Ho"]}`,
			`{"error":{"message":"Too long","type":"BadRequestError","param":null}}`, "openai-embeddings  0 Hi Too long",
		},
		{"an application's error", "/x", `{"age":41}`, `{"error":{"message":"No","param":"age"}}`, "generic  0 * *"},
		{"only usage", "/x", `{"q":1}`, `{"label":"a",` + usage + `}`, "openai-embeddings  3 * *"},
		{
			"a stream without text", chatPath, chat,
			events(`{"id":"c","choices":[{"delta":{"role":"assistant"},"finish_reason":"length"}]}`),
			"openai-chat chat 0 Hi ",
		},
		{
			"Triton's stream of another tensor", "/v2/models/m/generate_stream", `{"text_input":"Hi"}`,
			events(`{"model_name":"m","OUT":"H"}`, `{"model_name":"m","OUT":"o"}`), "open-inference  0 Hi Ho",
		},

		{"a count of tokens", "/v1/messages/count_tokens", chat, `{"input_tokens":3}`, "generic  0 * *"},
		{"MLflow", "/invocations", `{"inputs":[[1]],"model":"m"}`, `{"predictions":[1]}`, "mlflow  0 * *"},
		{"MLflow with messages", "/invocations", chat, `{"predictions":[1]}`, "mlflow  0 * *"},
		{"features", "/x", `{"instances":[1],` + messages + `}`, `{` + usage + `}`, "generic  0 * *"},
		{"FastAPI", "/x", `{"model":"m","input":"Hi"}`, `{"model":"m","usage":{"cpu":1}}`, "generic  0 * *"},
		{"a spam filter", "/x", `{"model":"m","messages":["Hi"]}`, ``, "generic  0 * "},
		{"a recommender", "/x", `{}`, `{"choices":[{"id":1}],"candidates":[{"id":1}]}`, "generic  0 * *"},
		{"a simulation", "/x", `{}`, `{"model":"m","done":false,"error":"none"}`, "generic  0 * *"},
		{"a call of a tool", "/x", `{"jsonrpc":"2.0","method":"tools/list",` + messages + `}`, ``, "mcp  0 * "},
	} {
		t.Run(test.name, func(t *testing.T) {
			request, response := textBody(test.request), textBody(test.response)
			byRequest := payload.Detect(payload.Request{Path: test.path, Body: request})
			decoder := byRequest.ForResponse(response)
			answer := contents.Response(decoder, response)
			got := fmt.Sprintf("%s %s %d %s %s", decoder.Protocol(), decoder.Operation(), answer.Usage.InputTokens,
				starIfJSON(llmtext.Input(contents.Request(decoder, request))), starIfJSON(llmtext.Output(answer)))
			if got != test.want {
				t.Errorf("got %q, want %q", got, test.want)
			}
			// The agent does not call ForResponse.
			streamed := byRequest.ResponseMetadata(response)
			if decoder.Family() == payload.FamilyPredictive {
				streamed.ResponseModel = answer.ResponseModel // Only the table reads it.
			}
			if streamed.Completion != payload.Complete {
				streamed.ResponseID = answer.ResponseID // Only the table reads a truncated frame.
			}
			if fmt.Sprint(streamed) != fmt.Sprint(answer.Metadata) {
				t.Errorf("got %+v without ForResponse, and %+v with it", streamed, answer.Metadata)
			}
			isError := strings.HasPrefix(test.response, `{"error"`)
			if decoder.Family() != payload.FamilyLLM && (streamed.Failure() != "") != isError {
				t.Errorf("got the failure %q", streamed.Failure())
			}
		})
	}
}

func starIfJSON(text string) string {
	if strings.HasPrefix(text, "{") {
		return "*"
	}
	return text
}

func TestShapeAddsReplayBlockers(t *testing.T) {
	const (
		chat   = `{"model":"m","messages":[{"role":"user","content":"Hi"}]`
		answer = `{"choices":[{"message":{"content":"Ho"}}]}`
	)
	for _, test := range []struct {
		path, request, response string
		want                    replayable.Blocker
	}{
		{"/invocations", chat + `}`, answer, replayable.Safe},
		{"/x", chat + `,"mcp_servers":[{}]}`, answer, replayable.AgentCall},
		{"/v1/messages", `{"type":"response.create","model":"m","mcp_servers":[{}]}`, ``, replayable.AgentCall},
		{"/x", `{"input":"Hi","background":true}`, `{"object":"response"}`, replayable.ServerState},
	} {
		request := payload.Request{Method: http.MethodPost, Path: test.path, Body: textBody(test.request)}
		decoder := payload.Detect(request).ForResponse(textBody(test.response))
		if got := replayable.FindBlocker(decoder, request.Body); got != test.want {
			t.Errorf("%s %s: got %q, want %q", test.path, test.request, got, test.want)
		}
	}
}

func TestFetchedResponseHasNoUsage(t *testing.T) {
	decoder := payload.Detect(payload.Request{Method: http.MethodGet, Path: "/v1/chat/completions/chatcmpl-1"})
	got := decoder.ResponseMetadata(textBody(`{"choices":[{"message":{}}],"usage":{"prompt_tokens":3}}`))
	if got.Usage != (payload.Usage{}) {
		t.Errorf("got %+v", got.Usage)
	}
}

// vLLM ends an aborted stream of the Messages API regularly, but without a stop reason.
func TestAbortedMessageStream(t *testing.T) {
	stream := []byte(events(`{"type":"message_start","message":{}}`,
		`{"type":"message_delta","delta":{STOP}}`, `{"type":"message_stop"}`))
	for stop, want := range map[string]string{``: "incomplete", `"stop_reason":"end_turn"`: "none"} {
		body := payload.Body{Data: bytes.Replace(stream, []byte("STOP"), []byte(stop), 1)}
		if got := cmp.Or(payload.ForPath("/v1/messages").ResponseMetadata(body).Failure(), "none"); got != want {
			t.Errorf("with %q: got the failure %s, want %s", stop, got, want)
		}
	}
}

func TestPromptIsBilledUnderTheIDInItsPath(t *testing.T) {
	const id = "1df44f43-224c-467e-a46c-870ddd1c4b89"
	response := payload.Body{Data: []byte(`{"id":"` + id + `","usage":{"input_tokens":9,"output_tokens":5}}`)}
	large := `{"document":"` + strings.Repeat("a", 64<<10) + `"}`
	for request, want := range map[string]int64{
		`{"messages":[{"role":"user","content":"Hi"}]}`: 5,
		large:                          5,
		`{"message":"Hi"}`:             5,
		`{"tools":[{"name":"trunc`:     5,
		`{"metadata":{"prompt":"v2"}}`: 0,
		`{"title":"Hi","input":null}`:  0,
		``:                             0,
	} {
		body := payload.Body{Data: []byte(request)}
		decoder := payload.Detect(payload.Request{Method: "POST", Path: "/chats/" + id, Body: body})
		if got := decoder.ResponseMetadata(response).Usage.OutputTokens; got != want {
			t.Errorf("%.50s: got %d output tokens, want %d", request, got, want)
		}
	}
}
