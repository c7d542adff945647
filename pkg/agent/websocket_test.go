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

	events := h.Sink.WaitForEvents(2)
	checkEvents(t, events, "request unsplit=protocol", "response statuscode=101 omitted=upgrade unsplit=protocol")
	for _, event := range events {
		if got := event.Attribute("durationms"); got != "" {
			t.Errorf("got durationms %s for a handshake, want none", got)
		}
	}
}

// After an upgrade to h2c, requests would bypass logging, so the agent removes the Upgrade header.
func TestH2CUpgradeIsNotForwarded(t *testing.T) {
	h := newHarness(t, agenttest.WithModel(http.HandlerFunc(echoAfterUpgrade)))
	conn := h.Dial()
	defer conn.Close()

	requestUpgrade(t, conn, "h2c", http.StatusUpgradeRequired)

	checkEvents(t, h.Sink.WaitForEvents(2), "request", "failure statuscode=426 text/plain; charset=utf-8 no upgrade\n")
}

// serveUpgraded returns a model server that accepts an upgrade, waits for a byte, runs session and closes.
func serveUpgraded(t *testing.T, session func(conn *net.TCPConn)) agenttest.Option {
	return agenttest.WithModel(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		conn, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		defer conn.Close()
		fmt.Fprint(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
		_, _ = conn.Read(make([]byte, 1))
		session(conn.(*net.TCPConn))
	}))
}

func sendUntilError(t *testing.T, conn net.Conn) {
	t.Helper()
	audio := make([]byte, 64<<10)
	agenttest.Eventually(t, "a write fails", func() bool {
		_, err := conn.Write(audio)
		return err != nil
	})
}

func TestWritesFailOnceTheModelHasClosedAWebSocket(t *testing.T) {
	h := newHarness(t, serveUpgraded(t, func(*net.TCPConn) {}))
	conn := h.Dial()
	defer conn.Close()
	reader := requestUpgrade(t, conn, "websocket", http.StatusSwitchingProtocols)
	fmt.Fprint(conn, "1")
	if _, err := io.ReadAll(reader); err != nil {
		t.Error(err)
	}

	sendUntilError(t, conn)
}

// A speech client sends audio, and reads only at the end.
func TestFailedWriteKeepsTheModelsLastMessage(t *testing.T) {
	h := newHarness(t, serveUpgraded(t, func(conn *net.TCPConn) { fmt.Fprint(conn, "goodbye\n") }))
	for range 10 {
		conn := h.Dial()
		defer conn.Close()
		reader := requestUpgrade(t, conn, "websocket", http.StatusSwitchingProtocols)

		sendUntilError(t, conn)
		if line, err := reader.ReadString('\n'); line != "goodbye\n" {
			t.Fatalf("got %q and the error %v, want the model's last message", line, err)
		}
	}
}

func TestHalfClosedModelStillReceives(t *testing.T) {
	received := make(chan string, 1)
	h := newHarness(t, serveUpgraded(t, func(conn *net.TCPConn) {
		_ = conn.CloseWrite()
		rest, _ := io.ReadAll(conn)
		received <- string(rest)
	}))
	conn := h.Dial()
	reader := requestUpgrade(t, conn, "websocket", http.StatusSwitchingProtocols)
	fmt.Fprint(conn, "1")
	if _, err := io.ReadAll(reader); err != nil {
		t.Error(err)
	}

	fmt.Fprint(conn, "audio")
	conn.Close()
	if got := <-received; got != "audio" {
		t.Errorf("the model got %q, want audio", got)
	}
}
