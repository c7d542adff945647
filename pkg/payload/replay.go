/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"net/url"
	"path"
	"regexp"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// ReplayBlocker is the reason why a request must not be sent again. Its value is a phrase for a report.
type ReplayBlocker string

// The reasons not to replay a request.
const (
	ReplaySafe         ReplayBlocker = ""
	ReplayManagement   ReplayBlocker = "management call"
	ReplayAgentCall    ReplayBlocker = "MCP or A2A call"
	ReplayServerState  ReplayBlocker = "depends on server state"
	ReplaySharedMemory ReplayBlocker = "shared memory"
	ReplayWarmUp       ReplayBlocker = "WebSocket warm-up"
	ReplayWebhook      ReplayBlocker = "names a webhook"
)

var inferencePaths = append(concatLists(protocols, func(t *traits) []string { return t.inferencePaths }),
	ProtocolGeneric.traits().inferencePaths...)

// openAIBasePaths precede the endpoints of OpenAI's API. The last two are KServe's and Azure's.
var openAIBasePaths = []string{"", "/v1", "/openai/v1", "/openai/deployments/*"}

func joinPaths(bases []string, suffixes ...string) []string {
	var paths []string
	for _, base := range bases {
		for _, suffix := range suffixes {
			paths = append(paths, base+suffix)
		}
	}
	return paths
}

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
	for _, pattern := range inferencePaths {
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

// ReplayBlocker reports whether the body of a request asks for side effects, or depends on the state of the server. The
// Decoder must have been detected with the method and the body. The path is for the caller to check.
func (d Decoder) ReplayBlocker(request Body) ReplayBlocker {
	request = request.InUTF8()
	// Block agent calls and requests that name an MCP server, because a replay would run the tools again.
	if _, hasMCPServer := findRemoteTools(request.Data); hasMCPServer || d.Family() == FamilyAgent {
		return ReplayAgentCall
	}
	// On replay, the target would call the recorded webhook again.
	for name, value := range jsonview.Fields(jsonview.Parse(request.Data)) {
		if isCallback(name, value) {
			return ReplayWebhook
		}
	}
	// The path and the body may suggest different protocols. Check both, so that a body that resembles another API cannot
	// bypass the replay restrictions of the path's API.
	byPath := Detect(Request{Method: d.method, Path: d.rawPath})
	for _, reading := range [...]Decoder{byPath, byPath.ForRequest(nil, request), d} {
		if blocker := reading.protocol.replayBlocker(reading, jsonview.Parse(request.Data)); blocker != ReplaySafe {
			return blocker
		}
	}
	return ReplaySafe
}

var callbackName = regexp.MustCompile(`(?i)(webhook|callback)([_-]?ur[li])?s?`)

// isCallback reports whether a field asks the server to call another one. A longer name needs a URL in its value,
// because the field may be a feature, such as wants_callback.
func isCallback(name string, value gjson.Result) bool {
	match := callbackName.FindString(name)
	hasElements := value.Type == gjson.JSON && !isEmptyContainer(value)
	hasTarget := value.Str != "" || hasElements
	return match != "" && hasTarget && (match == name || strings.Contains(unescapeJSON(value.Raw), "://"))
}

var modelInPath = regexp.MustCompile(`/(models|deployments)/[^/:]+`)

// WithModel returns the path and the body of a request that asks for another model. All other bytes are unchanged.
func WithModel(path string, body []byte, model string) (string, []byte) {
	segment := strings.ReplaceAll(url.PathEscape(model), "$", "$$")
	path = modelInPath.ReplaceAllString(path, "/$1/"+segment)
	for part := range bodyparse.FormParts(jsonview.View(body)) {
		if part.Name == "model" && !part.IsFile && part.Content.End < len(body) {
			return path, Replace(body, []Span{part.Content}, model)
		}
	}
	field := jsonview.Parse(body).Get("model")
	if !field.Exists() || !jsonview.IsValid(jsonview.View(body)) {
		return path, body
	}
	return path, Replace(body, []Span{spanOfValue(field)}, string(jsonview.AppendQuoted(nil, model)))
}
