/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/agent/internal/proxy"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// canary stands in for sensitive data, which must never appear in the agent's logs or on its admin port.
const canary = "canary4711"

func TestLogsAndAdminPortOmitSensitiveData(t *testing.T) {
	h := newHarness(t,
		agenttest.WithModel(respondRaw(t, canary+" is not HTTP\r\n\r\n")),
		agenttest.WithArgs("--metadata=team="+canary, "--metadata="+canary, "--target", "ftp://"+canary),
	)
	h.Sink.SetResponder(func(_ agenttest.Attempt, w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("X-Detail", canary)
		http.Error(w, canary, http.StatusBadRequest)
	})

	validRequest := "POST /" + canary + "?q=" + canary + " HTTP/1.1\r\n" +
		"Host: " + canary + "\r\n" +
		"Authorization: " + canary + "\r\n" +
		"Content-Length: 10\r\n" +
		"Connection: close\r\n\r\n" + canary
	malformedRequestLine := "BAD" + canary + "\r\n\r\n"
	malformedHeader := "GET / HTTP/1.1\r\nHost: h\r\n" + canary + "\r\n\r\n"
	for _, rawRequest := range []string{validRequest, malformedRequestLine, malformedHeader} {
		conn := h.Dial()
		_, _ = io.WriteString(conn, rawRequest)
		_ = conn.CloseWrite()
		_ = conn.SetReadDeadline(time.Now().Add(time.Minute)) // Fail instead of hanging if there is no response.
		_, _ = io.ReadAll(conn)
		conn.Close()
	}
	if stats := h.WaitIdle().Events; stats.Lost["rejected"] != 2 {
		t.Errorf("got stats %+v, want 2 rejected events", stats)
	}

	adminOutput := h.AdminBody("/status") + h.AdminBody("/metrics")
	h.Kill()
	if strings.Contains(adminOutput, canary) {
		t.Errorf("the admin port exposes the canary:\n%s", adminOutput)
	}
	if logs := h.Logs.String(); strings.Contains(logs, canary) {
		t.Errorf("the logs contain the canary:\n%s", logs)
	}
}

// Any pod can read the admin port, and could use the instance ID to forge events from this agent.
func TestAdminPortOmitsInstanceID(t *testing.T) {
	h := newHarness(t)
	h.Post("/", "{}")
	instanceID := h.Sink.WaitForKind("request").Attribute("agentinstance")
	if instanceID == "" {
		t.Fatal("the event has no agentinstance attribute")
	}

	adminOutput := h.AdminBody("/status") + h.AdminBody("/metrics")
	if strings.Contains(adminOutput, instanceID) {
		t.Errorf("the admin port exposes the instance ID %s:\n%s", instanceID, adminOutput)
	}
}

// net/http logs the panic value and the client's address along with the stack. Both can be sensitive.
func TestPanicLogsOnlyStack(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	logs := new(agenttest.SyncBuffer)
	panickingTransport := func(http.RoundTripper) http.RoundTripper { return (*http.Transport)(nil) }
	config := proxy.Config{
		Target:        agentconfig.Default().Target,
		WrapTransport: panickingTransport,
		MaxRequests:   1,
		MaxConns:      2,
	}
	p := proxy.New(config, newJSONLogger(logs, zap.DebugLevel))
	go func() { _ = p.Serve(listener) }()
	defer p.Shutdown(t.Context())

	response, err := agenttest.HTTP1Client(t).Get("http://" + listener.Addr().String() + "/" + canary)
	if err == nil {
		response.Body.Close()
		t.Errorf("got status %d, want an aborted request", response.StatusCode)
	}

	agenttest.Eventually(t, "the stack is logged", func() bool { return strings.Contains(logs.String(), "ServeHTTP") })
	for _, sensitive := range []string{canary, "127.0.0.1"} {
		if strings.Contains(logs.String(), sensitive) {
			t.Errorf("the logs contain %q:\n%s", sensitive, logs)
		}
	}
}
