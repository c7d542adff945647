/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package contents

import (
	"cmp"
	"regexp"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

func decodeA2ARequest(body payload.Body, p *payload.Payload) {
	message := jsonview.FirstField(parseCopy(body.Data), "params.message", "message")
	var c payload.Collector
	collectA2AParts(&c, payload.Cursor{}, message)
	c.FlushMessage(llm.RoleUser, p)
}

func decodeA2AResponse(body payload.Body, p *payload.Payload) {
	var c payload.Collector
	// items numbers the artifacts by their IDs. Item 0 is reserved for the messages.
	items := map[string]int{}
	collectArtifact := func(artifact gjson.Result) {
		id := artifact.Get("artifactId").Str
		if items[id] == 0 && len(items) < payload.MaxFragments {
			items[id] = len(items) + 1
		}
		collectA2AParts(&c, payload.Cursor{Position: payload.Position{Item: items[id]}}, artifact)
	}

	for frame := range bodyparse.Frames(terminated(body.Data)) {
		decodeRPCError(frame, p)
		event := payload.A2AEvent(frame)
		jsonview.SetLabel(&p.Session, event.Get("contextId"))
		collectA2AParts(&c, payload.Cursor{}, event)
		// Some AI agents stream their answer as status messages, so join the status messages into one text.
		collectA2AParts(&c, payload.Cursor{}, event.Get("status.message"))
		if artifact := event.Get("artifact"); artifact.Exists() {
			collectArtifact(artifact)
		}
		for _, artifact := range jsonview.Elements(event.Get("artifacts")) {
			collectArtifact(artifact)
		}
	}
	c.FlushMessage(llm.RoleAssistant, p)
}

// collectA2AParts reads the parts of a message or an artifact. Its text parts form one text, because the SDK keeps
// each streamed chunk as a part, even inside a word.
func collectA2AParts(c *payload.Collector, at payload.Cursor, holder gjson.Result) {
	at.Field, at.IsPiece = "text", true
	for _, part := range jsonview.Elements(holder.Get("parts")) {
		if text := part.Get("text"); text.Exists() {
			c.AddText(at, text.Str)
			continue
		}
		ownAt := at
		ownAt.Part = len(c.Fragments) + 1
		if data := part.Get("data"); data.Exists() {
			c.AddText(ownAt, jsonview.Compact(data.Raw))
		} else {
			c.AddText(ownAt, jsonview.FirstField(part, "filename", "url", "file.name", "file.uri").Str)
		}
	}
}

func decodeMCPRequest(body payload.Body, p *payload.Payload) {
	params := parseCopy(body.Data).Get("params")
	p.TraceID, p.SpanID = ParseTraceParent(params.Get("_meta.traceparent").Str)
	if p.ToolName != "" {
		p.AddMessage(llm.RoleUser, payload.NewToolCall("", p.ToolName, params.Get("arguments").Raw))
	}
}

func decodeMCPResponse(body payload.Body, p *payload.Payload) {
	var c payload.Collector
	for frame := range bodyparse.Frames(terminated(body.Data)) {
		decodeRPCError(frame, p)
		result := frame.Get("result")
		c.Read(payload.Cursor{}, jsonview.FirstField(result, "content", "contents", "messages"))
		for _, request := range jsonview.Fields(result.Get("inputRequests")) {
			c.Read(payload.Cursor{}, request.Get("params.message"))
		}
		if structured := result.Get("structuredContent"); len(c.Fragments) == 0 && !jsonview.IsEmpty(structured) {
			c.AddText(payload.Cursor{}, jsonview.Compact(structured.Raw))
		}
	}
	var parts []llm.Part
	for _, f := range c.Fragments {
		parts = append(parts, llm.Part{Text: jsonview.Readable(string(f.Text))})
	}
	p.AddMessage(llm.RoleTool, parts...)
}

func decodeRPCError(frame gjson.Result, p *payload.Payload) {
	rpcError := frame.Get("error")
	p.ErrorMessage = cmp.Or(p.ErrorMessage, strutil.ValidUTF8(cmp.Or(rpcError.Get("message").Str, rpcError.Str)))
}

var traceParent = regexp.MustCompile(`^[0-9a-f]{2}-([0-9a-f]{32})-([0-9a-f]{16})-[0-9a-f]([0-9a-f])`)

// ParseTraceParent returns the IDs in a W3C traceparent, or none if that is invalid. Only a sampled trace has a spanID.
func ParseTraceParent(value string) (traceID, spanID string) {
	match := traceParent.FindStringSubmatch(value)
	if match == nil || strings.Trim(match[1], "0") == "" {
		return "", ""
	}
	if isSampled := strings.Contains("13579bdf", match[3]); isSampled {
		spanID = strings.Clone(match[2])
	}
	return strings.Clone(match[1]), spanID
}
