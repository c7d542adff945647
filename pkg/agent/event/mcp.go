/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event

import (
	"bytes"
	"cmp"
	"encoding/json"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/metadata"
)

// IsMCPPath reports whether path is a Model Context Protocol (MCP) endpoint. Such an endpoint receives JSON-RPC
// requests, and responds with either a JSON-RPC response or an event stream that ends with one.
func IsMCPPath(path string) bool {
	return strings.HasSuffix(strings.TrimSuffix(path, "/"), "/mcp")
}

// jsonRPCMessage has the fields of a JSON-RPC request or response that become attributes.
type jsonRPCMessage struct {
	Method string
	Params struct{ Name string }
	Result *struct{ IsError bool }
	Error  *struct{ Code json.Number }
}

// parseMCPRequest returns the attributes of an MCP request. Their names follow OpenTelemetry's mcp.method.name and
// gen_ai.tool.name. Missing or malformed fields produce no attribute.
func parseMCPRequest(body []byte) []Attribute {
	var request jsonRPCMessage
	_ = json.Unmarshal(body, &request)

	var attributes []Attribute
	if metadata.ValidateValue(request.Method) == nil {
		attributes = appendAttribute(attributes, "mcpmethod", request.Method)
	}
	// With other methods, params.name is the name of a prompt.
	if request.Method == "tools/call" && metadata.ValidateValue(request.Params.Name) == nil {
		attributes = appendAttribute(attributes, "genaitool", request.Params.Name)
	}
	return attributes
}

// parseMCPResponse reports whether body contains a JSON-RPC result or error. If the call failed, errorType is the
// value for OpenTelemetry's error.type.
func parseMCPResponse(body []byte) (isComplete bool, errorType string) {
	// The body is either JSON or server-sent events, so one of the two ways to parse it is expected to fail.
	var response jsonRPCMessage
	_ = json.Unmarshal(body, &response)
	for line := range bytes.Lines(body) {
		if data, ok := bytes.CutPrefix(line, []byte("data:")); ok {
			_ = json.Unmarshal(data, &response)
		}
	}

	switch {
	case response.Error != nil:
		return true, cmp.Or(response.Error.Code.String(), "_OTHER")
	case response.Result != nil && response.Result.IsError:
		return true, "tool_error"
	default:
		return response.Result != nil, ""
	}
}
