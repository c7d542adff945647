/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agenttest

import (
	"encoding/json"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"
)

// Agent is a running agent, or a queue-proxy with Sidenote's extension. Its methods fail the test on error.
type Agent struct {
	// URL is the base URL of the proxy port, without a trailing slash.
	URL string
	// AdminURL is the base URL of the admin port, without a trailing slash.
	AdminURL string
	// Logs collects the agent's log output.
	Logs *SyncBuffer
	// PID is the process ID, or 0 if the agent runs inside the test process.
	PID int

	t          testing.TB
	sendSignal func(os.Signal)
	kill       func()
	// statusJSON, if set, replaces GET /status, which queue-proxy does not serve.
	statusJSON func() string
	// drainLogMessage is the message that the agent logs after it receives SIGTERM.
	drainLogMessage string
	// done is closed once the agent has exited and Logs is complete.
	done     chan struct{}
	exitCode int
}

// Status is the subset of the agent's /status response that tests use. See admin.Status for the fields.
type Status struct {
	Ready  bool
	Events struct {
		Numbered     uint64
		Recovered    uint64
		Sent         uint64
		DeadLettered uint64
		Pending      uint64
		Spooled      uint64
		SpoolBytes   int64
		Retried      uint64
		Lost         map[string]uint64
		Filtered     map[string]uint64
	}
	Omitted        map[string]uint64
	Unsplit        map[string]uint64
	MemoryUsed     int64
	MemoryLimit    int64
	OpenRequests   int64
	SettingsErrors uint64
}

// IsIdle reports whether no request is in flight, no event is pending and all event memory is released.
func (s Status) IsIdle() bool {
	return s.OpenRequests == 0 && s.Events.Pending == 0 && s.MemoryUsed == 0
}

// Status fetches and decodes /status.
func (a *Agent) Status() Status {
	a.t.Helper()
	body := a.AdminBody("/status")

	var status Status
	if err := json.Unmarshal([]byte(body), &status); err != nil {
		a.t.Fatalf("failed to decode /status: %v\n%s", err, body)
	}
	return status
}

// WaitIdle waits until the agent is idle, and returns the status at that point.
func (a *Agent) WaitIdle() Status {
	a.t.Helper()
	var status Status
	Eventually(a.t, "the agent is idle", func() bool {
		status = a.Status()
		return status.IsIdle()
	})
	return status
}

// Address returns the host:port of the proxy port.
func (a *Agent) Address() string {
	return strings.TrimPrefix(a.URL, "http://")
}

// Exited reports whether the agent has exited.
func (a *Agent) Exited() bool {
	select {
	case <-a.done:
		return true
	default:
		return false
	}
}

// Signal sends a signal to the agent. An in-process agent treats every signal as a call to Drain.
func (a *Agent) Signal(sig os.Signal) {
	a.t.Helper()
	a.sendSignal(sig)
}

// Terminate sends SIGTERM and waits until the agent starts draining.
func (a *Agent) Terminate() {
	a.t.Helper()
	a.sendSignal(syscall.SIGTERM)
	// Pending signals coalesce, so a second SIGTERM could be lost if it were sent before the first is handled.
	Eventually(a.t, "the agent is draining", func() bool {
		return strings.Contains(a.Logs.String(), a.drainLogMessage)
	})
}

// Kill stops the agent immediately and waits for it to exit. It is idempotent.
func (a *Agent) Kill() {
	a.kill()
	<-a.done
}

// Wait waits for the agent to exit and returns its exit code, which is always 0 for an in-process agent.
func (a *Agent) Wait() int {
	a.t.Helper()
	Eventually(a.t, "the agent has exited", a.Exited)
	return a.exitCode
}

// AdminBody sends a GET request to the admin port and returns the response body.
func (a *Agent) AdminBody(path string) string {
	a.t.Helper()
	_, body := a.AdminGet(path)
	return body
}

// AdminGet sends a GET request to the admin port and returns the status code and the response body.
func (a *Agent) AdminGet(path string) (int, string) {
	a.t.Helper()
	if path == "/status" && a.statusJSON != nil {
		return http.StatusOK, a.statusJSON()
	}

	client := http.Client{Timeout: 2 * time.Minute, Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Get(a.AdminURL + path)
	if err != nil {
		a.t.Fatal("failed to query the admin port:", err)
	}
	defer resp.Body.Close()
	return resp.StatusCode, ReadAll(a.t, resp)
}

// Dial opens a TCP connection to the proxy port. The caller must close it.
func (a *Agent) Dial() *net.TCPConn {
	a.t.Helper()
	conn, err := net.Dial("tcp", a.Address())
	if err != nil {
		a.t.Fatal("failed to connect to the agent:", err)
	}
	return conn.(*net.TCPConn)
}

// IsListening reports whether the proxy port accepts connections.
func (a *Agent) IsListening() bool {
	return acceptsConnections(a.Address())
}

func acceptsConnections(address string) bool {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return false
	}
	conn.Close()
	return true
}

// Do sends a request through the agent over HTTP/1.1. It returns the response, whose Body is already closed,
// and the content of that body.
func (a *Agent) Do(method, path string, header http.Header, body io.Reader) (*http.Response, string) {
	a.t.Helper()
	req, err := http.NewRequest(method, a.URL+path, body)
	if err != nil {
		a.t.Fatal("failed to create request:", err)
	}
	for name, values := range header {
		req.Header[name] = values
	}

	resp, err := HTTP1Client(a.t).Do(req)
	if err != nil {
		a.t.Fatal("request failed:", err)
	}
	defer resp.Body.Close()
	return resp, ReadAll(a.t, resp)
}

// Post sends a JSON body through the agent and returns the status code and the response body.
func (a *Agent) Post(path, body string) (int, string) {
	a.t.Helper()
	header := http.Header{"Content-Type": {"application/json"}}
	resp, respBody := a.Do(http.MethodPost, path, header, strings.NewReader(body))
	defer resp.Body.Close()
	return resp.StatusCode, respBody
}

// ReadAll reads the response body, without closing it, and fails the test on error.
func ReadAll(t testing.TB, resp *http.Response) string {
	t.Helper()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal("failed to read response body:", err)
	}
	return string(body)
}
