//go:build faults

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package faults

import (
	"bytes"
	"context"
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

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/api"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

const (
	// deliveryConcurrency is the number of events that are sent to the table server in parallel.
	deliveryConcurrency = 16
	// eventsPerFlush is how many events are delivered between two flushes.
	eventsPerFlush = 100
	// tableRequestTimeout only stops a hung test.
	tableRequestTimeout = 5 * time.Minute
)

// tableHarness runs a table server as a child process, and tracks what the inference table should contain.
type tableHarness struct {
	t   *testing.T
	rng *rand.Rand
	dir string

	// exchanges holds the valid exchanges by ID.
	exchanges map[string]*expectedExchange
	// exchangeCount is the number of generated exchanges, valid or malicious.
	exchangeCount uint64
	// corruptFiles holds the base names, or parts of them, of the files that the server must report as unreadable.
	corruptFiles []string
	// startDay is the UTC day on which the test began.
	startDay time.Time
	// ageDays is how many days in the past new exchanges are. The files of a past day are merged into one.
	ageDays int
	// clockSkew is the offset that the next flush applies to the server's clock.
	clockSkew time.Duration

	api      *api.Client
	baseURL  string
	listener *os.File
	logs     agenttest.SyncBuffer

	cmd *exec.Cmd
	// client is replaced for each process, so that no request is sent over a pooled connection to a killed one.
	client atomic.Pointer[http.Client]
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

	h := &tableHarness{
		t:         t,
		rng:       rng,
		dir:       t.TempDir(),
		exchanges: make(map[string]*expectedExchange),
		startDay:  currentDay(),
		api:       api.NewClient(&url.URL{Scheme: "http", Host: listener.Addr().String()}),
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

func currentDay() time.Time {
	return time.Now().UTC().Truncate(24 * time.Hour)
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

	client := agenttest.HTTP1Client(h.t)
	client.Timeout = tableRequestTimeout
	client.Transport.(*http.Transport).MaxIdleConnsPerHost = deliveryConcurrency
	h.client.Store(client)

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
}

// retryAfterKills calls attempt again whenever a kill interrupts it. If the server crashes, or if an attempt fails for
// another reason, the test is marked as failed and the result is false.
func (h *tableHarness) retryAfterKills(description string, attempt func() error) bool {
	for {
		generation := h.generation.Load()
		err := attempt()
		switch {
		case err == nil:
			return true
		case h.hasCrashed():
			return false
		case h.ranWithoutKillSince(generation):
			h.t.Errorf("%.100s: %v", description, err)
			return false
		}
	}
}

// callAPI is retryAfterKills for a call of h.api. It stops the test after a failure.
func (h *tableHarness) callAPI(description string, call func(context.Context) error) {
	h.t.Helper()
	ctx, cancel := context.WithTimeout(h.ctx, tableRequestTimeout)
	defer cancel()
	if !h.retryAfterKills(description, func() error { return call(ctx) }) {
		h.t.FailNow()
	}
}

// do sends a request with retryAfterKills, and reports whether it got a complete response.
func (h *tableHarness) do(method, path string, header http.Header, body []byte) (resp tableResponse, ok bool) {
	ok = h.retryAfterKills(method+" "+path, func() (err error) {
		resp, err = h.doOnce(method, path, header, body)
		return err
	})
	return resp, ok
}

func (h *tableHarness) doOnce(method, path string, header http.Header, body []byte) (tableResponse, error) {
	req, err := http.NewRequestWithContext(h.ctx, method, h.baseURL+path, bytes.NewReader(body))
	if err != nil {
		panic(err)
	}
	for name, values := range header {
		req.Header[name] = values
	}

	resp, err := h.client.Load().Do(req)
	if err != nil {
		return tableResponse{}, err
	}
	defer resp.Body.Close()

	respBody, err := io.ReadAll(resp.Body)
	if err != nil {
		return tableResponse{}, err
	}
	return tableResponse{statusCode: resp.StatusCode, body: string(respBody)}, nil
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
		h.post(path)
	}
}

// post asks the server for background work. Any goroutine may call it.
func (h *tableHarness) post(path string) {
	resp, ok := h.do(http.MethodPost, path, nil, nil)
	if ok && resp.statusCode != http.StatusOK {
		h.t.Errorf("%s: got status %d, want 200: %.300s", path, resp.statusCode, resp.body)
	}
}

// deliver sends events concurrently, as a Broker does. It also flushes and merges, unless the clock is skewed.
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
					h.post("/compact")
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
	resp, ok := h.do(http.MethodPost, "/", header, body)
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
