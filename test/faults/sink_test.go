//go:build faults

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package faults

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// sinkResponseCanary is the body of every response from a sink. It must never appear in the agent's output.
const sinkResponseCanary = "canary-of-the-sink"

// receivedEvent summarizes an event that a sink accepted with a 2xx status.
type receivedEvent struct {
	source string
	id     string
	// kind is "request", "response", "failure" or "report". A report carries the agent's delivery statistics, and
	// belongs to no exchange.
	kind           string
	exchangeID     string
	agentInstance  string
	sequenceNumber uint64
	// validData is the result of hasValidData.
	validData bool
}

// direction returns whether the event describes the request or the response. A failure counts as a response.
func (e receivedEvent) direction() direction {
	if e.kind == "request" {
		return requestDirection
	}
	return responseDirection
}

// verifyingSink checks the data of each accepted event against the expected body, which the exchange ID encodes. It
// records a summary of the event.
type verifyingSink struct {
	*agenttest.Sink
	t *testing.T

	mu           sync.Mutex
	events       []receivedEvent
	dumpRequests bool
	requestDump  strings.Builder
}

func newVerifyingSink(t *testing.T, opts ...agenttest.SinkOption) *verifyingSink {
	s := &verifyingSink{t: t}
	s.Sink = agenttest.NewSink(t, append(opts, agenttest.WithEventHandler(s.recordEvent))...)
	s.setStatus(http.StatusAccepted)
	return s
}

// setStatus makes the sink respond to every request with the given status code.
func (s *verifyingSink) setStatus(statusCode int) {
	s.setStatusFunc(func() int { return statusCode })
}

// setStatusFunc makes the sink call nextStatus for the status code of each response. The calls are serialized.
func (s *verifyingSink) setStatusFunc(nextStatus func() int) {
	s.SetResponder(func(_ agenttest.Attempt, w http.ResponseWriter, r *http.Request) {
		s.mu.Lock()
		if s.dumpRequests {
			body, _ := io.ReadAll(r.Body)
			fmt.Fprintf(&s.requestDump, "%s %s %v\n%s\n", r.Method, r.RequestURI, r.Header, body)
		}
		statusCode := nextStatus()
		s.mu.Unlock()

		w.WriteHeader(statusCode)
		fmt.Fprint(w, sinkResponseCanary)
	})
}

func (s *verifyingSink) recordEvent(event agenttest.Event) {
	sequenceNumber, err := strconv.ParseUint(event.Attribute("agentsequence"), 10, 64)
	if err != nil {
		s.t.Errorf("invalid agentsequence: %v", err)
	}
	summary := receivedEvent{
		source:         event.Source(),
		id:             event.ID(),
		kind:           event.Kind(),
		exchangeID:     event.Attribute("requestid"),
		agentInstance:  event.Attribute("agentinstance"),
		sequenceNumber: sequenceNumber,
	}
	plan, _ := parseExchangeID(summary.exchangeID)
	summary.validData = hasValidData(event, plan, summary.direction())

	s.mu.Lock()
	defer s.mu.Unlock()
	s.events = append(s.events, summary)
}

// hasValidData reports whether the event's data follows the event contract: it is the complete body, or it is absent
// with a reason, or it is a prefix of the body in a failure event that is marked as partial.
func hasValidData(event agenttest.Event, plan exchangePlan, dir direction) bool {
	data := event.Data()
	body := plan.body(dir)
	isFailure := event.Kind() == "failure"

	switch {
	case plan.pattern == patternEcho:
		// The body cannot be derived from the ID.
		return true
	case event.Attribute("omitted") != "":
		return len(data) == 0
	case plan.pattern == patternEndlessGRPC && event.DataContentType() == "application/protobuf":
		// The stream was closed after its first message, which is then logged like the message of a unary call.
		return bytes.Equal(grpcFrame(data), plan.chunks(dir)[0])
	case plan.pattern == patternEndlessGRPC:
		// A stream that is closed between two messages might not be marked as partial.
		return bytes.HasPrefix(body, data)
	case event.Attribute("partial") != "":
		return isFailure && event.DataContentType() == "application/octet-stream" && bytes.HasPrefix(body, data)
	case event.Kind() == "report":
		return true
	case len(data) == 0 && (isFailure || plan.pattern == patternWebSocket):
		return true
	default:
		return bytes.Equal(data, body)
	}
}

// receivedEvents returns the accepted events in arrival order, including duplicates.
func (s *verifyingSink) receivedEvents() []receivedEvent {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.events)
}

// hasBothEvents reports whether the sink has accepted an event for each direction of an exchange.
func (s *verifyingSink) hasBothEvents(exchangeID string) bool {
	directions := make(map[direction]bool)
	for _, event := range s.receivedEvents() {
		if event.exchangeID == exchangeID {
			directions[event.direction()] = true
		}
	}
	return len(directions) == 2
}

// enableRequestDump makes the sink record the method, URI, headers and body of every later request, accepted or not.
func (s *verifyingSink) enableRequestDump() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dumpRequests = true
}

// dumpedRequests returns everything recorded since enableRequestDump.
func (s *verifyingSink) dumpedRequests() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.requestDump.String()
}
