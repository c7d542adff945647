/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agenttest

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cloudevents/sdk-go/v2/binding"
	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	cehttp "github.com/cloudevents/sdk-go/v2/protocol/http"
)

// TypePrefix is the common prefix of the agent's event types.
const TypePrefix = "io.kubeflow.serving.inference."

// Event is a CloudEvent that a Sink received.
type Event struct {
	cloudevents.Event
	// Header holds the headers of the HTTP request that carried the event.
	Header http.Header
	// Structured is true for structured content mode and false for binary content mode.
	Structured bool
}

// Kind returns the event type without TypePrefix: "request", "response", "failure" or "report".
func (e Event) Kind() string {
	return strings.TrimPrefix(e.Type(), TypePrefix)
}

// Attribute returns an extension attribute as a string. It returns "" if the attribute is absent, and "?" if it is
// neither a string nor an integer.
func (e Event) Attribute(name string) string {
	switch value := e.Extensions()[name].(type) {
	case nil:
		return ""
	case string:
		return value
	case int32:
		return strconv.Itoa(int(value))
	default:
		return "?"
	}
}

// Attempt describes one attempt to deliver an event to a Sink.
type Attempt struct {
	Event Event
	// Total is the number of attempts that the sink has received for all events, including this attempt.
	Total int
	// Try is the number of attempts for this event ID, including this attempt.
	Try int
}

// Responder writes the sink's response to a delivery attempt. It may read the request body.
// If it writes nothing, the sink responds with 202 Accepted.
type Responder func(attempt Attempt, w http.ResponseWriter, r *http.Request)

// Accept is a Responder that responds with 202 Accepted.
func Accept(_ Attempt, w http.ResponseWriter, _ *http.Request) {
	w.WriteHeader(http.StatusAccepted)
}

// Hang is a Responder that never responds. It blocks until the request is canceled.
func Hang(_ Attempt, _ http.ResponseWriter, r *http.Request) {
	<-r.Context().Done()
	panic(http.ErrAbortHandler)
}

// RespondWithStatuses returns a Responder that uses the given status codes in order, one per attempt,
// and then repeats the last one.
func RespondWithStatuses(statuses ...int) Responder {
	return func(attempt Attempt, w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(statuses[min(attempt.Total, len(statuses))-1])
	}
}

// Sink is a CloudEvents receiver that records every event it accepts with a 2xx status. Like Knative's receivers,
// it decodes requests with the CloudEvents SDK. An invalid event fails the test.
type Sink struct {
	*Server
	t    testing.TB
	cert *tls.Certificate
	// unavailable makes every attempt fail with 503.
	unavailable atomic.Bool

	// mu guards the fields below, and is held while onAccept runs.
	mu           sync.Mutex
	responder    Responder
	onAccept     func(Event)
	attemptCount int
	attemptsByID map[string]int
	events       []Event
}

// SinkOption configures a Sink before it starts.
type SinkOption func(*Sink)

// WithResponder sets the sink's Responder. A nil responder accepts every event.
func WithResponder(responder Responder) SinkOption {
	return func(s *Sink) { s.SetResponder(responder) }
}

// StartUnavailable is a SinkOption that makes the sink respond with 503 until Recover is called.
func StartUnavailable(s *Sink) {
	s.unavailable.Store(true)
}

// WithEventHandler passes accepted events to handler instead of recording them. Calls to handler are serialized.
func WithEventHandler(handler func(Event)) SinkOption {
	return func(s *Sink) { s.onAccept = handler }
}

// WithTLS makes the sink serve TLS, unless cert is nil.
func WithTLS(cert *tls.Certificate) SinkOption {
	return func(s *Sink) { s.cert = cert }
}

// NewSink starts a sink that runs until the test finishes.
func NewSink(t testing.TB, opts ...SinkOption) *Sink {
	t.Helper()
	s := &Sink{t: t, responder: Accept, attemptsByID: make(map[string]int)}
	s.onAccept = func(event Event) { s.events = append(s.events, event) }
	for _, opt := range opts {
		opt(s)
	}
	s.Server = ServeTLS(t, s, s.cert)
	return s
}

// Restart closes the sink's server and starts a new one on a fresh port. The recorded events are kept.
func (s *Sink) Restart() {
	s.t.Helper()
	s.Server.Close()
	s.Server = ServeTLS(s.t, s, s.cert)
}

