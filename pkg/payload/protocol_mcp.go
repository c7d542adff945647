/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"net/http"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// ProtocolMCP is the Model Context Protocol.
const ProtocolMCP Protocol = "mcp"

// mcp decodes the Model Context Protocol over HTTP, with sessions (until 2025-11-25) and without (2026-07-28).
type mcp struct {
	jsonRPC
}

func (mcp) name() Protocol { return ProtocolMCP }

func (mcp) describe() traits {
	return traits{
		routes: []Route{
			{"MCP", RouteDiscovery, http.MethodGet, []string{
				"/.well-known/oauth-protected-resource", "/.well-known/oauth-protected-resource/**",
				"/.well-known/oauth-authorization-server", "/.well-known/oauth-authorization-server/**",
				"/.well-known/openid-configuration",
			}},
		},
		credentials:    noCredentials,
		structure:      []string{"id", "method", "params.name", "result.tools", "result.content.*.type"},
		partLists:      map[string]partListReader{"content": joinNestedParts},
		hasWholeFrames: true,
	}
}

func (mcp) matchPath(path string) (Operation, bool) {
	return OperationNone, hasAnySuffix(path, "/mcp", "/mcp/")
}

func (mcp) matchRequest(request Request) bool {
	for _, name := range [...]string{"Mcp-Method", "Mcp-Protocol-Version", "Mcp-Session-Id"} {
		if request.Header.Get(name) != "" {
			return true
		}
	}
	method := rpcMethod(request.Body.Data)
	return method == "initialize" || method == "ping" || hasAnyPrefix(method,
		"tools/", "resources/", "prompts/", "notifications/", "completion/", "logging/", "server/", "subscriptions/",
		"tasks/")
}

func (m mcp) matchResponse(frame gjson.Result) bool {
	return m.jsonRPC.matchResponse(frame) && jsonview.HasAnyField(frame, "result", "method")
}

func (mcp) readRequestMetadata(_ Decoder, body Body, metadata *Metadata) {
	request := jsonview.Parse(body.Data)
	metadata.MCPMethod = jsonview.Label(jsonview.Lookup(request, "method"))
	// params.name is a tool's name only in tools/call. In prompts/get, for example, it names a prompt.
	if metadata.MCPMethod == "tools/call" {
		metadata.ToolName = jsonview.Label(jsonview.Lookup(request, "params.name"))
	}
}

func (m mcp) observe(frame gjson.Result, s *summary) {
	m.jsonRPC.observe(frame, s)
	result := frame.Get("result")
	switch {
	case result.Get("isError").Type == gjson.True:
		s.setError(ErrorTypeTool)
	case result.Get("resultType").Str == "input_required":
		s.observeChoice(0, FinishReasonInputRequired)
	case frame.Get("method").Str == "notifications/subscriptions/acknowledged":
		s.isSubscription = true
	}
}
