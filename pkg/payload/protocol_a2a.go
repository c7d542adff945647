/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"net/http"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// ProtocolA2A is the Agent2Agent protocol.
const ProtocolA2A Protocol = "a2a"

// a2a decodes the Agent2Agent protocol in versions 0.3 and 1.0, as JSON-RPC and as plain JSON.
type a2a struct {
	jsonRPC
}

func (a2a) name() Protocol { return ProtocolA2A }

func (a2a) describe() traits {
	return traits{
		routes: []Route{
			{"A2A", RouteDiscovery, http.MethodGet, []string{"/.well-known/agent-card.json", "/.well-known/agent.json"}},
		},
		// credentials lists the secrets of a push notification configuration, wherever that object can occur.
		credentials: expandPatterns(
			[]string{
				"params.configuration.pushNotificationConfig", "params.configuration.taskPushNotificationConfig",
				"configuration.pushNotificationConfig", "configuration.taskPushNotificationConfig",
				"params.pushNotificationConfig", "result.pushNotificationConfig", "result.*.pushNotificationConfig",
				"result.configs.*", "pushNotificationConfig", "config.pushNotificationConfig",
			},
			[]string{"token", "authentication.credentials"},
			"params.authentication.credentials", "result.authentication.credentials",
		),
		structure: expandPatterns(
			[]string{"params.message", "message", "result", "result.status.message", "result.history.*"},
			[]string{"role", "kind", "messageId", "contextId", "taskId", "parts.*.kind"}, "id", "method"),
		partLists: map[string]partListReader{"parts": joinParts},
	}
}

// flatPushCredentials are the paths of the secrets in an A2A 1.0 push notification configuration. Other bodies also use
// names such as "token", so these paths apply only if isFlatPushConfig is true.
var flatPushCredentials = []string{"token", "authentication.credentials", "params.token", "result.token"}

// isFlatPushConfig reports whether a body, its parameters or its result is a push notification configuration, as in
// version 1.0.
func isFlatPushConfig(body jsonview.Value) bool {
	isConfig := func(v jsonview.Value) bool { return v.Get("url").Exists() && hasAnyField(v, "taskId", "task_id") }
	return isConfig(body) || body.Has("params", isConfig) || body.Has("result", isConfig)
}

// expandPatterns returns the extra patterns, followed by PARENT.CHILD for every combination.
func expandPatterns(parents, children []string, extra ...string) []string {
	for _, parent := range parents {
		for _, child := range children {
			extra = append(extra, parent+"."+child)
		}
	}
	return extra
}

var a2aMethods = []string{
	"SendMessage", "SendStreamingMessage", "GetTask", "ListTasks", "CancelTask", "SubscribeToTask",
	"GetExtendedAgentCard", "message/send", "message/stream", "tasks/resubscribe",
}

func (a2a) matchPath(path string) (Operation, bool) {
	return OperationNone, hasAnySuffix(path, "/message:send", "/message:stream")
}

func (a2a) matchRequest(request Request) bool {
	if request.Header.Get("A2a-Version") != "" {
		return true
	}
	method := rpcMethod(request.Body.Data)
	if method == "tasks/get" || method == "tasks/cancel" {
		// MCP uses the same method names, but with params.taskId instead of params.id.
		return jsonview.Lookup(jsonview.Parse(request.Body.Data), "params.id").Exists()
	}
	return slices.Contains(a2aMethods, method) || strings.Contains(method, "ushNotificationConfig")
}

func (a2a) matchResponse(frame gjson.Result) bool {
	return jsonview.HasAnyField(A2AEvent(frame), "contextId", "messageId")
}

// A2AEvent returns the task, message or update in a response.
func A2AEvent(frame gjson.Result) gjson.Result {
	if result := frame.Get("result"); result.Exists() {
		frame = result
	}
	if event := jsonview.FirstField(frame, "task", "statusUpdate", "artifactUpdate", "message"); event.IsObject() {
		return event
	}
	return frame
}

func (a2a) observe(frame gjson.Result, s *summary) {
	observeRPCError(frame, s)
	event := A2AEvent(frame)
	if event.Get("parts").Exists() || event.Get("final").Type == gjson.True {
		s.hasFinalEvent = true
	}

	// Version 1.0 writes TASK_STATE_INPUT_REQUIRED where version 0.3 writes input-required.
	state := strings.TrimPrefix(event.Get("status.state").Str, "TASK_STATE_")
	state = strings.ToLower(strings.ReplaceAll(state, "-", "_"))
	switch state {
	case "failed", "rejected":
		s.setError(strings.Clone(state))
		s.observeChoice(0, state)
	case "completed", "canceled", "cancelled", "auth_required", FinishReasonInputRequired:
		s.observeChoice(0, state)
	}
}

// A2ASessionField is the field of an A2A message that names its session.
const A2ASessionField = "contextId"

// SessionPaths returns the fields of requests and responses that can name a session, with * for an element of a list.
func SessionPaths() []string {
	nest := func(parents, children []string) []string { return expandPatterns(parents, children, children...) }
	paths := nest([]string{"status.message", "history.*"}, []string{A2ASessionField, "context_id"})
	paths = nest([]string{"message", "task", "tasks.*", "statusUpdate", "artifactUpdate"}, paths)
	return nest([]string{"params", "result", "*.params", "*.result"}, paths)
}

func (a2a) readClaims(request gjson.Result) Claims {
	request = jsonview.Parse(jsonview.DropRepeatedKeys(jsonview.Bytes(request.Raw)))
	message := jsonview.FirstField(request, "params.message", "message")
	return Claims{Session: newClaim(A2ASessionField, jsonview.Label(message.Get(A2ASessionField)))}
}
