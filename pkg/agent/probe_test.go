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
	"strings"
	"sync/atomic"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/agent"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// busyRequestLimit is the request limit of newBusyHarness.
const busyRequestLimit = 32

// newBusyHarness returns an agent at its request limit. Its model server never responds to the path /hang or to the
// query "hang", and counts those requests.
func newBusyHarness(t *testing.T, args ...string) (h *agenttest.Harness, hanging *atomic.Int64) {
	t.Helper()
	hanging = new(atomic.Int64)
	model := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/hang" || r.URL.RawQuery == "hang" {
			hanging.Add(1)
			waitForCancellation(w, r)
		}
	})
	launcher := agenttest.InProcess(func(args []string, proxy, admin net.Listener, logs io.Writer) agenttest.Instance {
		config, configErrs := loggerspec.ParseArguments(args)
		return agent.New(config, configErrs, agent.Environment{
			Logger:        newJSONLogger(logs, config.LogLevel),
			MaxOpenFiles:  4 * busyRequestLimit,
			Listener:      proxy,
			AdminListener: admin,
		})
	})
	h = agenttest.NewHarness(t, launcher, agenttest.WithModel(model), agenttest.WithArgs(args...))

	startHangingRequests(t, h, busyRequestLimit, "client")
	agenttest.Eventually(t, "the request limit is reached", func() bool { return hanging.Load() == busyRequestLimit })
	return h, hanging
}

func startHangingRequests(t *testing.T, h *agenttest.Harness, count int, userAgent string) {
	for range count {
		conn := h.Dial()
		t.Cleanup(func() { conn.Close() })
		fmt.Fprintf(conn, "GET /hang HTTP/1.1\r\nHost: h\r\nUser-Agent: %s\r\n\r\n", userAgent)
	}
}

func TestProbesPassAtRequestLimit(t *testing.T) {
	const kubelet = "kube-probe/1.33"
	tests := []struct{ name, probePath, path, header, value string }{
		{name: "kubelet", probePath: "/up", path: "/up", header: "User-Agent", value: kubelet},
		{name: "own user agent", probePath: "/up?a=1", path: "/up?a=1", header: "User-Agent", value: "mine"},
		{name: "liveness", probePath: "/up", path: "/livez", header: "User-Agent", value: kubelet},
		{name: "unknown path", path: "/up", header: "User-Agent", value: kubelet},
		{name: "KServe", path: "/", header: "K-Network-Probe", value: "queue"},
		{name: "scrape", path: "/metrics", header: "User-Agent", value: "Prometheus/3.5.0"},
		{name: "redirected scrape", path: "/metrics/", header: "User-Agent", value: "Prometheus/3.5.0"},
		{name: "scrape of a NIM", path: "/v1/metrics", header: "User-Agent", value: "Prometheus/3.5.0"},
		{name: "redirected probe", probePath: "/up", path: "/up/", header: "User-Agent", value: kubelet},
		{name: "gRPC", path: "/grpc.health.v1.Health/Check", header: "Content-Type", value: "application/grpc"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			h, _ := newBusyHarness(t, "--probe-path="+test.probePath)
			startHangingRequests(t, h, 10, "client")
			if test.probePath != "" {
				startHangingRequests(t, h, 10, kubelet)
			}

			client, method, body := agenttest.HTTP1Client(t), http.MethodGet, ""
			if test.name == "gRPC" {
				client, method, body = agenttest.HTTP2Client(t), http.MethodPost, "\x00\x00\x00\x00\x00"
			}
			request, err := http.NewRequest(method, h.URL+test.path, strings.NewReader(body))
			if err != nil {
				t.Fatal(err)
			}
			request.Header.Set(test.header, test.value)
			response, err := client.Do(request)
			if err != nil {
				t.Fatal(err)
			}
			response.Body.Close()
			if response.StatusCode != http.StatusOK {
				t.Errorf("got status %d, want 200", response.StatusCode)
			}
		})
	}
}

func TestImitatedProbesAreLimited(t *testing.T) {
	const want = busyRequestLimit + 8
	h, hanging := newBusyHarness(t)

	startHangingRequests(t, h, 20, "kube-probe/1.33")
	agenttest.Eventually(t, "some have reached the model server", func() bool { return hanging.Load() >= want })
	// The agent answers this itself, after it has accepted the others.
	h.Do(http.MethodGet, "/", http.Header{"K-Network-Probe": {"queue"}}, nil)

	if got := hanging.Load(); got != want {
		t.Errorf("got %d requests at the model server, want %d", got, want)
	}
}

