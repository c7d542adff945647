//go:build faults

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package faults

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/agent/delivery"
)

// tunnel is the client's end of a WebSocket.
type tunnel struct {
	t      *testing.T
	stream io.ReadWriteCloser
	lines  *bufio.Reader
	said   int
}

func (r *rig) openTunnel() *tunnel {
	r.t.Helper()
	asking, err := http.NewRequest(http.MethodGet, r.URL+"/v1/models/m:chat", nil)
	if err != nil {
		r.t.Fatal(err)
	}
	id := plan{run: "tunnel", number: r.number.Add(1), kind: websocket}.id()
	r.set(id, sent{whole: true})
	asking.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {"websocket"}, requestIDHeader: {id}}
	opened, err := r.http1.RoundTrip(asking)
	if err != nil || opened.StatusCode != http.StatusSwitchingProtocols {
		r.t.Fatalf("opening a tunnel: %v %v", opened, err)
	}
	stream := opened.Body.(io.ReadWriteCloser)
	r.t.Cleanup(func() { stream.Close() })
	return &tunnel{t: r.t, stream: stream, lines: bufio.NewReader(stream)}
}

// speak sends a line and waits for its echo.
func (c *tunnel) speak() {
	c.t.Helper()
	c.said++
	line := fmt.Sprintf("line %d\n", c.said)
	if _, err := io.WriteString(c.stream, line); err != nil {
		c.t.Fatal("speaking through the tunnel:", err)
	}
	if heard, err := c.lines.ReadString('\n'); heard != "echo "+line {
		c.t.Fatalf("heard %q, %v through the tunnel, said %q", heard, err, line)
	}
}

func (c *tunnel) close() { c.stream.Close() }

// isCut waits for the end that somebody else makes.
func (c *tunnel) isCut() { _, _ = io.Copy(io.Discard, c.lines) }

// lastCounts are those that the agent logs when it ends.
func (r *rig) lastCounts() delivery.Stats {
	r.t.Helper()
	for line := range strings.Lines(r.Logs.String()) {
		var entry struct {
			Message string
			Events  delivery.Stats
		}
		if json.Unmarshal([]byte(line), &entry) == nil && entry.Message == "agent ends" {
			return entry.Events
		}
	}
	r.t.Fatal("the agent logged no counts at its end")
	return delivery.Stats{}
}
