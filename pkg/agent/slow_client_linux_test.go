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
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/net/http2"

	"github.com/sidenote-dev/sidenote/pkg/agent/internal/progress"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// slowRead is how long a slow client takes, which exceeds the time after which a silent client is stalled.
const slowRead = progress.StallTimeout + 3*time.Second

// readSlowly reads size bytes within slowRead, and calls afterRead after each hundredth. It returns how many it got.
func readSlowly(reader io.Reader, size int, afterRead func()) int {
	const reads = 100
	ticker := time.NewTicker(slowRead / reads)
	defer ticker.Stop()
	total := 0
	for total < size {
		<-ticker.C
		n, err := io.CopyN(io.Discard, reader, int64(min(size/reads, size-total)))
		total += int(n)
		if err != nil {
			break
		}
		afterRead()
	}
	return total
}

// flood writes until the agent takes no more, and then closes conn.
func flood(conn net.Conn, data string) {
	defer conn.Close()
	for {
		_ = conn.SetWriteDeadline(time.Now().Add(time.Second))
		if _, err := io.WriteString(conn, data); err != nil {
			return
		}
	}
}

// accept returns the model's end of the next HTTP/1 request, after its header.
func (h *relayHarness) accept() net.Conn {
	h.t.Helper()
	for {
		conn, err := h.model.Accept()
		if err != nil {
			h.t.Fatal(err)
		}
		h.t.Cleanup(func() { conn.Close() })
		if _, err := http.ReadRequest(bufio.NewReader(conn)); err == nil {
			return conn
		}
	}
}

// openHTTP1 sends a request with more header lines, and returns both ends.
func (h *relayHarness) openHTTP1(lines string) wire {
	client := h.Dial()
	h.t.Cleanup(func() { client.Close() })
	fmt.Fprint(client, "GET /p HTTP/1.1\r\nHost: m\r\n"+lines+"\r\n")
	return wire{t: h.t, client: client, model: h.accept()}
}

// TestClientsAtTheEnd runs its scenarios at once, because each mostly waits.
func TestClientsAtTheEnd(t *testing.T) {
	t.Parallel()
	const videoHeader = "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n"
	data := strings.Repeat("x", 16_000)
	frame := dataFrame(0, 1, data)
	windowUpdate := rawFrame(http2.FrameWindowUpdate, 0, 0, "\x00\x00\x00\x01")
	ping := rawFrame(http2.FramePing, 0, 0, "12345678")
	call := func(h *relayHarness) wire {
		w := h.connect()
		w.request(postFrame(1, "/p"), dataFrame(endStream, 1, "in"))
		w.respond(headersFrame(0, 1, ":status", "200"))
		return w
	}
	exit := func(h *relayHarness) {
		h.model.Close()
		h.Terminate()
	}

	scenarios := map[string]func(*testing.T, *relayHarness){
		"slow HTTP/2 client gets the end of a retired connection": func(t *testing.T, h *relayHarness) {
			w := call(h)
			answer := strings.Repeat(frame, 125) + dataFrame(endStream, 1, "")
			go func() {
				fmt.Fprint(w.model, answer)
				_ = w.model.(*net.TCPConn).CloseWrite()
			}()
			got := readSlowly(w.client, len(answer), func() {
				if _, err := fmt.Fprint(w.client, windowUpdate); err != nil {
					t.Fatal(err)
				}
			})
			if got != len(answer) {
				t.Errorf("got %d bytes, want %d", got, len(answer))
			}
		},
		"slow HTTP/1 client finishes": func(t *testing.T, h *relayHarness) {
			const size = 6 << 20 // More than the sidecar's socket holds, but not more than the model's too.
			w := h.openHTTP1("")
			go func() {
				defer w.model.Close()
				fmt.Fprintf(w.model, videoHeader+"%s", size, strings.Repeat("x", size))
			}()
			exit(h)
			if got := readSlowly(w.client, size, func() {}); got != size {
				t.Errorf("got %d bytes, want %d", got, size)
			}
		},
		"clients wait for a model that has only closed its port": func(t *testing.T, h *relayHarness) {
			relayed, parsed := call(h), h.openHTTP1("")
			exit(h)
			<-time.After(slowRead)
			relayed.respond(dataFrame(endStream, 1, "out"))
			fmt.Fprintf(parsed.model, videoHeader, 0)
			if line, err := bufio.NewReader(parsed.client).ReadString('\n'); !strings.Contains(line, "200") {
				t.Errorf("got %q and the error %v, want the status 200", line, err)
			}
		},
		"client pauses while the model finishes its requests": func(t *testing.T, h *relayHarness) {
			const size = 12 << 20
			w := h.openHTTP1("")
			go fmt.Fprintf(w.model, videoHeader+"%s", size, strings.Repeat("x", size))
			exit(h)
			<-time.After(slowRead)
			if got, err := io.CopyN(io.Discard, w.client, size); err != nil {
				t.Errorf("got %d bytes and the error %v, want %d bytes", got, err, size)
			}
		},
		"stalled HTTP/1 client": func(t *testing.T, h *relayHarness) {
			w := h.openHTTP1("")
			fmt.Fprintf(w.model, videoHeader, 1<<40)
			flood(w.model, data)
			exit(h)
			h.Wait()
			checkEndedBy(t, h.Sink, false)
		},
		"stalled HTTP/2 client that pings": func(t *testing.T, h *relayHarness) {
			w := call(h)
			flood(w.model, frame)
			exit(h)
			agenttest.Eventually(t, "the agent has exited", func() bool {
				fmt.Fprint(w.client, ping)
				return h.Exited()
			})
			checkEndedBy(t, h.Sink, false)
		},
		"stalled upload": func(t *testing.T, h *relayHarness) {
			h.openHTTP1("Content-Length: 100\r\n").model.Close()
			exit(h)
			h.Wait()
			checkEndedBy(t, h.Sink, false)
		},
		"silent WebSocket and idle HTTP/2 client": func(_ *testing.T, h *relayHarness) {
			const upgrade = "Connection: Upgrade\r\nUpgrade: websocket\r\n"
			socket, idle := h.openHTTP1(upgrade), h.connect()
			fmt.Fprint(socket.model, "HTTP/1.1 101 OK\r\n"+upgrade+"\r\n")
			socket.model.Close()
			idle.model.Close()
			exit(h)
			h.Wait()
		},
	}
	var running sync.WaitGroup
	for name, scenario := range scenarios {
		running.Go(func() {
			t.Run(name, func(t *testing.T) { scenario(t, newRelayHarness(t)) })
		})
	}
	running.Wait()
}
