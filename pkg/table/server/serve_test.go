/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package server_test

import (
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/test/agenttest"
)

// If connections waited for a free slot, the event would wait for two read timeouts, and the test would time out.
func TestSlowSenderDoesNotBlockOthers(t *testing.T) {
	s := startServer(t, t.TempDir())
	const unfinished = "POST / HTTP/1.1\r\nHost: table\r\nContent-Length: 2\r\n\r\n{"
	agenttest.HoldConnections(t, "127.0.0.2", strings.TrimPrefix(s.eventURL, "http://"), 1100, unfinished)

	s.send("request", "1", firstRequest)
}