// SetResponder replaces the Responder for future attempts. A nil responder accepts every event.
func (s *Sink) SetResponder(responder Responder) {
	if responder == nil {
		responder = Accept
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.responder = responder
}

// Recover undoes StartUnavailable.
func (s *Sink) Recover() {
	s.unavailable.Store(false)
}

// ServeHTTP handles one delivery attempt. It records an accepted event before it sends the response, so an event that
// the agent counts as sent is always visible to the test.
func (s *Sink) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	event, err := DecodeEvent(r, body)
	if err != nil {
		s.t.Errorf("sink received an invalid CloudEvent: %v\n%v\n%.4096s", err, r.Header, body)
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	r.Body = io.NopCloser(bytes.NewReader(body))

	attempt, responder := s.recordAttempt(event)
	if s.unavailable.Load() {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}

	writer := &statusWatcher{ResponseWriter: w, onSuccess: func() { s.recordAccepted(event) }}
	responder(attempt, writer, r)
	if !writer.wroteHeader {
		writer.WriteHeader(http.StatusAccepted)
	}
}

// recordAttempt counts an attempt, and returns it with the Responder that must handle it.
func (s *Sink) recordAttempt(event Event) (Attempt, Responder) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.attemptCount++
	s.attemptsByID[event.ID()]++
	return Attempt{Event: event, Total: s.attemptCount, Try: s.attemptsByID[event.ID()]}, s.responder
}

func (s *Sink) recordAccepted(event Event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.onAccept(event)
}

// DecodeEvent decodes and validates the event in a request, given the request's body.
func DecodeEvent(r *http.Request, body []byte) (Event, error) {
	message := cehttp.NewMessage(r.Header, io.NopCloser(bytes.NewReader(body)))
	event, err := binding.ToEvent(r.Context(), message)
	if err != nil {
		return Event{}, fmt.Errorf("decode event: %w", err)
	}
	if err := event.Validate(); err != nil {
		return Event{}, fmt.Errorf("validate event: %w", err)
	}
	structured := message.ReadEncoding() == binding.EncodingStructured
	return Event{Event: *event, Header: r.Header, Structured: structured}, nil
}

// statusWatcher is an http.ResponseWriter that calls onSuccess just before it writes a 2xx status.
type statusWatcher struct {
	http.ResponseWriter
	onSuccess func()
	// wroteHeader is true once a final (non-1xx) status has been written.
	wroteHeader bool
}

func (w *statusWatcher) WriteHeader(status int) {
	if status >= http.StatusOK && !w.wroteHeader {
		w.wroteHeader = true
		if status < http.StatusMultipleChoices {
			w.onSuccess()
		}
	}
	w.ResponseWriter.WriteHeader(status)
}

func (w *statusWatcher) Write(p []byte) (int, error) {
	if !w.wroteHeader {
		w.WriteHeader(http.StatusOK)
	}
	return w.ResponseWriter.Write(p)
}

// Unwrap supports http.ResponseController.
func (w *statusWatcher) Unwrap() http.ResponseWriter {
	return w.ResponseWriter
}

// AttemptCount returns the number of delivery attempts so far, whether accepted or not.
func (s *Sink) AttemptCount() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.attemptCount
}

// Events returns the accepted events in arrival order.
func (s *Sink) Events() []Event {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.events)
}

// WaitForEvents waits until the sink has accepted at least n events. It returns all of them sorted by sequence number,
// because concurrent deliveries arrive in any order.
func (s *Sink) WaitForEvents(n int) []Event {
	s.t.Helper()
	Eventually(s.t, fmt.Sprintf("the sink has received %d events", n), func() bool {
		return len(s.Events()) >= n
	})

	events := s.Events()
	slices.SortStableFunc(events, func(a, b Event) int {
		return strings.Compare(a.Attribute("agentsequence"), b.Attribute("agentsequence"))
	})
	return events
}

// WaitForKind waits until the sink has accepted an event of the given Kind, and returns the first such event.
func (s *Sink) WaitForKind(kind string) Event {
	s.t.Helper()
	var match Event
	Eventually(s.t, "the sink has received a "+kind+" event", func() bool {
		for _, event := range s.Events() {
			if event.Kind() == kind {
				match = event
				return true
			}
		}
		return false
	})
	return match
}
