/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"net/http"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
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
		volatileFields: []string{"id"},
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
	metadata.MCPMethod = jsonview.Label(request.Get("method"))
	// params.name is a tool's name only in tools/call. In prompts/get, for example, it names a prompt.
	if metadata.MCPMethod == "tools/call" {
		metadata.ToolName = jsonview.Label(request.Get("params.name"))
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

func (mcp) decodeRequest(_ Decoder, body Body, p *Payload) {
	params := jsonview.ParseCopy(body.Data).Get("params")
	p.TraceID, p.SpanID = ParseTraceParent(params.Get("_meta.traceparent").Str)
	if p.ToolName != "" {
		p.addMessage(llm.RoleUser, newToolCall("", p.ToolName, params.Get("arguments").Raw))
	}
}

func (mcp) decodeResponse(_ Decoder, body Body, p *Payload) {
	var c collector
	for frame := range bodyparse.Frames(jsonview.Terminated(body.Data)) {
		decodeRPCError(frame, p)
		result := frame.Get("result")
		c.read(cursor{}, jsonview.FirstField(result, "content", "contents", "messages"))
		for _, request := range jsonview.Fields(result.Get("inputRequests")) {
			c.read(cursor{}, request.Get("params.message"))
		}
		if structured := result.Get("structuredContent"); len(c.fragments) == 0 && !jsonview.IsEmpty(structured) {
			c.addText(cursor{}, jsonview.Compact(structured.Raw))
		}
	}
	var parts []llm.Part
	for _, f := range c.fragments {
		parts = append(parts, llm.Part{Text: jsonview.Readable(string(f.text))})
	}
	p.addMessage(llm.RoleTool, parts...)
}
