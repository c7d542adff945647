/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agenttest

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"
)

// Agent is an agent that runs.
type Agent struct {
	// URL is where it serves the model, Admin its admin port. Neither has a path.
	URL, AdminURL string
	Logs          *SyncBuffer
	// PID is 0 for an agent in the test's process.
	PID int

	t      testing.TB
	signal func(os.Signal)
	kill   func()
	// status replaces the page /status, and drains what the log says of a SIGTERM, if they are set.
	status func() string
	drains string
	// ended is closed when the agent is gone and its log is complete.
	ended chan struct{}
	code  int
}

// Launcher starts an agent with arguments. The agent ends with the test.
type Launcher func(t testing.TB, line []string) *Agent

// Instance is an agent for the test's process. It ends when ctx is done, or some time after Drain.
type Instance interface {
	Run(ctx context.Context) error
	Drain()
}

// InProcess runs agents in the test's process, on listeners that the kit gives.
func InProcess(start func(line []string, model, admin net.Listener, logs io.Writer) Instance) Launcher {
	return func(t testing.TB, line []string) *Agent {
		t.Helper()
		model, admin := listen(t), listen(t)
		a := &Agent{
			t: t, Logs: new(SyncBuffer), ended: make(chan struct{}),
			URL: "http://" + model.Addr().String(), AdminURL: "http://" + admin.Addr().String(),
		}
		instance := start(line, model, admin, a.Logs)
		ctx, end := context.WithCancel(context.Background())
		a.signal = func(os.Signal) { instance.Drain() }
		a.kill = end
		go func() {
			defer close(a.ended)
			if err := instance.Run(ctx); err != nil {
				t.Error("the agent failed:", err)
			}
		}()
		t.Cleanup(a.Kill)
		return a
	}
}

func listen(t testing.TB) net.Listener {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal("listen:", err)
	}
	return listener
}

// servingLine has the addresses of an agent that serves.
var servingLine = regexp.MustCompile(`"agent serves","address":"([^"]*)","admin":"[^"]*:([0-9]+)"`)

// Process runs agents as processes of their own. The command gets the arguments, and two that have the
// agent choose its ports.
func Process(command func(line []string) *exec.Cmd) Launcher {
	return func(t testing.TB, line []string) *Agent {
		t.Helper()
		a := run(t, command(append([]string{"--port=0", "--admin-port=0"}, line...)))
		var serves []string
		Eventually(t, "the agent serves", func() bool {
			serves = servingLine.FindStringSubmatch(a.Logs.String())
			return serves != nil || a.Exited()
		})
		if serves == nil {
			t.Fatalf("the agent did not start: %s", a.Logs)
		}
		a.URL, a.AdminURL = "http://"+serves[1], "http://127.0.0.1:"+serves[2]
		return a
	}
}

// run runs an agent's command until the test ends.
func run(t testing.TB, command *exec.Cmd) *Agent {
	t.Helper()
	a := &Agent{t: t, Logs: new(SyncBuffer), ended: make(chan struct{})}
	command.Stdout, command.Stderr = a.Logs, a.Logs
	if err := command.Start(); err != nil {
		t.Fatal("starting the agent:", err)
	}
	a.PID = command.Process.Pid
	a.signal = func(s os.Signal) {
		if err := command.Process.Signal(s); err != nil {
			t.Error("signalling the agent:", err)
		}
	}
	a.kill = func() { _ = command.Process.Kill() }
	go func() {
		defer close(a.ended)
		_ = command.Wait()
		a.code = command.ProcessState.ExitCode()
	}()
	t.Cleanup(func() {
		a.Kill()
		if t.Failed() {
			t.Logf("the end of the agent's log:\n%s", a.Logs.Tail(4<<10))
		}
	})
	return a
}

// Status is what /status says, as far as tests ask.
type Status struct {
	Ready  bool
	Events struct {
		Numbered, Recovered, Sent, DeadLettered, Pending, Retried uint64
		Lost, Filtered                                            map[string]uint64
	}
	Omitted                  map[string]uint64
	MemoryUsed, OpenRequests int64
	SettingsErrors           uint64
}

