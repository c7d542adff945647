/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table_test

import (
	"bufio"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	cehttp "github.com/cloudevents/sdk-go/v2/protocol/http"
	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
)

func TestMain(m *testing.M) {
	if dir := os.Getenv("SIDENOTE_TEST_TABLE"); dir != "" {
		serve(dir)
		return
	}
	os.Exit(m.Run())
}

// serve is a table in a process of its own. It writes files all the time.
func serve(dir string) {
	opened, err := table.Open(table.Options{
		Dir: dir, Files: table.Directory(dir), JoinWithin: time.Hour, FlushInterval: time.Millisecond, FileBytes: 20_000,
		Now: time.Now, Logger: zap.NewNop(),
	})
	if err != nil {
		panic(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		panic(err)
	}
	fmt.Println("http://" + listener.Addr().String())
	go opened.Run(context.Background())
	panic(http.Serve(listener, opened.Receiver()))
}

// process is such a table.
type process struct {
	*exec.Cmd
	url *string
}

func start(t *testing.T, dir string) process {
	t.Helper()
	command := exec.Command(os.Args[0])
	command.Env = append(os.Environ(), "SIDENOTE_TEST_TABLE="+dir)
	command.Stderr = os.Stderr
	output, err := command.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = command.Process.Kill()
		_ = command.Wait()
	})
	line, err := bufio.NewReader(output).ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	url := strings.TrimSpace(line)
	return process{command, &url}
}

func (p process) kill() {
	_ = p.Process.Kill()
	_ = p.Wait()
}

// post posts an event and returns the status, 0 without a response.
func post(t *testing.T, url string, e *cloudevents.Event) int {
	t.Helper()
	request, err := cehttp.NewHTTPRequestFromEvent(t.Context(), url, *e)
	if err != nil {
		t.Error(err)
		return 0
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return 0
	}
	response.Body.Close()
	return response.StatusCode
}

// sender sends the events of exchanges as a Broker does: again until one is accepted, and now and then
// once more.
type sender struct {
	t *testing.T
	// url is that of the table now.
	url     atomic.Pointer[string]
	begun   atomic.Int64
	stopped atomic.Bool
	senders sync.WaitGroup
}

func begin(t *testing.T, p process) *sender {
	s := &sender{t: t}
	s.url.Store(p.url)
	for range 32 {
		s.senders.Go(func() {
			for !s.stopped.Load() {
				s.exchange(int(s.begun.Add(1)))
			}
		})
	}
	return s
}

func (s *sender) exchange(n int) {
	at := time.Now()
	events := []*cloudevents.Event{event("request", n, at, `{"a":1}`), event("response", n, at, `{"b":2}`)}
	if rand.IntN(2) == 0 {
		slices.Reverse(events)
	}
	if rand.IntN(4) == 0 {
		events = append(events, events[0])
	}
	for _, e := range events {
		for post(s.t, *s.url.Load(), e) != http.StatusOK {
			time.Sleep(time.Millisecond)
		}
	}
}

// end returns how many exchanges there were, when all events are accepted.
func (s *sender) end() int {
	s.stopped.Store(true)
	s.senders.Wait()
	return int(s.begun.Load())
}

// finish reads the files after everything was written.
func finish(t *testing.T, dir string) []row {
	t.Helper()
	last, _ := open(t, func(o *table.Options) { o.Dir, o.Files, o.Now = dir, table.Directory(dir), time.Now })
	write(t, last)
	return rowsIn(t, dir)
}

// TestKilled kills the table again and again. A reader finds no exchange twice at any time, and each of
// them in the end.
func TestKilled(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for the race detector")
	}
	dir := t.TempDir()
	p := start(t, dir)
	s := begin(t, p)
	for range 40 {
		time.Sleep(rand.N(300 * time.Millisecond))
		p.kill()
		seen := make(map[string]bool)
		for _, r := range rowsIn(t, dir) {
			if seen[*r.CorrelationID] {
				t.Fatalf("twice: %s", *r.CorrelationID)
			}
			seen[*r.CorrelationID] = true
		}
		p = start(t, dir)
		s.url.Store(p.url)
	}
	exchanges := s.end()
	p.kill()
	expectOnce(t, finish(t, dir), exchanges)
	t.Logf("%d exchanges", exchanges)
}

// TestFullDisk: while the disk takes nothing no event is accepted, and none of the accepted ones is lost.
func TestFullDisk(t *testing.T) {
	dir := t.TempDir()
	p := start(t, dir)
	s := begin(t, p)
	grow := func(most uint64) {
		if err := unix.Prlimit(p.Process.Pid, unix.RLIMIT_FSIZE, &unix.Rlimit{Cur: most, Max: unix.RLIM_INFINITY}, nil); err != nil {
			t.Fatal(err)
		}
	}
	for n := range 20 {
		const onePage = 4096
		grow(onePage)
		if status := post(t, *p.url, event("report", n, time.Now(), "{}", "agentinstance", "another")); status != http.StatusServiceUnavailable {
			t.Errorf("status %d on a full disk", status)
		}
		grow(unix.RLIM_INFINITY)
		time.Sleep(20 * time.Millisecond)
	}
	exchanges := s.end()
	p.kill()
	expectOnce(t, finish(t, dir), exchanges)
	t.Logf("%d exchanges", exchanges)
}
