/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"cmp"
	"net/http"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// checkAttributes compares attributes of an event with want, in which "" means absent.
func checkAttributes(t *testing.T, e agenttest.Event, want map[string]string) {
	t.Helper()
	for name, wantValue := range want {
		if got := e.Attribute(name); got != wantValue {
			t.Errorf("%s event: got %s %q, want %q", e.Kind(), name, got, wantValue)
		}
	}
}

// A stream is merged if it can be, unless its frames are asked for and fit. It keeps its metadata in any case.
func TestLongStreams(t *testing.T) {
	const (
		foreignFrame = "data: ?\n\n"
		// lowLimit is enough for the merged form of chat, but not for its frames if they are compressed one by one.
		lowLimit = "maxPayloadBytes: 25000"
		frames   = "streams: frames\n"
	)
	chat, responses := agenttest.ChatStream(4000), agenttest.ResponsesStream(6000)
	fitting := agenttest.ChatStream(2000)
	unfinished := strings.Join(chat.Frames[:4000], "")

	tests := []struct {
		name     string
		stream   agenttest.LLMStream
		body     string // Defaults to the stream's body.
		encoding string
		// isFlushed compresses frame by frame, as a server that streams does.
		isFlushed bool
		settings  string
		args      []string

		wantKind string // Defaults to response.
		// wantData is "merged", "frames", "prefix", or "" for none.
		wantData                              string
		wantMerged, wantOmitted, wantOutCount string
	}{
		{name: "short", stream: agenttest.ChatStream(3), wantData: "merged", wantOutCount: "3"},
		{name: "fits", stream: fitting, wantData: "merged", wantOutCount: "2000"},
		{name: "chat", stream: chat, wantData: "merged", wantOutCount: "4000"},
		{name: "responses", stream: responses, wantData: "merged", wantOutCount: "6000"},
		{name: "gzip", stream: chat, encoding: "gzip", wantData: "merged", wantOutCount: "4000"},
		{name: "zstd", stream: chat, encoding: "zstd", wantData: "merged", wantOutCount: "4000"},
		{name: "frames", stream: fitting, settings: frames, wantData: "frames", wantOutCount: "2000"},
		{
			name: "frames above the limit", stream: chat, settings: frames,
			wantData: "merged", wantMerged: "size", wantOutCount: "4000",
		},
		{
			name: "frames and low memory", stream: fitting, settings: frames, args: []string{"--buffer-bytes=300000"},
			wantData: "merged", wantMerged: "memory", wantOutCount: "2000",
		},
		{
			name: "frames above the limit and low memory", stream: chat, settings: frames,
			args: []string{"--buffer-bytes=300000"}, wantData: "merged", wantMerged: "size", wantOutCount: "4000",
		},
		{name: "payload None", stream: chat, settings: "payload: None", wantOmitted: "policy", wantOutCount: "4000"},
		{
			name: "merged form above the limit", stream: responses, settings: "maxPayloadBytes: 1000",
			wantOmitted: "size", wantOutCount: "6000",
		},
		{
			name: "not mergeable", stream: chat, body: foreignFrame + chat.Body(),
			wantOmitted: "size", wantOutCount: "4000",
		},
		{
			name: "not mergeable but fits", stream: fitting, body: foreignFrame + fitting.Body(),
			wantData: "frames", wantOutCount: "2000",
		},
		{name: "unfinished", stream: chat, body: unfinished, wantKind: "failure", wantData: "prefix"},
		{
			name: "unfinished and not sampled", stream: chat, body: unfinished, settings: "sampling: {percent: 0.0001}",
			wantKind: "failure", wantData: "prefix",
		},
		{
			name: "compressed, and merged form above the limit", stream: chat, encoding: "gzip",
			settings: "maxPayloadBytes: 1000", wantOmitted: "size", wantOutCount: "4000",
		},
		{
			name: "gzip above the limit", stream: chat, encoding: "gzip", isFlushed: true, settings: lowLimit,
			wantData: "merged", wantOutCount: "4000",
		},
		{
			name: "br above the limit", stream: chat, encoding: "br", isFlushed: true, settings: lowLimit,
			wantData: "merged", wantOutCount: "4000",
		},
		{
			name: "zstd above the limit", stream: chat, encoding: "zstd", isFlushed: true, settings: lowLimit,
			wantData: "merged", wantOutCount: "4000",
		},
		{
			name: "high compression ratio", stream: chat, encoding: "gzip", settings: frames + "maxPayloadBytes: 22000",
			wantData: "merged", wantMerged: "size", wantOutCount: "4000",
		},
		{
			name: "compressed and unfinished", stream: chat, body: unfinished, encoding: "gzip", isFlushed: true,
			settings: lowLimit, wantKind: "failure", wantOmitted: "size",
		},
		{
			name: "no memory for the decompressor", stream: chat, encoding: "zstd", isFlushed: true,
			settings: lowLimit, args: []string{"--buffer-bytes=4000000"}, wantOmitted: "memory",
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			body := cmp.Or(test.body, test.stream.Body())
			sent := body
			switch {
			case test.isFlushed:
				sent = compress(t, test.encoding, strings.SplitAfter(body, "\n\n")...)
			case test.encoding != "":
				sent = compress(t, test.encoding, body)
			}
			h := newHarness(t,
				agenttest.WithModel(respondEncoded(http.StatusOK, contentTypeSSE, test.encoding, sent)),
				withFallbackLimit(test.settings),
				agenttest.WithArgs(test.args...))

			if _, got := h.Post(test.stream.Path, "{}"); got != sent {
				t.Errorf("the client got %d bytes, want the %d that the model sent", len(got), len(sent))
			}
			h.WaitIdle()

			events := h.Sink.WaitForEvents(1)
			e := events[len(events)-1]
			if want := cmp.Or(test.wantKind, "response"); e.Kind() != want {
				t.Fatalf("got a %s event, want %s", e.Kind(), want)
			}
			checkAttributes(t, e, map[string]string{
				"merged": test.wantMerged, "omitted": test.wantOmitted, "genaioutputtokens": test.wantOutCount,
			})

			gotData := "something else"
			switch data := string(e.Data()); {
			case data == "":
				gotData = ""
			case data == body && e.DataContentType() == contentTypeSSE:
				gotData = "frames"
			case strings.HasPrefix(body, data) && e.Attribute("partial") == "true":
				gotData = "prefix"
			case strings.Contains(data, `"`+test.stream.Answer+`"`) && e.DataContentType() == contentTypeJSON:
				gotData = "merged"
			}
			if gotData != test.wantData {
				t.Errorf("got data %q, want %q", gotData, test.wantData)
			}
		})
	}
}

