/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"bytes"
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

// At the memory limit the agent first omits bodies and then loses events, but it keeps serving.
func TestMemoryLimit(t *testing.T) {
	const bufferBytes = 64 << 10
	h := newHarness(t,
		agenttest.WithModel(agenttest.Echo("Content-Type")),
		agenttest.WithArgs(fmt.Sprintf("--buffer-bytes=%d", bufferBytes)),
	)

	body := jsonString(100_000)
	if status, got := h.Post("/", body); status != http.StatusOK || got != body {
		t.Errorf("got status %d with %d bytes, want 200 with the %d bytes of the request", status, len(got), len(body))
	}
	for _, e := range h.Sink.WaitForEvents(2) {
		if len(e.Data()) > 0 || e.Attribute("omitted") != "memory" {
			t.Errorf("got event %q, want omitted=memory and no data", describeEvent(e))
		}
	}
	if got := h.WaitIdle().Omitted["memory"]; got != 2 {
		t.Errorf("got %d omitted bodies, want 2", got)
	}

	// With an unresponsive sink, events accumulate until exchanges are shed.
	h.Sink.SetResponder(agenttest.Hang)
	for range 50 {
		h.Post("/", `{}`)
	}
	agenttest.Eventually(t, "events are shed", func() bool { return h.Status().Events.Lost["shed"] > 0 })
	if got := h.Status().MemoryUsed; got > bufferBytes {
		t.Errorf("got %d bytes in use, want at most %d", got, bufferBytes)
	}
}

// Later exchanges reuse the buffers of earlier ones. That must not corrupt events that are waiting for a retry.
func TestBufferReuseDoesNotCorruptBodies(t *testing.T) {
	failEveryTenthAttempt := func(attempt agenttest.Attempt, w http.ResponseWriter, _ *http.Request) {
		if attempt.Try == 1 && attempt.Total%10 == 0 {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}
	h := newHarness(t,
		agenttest.WithModel(agenttest.Echo("Content-Type")),
		agenttest.WithSettings("delivery: {backoffDelay: 20ms}"),
		agenttest.WithSinkResponder(failEveryTenthAttempt),
	)

	// The first three sizes share a buffer size class. The last one makes the buffer grow.
	repeatCounts := []int{1000, 1010, 990, 25_000}
	bodyByPath := make(map[string]string)
	for i := range 300 {
		path := fmt.Sprintf("/%d", i)
		bodyByPath[path] = strings.Repeat(fmt.Sprintf("%04d", i), repeatCounts[i%len(repeatCounts)])
		h.Post(path, bodyByPath[path])
	}

	for _, e := range h.Sink.WaitForEvents(2 * len(bodyByPath)) {
		if got, want := string(e.Data()), bodyByPath[e.Subject()]; got != want {
			t.Fatalf("%s event for %s: got %d bytes starting with %.8s, want %d bytes starting with %.8s",
				e.Kind(), e.Subject(), len(got), got, len(want), want)
		}
	}
}

// maxPayloadBytes equals the memory limit here, so reserving for the largest possible body would always fail.
func TestEventReservesOnlyItsActualSize(t *testing.T) {
	const frame = `data: {"object":"chat.completion.chunk","choices":[{"index":0,"delta":{"content":"Hi"},` +
		`"finish_reason":"stop"}]}` + "\n\n"
	// The windows of two decompressors do not fit at once, so the model answers only after the request's event.
	awaitRequestEvent := make(chan func(), 1)
	model := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		(<-awaitRequestEvent)()
		r.Body = io.NopCloser(bytes.NewReader(body))
		agenttest.Echo("Content-Type", "Content-Encoding").ServeHTTP(w, r)
	})
	h := newHarness(t,
		agenttest.WithModel(model),
		agenttest.WithSettings("maxPayloadBytes: 16777216"),
		agenttest.WithArgs("--buffer-bytes=16777216"),
	)

	tests := []struct {
		name        string
		encoding    string
		body        string
		wantOmitted string
	}{
		{name: "small gzip body", encoding: "gzip", body: "{}"},
		{name: "small br body", encoding: "br", body: "{}"},
		{name: "small zstd body", encoding: "zstd", body: "{}"},
		{name: "too large to decompress", encoding: "gzip", body: strings.Repeat("0", 12<<20), wantOmitted: "memory"},
		{name: "large JSON body", body: jsonString(3 << 20)},
		{name: "large stream that cannot be merged", body: strings.Repeat(frame, 3<<20/len(frame)) + "data: ?\n\n"},
	}
	for _, test := range tests {
		encodedBody := test.body
		if test.encoding != "" {
			encodedBody = compress(t, test.encoding, test.body)
		}
		previousCount := len(h.Sink.Events())
		awaitRequestEvent <- func() { h.Sink.WaitForEvents(previousCount + 1) }
		header := http.Header{"Content-Encoding": {test.encoding}}
		h.Do(http.MethodPost, chatPath, header, strings.NewReader(encodedBody))
		h.WaitIdle()

		for _, e := range waitForNextExchange(h.Sink, previousCount) {
			if got := e.Attribute("omitted"); got != test.wantOmitted {
				t.Errorf("%s: %s event: got omitted=%q, want %q", test.name, e.Kind(), got, test.wantOmitted)
			}
			if test.wantOmitted == "" && string(e.Data()) != test.body {
				t.Errorf("%s: %s event: got %d bytes, want the original body of %d bytes",
					test.name, e.Kind(), len(e.Data()), len(test.body))
			}
		}
	}
}

