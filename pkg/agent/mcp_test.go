/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/test/agenttest"
)

// TestCallsOfTools say which tool was called, and whether it failed, whatever the status is.
func TestCallsOfTools(t *testing.T) {
	const (
		call   = `{"jsonrpc":"2.0","id":2,"method":"tools/call","params":{"name":"delete","arguments":{"user":"ada"}}}`
		called = "tools/call delete"
		done   = `{"jsonrpc":"2.0","id":2,"result":{"content":[{"type":"text","text":"\"isError\":true"}],"isError":false}}`
		failed = `{"jsonrpc":"2.0","id":2,"result":{"content":[{"type":"text","text":"in use"}],"isError":true}}`
		frames = "event: message\r\ndata: {\"jsonrpc\":\"2.0\",\"method\":\"notifications/progress\",\"params\":{\"progress\":1}}\r\n\r\nevent: message\r\ndata: "
	)
	for _, test := range []struct {
		name, settings, path, request string
		contentType, answer           string
		want                          string
	}{
		{name: "a tool", answer: done, want: "request " + called + ", response " + called},
		{name: "a tool that fails", answer: failed, want: "request " + called + ", failure " + called + " tool_error"},
		{name: "in a stream", contentType: "text/event-stream", answer: frames + done + "\r\n\r\n", want: "request " + called + ", response " + called},
		{name: "that fails in a stream", contentType: "text/event-stream", answer: frames + failed + "\r\n\r\n",
			want: "request " + called + ", failure " + called + " tool_error"},
		{name: "without bodies", settings: "payload: None", answer: failed, want: "request " + called + ", failure " + called + " tool_error"},
		{name: "a failure outside the sample", settings: "sampling: {percent: 0.0001}", answer: failed, want: "failure tool_error"},
		{name: "that fails with more than an event can have", settings: "maxPayloadBytes: 500", answer: strings.Replace(failed, "in use", strings.Repeat("x", 500), 1),
			want: "request " + called + ", response " + called},
		{name: "a message that is refused", answer: `{"jsonrpc":"2.0","id":2,"error":{"code":-32602,"message":"no such tool"}}`,
			want: "request " + called + ", failure " + called + " -32602"},
		{name: "an error that no attribute can have", answer: `{"error":{"code":` + strings.Repeat("1", 2000) + `}}`,
			want: "request " + called + ", failure " + called},
		{name: "a prompt", request: `{"jsonrpc":"2.0","id":2,"method":"prompts/get","params":{"name":"greet"}}`, answer: done,
			want: "request prompts/get, response prompts/get"},
		{name: "a text that no attribute can have", request: `{"method":"\u0000"}`, answer: done, want: "request, response"},
		{name: "another path", path: "/v1/models/m:predict", answer: failed, want: "request, response"},
	} {
		t.Run(test.name, func(t *testing.T) {
			if test.path == "" {
				test.path = "/tools/mcp"
			}
			if test.request == "" {
				test.request = call
			}
			if test.contentType == "" {
				test.contentType = "application/json"
			}
			r := newRig(t, agenttest.WithModel(responds(200, test.contentType, "", test.answer)), agenttest.WithSettings(test.settings))
			r.Post(test.path, test.request)
			r.WaitIdle()
			var got []string
			for _, e := range r.Sink.WaitForEvents(strings.Count(test.want, ",") + 1) {
				got = append(got, strings.Join(strings.Fields(strings.Join(
					[]string{e.Kind(), e.Attribute("mcpmethod"), e.Attribute("genaitool"), e.Attribute("genaierrortype")}, " ")), " "))
			}
			if strings.Join(got, ", ") != test.want {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}
