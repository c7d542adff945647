//go:build faults

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package faults

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
	"github.com/sidenote-dev/sidenote/pkg/table/legacy/page"
	"github.com/sidenote-dev/sidenote/test/agenttest"
)

const (
	// tableServerCommand, followed by a directory, makes the test binary run a table server instead of the tests.
	tableServerCommand = "table"
	// listenerFD is the descriptor of the first entry in exec.Cmd.ExtraFiles.
	listenerFD = 3

	// deliveryConcurrency is the number of events that are sent to the table server in parallel.
	deliveryConcurrency = 16
	// eventsPerFlush is how many events are delivered between two flushes.
	eventsPerFlush = 100
)

// runTableServer serves the inference table in dir, and never returns. Unlike `sidenote table`, it uses a single port,
// keeps its files small, and has no flush timer: it flushes only on POST /flush?skew=DURATION, which also sets the
// offset of its clock.
func runTableServer(dir string) {
	// The parent owns the listener, so the address survives restarts and new connections wait during a restart.
	listener, err := net.FileListener(os.NewFile(listenerFD, "listener"))
	if err != nil {
		panic(err)
	}

	var clockSkew atomic.Int64
	logger := zap.Must(zap.NewProduction())
	inferenceTable, err := table.Open(table.Options{
		Dir:           dir,
		Files:         table.Directory(dir),
		JoinWithin:    table.DefaultJoinWithin,
		FileBytes:     20_000,
		RetentionDays: 30,
		Logger:        logger,
		Now:           func() time.Time { return time.Now().Add(time.Duration(clockSkew.Load())) },
	})
	if err != nil {
		panic(err)
	}

	mux := http.NewServeMux()
	mux.Handle("/events", inferenceTable.Receiver())
	mux.HandleFunc("GET /metrics", inferenceTable.Metrics)
	mux.Handle("/", page.New(page.Options{Table: inferenceTable, Logger: logger}))
	mux.HandleFunc("POST /flush", func(w http.ResponseWriter, r *http.Request) {
		skew, parseErr := time.ParseDuration(r.URL.Query().Get("skew"))
		clockSkew.Store(int64(skew))
		flushErr := inferenceTable.Write(context.Background(), false)
		if err := errors.Join(parseErr, flushErr); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	})
	panic(http.Serve(listener, mux))
}

// tableHarness runs a table server as a child process, and tracks what the inference table should contain.
type tableHarness struct {
	t   *testing.T
	rng *rand.Rand
	dir string

	// exchanges holds the valid exchanges by ID.
	exchanges map[string]*expectedExchange
	// exchangeCount is the number of generated exchanges, valid or malicious.
	exchangeCount uint64
	// corruptFiles holds the base names of the files that the server must report as unreadable.
	corruptFiles []string
	// clockSkew is the offset that the next flush applies to the server's clock.
	clockSkew time.Duration

	client   *http.Client
	baseURL  string
	listener *os.File
	logs     agenttest.SyncBuffer

	cmd *exec.Cmd
	// processDone is closed when the current process has exited.
	processDone chan struct{}
	// generation is incremented by both start and kill, so it is odd while a server process is meant to be running.
	generation atomic.Int64
	// ctx is canceled if the server crashes, which aborts all requests.
	ctx    context.Context
	cancel context.CancelFunc
	// sawServerError is true if the current process has responded to an event with a 5xx status.
	sawServerError atomic.Bool
}

func newTableHarness(t *testing.T, rng *rand.Rand) *tableHarness {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	listenerFile, err := listener.(*net.TCPListener).File()
	if err != nil {
		t.Fatal(err)
	}

	client := agenttest.HTTP1Client(t)
	client.Timeout = 5 * time.Minute // Only to stop a hung test.
	client.Transport.(*http.Transport).MaxIdleConnsPerHost = deliveryConcurrency

	h := &tableHarness{
		t:         t,
		rng:       rng,
		dir:       t.TempDir(),
		exchanges: make(map[string]*expectedExchange),
		client:    client,
		baseURL:   "http://" + listener.Addr().String(),
		listener:  listenerFile,
	}
	h.ctx, h.cancel = context.WithCancel(context.Background())
	h.start()

	t.Cleanup(func() {
		h.kill()
		h.cancel()
		h.listener.Close()
		if t.Failed() {
			t.Logf("tail of the table server's log:\n%s", h.logs.Tail(2<<10))
		}
	})
	return h
}

// start starts a server process. The test fails if that process exits without being killed.
func (h *tableHarness) start() {
	cmd := exec.Command(os.Args[0], tableServerCommand, h.dir)
	cmd.ExtraFiles = []*os.File{h.listener}
	cmd.Stdout = &h.logs
	cmd.Stderr = &h.logs
	if err := cmd.Start(); err != nil {
		panic(err)
	}

	done := make(chan struct{})
	h.cmd = cmd
	h.processDone = done
	h.sawServerError.Store(false)
	generation := h.generation.Add(1)

	go func() {
		defer close(done)
		_ = cmd.Wait()
		if h.ranWithoutKillSince(generation) {
			h.t.Error("the table server exited unexpectedly")
			h.cancel()
		}
	}()
}

