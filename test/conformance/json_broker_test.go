/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package conformance

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/cloudevents/sdk-go/v2/binding/format"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// jsonBroker is a Router that stands in for Knative's NATS Broker. It stores each event in the SDK's JSON encoding,
// in at most 1 MiB, and does not deliver traceparent. It ignores the filters.
func jsonBroker(t testing.TB, _ []Filter) Subscribers {
	const maxMessageBytes = 1 << 20
	respond := func(attempt agenttest.Attempt, w http.ResponseWriter, _ *http.Request) {
		// No step requires traceparent, but the agent must send it.
		if got, want := attempt.Event.Attribute("traceparent"), attempt.Event.Attribute("clienttraceparent"); got != want {
			t.Errorf("traceparent: got %q, want %q", got, want)
		}
		if message, err := format.JSON.Marshal(&attempt.Event.Event); err != nil || len(message) > maxMessageBytes {
			w.WriteHeader(http.StatusInternalServerError)
		}
	}
	sink := agenttest.NewSink(t, agenttest.WithResponder(respond))

	receivedBy := func(int) []agenttest.Event {
		var events []agenttest.Event
		for _, accepted := range sink.Events() {
			var delivered agenttest.Event
			message, _ := format.JSON.Marshal(&accepted.Event) // It has succeeded in respond.
			if err := format.JSON.Unmarshal(message, &delivered.Event); err != nil {
				t.Errorf("failed to decode the stored event %.200s: %v", message, err)
				continue
			}
			delivered.SetExtension("traceparent", nil)
			events = append(events, delivered)
		}
		return events
	}
	return Subscribers{SinkURL: sink.URL, ReceivedBy: receivedBy}
}

// logRecorder keeps what a step logs.
type logRecorder struct {
	testing.TB
	log strings.Builder
}

func (r *logRecorder) Logf(message string, args ...any) {
	fmt.Fprintf(&r.log, message, args...)
}

func TestBrokerThatStoresJSON(t *testing.T) {
	local := newLocalIn(t, sharedBinDir, jsonBroker)
	local.RunSteps(t)

	for wantWarning, route := range map[bool]Router{true: jsonBroker, false: DirectSink} {
		local.Route = route
		recorder := &logRecorder{TB: t}
		checkContentModes(&Fixture{T: recorder, Environment: local.startAgent(t, nil, []Filter{{}})})
		if log := recorder.log.String(); strings.Contains(log, "rewrites JSON") != wantWarning {
			t.Errorf("got the log %q, want a warning: %t", log, wantWarning)
		}
	}
}
