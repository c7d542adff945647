/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// A connection stays with the worker that has accepted it, so a new client needs a new one to find a free worker.
func TestEachHTTP1ClientHasItsOwnConnection(t *testing.T) {
	model := agenttest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, r.RemoteAddr)
	}))
	h := newDirectHarness(t, "--target="+model.URL)

	// On a busy machine, a connection may expire between two requests.
	agenttest.Eventually(t, "a client keeps its connection to the model", func() bool {
		first, second := agenttest.HTTP1Client(t), agenttest.HTTP1Client(t)
		peer := mustPost(t, first, h.URL)
		if mustPost(t, second, h.URL) == peer {
			t.Fatal("two clients share a connection to the model")
		}
		return mustPost(t, first, h.URL) == peer
	})
}

func TestInvalidResponseIsLoggedWithoutItsContent(t *testing.T) {
	const chunked = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"
	tests := map[string]struct{ response, wantCause string }{
		"no status line": {"secret\r\n\r\n", "malformed HTTP response"},
		"header":         {"HTTP/1.1 200 OK\r\nsecret\r\n\r\n", "malformed MIME header"},
		"length":         {"HTTP/1.1 200 OK\r\nContent-Length: secret\r\n\r\n", "bad Content-Length"},
		"encoding":       {"HTTP/1.1 200 OK\r\nTransfer-Encoding: secret\r\n\r\n", "unsupported transfer encoding"},
		"chunk":          {chunked + "secret\r\n", "invalid byte in chunk length"},
		"only cut off":   {chunked + "6\r\nsecret\r\n", ""},
		"no response":    {"", ""},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			h := newHarness(t, agenttest.WithModel(respondRaw(t, test.response)))
			for range 2 {
				sendRaw(t, h, "GET /predict HTTP/1.1\r\nHost: m\r\nConnection: close\r\n\r\n")
			}

			want := 1
			if test.wantCause == "" {
				want = 0
			}
			logs := h.Logs.String()
			if strings.Count(logs, `"cause":"`+test.wantCause) != want || strings.Contains(logs, "secret") {
				t.Errorf("got the log\n%s\nwant %d lines with the cause %q, and no content", logs, want, test.wantCause)
			}
		})
	}
}
