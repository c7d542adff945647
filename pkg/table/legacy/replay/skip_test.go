/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay_test

import (
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
	"github.com/sidenote-dev/sidenote/pkg/table/legacy/replay"
)

func TestRequestsWithSideEffectsOrStateAreSkipped(t *testing.T) {
	const management, agentCall, state = "management call", "MCP or A2A call", "depends on server state"
	for name, test := range map[string]struct {
		path, body string
		change     func(*table.Exchange)
		want       string
	}{
		"chat":           {path: "/v1/chat/completions", body: `{"messages":[]}`},
		"unknown API":    {path: "/predict", body: `{"a":1}`},
		"first response": {path: "/v1/responses", body: `{"input":"a","previous_response_id":null}`},
		"next response":  {path: "/v1/responses", body: `{"input":"a","previous_response_id":"r"}`, want: state},
		"ollama cp":      {path: "/api/copy", body: `{"source":"a","destination":"b"}`, want: management},
		"ollama stop":    {path: "/api/generate", body: `{"model":"a","keep_alive":0}`, want: management},
		"model unload":   {path: "/v2/repository/models/m/unload", want: management},
		"MCP":            {path: "/shop", body: `{"jsonrpc":"2.0","id":1,"method":"tools/call"}`, want: agentCall},
		"A2A":            {path: "/", body: `{"method":"SendMessage","params":{},"jsonrpc":"2.0"}`, want: agentCall},
		"MCP by its headers": {
			path: "/shop", body: `{}`, want: agentCall,
			change: func(x *table.Exchange) { x.Metadata = map[string]string{"mcpmethod": "tools/call"} },
		},
		"partial query": {
			path: "/predict", body: `{}`, want: "query parameters not recorded",
			change: func(x *table.Exchange) { x.QueryPartial = true },
		},
	} {
		x := recorded(0, test.path, test.body, `{}`)
		x.Method = "POST"
		if test.change != nil {
			test.change(x)
		}
		if got := replay.WhyNot(x); got != test.want {
			t.Errorf("%s: WhyNot() = %q, want %q", name, got, test.want)
		}
	}
}