// The outcome of an exchange with status 200 depends on whether its protocol defines how a response ends.
func TestOutcomeFromBody(t *testing.T) {
	const (
		token     = `data: {"choices":[{"index":0,"delta":{"content":"Hi"},"finish_reason":null}]}` + "\n\n"
		sendTask  = `{"jsonrpc":"2.0","id":1,"method":"SendMessage","params":{}}`
		taskState = `{"jsonrpc":"2.0","id":1,` +
			`"result":{"task":{"contextId":"c","status":{"state":"TASK_STATE_FAILED"}}}}`
		toolCall = `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"book"}}`
	)
	tests := []struct {
		name, settings, path, request, contentType, encoding, response string

		wantKind string
		want     map[string]string
	}{{
		name: "stream without its end", path: chatPath, contentType: contentTypeSSE, response: token,
		wantKind: "failure", want: map[string]string{"genaierrortype": "incomplete"},
	}, {
		name: "stream of an unknown protocol", path: "/stream", contentType: contentTypeSSE,
		response: `data: {"token":"a"}` + "\n\n", wantKind: "response",
	}, {
		name: "stream without its end at an unknown path", path: "/stream", contentType: contentTypeSSE, response: token,
		wantKind: "failure", want: map[string]string{"genaierrortype": "incomplete"},
	}, {
		name: "unknown encoding", path: chatPath, contentType: contentTypeSSE, encoding: "x", response: "\x00",
		wantKind: "response", want: map[string]string{"omitted": "encoding"},
	}, {
		name: "abandoned answer", path: "/api/chat", response: `{"model":"m","message":{"content":"a"},"done":false}`,
		wantKind: "failure", want: map[string]string{"genaierrortype": "incomplete"},
	}, {
		name: "failed A2A task", path: "/", request: sendTask, response: taskState,
		wantKind: "failure", want: map[string]string{"sessionid": ""},
	}, {
		name: "failed A2A task with payload None", settings: "payload: None", path: "/", request: sendTask,
		response: taskState, wantKind: "failure",
	}, {
		name: "failed A2A task that is not sampled", settings: "sampling: {percent: 0.0001}", path: "/",
		request: sendTask, response: taskState, wantKind: "failure",
	}, {
		name: "JSON-RPC error", path: "/rpc", request: `{"jsonrpc":"2.0","id":1,"method":"add"}`,
		response: `{"jsonrpc":"2.0","id":1,"error":{"code":-32601}}`,
		wantKind: "failure", want: map[string]string{"genaierrortype": "-32601"},
	}, {
		name: "MCP call at any path asks for input", path: "/tools", request: toolCall,
		response: `{"jsonrpc":"2.0","id":1,"result":{"resultType":"input_required"}}`,
		wantKind: "response", want: map[string]string{"genaifinishreasons": "input_required", "genaitool": "book"},
	}, {
		name: "cache writes", path: "/v1/messages",
		response: `{"type":"message","stop_reason":"end_turn",` +
			`"usage":{"input_tokens":1,"cache_creation_input_tokens":5,"output_tokens":2}}`,
		wantKind: "response", want: map[string]string{"genaicachewrites": "5", "genaiinputtokens": "6"},
	}}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			contentType := cmp.Or(test.contentType, contentTypeJSON)
			model := respondEncoded(http.StatusOK, contentType, test.encoding, test.response)
			h := newHarness(t, agenttest.WithModel(model), agenttest.WithSettings(test.settings))

			h.Post(test.path, cmp.Or(test.request, "{}"))
			h.WaitIdle()

			events := h.Sink.WaitForEvents(1)
			e := events[len(events)-1]
			if e.Kind() != test.wantKind {
				t.Errorf("got a %s event, want %s", e.Kind(), test.wantKind)
			}
			checkAttributes(t, e, test.want)
		})
	}
}

