/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"regexp"
	"testing"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// holdsPort reports whether the sidecar's end of the model's connection still exists, in any state.
func holdsPort(t *testing.T, modelEnd net.Conn) bool {
	sockets, err := os.ReadFile("/proc/net/tcp")
	if err != nil {
		t.Fatal(err)
	}
	local, remote := modelEnd.RemoteAddr().(*net.TCPAddr).Port, modelEnd.LocalAddr().(*net.TCPAddr).Port
	return regexp.MustCompile(fmt.Sprintf(`:%04X \w+:%04X `, local, remote)).Match(sockets)
}

// Model servers log a reset as an error. But a busy pod runs out of ports if each closed connection holds one.
func TestModelSeesOrdinaryClose(t *testing.T) {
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
		freesPort         bool
	}{
		"success":                  {response: success, freesPort: true},
		"chunks":                   {response: chunk + "0\r\n\r\n", freesPort: true},
		"error":                    {response: "500 Oops\r\nContent-Length: 0\r\n\r\n", freesPort: true},
		"announced close":          {response: "200 OK\r\nConnection: close\r\nContent-Length: 2\r\n\r\n{}", freesPort: true},
		"announced close, no body": {response: "204 No Content\r\nConnection: close\r\n\r\n", freesPort: true},
		"unfinished":               {response: chunk},
		"probe":                    {request: probe, response: success},
		"WebSocket":                {request: handshake, response: "101 OK\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n"},
		"behind queue-proxy":       {args: []string{"--injected"}, response: success},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			modelEnds := make(chan net.Conn, 1)
			model := agenttest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				conn, _, _ := http.NewResponseController(w).Hijack()
				fmt.Fprint(conn, "HTTP/1.1 "+test.response)
				modelEnds <- conn
			}))
			h := newDirectHarness(t, append(test.args, "--target="+model.URL)...)

			client := h.Dial()
			fmt.Fprint(client, cmp.Or(test.request, post))
			response, err := http.ReadResponse(bufio.NewReader(client), nil)
			if err != nil {
				t.Fatal(err)
			}
			modelEnd := <-modelEnds
			defer modelEnd.Close()
			if test.response != chunk {
				agenttest.ReadAll(t, response)
			}
			client.Close()
			response.Body.Close()

			// A slow model reads only after the port is free.
			if test.freesPort {
				agenttest.Eventually(t, "the port is free", func() bool { return !holdsPort(t, modelEnd) })
			}
			if _, err := io.ReadAll(modelEnd); err != nil {
				t.Errorf("the model read the error %v, want the end of its input", err)
			}
			if !test.freesPort && !holdsPort(t, modelEnd) {
				t.Error("the port is free, want it held until the model closes its end")
			}
		})
	}
}