// newResizableHarness also returns the agent, whose memory limit the test can change.
func newResizableHarness(t *testing.T, opts ...agenttest.Option) (h *agenttest.Harness, sidecar *agent.Agent) {
	launcher := agenttest.InProcess(func(args []string, proxy, admin net.Listener, logs io.Writer) agenttest.Instance {
		config, configErrs := loggerspec.ParseArguments(args)
		sidecar = agent.New(config, configErrs, agent.Environment{
			Logger:        newJSONLogger(logs, config.LogLevel),
			Listener:      proxy,
			AdminListener: admin,
		})
		return sidecar
	})
	h = agenttest.NewHarness(t, launcher, opts...)
	return h, sidecar
}

func TestLowerMemoryLimitLosesOnlyTheEventsThatExceedIt(t *testing.T) {
	const exchanges = 100
	for name, test := range map[string]struct {
		args        []string
		bufferBytes int64
		wantLoss    bool
	}{
		"the events still fit":   {bufferBytes: 16 << 20},
		"the events exceed it":   {bufferBytes: 4 << 20, wantLoss: true},
		"a spool takes them":     {bufferBytes: 4 << 20, args: []string{"--spool-dir=" + t.TempDir()}},
		"the buffer size is set": {bufferBytes: 4 << 20, args: []string{"--buffer-bytes=33554432"}},
	} {
		t.Run(name, func(t *testing.T) {
			h, sidecar := newResizableHarness(t, agenttest.WithArgs(test.args...))
			var isUp atomic.Bool
			h.Sink.SetResponder(func(_ agenttest.Attempt, w http.ResponseWriter, _ *http.Request) {
				if !isUp.Load() {
					w.WriteHeader(http.StatusServiceUnavailable)
				}
			})
			for range exchanges {
				h.Post("/", jsonString(100_000))
			}
			agenttest.Eventually(t, "all events wait", func() bool { return h.Status().Events.Pending == 2*exchanges })

			sidecar.SetMemoryLimit(3 * test.bufferBytes)
			agenttest.Eventually(t, "the events fit", func() bool {
				status := sidecar.Status()
				return status.MemoryUsed <= status.MemoryLimit
			})
			isUp.Store(true)

			events := h.WaitIdle().Events
			lost := events.Lost["memory"]
			if (lost > 0) != test.wantLoss || events.Sent+lost != 2*exchanges || events.Sent < exchanges/2 {
				t.Errorf("got %d sent events and the losses %v, want a loss: %t", events.Sent, events.Lost, test.wantLoss)
			}
		})
	}
}

func TestRequestLimitFollowsMemoryLimit(t *testing.T) {
	// These limits afford 64 requests, which is the minimum, and 204.
	const lowLimit, highLimit = 16 << 20, 48 << 20
	var open atomic.Int64
	finish := make(chan struct{})
	model := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		open.Add(1)
		select {
		case <-finish:
		case <-r.Context().Done():
		}
	})
	h, sidecar := newResizableHarness(t, agenttest.WithModel(model))
	waitFor := func(forwarded, inFlight int64, delayed uint64) {
		t.Helper()
		description := fmt.Sprintf("%d requests were forwarded, %d are open, and %d waited", forwarded, inFlight, delayed)
		agenttest.Eventually(t, description, func() bool {
			status := sidecar.Status()
			return open.Load() == forwarded && status.OpenRequests == inFlight && status.DelayedRequests == delayed
		})
	}
	finishRequests := func(count int) {
		for range count {
			finish <- struct{}{}
		}
	}

	sidecar.SetMemoryLimit(lowLimit)
	startHangingRequests(t, h, 70, "client")
	waitFor(64, 64, 6)

	sidecar.SetMemoryLimit(highLimit)
	waitFor(70, 70, 6)

	// Open requests go on, and a new one waits until they are fewer than the limit.
	sidecar.SetMemoryLimit(lowLimit)
	startHangingRequests(t, h, 1, "client")
	finishRequests(6)
	waitFor(70, 64, 7)
	finishRequests(1)
	waitFor(71, 64, 7)
	finishRequests(64)
	waitFor(71, 0, 7)
}