func TestErrorWithStatus200(t *testing.T) {
	const failed = `{"error":"KeyError","id":"1","status":"failed"}`
	text := `"` + strings.Repeat("a ", 10_000) + `"`
	for name, test := range map[string]struct{ contentType, encoding, response string }{
		"JSON":        {contentTypeJSON, "", failed},
		"gzip":        {contentTypeJSON, "gzip", compress(t, "gzip", failed)},
		"after input": {contentTypeJSON, "", `{"input":` + text + `,` + failed[1:]},
		"oversized":   {contentTypeJSON, "", `{"error":"no","logs":[` + strings.Repeat("1,", 1<<19) + `1],"status":"error"}`},
		"events":      {contentTypeSSE, "", "data: {}\n\ndata: " + failed + "\n\n"},
		"lines":       {"application/x-ndjson", "", strings.Repeat(`{"token":"a"}`+"\n", 10_000) + failed},
	} {
		for _, settings := range []string{"", "payload: None", "sampling: {percent: 0.000001}"} {
			t.Run(name+"/"+settings, func(t *testing.T) {
				model := respondEncoded(http.StatusOK, test.contentType, test.encoding, test.response)
				h := newHarness(t, agenttest.WithModel(model), agenttest.WithSettings("mode: response", settings))

				h.Post("/predictions", `{"input":{}}`)
				h.Post("/v1/models/m:predict", `{"instances":[1]}`)
				h.WaitIdle()

				for _, e := range h.Sink.WaitForEvents(2) {
					if e.Kind() != "failure" || e.Attribute("genaierrortype") != "_OTHER" {
						t.Errorf("%s: got a %s event with the error %q", e.Subject(), e.Kind(), e.Attribute("genaierrortype"))
					}
				}
			})
		}
	}
}

