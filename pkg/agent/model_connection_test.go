/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"syscall"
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

// A reset leaves no port in TIME_WAIT, but some model servers log it as an error.
func TestOnlyFinishedConnectionIsReset(t *testing.T) {
	const (
		post      = "POST /predict HTTP/1.1\r\nHost: m\r\nContent-Length: 0\r\n\r\n"
		probe     = "GET /healthz HTTP/1.1\r\nHost: m\r\nUser-Agent: kube-probe/1.34\r\n\r\n"
		handshake = "GET /ws HTTP/1.1\r\nHost: m\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n"
		success   = "200 OK\r\nContent-Length: 2\r\n\r\n{}"
		chunk     = "200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n"
	)
	tests := map[string]struct {
		request, response string
		args              []string
		wantReset         bool
	}{
		"success":                  {response: success, wantReset: true},
		"chunks":                   {response: chunk + "0\r\n\r\n", wantReset: true},
		"error":                    {response: "500 Oops\r\nContent-Length: 0\r\n\r\n", wantReset: true},
		"announced close":          {response: "200 OK\r\nConnection: close\r\nContent-Length: 2\r\n\r\n{}", wantReset: true},
		"announced close, no body": {response: "204 No Content\r\nConnection: close\r\n\r\n", wantReset: true},
		"unfinished":               {response: chunk},
		"probe":                    {request: probe, response: success},
		"WebSocket":                {request: handshake, response: "101 OK\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n"},
		"behind queue-proxy":       {args: []string{"--injected"}, response: success},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			ending := make(chan error, 1)
			model := agenttest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				conn, _, _ := http.NewResponseController(w).Hijack()
				defer conn.Close()
				fmt.Fprint(conn, "HTTP/1.1 "+test.response)
				_, err := io.ReadAll(conn)
				ending <- err
			}))
			h := newDirectHarness(t, append(test.args, "--target="+model.URL)...)

			client := h.Dial()
			fmt.Fprint(client, cmp.Or(test.request, post))
			response, err := http.ReadResponse(bufio.NewReader(client), nil)
			if err != nil {
				t.Fatal(err)
			}
			if test.response != chunk {
				agenttest.ReadAll(t, response)
			}
			client.Close()
			response.Body.Close()

			if err := <-ending; errors.Is(err, syscall.ECONNRESET) != test.wantReset {
				t.Errorf("the model's connection ended with the error %v, want a reset: %t", err, test.wantReset)
			}
		})
	}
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
