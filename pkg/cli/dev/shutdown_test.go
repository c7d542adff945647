/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package dev_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/cli/dev"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// backlogExchanges is enough exchanges to fill a queue of the Broker, so that some events remain in the agent.
const backlogExchanges = 150

// blockedWriter simulates an arbitrarily slow consumer. Its writes block until unblock is closed.
type blockedWriter struct {
	agenttest.SyncBuffer
	unblock chan struct{}
}

func (w *blockedWriter) Write(p []byte) (int, error) {
	<-w.unblock
	return w.SyncBuffer.Write(p)
}

// backloggedRun is a call of dev.Run that has served backlogExchanges predictions and has been told to shut down.
type backloggedRun struct {
	stderr agenttest.SyncBuffer
	result chan error
}

// shutDownWithBacklog starts dev.Run with Options.JSON, sends backlogExchanges predictions, and starts the shutdown. It
// returns once the shutdown has printed its first progress report.
func shutDownWithBacklog(t *testing.T, options dev.Options) *backloggedRun {
	t.Helper()
	run := &backloggedRun{result: make(chan error, 1)}
	options.JSON = true
	options.Stderr = &run.stderr
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go func() { run.result <- dev.Run(ctx, options) }()

	predictURL := waitForMatch(t, &run.stderr, `curl (\S+)`)
	for range backlogExchanges {
		postJSON(t, predictURL, `{"instances": [[1, 2]]}`)
	}
	cancel()

	progress := waitForMatch(t, &run.stderr, `.*\d+ events.*`)
	if !strings.Contains(progress, "Shutting down: waiting for") {
		t.Errorf("got %q, want a progress report", progress)
	}
	return run
}

// startSubscriber serves handler, and returns manifests with a model and a Trigger "audit" that delivers to it.
func startSubscriber(t *testing.T, handler http.HandlerFunc) (files []string) {
	t.Helper()
	subscriber := httptest.NewServer(handler)
	t.Cleanup(subscriber.Close)
	return []string{writeManifest(t, fmt.Sprintf(`
apiVersion: serving.kubeflow.org/v1beta1
kind: InferenceService
metadata: {name: m}
spec: {predictor: {logger: {}, containers: [{image: x}]}}
---
apiVersion: eventing.knative.dev/v1
kind: Trigger
metadata: {name: audit}
spec: {broker: default, subscriber: {uri: %q}}
`, subscriber.URL))}
}

func TestShutdownAfterBurstSavesEveryExchange(t *testing.T) {
	const clientCount, requestsPerClient = 8, backlogExchanges / 2
	dir := t.TempDir()
	output, stop := startDev(t, dev.Options{SaveDir: dir})
	predictURL := waitForMatch(t, output, agentURLPattern) + "/v1/models/model:predict"

	var clients sync.WaitGroup
	for range clientCount {
		clients.Go(func() {
			for range requestsPerClient {
				postJSON(t, predictURL, `{"instances": [[1, 2]]}`)
			}
		})
	}
	clients.Wait()
	stop()

	got, err := table.Count(t.Context(), openSavedTable(t, dir), table.Filter{})
	if want := clientCount * requestsPerClient; err != nil || got.Exchanges != want {
		t.Errorf("got %d requests and error %v, want %d requests", got.Exchanges, err, want)
	}
}

func TestShutdownWaitsForSlowOutput(t *testing.T) {
	stdout := &blockedWriter{unblock: make(chan struct{})}
	run := shutDownWithBacklog(t, dev.Options{Stdout: stdout})

	close(stdout.unblock)
	if err := <-run.result; err != nil {
		t.Errorf("got error %v, want none", err)
	}
	for _, eventType := range []string{"request", "response"} {
		if got := strings.Count(stdout.String(), `.inference.`+eventType+`"`); got != backlogExchanges {
			t.Errorf("got %d %s events, want %d", got, eventType, backlogExchanges)
		}
	}
	if got := strings.Count(stdout.String(), `"final":true`); got != 1 {
		t.Errorf("got %d final reports, want 1", got)
	}
}

func TestShutdownWaitsForSlowSubscriber(t *testing.T) {
	unblock := make(chan struct{})
	var received atomic.Int64
	files := startSubscriber(t, func(_ http.ResponseWriter, r *http.Request) {
		<-unblock
		if !strings.HasSuffix(r.Header.Get("Ce-Type"), ".report") {
			received.Add(1)
		}
	})
	run := shutDownWithBacklog(t, dev.Options{Files: files, Stdout: io.Discard})

	close(unblock)
	if err := <-run.result; err != nil {
		t.Errorf("got error %v, want none", err)
	}
	if got, want := received.Load(), int64(2*backlogExchanges); got != want {
		t.Errorf("got %d events, want %d", got, want)
	}
}

func TestAbortedShutdownReportsLostEvents(t *testing.T) {
	files := startSubscriber(t, func(http.ResponseWriter, *http.Request) { <-t.Context().Done() })
	abort := make(chan struct{})
	run := shutDownWithBacklog(t, dev.Options{Files: files, Stdout: io.Discard, Abort: abort})

	close(abort)
	err := <-run.result
	if err == nil {
		t.Fatal("got no error, want the number of lost events")
	}

	// The subscriber has received nothing, so every event was lost in either the agent or the Broker.
	lossPattern := regexp.MustCompile(`lost (\d+) events?|failed to deliver (\d+) events? to Trigger audit`)
	lost := 0
	for _, match := range lossPattern.FindAllStringSubmatch(err.Error(), -1) {
		count, _ := strconv.Atoi(match[1] + match[2])
		lost += count
	}
	// Each exchange has two events. The agent adds its final report and, on a very slow machine, periodic ones.
	const wantEvents = 2*backlogExchanges + 1
	if lost < wantEvents {
		t.Errorf("got %d lost events in %q, want at least %d", lost, err, wantEvents)
	}
}

func TestRunReportsFailedDeliveries(t *testing.T) {
	reject := func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadRequest) }
	otlpEndpoint := httptest.NewServer(http.HandlerFunc(reject))
	defer otlpEndpoint.Close()

	err := dev.Run(t.Context(), dev.Options{
		Files:  startSubscriber(t, reject),
		OTLP:   otlpEndpoint.URL,
		Once:   true,
		Stdout: io.Discard,
		Stderr: io.Discard,
	})

	for _, want := range []string{"failed to deliver 3 events to Trigger audit", "failed to export 1 span to"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got error %v, want it to contain %q", err, want)
		}
	}
}
