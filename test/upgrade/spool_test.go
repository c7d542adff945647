//go:build upgrade

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package upgrade

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

const spooledExchanges = 10

type event struct {
	header http.Header
	body   []byte
}

// sink refuses all events while its map is nil.
type sink struct {
	mu     sync.Mutex
	events map[string]event
}

func (s *sink) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case err != nil || s.events == nil:
		w.WriteHeader(http.StatusServiceUnavailable)
	case !strings.HasSuffix(r.Header.Get("Ce-Type"), "report"):
		s.events[r.Header.Get("Ce-Id")] = event{header: r.Header, body: body}
	}
}

// swap replaces the received events.
func (s *sink) swap(next map[string]event) map[string]event {
	s.mu.Lock()
	defer s.mu.Unlock()
	previous := s.events
	s.events = next
	return previous
}

func (s *sink) isComplete() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.events) == 2*spooledExchanges
}

func serveMessage(w http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body)
	w.Header().Set("Content-Type", "application/json")
	fmt.Fprint(w, `{"id": "msg_1", "type": "message", "role": "assistant", "model": "m", "stop_reason": "end_turn",
		"content": [{"type": "text", "text": "Hello."}], "usage": {"input_tokens": 10, "output_tokens": 5,
		"cache_creation_input_tokens": 100000, "cache_read_input_tokens": 20}}`)
}

func startAgent(t *testing.T, build Build, spoolDir string, flags []string) (_ *process, address string) {
	program := build.program(t, "agent")
	address = reserveAddress(t)
	_, port, err := net.SplitHostPort(address)
	must(t, err)
	// The last name has a prefix that is reserved today.
	args := append([]string{
		"--port", port, "--admin-listen=127.0.0.1", "--admin-port=0", "--spool-dir", spoolDir,
		"--metadata=team=shop", "--metadata=mcpserver=billing",
	}, flags...)
	return startProcess(t, program, args...), address
}

func isListening(address string) bool {
	connection, err := net.DialTimeout("tcp", address, patience)
	if err == nil {
		connection.Close()
	}
	return err == nil
}

// fillSpool sends requests while the sink is down.
func fillSpool(t *testing.T, build Build, dir string, flags ...string) {
	agent, address := startAgent(t, build, dir, append(startEndpoints(t, new(sink)), flags...))
	agent.await("it was listening", func() bool { return isListening(address) })
	for i := range spooledExchanges {
		body := chat(question(i))
		if i%2 == 0 {
			body = "\x00\xff\xfe binary"
		}
		header := http.Header{"Content-Type": {"application/json"}}
		if response, isSuccess := send(http.MethodPost, "http://"+address+"/v1/messages", header, []byte(body)); !isSuccess {
			agent.fail("has failed a request: " + response)
		}
	}

	// After SIGTERM, a sidecar waits for its sink. Ctrl-C makes it save its events at once.
	must(t, agent.command.Process.Signal(syscall.SIGTERM))
	agent.await("it had closed its port", func() bool { return !isListening(address) })
	_ = agent.command.Process.Signal(syscall.SIGINT) // It may have exited.
	select {
	case <-agent.exited:
	case <-time.After(patience):
		agent.fail("does not stop")
	}
}

// deliverSpool lets the sidecar of a build deliver a copy of a spool, and the table of that build store the events.
func deliverSpool(t *testing.T, build Build, spool string) Answers {
	dir := t.TempDir()
	must(t, os.CopyFS(dir, os.DirFS(spool)))
	receiver := &sink{events: map[string]event{}}
	agent, _ := startAgent(t, build, dir, startEndpoints(t, receiver))
	agent.await("it had delivered the spool", receiver.isComplete)
	agent.kill()

	events := receiver.swap(nil)
	table := startServer(t, build, t.TempDir(), nil)
	for _, e := range events {
		table.post(e.header, e.body)
	}
	answers := readRows(t, build, table.ui)
	for id, e := range events {
		answers["event "+id+" / data"] = strconv.QuoteToASCII(string(e.body)) // JSON could not record binary data.
		for name := range e.header {
			if strings.HasPrefix(name, "Ce-") || name == "Content-Type" {
				answers["event "+id+" / "+name] = e.header.Get(name)
			}
		}
	}
	return answers
}

func TestUpgradeOfSpool(t *testing.T) {
	t.Parallel()
	spool := storedData[Answers]{name: "spool", write: func(t *testing.T, writer Build, dir string) Answers {
		fillSpool(t, writer, dir)
		return deliverSpool(t, writer, dir)
	}}
	spool.forEach(t, listedCommits(), func(t *testing.T, dir string, earlier Answers) {
		deliverSpool(t, Current, dir).AssertKept(t, earlier)
	})
}
