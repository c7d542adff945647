/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

func TestSkipReason(t *testing.T) {
	const management, agentCall, serverState = "management call", "MCP or A2A call", "depends on server state"
	const warmUp = "WebSocket warm-up"
	for name, test := range map[string]struct {
		path, body string
		modify     func(*table.Exchange)
		want       string
	}{
		"chat":           {path: chatPath, body: `{"messages":[]}`},
		"unknown API":    {path: "/predict", body: `{"a":1}`},
		"first response": {path: "/v1/responses", body: `{"input":"a","previous_response_id":null}`},
		"next response":  {path: "/v1/responses", body: `{"input":"a","previous_response_id":"r"}`, want: serverState},
		"WebSocket turn": {path: "/v1/responses", body: `{"type":"response.create","input":"a","generate":true}`},
		"warm-up":        {path: "/v1/responses", body: `{"type":"response.create","generate":false}`, want: warmUp},
		"ollama cp":      {path: "/api/copy", body: `{"source":"a","destination":"b"}`, want: management},
		"ollama stop":    {path: "/api/generate", body: `{"model":"a","keep_alive":0}`, want: management},
		"model unload":   {path: "/v2/repository/models/m/unload", want: management},
		"MCP":            {path: "/shop", body: `{"jsonrpc":"2.0","id":1,"method":"tools/call"}`, want: agentCall},
		"A2A":            {path: "/", body: `{"method":"SendMessage","params":{},"jsonrpc":"2.0"}`, want: agentCall},
		"no path":        {want: "no path (logged by KServe's logger)"},
		"path with host": {path: "@127.0.0.1:9/v1", want: "invalid path"},
		"path with port": {path: ":9/v1", want: "invalid path"},
		"MCP by its headers": {
			path: "/shop", want: agentCall,
			modify: func(x *table.Exchange) { x.Metadata = map[string]string{"mcpmethod": "tools/call"} },
		},
		"partial query": {
			path: "/", want: "query parameters not recorded",
			modify: func(x *table.Exchange) { x.QueryPartial = true },
		},
		"omitted body": {
			path: "/", want: "request body not stored",
			modify: func(x *table.Exchange) { x.RequestBytes = nil },
		},
		"gRPC status": {path: "/", want: "gRPC", modify: func(x *table.Exchange) { x.GRPCStatus = new(int64(0)) }},
		"gRPC message without a response": {
			path: "/inference.GRPCInferenceService/ModelStreamInfer", want: "gRPC",
			modify: func(x *table.Exchange) { x.RequestType = "application/protobuf" },
		},
		"protobuf over HTTP": {
			path: "/v1/predict", modify: func(x *table.Exchange) { x.RequestType = "application/protobuf" },
		},
		"gRPC": {path: "/", want: "gRPC", modify: func(x *table.Exchange) { x.RequestType = "application/grpc" }},
		"unsplit": {
			path: "/", want: "messages not logged one by one",
			modify: func(x *table.Exchange) { x.Unsplit = "protocol" },
		},
		"DELETE": {path: "/", want: "DELETE request", modify: func(x *table.Exchange) { x.Method = "DELETE" }},
	} {
		x := newExchange(test.path, test.body, `{}`)
		x.Method = "POST"
		if test.modify != nil {
			test.modify(x)
		}
		if got := SkipReason(x); got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}