// Status returns what /status says now.
func (a *Agent) Status() (status Status) {
	a.t.Helper()
	if page := a.AdminBody("/status"); json.Unmarshal([]byte(page), &status) != nil {
		a.t.Fatalf("/status isn't JSON: %s", page)
	}
	return status
}

// WaitIdle waits until no exchange and no event is under way.
func (a *Agent) WaitIdle() Status {
	a.t.Helper()
	Eventually(a.t, "nothing is under way", func() bool {
		status := a.Status()
		return status.OpenRequests == 0 && status.Events.Pending == 0 && status.MemoryUsed == 0
	})
	// The counts of the last look may be older than its other figures.
	return a.Status()
}

// Address is the host and port of URL.
func (a *Agent) Address() string { return strings.TrimPrefix(a.URL, "http://") }

// Exited reports whether the agent has ended.
func (a *Agent) Exited() bool {
	select {
	case <-a.ended:
		return true
	default:
		return false
	}
}

// Signal sends the agent a signal.
func (a *Agent) Signal(s os.Signal) {
	a.t.Helper()
	a.signal(s)
}

// Terminate sends SIGTERM and waits until the agent drains.
func (a *Agent) Terminate() {
	a.t.Helper()
	a.signal(syscall.SIGTERM)
	// Two signals that it hasn't handled yet are one.
	Eventually(a.t, "the agent drains", func() bool { return strings.Contains(a.Logs.String(), cmp.Or(a.drains, "agent drains")) })
}

// Kill ends the agent at once and waits for its end. It may be called again.
func (a *Agent) Kill() {
	a.kill()
	<-a.ended
}

// Wait waits for the agent's end and gives its exit code.
func (a *Agent) Wait() int {
	a.t.Helper()
	Eventually(a.t, "the agent ends", a.Exited)
	return a.code
}

// AdminBody returns the body of a page of the admin port.
func (a *Agent) AdminBody(path string) string {
	a.t.Helper()
	_, body := a.AdminGet(path)
	return body
}

// AdminGet returns the status and the body of a page of the admin port.
func (a *Agent) AdminGet(path string) (int, string) {
	a.t.Helper()
	if path == "/status" && a.status != nil {
		return http.StatusOK, a.status()
	}
	client := http.Client{Timeout: 2 * time.Minute, Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Get(a.AdminURL + path)
	if err != nil {
		a.t.Fatal("asking the agent:", err)
	}
	defer response.Body.Close()
	return response.StatusCode, ReadAll(a.t, response)
}

// Dial opens a connection to the agent.
func (a *Agent) Dial() *net.TCPConn {
	a.t.Helper()
	connection, err := net.Dial("tcp", a.Address())
	if err != nil {
		a.t.Fatal("dialling the agent:", err)
	}
	return connection.(*net.TCPConn)
}

// IsListening reports whether the agent accepts connections.
func (a *Agent) IsListening() bool {
	connection, err := net.Dial("tcp", a.Address())
	if err == nil {
		connection.Close()
	}
	return err == nil
}

// Do makes an exchange over HTTP/1.1, and gives the response and its body.
func (a *Agent) Do(method, path string, header http.Header, body io.Reader) (*http.Response, string) {
	a.t.Helper()
	request, err := http.NewRequest(method, a.URL+path, body)
	if err != nil {
		a.t.Fatal(err)
	}
	for name, values := range header {
		request.Header[name] = values
	}
	response, err := HTTP1Client(a.t).Do(request)
	if err != nil {
		a.t.Fatal(err)
	}
	defer response.Body.Close()
	return response, ReadAll(a.t, response)
}

// Post sends a JSON body, and gives the response's status and body.
func (a *Agent) Post(path, body string) (int, string) {
	a.t.Helper()
	response, content := a.Do(http.MethodPost, path, http.Header{"Content-Type": {"application/json"}}, strings.NewReader(body))
	defer response.Body.Close()
	return response.StatusCode, content
}

// ReadAll reads a response's body.
func ReadAll(t testing.TB, response *http.Response) string {
	t.Helper()
	content, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal("reading a response:", err)
	}
	return string(content)
}