func TestSlowScrapesLeaveRoomForProbes(t *testing.T) {
	const scrapes, spareSlots = 12, 4
	h, hanging := newBusyHarness(t)

	for range scrapes {
		conn := h.Dial()
		t.Cleanup(func() { conn.Close() })
		fmt.Fprint(conn, "GET /metrics?hang HTTP/1.1\r\nHost: h\r\n\r\n")
	}
	waitForDelayedRequests(t, h, scrapes-spareSlots)
	agenttest.Eventually(t, "the other scrapes have reached the model server", func() bool {
		return hanging.Load() == busyRequestLimit+spareSlots
	})

	response, _ := h.Do(http.MethodGet, "/health", http.Header{"User-Agent": {"kube-probe/1.33"}}, nil)
	if response.StatusCode != http.StatusOK {
		t.Errorf("got status %d for the probe, want 200", response.StatusCode)
	}
}

func TestDelayedRequestsAreReported(t *testing.T) {
	const warning = "requests wait in the sidecar"
	h, _ := newBusyHarness(t)

	h.Do(http.MethodGet, "/health", http.Header{"User-Agent": {"kube-probe/1.33"}}, nil)
	h.Do(http.MethodGet, "/metrics", nil, nil)
	waitForDelayedRequests(t, h, 0)
	if strings.Contains(h.Logs.String(), warning) {
		t.Fatalf("got a warning before any request had to wait:\n%s", h.Logs)
	}

	startHangingRequests(t, h, 3, "client")
	waitForDelayedRequests(t, h, 3)
	agenttest.Eventually(t, "the warning is logged", func() bool { return strings.Contains(h.Logs.String(), warning) })
	logs := h.Logs.String()
	if strings.Count(logs, warning) != 1 || !strings.Contains(logs, `"remedy":"raise the container's open file limit"`) {
		t.Errorf("got these logs, want one warning that names the open file limit:\n%s", logs)
	}
}

func waitForDelayedRequests(t *testing.T, h *agenttest.Harness, count int) {
	t.Helper()
	sample := fmt.Sprintf("\nsidenote_requests_delayed_total %d\n", count)
	agenttest.Eventually(t, "the metrics have"+sample, func() bool {
		return strings.Contains(h.AdminBody("/metrics"), sample)
	})
}

// probeStatuses returns the status codes of /readyz, and of the network probe that KServe gives its agent.
func probeStatuses(h *agenttest.Harness) [2]int {
	readyz, _ := h.AdminGet("/readyz")
	response, _ := h.Do(http.MethodGet, "/", http.Header{"K-Network-Probe": {"queue"}}, nil)
	return [2]int{readyz, response.StatusCode}
}

func TestReadinessFollowsRestartingModel(t *testing.T) {
	address, _ := reservePort(t)
	model := agenttest.ServeAt(t, address, agenttest.Predictor())
	h := newHarness(t, agenttest.WithArgs("--target=http://"+address))
	h.Post(predictPath, "{}")

	steps := []struct {
		name   string
		action func()
		want   int
	}{
		{name: "running", action: func() {}, want: http.StatusOK},
		{name: "exited", action: model.Close, want: http.StatusServiceUnavailable},
		{name: "back", action: func() { agenttest.ServeAt(t, address, agenttest.Predictor()) }, want: http.StatusOK},
	}
	for _, step := range steps {
		step.action()
		if got := probeStatuses(h); got != [2]int{step.want, step.want} {
			t.Errorf("model %s: got statuses %v, want %d for both probes", step.name, got, step.want)
		}
		if status, _ := h.AdminGet("/healthz"); status != http.StatusOK {
			t.Errorf("model %s: got status %d for /healthz, want 200", step.name, status)
		}
	}
}

// So many requests wait that the proxy port accepts no further connection.
func TestReadyzPassesWhileRequestsQueueUp(t *testing.T) {
	h, _ := newBusyHarness(t)
	startHangingRequests(t, h, 3*busyRequestLimit, "client")

	if status, body := h.AdminGet("/readyz"); status != http.StatusOK {
		t.Errorf("got %d %q, want 200", status, body)
	}
}
