/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/agent"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// newDirectHarness starts an agent as in a pod without Knative, whose clients connect to it directly.
func newDirectHarness(t *testing.T, args ...string) *agenttest.Harness {
	t.Helper()
	launch := agenttest.InProcess(func(args []string, proxy, admin net.Listener, logs io.Writer) agenttest.Instance {
		config, configErrs := agentconfig.Parse(args)
		return agent.New(config, configErrs, agent.Environment{
			Logger:        newJSONLogger(logs, config.LogLevel),
			Listener:      proxy,
			AdminListener: admin,
		})
	})
	return agenttest.NewHarness(t, launch, agenttest.WithArgs("--listen="), agenttest.WithArgs(args...))
}

// postReusesConnection sends a request, which must succeed, and reports whether its connection had been used before.
func postReusesConnection(t *testing.T, client *http.Client, url string) bool {
	t.Helper()
	var isReused bool
	ctx := httptrace.WithClientTrace(context.Background(), &httptrace.ClientTrace{
		GotConn: func(info httptrace.GotConnInfo) { isReused = info.Reused },
	})
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader("{}"))
	if err != nil {
		t.Fatal(err)
	}
	response, err := client.Do(request)
	if err != nil {
		t.Fatal("request failed:", err)
	}
	defer response.Body.Close()
	if body := agenttest.ReadAll(t, response); response.StatusCode != http.StatusOK {
		t.Fatalf("got %s %q, want 200", response.Status, body)
	}
	return isReused
}

// After the preStop hook, a busy HTTP/1 client is told to reconnect, and none of its requests fails.
func TestPreStopMakesBusyClientsReconnect(t *testing.T) {
	h := newDirectHarness(t)
	client := agenttest.HTTP1Client(t)
	relayedClient := agenttest.HTTP2Client(t)
	postReusesConnection(t, relayedClient, h.URL)
	agenttest.Eventually(t, "the client reuses its connection", func() bool {
		return postReusesConnection(t, client, h.URL)
	})

	if status, _ := h.AdminGet("/prestop"); status != http.StatusOK {
		t.Fatalf("/prestop: got status %d, want 200", status)
	}
	agenttest.Eventually(t, "the client reconnects", func() bool {
		return !postReusesConnection(t, client, h.URL)
	})
	if status, _ := h.AdminGet("/readyz"); status != http.StatusOK {
		t.Errorf("/readyz: got status %d, want 200, because any pod can request /prestop", status)
	}
	for range 2 {
		if !postReusesConnection(t, relayedClient, h.URL) {
			t.Error("an HTTP/2 connection has ended before the model's")
		}
	}
}

func TestPreStopClosesIdleConnections(t *testing.T) {
	t.Parallel()
	h := newDirectHarness(t)
	conn := h.Dial()
	defer conn.Close()
	if _, err := io.WriteString(conn, "HEAD / HTTP/1.1\r\nHost: model\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	reader := bufio.NewReader(conn)
	response, err := http.ReadResponse(reader, &http.Request{Method: http.MethodHead})
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if response.Close {
		t.Fatal(`got "Connection: close" before the preStop hook`)
	}

	h.AdminGet("/prestop")
	if _, err := reader.ReadByte(); !errors.Is(err, io.EOF) {
		t.Errorf("read from the idle connection: got %v, want EOF", err)
	}
}

// As an ordinary container, such as in KServe's Standard mode, the agent gets SIGTERM when the pod starts terminating.
func TestDrainMakesDirectClientsReconnect(t *testing.T) {
	h := newDirectHarness(t)
	// An open request keeps the draining agent from closing its port.
	conn := h.Dial()
	defer conn.Close()
	if _, err := io.WriteString(conn, "POST / HTTP/1.1\r\nHost: model\r\nContent-Length: 2\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	agenttest.Eventually(t, "the request is in flight", func() bool { return h.Status().OpenRequests == 1 })

	h.Terminate()
	agenttest.Eventually(t, "a response ends its connection", func() bool {
		response, _ := h.Do(http.MethodPost, "/", nil, strings.NewReader("{}"))
		defer response.Body.Close()
		return response.Close
	})
}

// A native sidecar gets SIGTERM after the model server has exited. Clients that keep trying must not delay the flush.
func TestDrainAfterModelServerExited(t *testing.T) {
	h := newDirectHarness(t)
	h.Post("/", "{}")
	h.Model.Close()

	h.Terminate()
	client := agenttest.HTTP1Client(t)
	agenttest.Eventually(t, "the agent has exited", func() bool {
		if response, err := client.Get(h.URL + "/health"); err == nil {
			response.Body.Close()
		}
		return h.Exited()
	})
	if report := string(h.Sink.WaitForKind("report").Data()); !strings.Contains(report, `"final":true`) {
		t.Errorf("got report %s, want a final one", report)
	}
}
