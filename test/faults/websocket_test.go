//go:build faults

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package faults

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"testing"
)

// webSocketClient is the client side of an upgraded connection to agenttest.EchoTunnel. It sends lines, not frames.
type webSocketClient struct {
	t         *testing.T
	conn      io.ReadWriteCloser
	reader    *bufio.Reader
	linesSent int
}

// dialWebSocket opens a WebSocket connection through the agent, and records it as a successful exchange.
func (h *harness) dialWebSocket() *webSocketClient {
	h.t.Helper()
	id := h.clients.newPlan(exchangeSpec{pattern: patternWebSocket}).id()
	h.clients.results.set(id, clientResult{succeeded: true})

	req, err := http.NewRequest(http.MethodGet, h.URL+"/v1/models/m:chat", nil)
	if err != nil {
		h.t.Fatal("failed to create request:", err)
	}
	req.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {"websocket"}, requestIDHeader: {id}}

	resp, err := h.clients.http1.RoundTrip(req)
	if err != nil {
		h.t.Fatal("WebSocket upgrade failed:", err)
	}
	if resp.StatusCode != http.StatusSwitchingProtocols {
		h.t.Fatalf("WebSocket upgrade: got status %d, want %d", resp.StatusCode, http.StatusSwitchingProtocols)
	}

	conn := resp.Body.(io.ReadWriteCloser)
	h.t.Cleanup(func() { conn.Close() })
	return &webSocketClient{t: h.t, conn: conn, reader: bufio.NewReader(conn)}
}

// verifyEcho sends a line and checks that the model echoes it.
func (c *webSocketClient) verifyEcho() {
	c.t.Helper()
	c.linesSent++
	line := fmt.Sprintf("line %d\n", c.linesSent)
	if _, err := io.WriteString(c.conn, line); err != nil {
		c.t.Fatal("failed to write to the WebSocket:", err)
	}

	want := "echo " + line
	if got, err := c.reader.ReadString('\n'); got != want {
		c.t.Fatalf("WebSocket echo: got %q (error: %v), want %q", got, err, want)
	}
}

func (c *webSocketClient) close() {
	c.conn.Close()
}

// waitForRemoteClose blocks until the other side closes the connection.
func (c *webSocketClient) waitForRemoteClose() {
	_, _ = io.Copy(io.Discard, c.reader)
}
