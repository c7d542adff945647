/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// describeMCPEvent returns the kind of an event, followed by its MCP method, tool name and error type, if it has them.
func describeMCPEvent(e agenttest.Event) string {
	parts := []string{e.Kind()}
	for _, name := range []string{"mcpmethod", "genaitool", "genaierrortype"} {
		if value := e.Attribute(name); value != "" {
			parts = append(parts, value)
		}
	}
	return strings.Join(parts, " ")
}

// Events for the Model Context Protocol (MCP) name the tool and report its failure, even though the HTTP status is 200.
func TestMCPToolCalls(t *testing.T) {
	const (
		toolCall = `{"jsonrpc":"2.0","id":2,"method":"tools/call",` +
			`"params":{"name":"delete","arguments":{"user":"ada"}}}`
		// The content of this successful result merely looks like an error.
		toolResult = `{"jsonrpc":"2.0","id":2,"result":{"content":[{"type":"text","text":"\"isError\":true"}],` +
			`"isError":false}}`
		toolError = `{"jsonrpc":"2.0","id":2,"result":{"content":[{"type":"text","text":"in use"}],"isError":true}}`
		progress  = `{"jsonrpc":"2.0","method":"notifications/progress","params":{"progress":1}}`

		requestEvent   = "request tools/call delete"
		responseEvent  = "response tools/call delete"
		toolErrorEvent = "failure tools/call delete tool_error"
	)
	frame := func(message string) string { return "event: message\r\ndata: " + message + "\r\n\r\n" }

	tests := []struct {
		name        string
		settings    string
		path        string // Defaults to an MCP endpoint.
		request     string // Defaults to toolCall.
		contentType string // Of the response. Defaults to JSON.
		response    string
		want        []string
	}{{
		name:     "success",
		response: toolResult,
		want:     []string{requestEvent, responseEvent},
	}, {
		name:     "tool error",
		response: toolError,
		want:     []string{requestEvent, toolErrorEvent},
	}, {
		name:        "success in a stream",
		contentType: contentTypeSSE,
		response:    frame(progress) + frame(toolResult),
		want:        []string{requestEvent, responseEvent},
	}, {
		name:        "tool error in a stream",
		contentType: contentTypeSSE,
		response:    frame(progress) + frame(toolError),
		want:        []string{requestEvent, toolErrorEvent},
	}, {
		name:     "tool error with payload None",
		settings: "payload: None",
		response: toolError,
		want:     []string{requestEvent, toolErrorEvent},
	}, {
		name:     "tool error that is not sampled",
		settings: "sampling: {percent: 0.0001}",
		response: toolError,
		want:     []string{"request tools/call delete", "failure tools/call delete tool_error"},
	}, {
		name:     "tool error larger than maxPayloadBytes",
		settings: "maxPayloadBytes: 500",
		response: strings.Replace(toolError, "in use", strings.Repeat("x", 500), 1),
		want:     []string{requestEvent, toolErrorEvent},
	}, {
		name:     "JSON-RPC error",
		response: `{"jsonrpc":"2.0","id":2,"error":{"code":-32602,"message":"no such tool"}}`,
		want:     []string{requestEvent, "failure tools/call delete -32602"},
	}, {
		name:     "error code too long for an attribute",
		response: `{"error":{"code":` + strings.Repeat("1", 2000) + `}}`,
		want:     []string{requestEvent, "failure tools/call delete _OTHER"},
	}, {
		name:     "method other than tools/call",
		request:  `{"jsonrpc":"2.0","id":2,"method":"prompts/get","params":{"name":"greet"}}`,
		response: toolResult,
		want:     []string{"request prompts/get", "response prompts/get"},
	}, {
		name:     "method with a control character",
		request:  `{"method":"\u0000"}`,
		response: toolResult,
		want:     []string{"request", "response"},
	}, {
		name:     "not an MCP path",
		path:     predictPath,
		response: toolError,
		want:     []string{"request", "response"},
	}}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			model := respondWith(http.StatusOK, cmp.Or(test.contentType, contentTypeJSON), test.response)
			h := newHarness(t, agenttest.WithModel(model), agenttest.WithSettings(test.settings))

			h.Post(cmp.Or(test.path, "/tools/mcp"), cmp.Or(test.request, toolCall))
			h.WaitIdle()

			var got []string
			for _, e := range h.Sink.WaitForEvents(len(test.want)) {
				got = append(got, describeMCPEvent(e))
			}
			if !slices.Equal(got, test.want) {
				t.Errorf("got events %q, want %q", got, test.want)
			}
		})
	}
}
