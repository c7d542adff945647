/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"encoding/json"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/tidwall/gjson"
)

// ReplayBlocker is the reason why a request must not be sent again. Its value is a phrase for a report.
type ReplayBlocker string

// The reasons not to replay a request.
const (
	ReplaySafe        ReplayBlocker = ""
	ReplayManagement  ReplayBlocker = "management call"
	ReplayAgentCall   ReplayBlocker = "MCP or A2A call"
	ReplayServerState ReplayBlocker = "depends on server state"
	ReplayWarmUp      ReplayBlocker = "WebSocket warm-up"
)

var storedResources = concatLists(llmProtocols, llmProtocol.storedResources)

// recordedManagementPaths are management calls that are not in Routes, so they stay in the log. The patterns have the
// syntax of Route.Paths.
var recordedManagementPaths = []string{
	// LiteLLM. Bedrock's /model/*/invoke is inference, and a gateway may route by /team/*.
	"/key/**", "/user/*", "/team/*", "/team/*/callback", "/team/*/disable_logging", "/model/*", "/model/*/update",
	// Triton
	"/v2/systemsharedmemory/**", "/v2/cudasharedmemory/**", "/v2/logging", "/v2/trace/setting",
	"/v2/models/*/trace/setting",
}

// isRecordedManagementCall looks up the path that follows a prefix.
func isRecordedManagementCall(method, prefix, path string) bool {
	isRead := method == http.MethodGet || method == http.MethodHead
	beginsWithModelName := strings.HasSuffix(prefix, "/models") // As in /v2/models/model/generate.
	if isRead || beginsWithModelName {
		return false
	}
	return slices.ContainsFunc(recordedManagementPaths, func(pattern string) bool { return matchRoute(pattern, path) })
}

// ReplayBlocker reports whether a request has side effects or depends on the state of the server. The Decoder must
// have been detected with the method and the body. Whether the query was recorded is for the caller to check.
func (d Decoder) ReplayBlocker(request Body) ReplayBlocker {
	// A shape can add a reason, and never removes one.
	byPath := Detect(Request{Method: d.method, Path: d.rawPath})
	switch {
	case d.Family() == FamilyAgent, isA2ATaskPath(d.path):
		return ReplayAgentCall
	case d.method == http.MethodDelete, byPath.isManagementCall():
		return ReplayManagement
	case strings.Contains(d.path, "/responses/resp_"):
		return ReplayServerState
	case hasAnySuffix(d.path, "/queue/join", "/queue/data"):
		// Gradio answers the first with only an ID, and sends the output in the second.
		return ReplayServerState
	}
	for _, reading := range [...]Decoder{byPath, byPath.ForRequest(nil, request), d} {
		if blocker := reading.protocol.replayBlocker(reading, parseView(request.Data)); blocker != ReplaySafe {
			return blocker
		}
	}
	return ReplaySafe
}

// isManagementCall also accepts a prefix before a known route, such as the /ollama of a gateway.
func (d Decoder) isManagementCall() bool {
	if d.Family() != FamilyGeneric {
		return false
	}
	// llama.cpp runs its built-in tools, such as write_file, at this path. The calls are recorded, like MCP calls.
	if strings.HasSuffix(d.path, "/tools") {
		return true
	}
	for _, resource := range storedResources {
		if strings.Contains(d.path+"/", resource+"/") {
			return true
		}
	}
	method := d.method
	if method == "" {
		method = http.MethodPost
	}
	path := strings.TrimSuffix(d.path, "/")
	suffix := path
	for suffix != "" {
		prefix := strings.TrimSuffix(path, suffix)
		if ClassifyRoute(method, suffix) == RouteManagement || isRecordedManagementCall(method, prefix, suffix) {
			return true
		}
		next := strings.IndexByte(suffix[1:], '/')
		if next < 0 {
			break
		}
		suffix = suffix[next+1:]
	}
	return false
}

var modelInPath = regexp.MustCompile(`/(models|deployments)/[^/:]+`)

// modelInForm captures the value of the field "model" of a multipart form.
var modelInForm = regexp.MustCompile(
	`(?i)\r\ncontent-disposition: *form-data; *name="model"\r\n(?:[^\r\n]+\r\n)*\r\n([^\r\n]*)\r\n--`)

// WithModel returns the path and the body of a request that asks for another model. All other bytes are unchanged.
func WithModel(path string, body []byte, model string) (string, []byte) {
	segment := strings.ReplaceAll(url.PathEscape(model), "$", "$$")
	path = modelInPath.ReplaceAllString(path, "/$1/"+segment)
	if isForm(body) {
		if match := modelInForm.FindSubmatchIndex(body); match != nil {
			body = slices.Concat(body[:match[2]], []byte(model), body[match[3]:])
		}
		return path, body
	}
	field := parseView(body).Get("model")
	if !field.Exists() || !isValidJSON(view(body)) {
		return path, body
	}
	return path, Replace(body, []Span{spanOfValue(field)}, string(appendQuoted(nil, model)))
}

// JSONValue parses JSON, such as the arguments of a tool call, into the tree that ResponseValue describes.
func JSONValue(data string) (value any, ok bool) {
	if !isValidJSON(data) && !isValidJSON(replaceNonFinite(data)) {
		return nil, false
	}
	return buildValue(gjson.Parse(data), maxDepth), true
}

// nonFinite matches what Python writes for numbers that JSON lacks, and strings, which may contain the same letters.
var nonFinite = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|\b(?:NaN|Infinity)\b`)

func replaceNonFinite(data string) string {
	if !strings.Contains(data, "NaN") && !strings.Contains(data, "Infinity") {
		return data
	}
	return nonFinite.ReplaceAllStringFunc(data, func(match string) string {
		if match[0] == '"' {
			return match
		}
		return "0"
	})
}

func buildValue(value gjson.Result, depth int) any {
	switch {
	case value.Type == gjson.Number:
		return json.Number(strings.TrimSpace(value.Raw))
	case value.Type != gjson.JSON:
		return value.Value()
	case depth == 0:
		return value.Raw
	case value.IsArray():
		items := []any{}
		for _, item := range value.ForEach {
			items = append(items, buildValue(item, depth-1))
		}
		return slices.Clip(items)
	}
	fields := map[string]any{}
	for key, field := range value.ForEach {
		fields[key.Str] = buildValue(field, depth-1)
	}
	return fields
}
