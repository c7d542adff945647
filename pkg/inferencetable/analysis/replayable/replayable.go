/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package replayable decides whether a recorded request may be sent again, and addresses it to another model.
package replayable

import (
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/llmrequest"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

// Blocker is the reason why a request must not be sent again. Its value is a phrase for a report.
type Blocker string

// The reasons not to replay a request.
const (
	Safe         Blocker = ""
	Management   Blocker = "management call"
	AgentCall    Blocker = "MCP or A2A call"
	ServerState  Blocker = "depends on server state"
	SharedMemory Blocker = "shared memory"
	WarmUp       Blocker = "WebSocket warm-up"
	Webhook      Blocker = "names a webhook"
)

// plainPath matches a path that all servers divide into the same segments: none is empty or begins with a dot, and none
// has an escape, a backslash or a semicolon.
var plainPath = regexp.MustCompile(`^(/[\w-][\w.:@-]*)+$`)

// MatchInferencePath reports whether an untrusted, escaped path ends with a known inference path, and whether a prefix,
// such as a gateway's, precedes it. A known path with only one fixed segment, such as /responses, is too common to
// match after a prefix.
func MatchInferencePath(requestPath string) (isListed, hasPrefix bool) {
	// Some clients escape the colon in /v1/models/NAME:predict.
	requestPath = strings.ReplaceAll(requestPath, "%3A", ":")
	if !plainPath.MatchString(requestPath) {
		return false, false
	}
	segments := strings.Split(requestPath, "/")[1:]
	for _, pattern := range contents.InferencePaths {
		length := strings.Count(pattern, "/")
		start := max(len(segments)-length, 0)
		matches, _ := path.Match(pattern, "/"+strings.Join(segments[start:], "/")) // The patterns are constant and valid.
		if matches && start == 0 {
			return true, false
		}
		if matches && length-strings.Count(pattern, "/*") > 1 {
			hasPrefix = true
		}
	}
	return hasPrefix, hasPrefix
}

// FindBlocker reports whether the body of a request asks for side effects, or depends on the state of the server. The
// Decoder must have been detected with the method and the body. The path is for the caller to check.
func FindBlocker(d payload.Decoder, request payload.Body) Blocker {
	request = contents.AsParsed(request)
	// Block agent calls and requests that name an MCP server, because a replay would run the tools again.
	if hasMCPServer(request.Data) || d.Family() == payload.FamilyAIAgent {
		return AgentCall
	}
	// On replay, the target would call the recorded webhook again.
	for name, value := range jsonview.Fields(jsonview.Parse(request.Data)) {
		if isCallback(name, value) {
			return Webhook
		}
	}
	// The path and the body may suggest different protocols. Check both, so that a body that resembles another API cannot
	// bypass the replay restrictions of the path's API.
	byPath := payload.Detect(payload.Request{Method: d.Method, Path: d.RawPath})
	for _, reading := range [...]payload.Decoder{byPath, byPath.ForRequest(nil, request), d} {
		if blocker := protocolBlocker(reading, jsonview.Parse(request.Data)); blocker != Safe {
			return blocker
		}
	}
	return Safe
}

// protocolBlocker applies the rules of one protocol.
func protocolBlocker(d payload.Decoder, request gjson.Result) Blocker {
	has := func(paths ...string) bool {
		return slices.ContainsFunc(paths, func(path string) bool { return !jsonview.IsEmpty(request.Get(path)) })
	}
	var needsServer bool
	switch d.Protocol() {
	case payload.ProtocolOpenAIChat, payload.ProtocolOpenAIEmbeddings, payload.ProtocolOpenAIAudio,
		payload.ProtocolLlamaCpp, payload.ProtocolKServeForecast:
	case payload.ProtocolOpenAIResponses:
		if request.Get("generate").Raw == "false" && request.Get("type").Str == payload.ResponseCreate {
			return WarmUp
		}
		// Block background requests too: a replay would return only an ID, and leave a job running on the server.
		needsServer = has("conversation") || request.Get("background").Bool() ||
			llmrequest.RefersToResponses(payload.Body{Data: jsonview.Bytes(request.Raw)})
	case payload.ProtocolAnthropic:
		needsServer = request.Get("container").Str != "" ||
			has("container.id", "resumption.token", "thread.previous_message_id")
	case payload.ProtocolGemini:
		for name, value := range jsonview.Fields(request) {
			needsServer = needsServer || (contents.HiddenInputs[name] == llm.ServerState && !jsonview.IsEmpty(value))
		}
	case payload.ProtocolOllama: // A request without input loads or unloads a model.
		hasInput := jsonview.FirstField(request, "prompt", "messages", "input", "images", "suffix").Exists()
		if !hasInput && d.Operation() != payload.OperationEmbeddings && request.Get("model").Exists() {
			return Management
		}
	case payload.ProtocolOpenInference:
		for _, list := range [...]string{"inputs", "outputs"} {
			for _, tensor := range jsonview.Elements(request.Get(list)) {
				if tensor.Get("parameters.shared_memory_region").Exists() {
					return SharedMemory
				}
			}
		}
	default:
		needsServer = d.Family() == payload.FamilyLLM // An LLM API must state its rule here before it is replayed.
	}
	if needsServer {
		return ServerState
	}
	return Safe
}

var callbackName = regexp.MustCompile(`(?i)(webhook|callback)([_-]?ur[li])?s?`)

// isCallback reports whether a field asks the server to call another one. A longer name needs a URL in its value,
// because the field may be a feature, such as wants_callback.
func isCallback(name string, value gjson.Result) bool {
	match := callbackName.FindString(name)
	hasElements := value.Type == gjson.JSON && !payload.IsEmptyContainer(value)
	hasTarget := value.Str != "" || hasElements
	return match != "" && hasTarget && (match == name || strings.Contains(jsonview.Unescape(value.Raw), "://"))
}

var modelInPath = regexp.MustCompile(`/(models|deployments)/[^/:]+`)

// WithModel returns the path and the body of a request that asks for another model. All other bytes are unchanged.
func WithModel(path string, body []byte, model string) (string, []byte) {
	segment := strings.ReplaceAll(url.PathEscape(model), "$", "$$")
	path = modelInPath.ReplaceAllString(path, "/$1/"+segment)
	for part := range bodyparse.FormParts(jsonview.View(body)) {
		if part.Name == "model" && !part.IsFile && part.Content.End < len(body) {
			return path, payload.Replace(body, []payload.Span{part.Content}, model)
		}
	}
	field := jsonview.Lookup(jsonview.Parse(body), "model")
	if !field.Exists() || !jsonview.IsValid(jsonview.View(body)) {
		return path, body
	}
	span := payload.Span{Start: field.Index, End: field.Index + len(field.Raw)}
	return path, payload.Replace(body, []payload.Span{span}, string(jsonview.AppendQuoted(nil, model)))
}

// hasMCPServer reports whether a request defines a remote MCP server, whose tools the model's server would call again.
func hasMCPServer(request []byte) (hasServer bool) {
	text := jsonview.View(request)
	if !strings.Contains(text, "mcp") && !strings.Contains(text, `\u00`) && !payload.MayHaveCredential(text) {
		return false
	}
	payload.ReadFrames(request, func(frame jsonview.Value, _ int) {
		payload.VisitObjects(frame, func(list string, object jsonview.Value) {
			hasServer = hasServer || payload.IsMCPServer(list, object)
		})
	})
	return hasServer
}
