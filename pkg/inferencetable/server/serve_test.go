/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package server_test

import (
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// If connections waited for a free slot, the event would wait for two read timeouts, and the test would time out.
func TestSlowSenderDoesNotBlockOthers(t *testing.T) {
	s := startServer(t, t.TempDir())
	const unfinished = "POST / HTTP/1.1\r\nHost: table\r\nContent-Length: 2\r\n\r\n{"
	agenttest.HoldConnections(t, "127.0.0.2", strings.TrimPrefix(s.eventURL, "http://"), 1100, unfinished)

	s.send("request", "1", firstRequest)

	_, metrics := s.do(http.MethodGet, s.eventURL+"/metrics", nil, "")
	hasDropped := regexp.MustCompile(`\nsidenote_table_connections_dropped_total{port="(\S+)"} [1-9]`)
	if got := hasDropped.FindAllStringSubmatch(metrics, -1); len(got) != 1 || got[0][1] != "events" {
		t.Errorf("got dropped connections %q, want them for the port events", got)
	}
}
