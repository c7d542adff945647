//go:build faults

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package faults

import (
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
	"github.com/sidenote-dev/sidenote/test/lib/queueproxy"
)

// TestQueueProxyToleratesBadConfig checks that queue-proxy serves the model even if the agent annotation is invalid, or
// if the sink and the settings server hang. Without the annotation, Sidenote must stay disabled.
func TestQueueProxyToleratesBadConfig(t *testing.T) {
	t.Parallel()
	model := agenttest.Serve(t, agenttest.Predictor())
	modelPort, err := strconv.Atoi(model.Port())
	if err != nil {
		t.Fatal(err)
	}
	hangingServer := agenttest.Serve(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		<-r.Context().Done()
	}))
	agentAnnotation := func(value string) map[string]string {
		return map[string]string{bindings.AgentAnnotationKey: value}
	}

	tests := []struct {
		name               string
		annotations        map[string]string
		wantSettingsErrors uint64
	}{{
		name: "no annotations",
	}, {
		name: "unrelated annotations",
		annotations: map[string]string{
			bindings.RecordAnnotationKey: "{}",
			// This value imitates a line of the downward API file.
			"a": "b\n" + bindings.AgentAnnotationKey + `="[]"`,
		},
	}, {
		name:               "empty value",
		annotations:        agentAnnotation(""),
		wantSettingsErrors: 1,
	}, {
		name:               "JSON object",
		annotations:        agentAnnotation(`{"sink": "x"}`),
		wantSettingsErrors: 1,
	}, {
		name:               "JSON null",
		annotations:        agentAnnotation("null"),
		wantSettingsErrors: 1,
	}, {
		name:               "array of numbers",
		annotations:        agentAnnotation("[1, 2]"),
		wantSettingsErrors: 1,
	}, {
		name:        "no arguments",
		annotations: agentAnnotation("[]"),
	}, {
		name:               "unknown and invalid flags",
		annotations:        agentAnnotation(`["--what=1", "--buffer-bytes=none", "--help"]`),
		wantSettingsErrors: 1,
	}, {
		name:               "malformed settings",
		annotations:        agentAnnotation(`["--settings=mode: ["]`),
		wantSettingsErrors: 1,
	}, {
		name: "sink and settings server hang",
		annotations: queueproxy.AgentAnnotations([]string{
			"--sink=" + hangingServer.URL,
			"--settings-url=" + hangingServer.URL + "/models/" + agenttest.Source,
		}),
	}}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			proxy := agenttest.RunQueueProxy(t, queueProxyBinary, queueproxy.Pod{
				Directory:   t.TempDir(),
				Service:     "models/" + agenttest.Source,
				Revision:    agenttest.Revision,
				UserPort:    modelPort,
				Annotations: tt.annotations,
			})

			for range 3 {
				status, body := proxy.Post(predictPath, `{"instances":[]}`)
				if status != http.StatusOK || !strings.Contains(body, "predictions") {
					t.Errorf("got status %d and body %q, want status 200 and a prediction", status, body)
				}
			}

			_, wantMetrics := tt.annotations[bindings.AgentAnnotationKey]
			metrics := proxy.AdminBody("/metrics")
			if got := strings.Contains(metrics, "sidenote_"); got != wantMetrics {
				t.Errorf("Sidenote's metrics are exported: got %t, want %t", got, wantMetrics)
			}
			// queue-proxy has no request limit. The gauge would be 0, so the limit would always appear to be reached.
			if strings.Contains(metrics, "sidenote_requests_limit") {
				t.Error("got the metric sidenote_requests_limit, want it to be absent")
			}
			if got := proxy.Status().SettingsErrors; got != tt.wantSettingsErrors {
				t.Errorf("got %d settings errors, want %d", got, tt.wantSettingsErrors)
			}
		})
	}
}

// TestQueueProxyLogsRequestWhileModelIsDown checks that a request keeps its body although the model never reads it.
func TestQueueProxyLogsRequestWhileModelIsDown(t *testing.T) {
	t.Parallel()
	h := agenttest.NewHarness(t, agenttest.QueueProxy(queueProxyBinary, "models/"+agenttest.Source))
	h.Model.Close()

	body := `"` + strings.Repeat("x", 300_000) + `"`
	if status, _ := h.Post(predictPath, body); status != http.StatusBadGateway {
		t.Errorf("got status %d, want 502", status)
	}
	if got := h.Sink.WaitForKind("request").Data(); string(got) != body {
		t.Errorf("got %d bytes in the request event, want the %d bytes of the request", len(got), len(body))
	}
}

// TestQueueProxyWaitsForHTTP1Stream checks that shutdown waits indefinitely for an HTTP/1.1 stream.
func TestQueueProxyWaitsForHTTP1Stream(t *testing.T) {
	t.Parallel()
	h := newHarness(t, withQueueProxy)
	var stream sync.WaitGroup
	stream.Go(func() { h.clients.send(idleSSEStream()) })
	h.waitForOpenRequests(1)

	h.Terminate()
	agenttest.Eventually(t, "the listener is closed", func() bool { return !h.IsListening() })
	// Outlast the drain timeout for HTTP/2 streams, which queueproxy.Build sets to 10 s.
	time.Sleep(12 * time.Second)

	h.model.resumeIdleStreams()
	stream.Wait()
	h.waitForCleanExit()
	checkInvariants(t, h.observeAfterShutdown(), losslessInvariants...)
}

// TestQueueProxyAbortsEndlessHTTP2Stream checks that shutdown eventually aborts an HTTP/2 stream, and reports it with a
// failure event.
func TestQueueProxyAbortsEndlessHTTP2Stream(t *testing.T) {
	t.Parallel()
	h := newHarness(t, withQueueProxy)
	var stream sync.WaitGroup
	stream.Go(func() { h.clients.send(endlessGRPCStream()) })
	h.waitForOpenRequests(1)

	h.Terminate()
	h.waitForCleanExit()
	stream.Wait()

	obs := h.observeAfterShutdown()
	checkInvariants(t, obs,
		eventDataIsValid,
		eventsMatchExchanges,
		statsAddUp,
		eventsFormOneSequence,
		lossesMatchSequenceGaps,
		sinksHaveCountedEvents,
		allEventsDelivered,
	)
	if obs.stats.Sent != 3 {
		t.Errorf("got %d sent events, want 3 (request, failure and report): %+v", obs.stats.Sent, obs.stats)
	}
	if !slices.ContainsFunc(obs.sinkEvents, func(event receivedEvent) bool { return event.kind == "failure" }) {
		t.Errorf("got events %+v, want a failure event", obs.sinkEvents)
	}
}
