/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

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
