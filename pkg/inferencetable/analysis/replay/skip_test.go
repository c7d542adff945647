/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"net/http"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

func TestSkipReason(t *testing.T) {
	const management, agentCall, serverState = "management call", "MCP or A2A call", "depends on server state"
	const warmUp = "WebSocket warm-up"
	const inferPath, sharedTensor = "/v2/models/m/infer", `{"parameters":{"shared_memory_region":"r"}}`
	for name, test := range map[string]struct {
		path, body string
		modify     func(*table.Exchange)
		want       string
	}{
		"chat":           {path: chatPath, body: `{"messages":[]}`},
		"own API":        {path: "/predict", body: `{"a":1}`},
		"webhook":        {path: "/predictions", body: `{"input":{},"webhook":"http://a.test"}`, want: "names a webhook"},
		"callbacks":      {path: "/predict", body: `{"callbacks":[{"url":"/done"}]}`, want: "names a webhook"},
		"callback URL":   {path: "/predict", body: `{"statusCallback":"http://a.test"}`, want: "names a webhook"},
		"no callback":    {path: "/predict", body: `{"callbacks":[ ],"callback":1,"wants_callback":"yes"}`},
		"no webhook":     {path: "/predictions", body: `{"input":{"webhook":"a"},"webhook":null}`},
		"shared input":   {path: inferPath, body: `{"inputs":[{},` + sharedTensor + `]}`, want: "shared memory"},
		"shared output":  {path: inferPath, body: `{"inputs":[{}],"outputs":[` + sharedTensor + `]}`, want: "shared memory"},
		"first response": {path: "/v1/responses", body: `{"input":"a","previous_response_id":null}`},
		"next response":  {path: "/v1/responses", body: `{"input":"a","previous_response_id":"r"}`, want: serverState},
		"WebSocket turn": {path: "/v1/responses", body: `{"type":"response.create","input":"a","generate":true}`},
		"warm-up":        {path: "/v1/responses", body: `{"type":"response.create","generate":false}`, want: warmUp},
		"ollama stop":    {path: "/api/generate", body: `{"model":"a","keep_alive":0}`, want: management},
		"MCP":            {path: "/shop", body: `{"jsonrpc":"2.0","id":1,"method":"tools/call"}`, want: agentCall},
		"A2A":            {path: "/", body: `{"method":"SendMessage","params":{},"jsonrpc":"2.0"}`, want: agentCall},
		"no path":        {want: "no path (logged by KServe's logger)"},
		"path with host": {path: "@127.0.0.1:9/v1", want: "invalid path"},
		"path with port": {path: ":9/v1", want: "invalid path"},
		"MCP by its headers": {
			path: "/shop", want: agentCall,
			modify: func(x *table.Exchange) { x.Metadata = map[string]string{"mcpmethod": "tools/call"} },
		},
		"replayed before": {
			path: chatPath, body: `{"messages":[]}`, want: table.DerivedSummary,
			modify: func(x *table.Exchange) { x.DerivedFrom = "original" },
		},
		"partial query": {
			path: "/", want: "query parameters not recorded",
			modify: func(x *table.Exchange) { x.QueryPartial = true },
		},
		"omitted media": {
			path: "/", want: "media of the request not stored",
			modify: func(x *table.Exchange) { x.RequestBytes, x.RequestOmitted = nil, table.OmittedMedia },
		},
		"omitted history": {
			path: "/", want: "older messages of the request not stored",
			modify: func(x *table.Exchange) { x.RequestOmitted = table.OmittedHistory },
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
		"PUT": {path: chatPath, want: "not a POST request", modify: func(x *table.Exchange) { x.Method = "PUT" }},
		"neither method nor body": {
			path: chatPath, want: "not a POST request", modify: func(x *table.Exchange) { x.Method = "" },
		},
		"path with query":     {path: "/admin?a=" + chatPath, want: "invalid path"},
		"query with fragment": {path: chatPath, want: "invalid path", modify: func(x *table.Exchange) { x.Query = "alt=#" }},
		"redacted response":   {path: chatPath, modify: func(x *table.Exchange) { x.Redacted = true }},
		"redacted request": {
			path: chatPath, want: "request was redacted", modify: func(x *table.Exchange) { x.RequestRedacted = true },
		},
	} {
		x := newExchange(test.path, test.body, `{}`)
		x.Method = "POST"
		if test.modify != nil {
			test.modify(x)
		}
		// Allowing the path removes none of these reasons.
		if got := SkipReason(x, x.Path); got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestOnlyInferenceIsReplayed(t *testing.T) {
	const unknown, dots, refused = ReasonUnknownPath, "path with dot segments", "refused with 401, 403, 404 or 405"
	for _, test := range []struct {
		paths string
		// These are the reasons after status 200, after status 500 or none, and if the path is allowed.
		wantAfterSuccess, wantOtherwise, wantIfAllowed string
	}{
		{paths: `/v1/chat/completions /chat/completions /v1/completions /v1/responses /v1/responses/compact
			/v1/embeddings /v2/rerank /v1/audio/speech /openai/v1/chat/completions /openai/deployments/d/embeddings
			/v1/messages /v1beta/models/gemini-2.5:generateContent /api/chat /completion /invocations
			/v1/models/m:predict /v1/models/m%3Apredict /v1/models/m/versions/2:predict /v2/models/m/infer
			/v2/models/m/versions/2/generate /v1/models/m:classify /v1/models/m:regress /predictions/m /explanations/m
			/v1/chat/completions/batch /inference/v1/generate /generative_scoring /pooling /classify /score /v1/score`},
		{
			paths: `/team-a/m/v1/chat/completions /ollama/api/chat /engines/m/chat/completions /a/v2/models/m/infer
				/v1/projects/p/locations/l/publishers/google/models/m:generateContent`,
			wantOtherwise: unknown,
		},
		{
			paths: `/ /predict /pause /admin/users /v1/files /api/copy /v1/responses/resp_1/cancel /v1/messages/batches
				/admin/users/x/predict /admin/users/x:predict /admin/surveys/1/responses /admin/invocations
				/v2/repository/models/m/unload /v2/models/m/trace/setting/infer /v2/models/a%2Fb/infer /v1/chat/completions/
				/pause%3F/v1/messages /pause%23/v1/messages /pause;/v1/messages /pause\/v1/messages /pause%00/v1/messages
				//v1/messages /a//v1/messages /.../v1/messages /v1/models/*:predict /a..b/.c
				/admin/predictions/purge /predictions/1/cancel`,
			wantAfterSuccess: unknown, wantOtherwise: unknown,
		},
		{
			paths: `/../v1/messages /./v1/messages /v1/messages/.. /v2/models/../infer /%2e%2E/v1/messages /.%2e/a
				/%252e%252e/a /a%2f..%2Fb /a\..\b /a%5c..%5cb /..;x/v1/messages`,
			wantAfterSuccess: dots, wantOtherwise: dots, wantIfAllowed: dots,
		},
	} {
		for path := range strings.FieldsSeq(test.paths) {
			// The shape of a chat must not make a difference.
			x := newExchange(path, `{"model":"m","messages":[{"role":"user","content":"Hi"}]}`, chatResponse("Ho"))
			x.Method = http.MethodPost
			for status, want := range map[int64][2]string{
				200: {test.wantAfterSuccess, test.wantIfAllowed},
				500: {test.wantOtherwise, test.wantIfAllowed},
				0:   {test.wantOtherwise, test.wantIfAllowed},
				401: {refused, refused}, 403: {refused, refused}, 404: {refused, refused}, 405: {refused, refused},
			} {
				x.Status = status
				if got := [2]string{SkipReason(x, "/other"), SkipReason(x, "/other", path)}; got != want {
					t.Errorf("%s with status %d: got %q, want %q", path, status, got, want)
				}
			}
		}
	}
}

func TestOnlyRequestsThatWouldBeSentCountAsIncomplete(t *testing.T) {
	redacted := func(x *table.Exchange) { x.RequestRedacted = true }
	for name, test := range map[string]struct {
		path, body string
		modify     func(*table.Exchange)
		want       bool
	}{
		"redacted":      {chatPath, `{}`, redacted, true},
		"payload: None": {chatPath, "", func(x *table.Exchange) { x.RequestOmitted = "policy" }, true},
		"only the response": {
			chatPath, "", func(x *table.Exchange) { x.Method, x.RequestBytes = "", nil }, true,
		},
		"KServe's logger":     {"", `{}`, func(*table.Exchange) {}, true},
		"poll without a body": {chatPath, "", func(x *table.Exchange) { x.Method, x.RequestOmitted = "GET", "policy" }, false},
		"redacted login":      {"/login", `{}`, redacted, false},
		"redacted MCP call":   {"/mcp", `{"jsonrpc":"2.0","id":1,"method":"tools/call"}`, redacted, false},
	} {
		x := newExchange(test.path, test.body, `{}`)
		x.Method = http.MethodPost
		test.modify(x)
		reason := SkipReason(x)
		for sent, isMost := range map[int]bool{1: true, 2: false} {
			report := Report{Requests: sent, Skipped: map[string]int{reason: 2}}
			if got := report.DescribeIncomplete(); (got != "") != (test.want && isMost) || reason == ReasonUnknownPath {
				t.Errorf("%s, skipped twice as %q beside %d sent: got %q", name, reason, sent, got)
			}
		}
	}
}
