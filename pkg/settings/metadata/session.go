/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package metadata

import "github.com/sidenote-dev/sidenote/pkg/cloudevent"

// SessionHeader is a request header in which a coding agent sends the value of an attribute.
type SessionHeader struct {
	// Name is the header's name, in the form of http.CanonicalHeaderKey.
	Name      string
	Attribute string
}

// SessionHeaders returns the known headers. If a request has several for one attribute, the first is used.
// Codex also sends its headers in the handshake of a WebSocket, and opens one for each thread. Claude Code's headers
// are as of version 2.1.358.
func SessionHeaders() []SessionHeader {
	return []SessionHeader{
		{"X-Claude-Code-Session-Id", cloudevent.SessionID},
		{"Session-Id", cloudevent.SessionID},   // Codex
		{"X-Session-Id", cloudevent.SessionID}, // opencode
		{"X-Claude-Code-Agent-Id", cloudevent.ThreadID},
		{"Thread-Id", cloudevent.ThreadID}, // Codex
		{"X-Claude-Code-Parent-Agent-Id", cloudevent.ParentThreadID},
		{"X-Codex-Parent-Thread-Id", cloudevent.ParentThreadID},
		{"X-Parent-Session-Id", cloudevent.ParentThreadID}, // opencode
	}
}
