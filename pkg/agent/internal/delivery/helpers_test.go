/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery_test

import (
	"context"
	"encoding/pem"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/delivery"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// serverFactory is httptest.NewServer or httptest.NewTLSServer.
type serverFactory func(http.Handler) *httptest.Server

var serverFactories = map[string]serverFactory{
	"HTTP":  httptest.NewServer,
	"HTTPS": httptest.NewTLSServer,
}

// fakeSink is an HTTP server that records the events to which it responds with 202, which is its default.
type fakeSink struct {
	*httptest.Server

	mu       sync.Mutex
	handler  http.HandlerFunc
	requests int
	events   []receivedEvent
}

type receivedEvent struct {
	header http.Header
	body   string
}

func newFakeSink(t *testing.T, newServer serverFactory) *fakeSink {
	sink := new(fakeSink)
	sink.Server = newServer(sink)
	t.Cleanup(sink.Close)
	return sink
}

func (s *fakeSink) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, readErr := io.ReadAll(r.Body)

	s.mu.Lock()
	handler := s.handler
	s.requests++
	s.mu.Unlock()

	// Buffer the response, so that the event is recorded before the Sender sees the status.
	response := httptest.NewRecorder()
	response.Code = http.StatusAccepted
	if handler != nil {
		handler(response, r)
	}
	if response.Code == http.StatusAccepted && readErr == nil {
		s.mu.Lock()
		s.events = append(s.events, receivedEvent{header: r.Header, body: string(body)})
		s.mu.Unlock()
	}

	maps.Copy(w.Header(), response.Header())
	w.WriteHeader(response.Code)
	_, _ = io.Copy(w, response.Body)
}

// setHandler sets the handler for all further requests. The handler runs after the request body has been read.
func (s *fakeSink) setHandler(handler http.HandlerFunc) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.handler = handler
}

func (s *fakeSink) setStatus(status int) {
	s.setHandler(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) })
}

func (s *fakeSink) requestCount() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.requests
}

func (s *fakeSink) acceptedEvents() []receivedEvent {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.events)
}

// singleEvent returns the accepted event, and fails the test unless there is exactly one.
func (s *fakeSink) singleEvent(t *testing.T) receivedEvent {
	t.Helper()
	events := s.acceptedEvents()
	if len(events) != 1 {
		t.Fatalf("got %d accepted events, want 1", len(events))
	}
	return events[0]
}

// certificatePEM returns the server's certificate, or an empty string if it does not use TLS.
func (s *fakeSink) certificatePEM() string {
	certificate := s.Certificate()
	if certificate == nil {
		return ""
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate.Raw}))
}

// testSender is a running Sender with a memory limit of 1 MiB.
type testSender struct {
	*delivery.Sender
	t       *testing.T
	limiter *memory.Limiter
	logs    *observer.ObservedLogs
	// shutdown stops the Sender and waits for Run to return.
	shutdown func()
}

func startSender(t *testing.T, config delivery.Config) *testSender {
	// A send in flight outlives the shutdown, and must not write to the log of a test that has ended.
	observerCore, logs := observer.New(zap.DebugLevel)
	logger := zap.New(observerCore)
	limiter := memory.NewLimiter(1 << 20)
	sender := delivery.New(config, limiter, logger)

	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		sender.Run(ctx)
	}()
	shutdown := func() {
		cancel()
		<-done
	}
	t.Cleanup(shutdown)

	return &testSender{Sender: sender, t: t, limiter: limiter, logs: logs, shutdown: shutdown}
}

func newConfig(sinkURL string) delivery.Config {
	builder := event.NewBuilder(agentconfig.Config{}.SettingsFor(nil), event.Pod{})
	return delivery.Config{Sink: agentconfig.Destination{URL: sinkURL}, Builder: builder}
}

// newEvent returns an event that is sent in binary mode, provided that id has no special characters.
func newEvent(id string, data []byte) *event.Event {
	return event.New([]event.Attribute{{Name: "id", Value: id}}, "text/plain", data)
}

// enqueue enqueues an event with a reservation of 1 KiB. Its data is "body of " followed by the ID.
func (s *testSender) enqueue(id string) {
	s.Enqueue(newEvent(id, []byte("body of "+id)), event.Origin{}, s.limiter.Reserve(1<<10))
}

// enqueueMany enqueues events with the IDs event0, event1 and so on.
func (s *testSender) enqueueMany(count int) {
	for i := range count {
		s.enqueue(fmt.Sprint("event", i))
	}
}

// waitFor polls the Sender's statistics until they satisfy condition, and returns them.
func (s *testSender) waitFor(description string, condition func(delivery.Stats) bool) delivery.Stats {
	s.t.Helper()
	deadline := time.Now().Add(time.Minute)
	for {
		stats := s.Stats()
		if condition(stats) {
			return stats
		}
		if time.Now().After(deadline) {
			s.t.Fatalf("timed out waiting for %s: %+v", description, stats)
		}
		time.Sleep(time.Millisecond)
	}
}

// drainAndCheckMemory waits until no events are pending, and checks that all memory has been released.
func (s *testSender) drainAndCheckMemory() delivery.Stats {
	s.t.Helper()
	stats := s.waitFor("no pending events", func(stats delivery.Stats) bool { return stats.Pending == 0 })
	// The spooler releases the rest of its reservation for a segment after it has dispatched the events.
	s.waitFor("all memory to be released", func(delivery.Stats) bool { return s.limiter.Used() == 0 })
	return stats
}

func (s *testSender) waitForRetry() {
	s.t.Helper()
	s.waitFor("a retry", func(stats delivery.Stats) bool { return stats.Retried > 0 })
}

func totalLost(stats delivery.Stats) uint64 {
	var total uint64
	for _, count := range stats.Lost {
		total += count
	}
	return total
}
