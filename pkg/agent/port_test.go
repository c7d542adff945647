/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

const refusedDialsMetric = "sidenote_model_dials_refused_total"

func isReady(h *agenttest.Harness) bool {
	status, _ := h.AdminGet("/readyz")
	return status == http.StatusOK
}

func TestPortFollowsTheModel(t *testing.T) {
	probe := func(_ *testing.T, h *agenttest.Harness) { isReady(h) }
	post := func(newClient func(testing.TB) *http.Client) func(*testing.T, *agenttest.Harness) {
		return func(t *testing.T, h *agenttest.Harness) { postForStatus(newClient(t), h.URL, strings.NewReader("{}")) }
	}
	tests := map[string]struct {
		args     []string
		discover func(*testing.T, *agenttest.Harness)
		wantOpen bool
	}{
		"probe":              {discover: probe},
		"HTTP/1":             {discover: post(agenttest.HTTP1Client)},
		"HTTP/2":             {discover: post(agenttest.HTTP2Client)},
		"behind queue-proxy": {args: []string{"--injected"}, discover: probe, wantOpen: true},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			address, _ := reservePort(t)
			h := newDirectHarness(t, append(test.args, "--target=http://"+address)...)
			if isReady(h) || !h.IsListening() {
				t.Fatal("before the model's start, the agent is ready or has closed a port that was opened early")
			}
			model := agenttest.ServeAt(t, address, agenttest.Predictor())
			agenttest.Eventually(t, "the agent is ready", func() bool { return isReady(h) })
			if got := metricValue(t, h, refusedDialsMetric); got != 0 {
				t.Errorf("got %d refused dials from the start-up, want 0", got)
			}

			for range 2 {
				model.Close()
				test.discover(t, h)
				if got := h.IsListening(); got != test.wantOpen {
					t.Errorf("got an open port %t, want %t", got, test.wantOpen)
				}
				model = agenttest.ServeAt(t, address, agenttest.Predictor())
				agenttest.Eventually(t, "the agent is ready again", func() bool { return isReady(h) })
			}
			if status, _ := h.Post(predictPath, "{}"); status != http.StatusOK {
				t.Errorf("got status %d after the restart, want 200", status)
			}
			if got := metricValue(t, h, refusedDialsMetric); got < 2 {
				t.Errorf("got %d refused dials, want at least 2", got)
			}
		})
	}
}

func TestFailedReopeningIsRetried(t *testing.T) {
	address, _ := reservePort(t)
	model := agenttest.ServeAt(t, address, agenttest.Predictor())
	h := newDirectHarness(t, "--target=http://"+address)
	h.Post(predictPath, "{}")
	model.Close()
	isReady(h)
	otherListener, err := net.Listen("tcp", h.Address())
	if err != nil {
		t.Fatal(err)
	}
	defer otherListener.Close()

	agenttest.ServeAt(t, address, agenttest.Predictor())
	agenttest.Eventually(t, "reopening has failed", func() bool { return strings.Contains(h.Logs.String(), "failed to reopen") })
	if isReady(h) {
		t.Error("the agent is ready without its port")
	}
	otherListener.Close()
	agenttest.Eventually(t, "the port is open", func() bool { return isReady(h) && h.IsListening() })
}

func TestClosedPortEndsConnectionsOnceTheyAreIdle(t *testing.T) {
	released := make(chan struct{})
	model := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.(http.Flusher).Flush()
		<-released
		fmt.Fprint(w, "the answer")
	}))
	defer model.Close()
	release := sync.OnceFunc(func() { close(released) })
	defer release()
	h := newDirectHarness(t, "--target="+model.URL)
	idle, busy := h.Dial(), h.Dial()
	defer idle.Close()
	defer busy.Close()
	fmt.Fprint(busy, "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 0\r\n\r\n")
	if _, err := busy.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}

	model.Listener.Close()
	isReady(h)
	if _, err := io.ReadAll(idle); err != nil {
		t.Errorf("the idle connection has not ended: %v", err)
	}
	release()
	if got, err := io.ReadAll(busy); err != nil || !strings.Contains(string(got), "the answer") {
		t.Errorf("got %q and the error %v, want the answer and then the end", got, err)
	}
	h.Sink.WaitForKind("response")
}