// Many clients send the model after the messages or the file.
func TestOmittedRequestHasItsModel(t *testing.T) {
	chat := `{"messages":[{"role":"user","content":"` + strings.Repeat("a b ", 1<<18) + `"}],"model":"m"}`
	form := "--b\r\nContent-Disposition: form-data; name=\"file\"; filename=\"a.wav\"\r\n\r\n" + jsonString(1<<20) +
		"\r\n--b\r\nContent-Disposition: form-data; name=\"model\"\r\n\r\nm\r\n--b--\r\n"

	tests := []struct {
		name, path, body, wantOmitted string
		header                        http.Header
		args                          []string
	}{
		{name: "JSON", path: chatPath, body: chat, wantOmitted: "size"},
		{
			name: "low memory", path: chatPath, body: chat,
			args: []string{"--buffer-bytes=200000"}, wantOmitted: "memory",
		},
		{name: "form", path: "/v1/audio/transcriptions", body: form, wantOmitted: "size"},
		{
			name: "gzip", path: chatPath, header: http.Header{"Content-Encoding": {"gzip"}},
			body: compress(t, "gzip", `{"model":"m","prompt":`+jsonString(1<<20)+`}`), wantOmitted: "size",
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			model := respondWith(http.StatusOK, contentTypeJSON, "{}")
			h := newHarness(t, fallbackLimit, agenttest.WithModel(model), agenttest.WithArgs(test.args...))

			h.Do(http.MethodPost, test.path, test.header, strings.NewReader(test.body))
			h.WaitIdle()

			want := map[string]string{"genairequestmodel": "m", "omitted": test.wantOmitted}
			checkAttributes(t, h.Sink.WaitForKind("request"), want)
		})
	}
}

func TestOmittedRequestHasItsUserAndSession(t *testing.T) {
	text := strings.Repeat("a ", 1<<19)
	chat := func(user string) string { return `{"prompt":"` + text + `","user":"` + user + `"}` }
	task := `{"message":{"parts":[{"text":"` + text + `"}],"contextId":"c"}}`
	form := "--b\r\nContent-Disposition: form-data; name=image; filename=a\r\n\r\n" + text +
		"\r\n--b\r\nContent-Disposition: form-data; name=user\r\n\r\nada\r\n--b--\r\n"
	const short, configured = `{"user":"ada"}`, "headers: {userid: X-User}"
	refuseBodies := agenttest.WithSinkResponder(func(a agenttest.Attempt, w http.ResponseWriter, r *http.Request) {
		if len(a.Event.Data()) > 0 {
			w.WriteHeader(http.StatusRequestEntityTooLarge)
			return
		}
		agenttest.Accept(a, w, r)
	})

	for name, test := range map[string]struct {
		path, body, settings string
		header               http.Header
		option               agenttest.Option
		// The remaining fields are attributes of the request event.
		omitted, userID, sessionID, bodyAttributes, omittedAttributes string
	}{
		"whole": {body: short},
		"size":  {body: chat("ada"), omitted: "size", userID: "ada", bodyAttributes: "userid=user"},
		"memory": {
			body: chat("ada"), option: agenttest.WithArgs("--buffer-bytes=200000"),
			omitted: "memory", userID: "ada", bodyAttributes: "userid=user",
		},
		"sink's limit": {body: short, option: refuseBodies, omitted: "size", userID: "ada", bodyAttributes: "userid=user"},
		"sink's limit, configured": {
			body: short, option: refuseBodies, settings: configured, omitted: "size", bodyAttributes: "sidenotebodyuser=user",
		},
		"configured": {body: chat("ada"), settings: configured, omitted: "size", bodyAttributes: "sidenotebodyuser=user"},
		"bodies off": {body: chat("ada"), settings: "payload: None", omitted: "policy"},
		"denied":     {body: chat("sk-" + strings.Repeat("a", 32)), omitted: "size"},
		"invalid":    {body: chat(`a\nb`), omitted: "size", omittedAttributes: "userid"},
		"form": {
			path: "/v1/images/edits", body: form, omitted: "size", userID: "ada", bodyAttributes: "userid=user",
		},
		"session": {
			path: "/message:send", body: task, omitted: "size", sessionID: "c", bodyAttributes: "sessionid=contextId",
		},
		"session header": {
			path: "/message:send", body: task, header: http.Header{"Session-Id": {"h"}}, omitted: "size", sessionID: "h",
		},
	} {
		t.Run(name, func(t *testing.T) {
			model := respondWith(http.StatusOK, contentTypeJSON, "{}")
			options := []agenttest.Option{agenttest.WithModel(model), agenttest.WithSettings(test.settings)}
			if test.option != nil {
				options = append(options, test.option)
			}
			h := newHarness(t, append(options, fallbackLimit)...)

			h.Do(http.MethodPost, cmp.Or(test.path, chatPath), test.header, strings.NewReader(test.body))
			h.WaitIdle()

			checkAttributes(t, h.Sink.WaitForKind("request"), map[string]string{
				"omitted": test.omitted, "userid": test.userID, "sessionid": test.sessionID,
				"bodyattributes": test.bodyAttributes, "omittedattributes": test.omittedAttributes,
			})
		})
	}
}

