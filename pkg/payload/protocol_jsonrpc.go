/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// ProtocolJSONRPC is JSON-RPC that is neither MCP nor A2A.
const ProtocolJSONRPC Protocol = "jsonrpc"

// jsonRPC decodes JSON-RPC 2.0, on which MCP and A2A are built.
type jsonRPC struct {
	baseProtocol
}

func (jsonRPC) name() Protocol { return ProtocolJSONRPC }
func (jsonRPC) family() Family { return FamilyAIAgent }

func (jsonRPC) describe() traits {
	return traits{credentials: noCredentials}
}

func (jsonRPC) matchRequest(request Request) bool {
	return rpcMethod(request.Body.Data) != ""
}

func (jsonRPC) matchResponse(frame gjson.Result) bool {
	return frame.Get("jsonrpc").Str == "2.0"
}

// rpcMethod returns a view of the method of a JSON-RPC request, or of the first one in a batch. It rejects most other
// bodies by their first field.
func rpcMethod(data []byte) string {
	request := jsonview.Parse(data)
	if request.IsArray() {
		data = data[request.Index+1:]
	}
	switch jsonview.FirstKey(data) {
	case "jsonrpc", "id", "method", "params":
	default:
		return ""
	}
	if request.IsArray() {
		request = request.Get("0")
	}
	method := jsonview.Lookup(request, "method").Str
	if method == "" || jsonview.Lookup(request, "jsonrpc").Str != "2.0" {
		return ""
	}
	return method
}

func (jsonRPC) observe(frame gjson.Result, s *summary) {
	observeRPCError(frame, s)
	s.hasFinalEvent = s.hasFinalEvent || frame.Get("result").Exists()
}

func observeRPCError(frame gjson.Result, s *summary) {
	if rpcError := frame.Get("error"); !jsonview.IsEmpty(rpcError) {
		s.hasFinalEvent = true
		s.setError(errorCode(rpcError.Get("code")))
	}
}
