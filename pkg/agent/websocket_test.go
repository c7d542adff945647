/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"testing"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// echoAfterUpgrade is a model server that accepts any protocol upgrade and then echoes lines.
func echoAfterUpgrade(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Upgrade") == "" {
		http.Error(w, "no upgrade", http.StatusUpgradeRequired)
		return
	}
	agenttest.EchoTunnel(w, r)
}

// requestUpgrade requests an upgrade to protocol and checks the status code. It returns a reader for the data after the
// response.
func requestUpgrade(t *testing.T, conn net.Conn, protocol string, wantStatus int) *bufio.Reader {
	t.Helper()
	fmt.Fprintf(conn, "GET /ws HTTP/1.1\r\nHost: h\r\nConnection: Upgrade\r\nUpgrade: %s\r\n\r\n", protocol)
	reader := bufio.NewReader(conn)
	response, err := http.ReadResponse(reader, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if response.StatusCode != wantStatus {
		t.Fatalf("got status %d, want %d", response.StatusCode, wantStatus)
	}
	return reader
}

func TestWebSocketIsProxied(t *testing.T) {
	h := newHarness(t, agenttest.WithModel(http.HandlerFunc(echoAfterUpgrade)))
	conn := h.Dial()
	defer conn.Close()
	reader := requestUpgrade(t, conn, "websocket", http.StatusSwitchingProtocols)

	fmt.Fprint(conn, "hello\n")
	if line, err := reader.ReadString('\n'); line != "echo hello\n" || err != nil {
		t.Errorf("got %q and error %v, want the echo of hello", line, err)
	}

	// The half-close must reach the model server, which then closes its side too.
	if err := conn.CloseWrite(); err != nil {
		t.Error(err)
	}
	if rest, err := io.ReadAll(reader); len(rest) > 0 || err != nil {
		t.Errorf("after the half-close: got %q and error %v, want EOF", rest, err)
	}

	checkEvents(t, h.Sink.WaitForEvents(2),
		"request unsplit=protocol", "response statuscode=101 omitted=upgrade unsplit=protocol")
}

// After an upgrade to h2c, requests would bypass logging, so the agent removes the Upgrade header.
func TestH2CUpgradeIsNotForwarded(t *testing.T) {
	h := newHarness(t, agenttest.WithModel(http.HandlerFunc(echoAfterUpgrade)))
	conn := h.Dial()
	defer conn.Close()

	requestUpgrade(t, conn, "h2c", http.StatusUpgradeRequired)

	checkEvents(t, h.Sink.WaitForEvents(2), "request", "failure statuscode=426 text/plain; charset=utf-8 no upgrade\n")
}