func TestSessionHeaders(t *testing.T) {
	claude := http.Header{"X-Claude-Code-Session-Id": {"claude"}}
	both := http.Header{"X-Claude-Code-Session-Id": {"claude"}, "Session-Id": {"codex"}}
	codexChild := http.Header{"Session-Id": {"s"}, "Thread-Id": {"t"}, "X-Codex-Parent-Thread-Id": {"p"}}

	tests := []struct {
		name, settings    string
		header            http.Header
		want, wantOmitted string

		wantThread, wantParent string
	}{
		{name: "identity in the body only"},
		{name: "Claude Code", header: claude, want: "claude"},
		{name: "Codex", header: http.Header{"Session-Id": {"codex"}}, want: "codex"},
		{
			name: "sub-agent of Claude Code", want: "s", wantThread: "t", wantParent: "p",
			header: http.Header{
				"X-Claude-Code-Session-Id": {"s"}, "X-Claude-Code-Agent-Id": {"t"}, "X-Claude-Code-Parent-Agent-Id": {"p"},
			},
		},
		{name: "sub-agent of Codex", header: codexChild, want: "s", wantThread: "t", wantParent: "p"},
		{
			name: "sub-agent of opencode", want: "s", wantParent: "p",
			header: http.Header{"X-Session-Id": {"s"}, "X-Parent-Session-Id": {"p"}},
		},
		{
			name: "owner's thread", settings: "metadata: {threadid: own}", header: codexChild,
			want: "s", wantThread: "own", wantParent: "p",
		},
		{name: "both", header: both, want: "claude"},
		{name: "payload None", settings: "payload: None", header: codexChild},
		{name: "kserve profile", settings: "profile: kserve", header: both},
		{name: "denied header", settings: "deniedHeaders: [X-Claude-Code-Session-Id]", header: both, want: "codex"},
		{name: "denied value", settings: "deniedValues: ['^cl']", header: claude},
		{name: "too long", header: http.Header{"Session-Id": {strings.Repeat("x", 1025)}}, wantOmitted: "sessionid"},
		{name: "owner's value", settings: "metadata: {sessionid: own}", header: both, want: "own"},
		{name: "owner's header is absent", settings: "headers: {sessionid: X-Session}", header: both},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			h := newHarness(t, agenttest.WithSettings(test.settings))

			body := `{"model":"m","user":"ada","metadata":{"user_id":"ada"}}`
			h.Do(http.MethodPost, chatPath, test.header, strings.NewReader(body))

			want := map[string]string{
				"sessionid": test.want, "threadid": test.wantThread, "parentthreadid": test.wantParent,
				"omittedattributes": test.wantOmitted, "userid": "",
			}
			for _, e := range h.Sink.WaitForEvents(2) {
				checkAttributes(t, e, want)
			}
		})
	}
}
