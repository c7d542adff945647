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

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/test/agenttest"
	"github.com/sidenote-dev/sidenote/test/queueproxy"
)

// TestQueueProxyServes the model, whatever its annotation says and whoever hangs. Without one there is nothing of ours.
func TestQueueProxyServes(t *testing.T) {
	t.Parallel()
	model := agenttest.Serve(t, agenttest.Predictor())
	port, err := strconv.Atoi(model.Port())
	if err != nil {
		t.Fatal(err)
	}
	hangs := agenttest.Serve(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	saying := func(text string) map[string]string { return map[string]string{bindings.AgentAnnotationKey: text} }
	for name, test := range map[string]struct {
		annotations map[string]string
		// problems are those of the settings that are counted.
		problems uint64
	}{
		"no annotation":               {},
		"annotations of others":       {annotations: map[string]string{bindings.RecordAnnotationKey: "{}", "a": "b\n" + bindings.AgentAnnotationKey + `="[]"`}},
		"nothing":                     {annotations: saying(""), problems: 1},
		"no list":                     {annotations: saying(`{"sink": "x"}`), problems: 1},
		"null":                        {annotations: saying("null"), problems: 1},
		"a list of numbers":           {annotations: saying("[1, 2]"), problems: 1},
		"no arguments":                {annotations: saying("[]")},
		"arguments that nobody knows": {annotations: saying(`["--what=1", "--buffer-bytes=none", "--help"]`), problems: 1},
		"settings without a meaning":  {annotations: saying(`["--settings=mode: ["]`), problems: 1},
		"settings of a server that hangs": {annotations: queueproxy.CaptureAnnotations([]string{
			"--sink=" + hangs.URL, "--settings-url=" + hangs.URL + "/models/" + agenttest.Source,
		})},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			q := agenttest.RunQueueProxy(t, queueProxyBinary, queueproxy.Pod{
				Directory: t.TempDir(), Service: "models/" + agenttest.Source, Revision: agenttest.Revision, Port: port, Annotations: test.annotations,
			})
			for range 3 {
				if status, body := q.Post("/v1/models/m:predict", `{"instances":[]}`); status != http.StatusOK || !strings.Contains(body, "predictions") {
					t.Errorf("the client got %d %s", status, body)
				}
			}
			_, asks := test.annotations[bindings.AgentAnnotationKey]
			metrics := q.AdminBody("/metrics")
			if has := strings.Contains(metrics, "sidenote_"); has != asks {
				t.Errorf("the metrics have events: %v, want %v", has, asks)
			}
			if strings.Contains(metrics, "sidenote_requests_limit") { // It would be 0, and always reached.
				t.Error("the metrics have a limit that there isn't")
			}
			if problems := q.Status().SettingsErrors; problems != test.problems {
				t.Errorf("%d problems are counted, want %d", problems, test.problems)
			}
		})
	}
}

// TestQueueProxyLetsAStreamEnd over HTTP/1.1, however long it takes.
func TestQueueProxyLetsAStreamEnd(t *testing.T) {
	t.Parallel()
	r := newRig(t, inQueueProxy)
	var stream sync.WaitGroup
	stream.Go(func() { r.one(idleStream()) })
	agenttest.Eventually(t, "the stream is under way", func() bool { return r.state().OpenRequests == 1 })
	r.Terminate()
	agenttest.Eventually(t, "the port is closed", func() bool { return !r.IsListening() })
	time.Sleep(12 * time.Second) // Longer than it waits for one over HTTP/2 here.
	close(r.model.goesOn)
	stream.Wait()
	if code := r.Wait(); code != 0 {
		t.Errorf("queue-proxy ended with %d", code)
	}
	hold(t, r.evidence(admin.Status{Events: r.lastCounts()}), append(atRest, nothingIsMissing)...)
}

// TestQueueProxyCutsAStream over HTTP/2 that nobody ends, and its events say so.
func TestQueueProxyCutsAStream(t *testing.T) {
	t.Parallel()
	r := newRig(t, inQueueProxy)
	var stream sync.WaitGroup
	stream.Go(func() { r.one(neverEnding()) })
	agenttest.Eventually(t, "the stream is under way", func() bool { return r.state().OpenRequests == 1 })
	r.Terminate()
	if code := r.Wait(); code != 0 {
		t.Errorf("queue-proxy ended with %d", code)
	}
	stream.Wait()
	e := r.evidence(admin.Status{Events: r.lastCounts()})
	hold(t, e, theCountsAddUp, lossesAreGaps, nothingIsInvented, nothingIsMissing)
	if e.agent.Sent != 3 { // With the report.
		t.Errorf("queue-proxy says %+v", e.agent)
	}
	if !slices.ContainsFunc(e.sink, func(event taken) bool { return event.kind == "failure" }) {
		t.Errorf("no event says that the stream was cut: %+v", e.sink)
	}
}