// kill sends SIGKILL to the server and waits for it to exit.
func (h *tableHarness) kill() {
	h.generation.Add(1)
	_ = h.cmd.Process.Kill()
	<-h.processDone
}

func (h *tableHarness) killAndRestart() {
	h.kill()
	h.start()
}

// ranWithoutKillSince reports whether a server was running at the given generation, and has not been killed since.
func (h *tableHarness) ranWithoutKillSince(generation int64) bool {
	wasRunning := generation%2 == 1
	return wasRunning && h.generation.Load() == generation
}

func (h *tableHarness) hasCrashed() bool {
	return h.ctx.Err() != nil
}

// withRandomKills calls fn. Meanwhile it kills and restarts the server at random moments, up to ten times.
func (h *tableHarness) withRandomKills(fn func()) {
	// fn uses h.rng, which is not safe for concurrent use.
	delayRNG := rand.New(rand.NewPCG(h.rng.Uint64(), 0))

	var done atomic.Bool
	var wg sync.WaitGroup
	wg.Go(func() {
		for range 10 {
			time.Sleep(time.Duration(delayRNG.IntN(300)) * time.Millisecond)
			if done.Load() || h.hasCrashed() {
				return
			}
			h.killAndRestart()
		}
	})
	defer wg.Wait()
	defer done.Store(true)

	fn()
}

// tableResponse is a complete response from the table server.
type tableResponse struct {
	statusCode int
	body       string
	trailer    http.Header
}

// do sends a request, and retries it whenever a kill interrupts it. If the server crashes or fails to send a complete
// response, the test is marked as failed and do returns false.
func (h *tableHarness) do(method, path string, header http.Header, body []byte) (tableResponse, bool) {
	for {
		generation := h.generation.Load()
		resp, err := h.doOnce(method, path, header, body)
		switch {
		case err == nil:
			return resp, true
		case h.hasCrashed():
			return tableResponse{}, false
		case h.ranWithoutKillSince(generation):
			h.t.Errorf("%s %.100s: incomplete response: %v", method, path, err)
			return tableResponse{}, false
		}
	}
}

func (h *tableHarness) doOnce(method, path string, header http.Header, body []byte) (tableResponse, error) {
	req, err := http.NewRequestWithContext(h.ctx, method, h.baseURL+path, bytes.NewReader(body))
	if err != nil {
		panic(err)
	}
	for name, values := range header {
		req.Header[name] = values
	}
	// net/http does not send an Idempotency-Key header that has no values, but its presence lets net/http retry when a
	// pooled connection belonged to a killed process.
	req.Header["Idempotency-Key"] = []string{}

	resp, err := h.client.Do(req)
	if err != nil {
		return tableResponse{}, err
	}
	defer resp.Body.Close()

	respBody, err := io.ReadAll(resp.Body)
	if err != nil {
		return tableResponse{}, err
	}
	return tableResponse{statusCode: resp.StatusCode, body: string(respBody), trailer: resp.Trailer}, nil
}

// doExpectingOK sends a request without a body, and checks that the status is 200. It stops the test after a crash.
func (h *tableHarness) doExpectingOK(method, path string) tableResponse {
	h.t.Helper()
	resp, ok := h.do(method, path, nil, nil)
	if h.hasCrashed() {
		h.t.FailNow()
	}
	if ok && resp.statusCode != http.StatusOK {
		h.t.Errorf("%s %.100s: got status %d, want 200: %.300s", method, path, resp.statusCode, resp.body)
	}
	return resp
}

func (h *tableHarness) get(path string) tableResponse {
	h.t.Helper()
	return h.doExpectingOK(http.MethodGet, path)
}

// flush applies clockSkew, and runs the given number of the server's flush cycles.
func (h *tableHarness) flush(cycles int) {
	path := "/flush?skew=" + url.QueryEscape(h.clockSkew.String())
	for range cycles {
		resp, ok := h.do(http.MethodPost, path, nil, nil)
		if ok && resp.statusCode != http.StatusOK {
			h.t.Errorf("flush: got status %d, want 200: %.300s", resp.statusCode, resp.body)
		}
	}
}

// deliver sends events concurrently, as a Broker does. It also flushes periodically, unless the clock is skewed.
func (h *tableHarness) deliver(events []tableEvent) {
	h.t.Helper()
	indexes := make(chan int, len(events))
	for i := range events {
		indexes <- i
	}
	close(indexes)

	var wg sync.WaitGroup
	for range deliveryConcurrency {
		wg.Go(func() {
			for i := range indexes {
				if h.hasCrashed() {
					return
				}
				h.deliverOne(events[i])
				if (i+1)%eventsPerFlush == 0 && h.clockSkew == 0 {
					h.flush(1)
				}
			}
		})
	}
	wg.Wait()

	if h.hasCrashed() {
		h.t.FailNow()
	}
}

func (h *tableHarness) deliverOne(event tableEvent) {
	header, body := event.encode()
	resp, ok := h.do(http.MethodPost, "/events", header, body)
	if !ok {
		return
	}
	if resp.statusCode >= http.StatusInternalServerError {
		h.sawServerError.Store(true)
	}
	if event.valid && resp.statusCode != http.StatusOK {
		h.t.Errorf("valid event: got status %d, want 200: %.300s", resp.statusCode, resp.body)
	}
}
