/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package metadata

// UserID is the name of the metadata attribute that identifies the end user.
const UserID = "userid"

// These attributes say to which conversation an exchange belongs. They are ordinary metadata, which the agent sets
// from [SessionHeaders] unless the owner defines them.
const (
	// SessionID is the name of the attribute that identifies a session.
	SessionID = "sessionid"
	// ThreadID is the name of the attribute that identifies one history within a session, such as a sub-agent's.
	ThreadID = "threadid"
	// ParentThreadID is the name of the attribute with the ThreadID of a sub-agent's caller, or with its SessionID if
	// the sub-agent has a session of its own.
	ParentThreadID = "parentthreadid"
)

// SessionHeader is a request header in which a coding agent sends the value of an attribute.
type SessionHeader struct {
	// Name is in canonical form.
	Name      string
	Attribute string
}

// SessionHeaders returns the known headers. If a request has several for one attribute, the first is used.
// Codex also sends its headers in the handshake of a WebSocket, and opens one for each thread. Claude Code's headers
// are as of version 2.1.358.
func SessionHeaders() []SessionHeader {
	return []SessionHeader{
		{"X-Claude-Code-Session-Id", SessionID},
		{"Session-Id", SessionID},   // Codex
		{"X-Session-Id", SessionID}, // opencode
		{"X-Claude-Code-Agent-Id", ThreadID},
		{"Thread-Id", ThreadID}, // Codex
		{"X-Claude-Code-Parent-Agent-Id", ParentThreadID},
		{"X-Codex-Parent-Thread-Id", ParentThreadID},
		{"X-Parent-Session-Id", ParentThreadID}, // opencode
	}
}
