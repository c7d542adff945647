/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

const oversizedBytes = kafkaLimitBytes + 1

// failAboveLimit responds like Knative's Kafka Broker, which has no special status for an event that is too large.
func failAboveLimit(attempt agenttest.Attempt, w http.ResponseWriter, _ *http.Request) {
	if len(attempt.Event.Data()) > kafkaLimitBytes {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
}

// eventsWithoutReports returns the request, response and failure events that a sink has accepted, in sequence order.
func eventsWithoutReports(sink *agenttest.Sink) []agenttest.Event {
	var events []agenttest.Event
	for _, e := range sink.WaitForEvents(0) {
		if e.Kind() != "report" {
			events = append(events, e)
		}
	}
	return events
}

func TestOversizedEventIsSentWithoutBody(t *testing.T) {
	t.Parallel()
	// failedSequences has the sequence number of each oversized event, keyed by its ID.
	var failedSequences sync.Map
	h := newHarness(t,
		agenttest.WithModel(respondWith(http.StatusOK, contentTypeJSON, "{}")),
		agenttest.WithSinkResponder(func(attempt agenttest.Attempt, w http.ResponseWriter, r *http.Request) {
			if len(attempt.Event.Data()) > kafkaLimitBytes {
				failedSequences.Store(attempt.Event.ID(), attempt.Event.Attribute("agentsequence"))
			}
			failAboveLimit(attempt, w, r)
		}),
	)

	h.Post(predictPath, jsonString(oversizedBytes))
	status := h.WaitIdle()

	events := eventsWithoutReports(h.Sink)
	checkEvents(t, events, "request omitted=size", "response statuscode=200 application/json {}")
	for _, e := range events[:1] {
		want, _ := failedSequences.Load(e.ID())
		if got := e.Attribute("agentsequence"); got != want {
			t.Errorf("event %s: got sequence number %s, want %v", e.ID(), got, want)
		}
	}
	if status.Omitted["size"] != 1 || len(status.Events.Lost) != 0 {
		t.Errorf("got status %+v, want 1 body omitted for its size and no loss", status)
	}

	h.Terminate()
	h.Wait()
	logs := h.Logs.String()
	wantCounts := map[string]int{"too large": 1, "max.request.size": 1, "max.message.bytes": 1, "sink is down": 0}
	for phrase, want := range wantCounts {
		if got := strings.Count(logs, phrase); got != want {
			t.Errorf("got %q %d times in the log, want %d:\n%s", phrase, got, want, logs)
		}
	}
}

func TestOversizedEventGoesWholeToDeadLetterSink(t *testing.T) {
	t.Parallel()
	deadLetterSink := agenttest.NewSink(t)
	h := newHarness(t, agenttest.WithSinkResponder(failAboveLimit), agenttest.WithDeadLetterSink(deadLetterSink),
		agenttest.WithModel(respondWith(http.StatusOK, contentTypeJSON, "{}")))

	body := jsonString(oversizedBytes)
	h.Post(predictPath, body)
	h.WaitIdle()

	checkEvents(t, eventsWithoutReports(h.Sink), "response statuscode=200 application/json {}")
	deadLetters := deadLetterSink.Events()
	if len(deadLetters) != 1 || string(deadLetters[0].Data()) != body {
		t.Errorf("got %d dead letters, want one with the whole request body", len(deadLetters))
	}
}

// A shutdown waits for the verdict.
func TestOversizedEventAtShutdown(t *testing.T) {
	t.Parallel()
	h := newHarness(t, agenttest.WithSinkResponder(failAboveLimit),
		agenttest.WithModel(respondWith(http.StatusOK, contentTypeJSON, "{}")))

	h.Post(predictPath, jsonString(oversizedBytes))
	h.Terminate()
	h.Wait()

	checkEvents(t, eventsWithoutReports(h.Sink), "request omitted=size", "response statuscode=200 application/json {}")
	events := h.Sink.WaitForEvents(3)
	if last := events[len(events)-1]; !strings.Contains(string(last.Data()), `"final":true`) {
		t.Errorf("got %q as the last event, want a final report", last.Data())
	}
}
