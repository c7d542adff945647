//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/test/lib/apiserver"
)

var kserveAgentPath = flag.String("kserve-agent", "", "path of KServe's agent binary (default: build it from source)")

const (
	warmupRounds = 100
	delayRounds  = 1000

	// inferenceTime lets a logger deliver the request event before the model answers. Otherwise the two API calls of
	// an exchange would compete for the CPU.
	inferenceTime = 10 * time.Millisecond
	// eventTimeout is when an event counts as lost.
	eventTimeout = 30 * time.Second

	sidenoteTypePrefix = "io.kubeflow.serving.inference."
	kserveTypePrefix   = "org.kubeflow.serving.inference."
)

// delayArm is one logger, with the events that it must send and its measurements.
type delayArm struct {
	name       string
	start      agentStarter
	typePrefix string
	// annotationHeaders are the headers that carry the model's annotations in this logger's format.
	annotationHeaders map[string]string

	logger *process
	delays []time.Duration
}

// arrival is an event that the sink has read in full.
type arrival struct {
	time   time.Time
	header http.Header
	data   string
}

// delayProbe is the model and the sink. They share a process, and so a monotonic clock.
type delayProbe struct {
	answerTimes chan time.Time
	arrivals    chan arrival
}

// TestEventDelay prints the time from the model's answer to the arrival of the response event, for three loggers that
// take turns. It fails if an event is missing or wrong, and never because of a figure.
func TestEventDelay(t *testing.T) {
	sidenoteAgent := buildProgram(t, "../../..", "./cmd/agent")
	kserveAgent := *kserveAgentPath
	if kserveAgent == "" {
		kserveAgent = buildProgram(t, "../../../third_party/kserve", kserveAgentPackage)
	}
	attributes := map[string]string{"Ce-Team": "risk", "Ce-Owner": "ml-ops"}
	arms := []*delayArm{{
		name:              "An API call for each event",
		start:             apiLoggerStarter(t),
		typePrefix:        sidenoteTypePrefix,
		annotationHeaders: attributes,
	}, {
		name:              "KServe agent",
		start:             kserveStarter(kserveAgent),
		typePrefix:        kserveTypePrefix,
		annotationHeaders: map[string]string{"Ce-Annotations": `{"owner":"ml-ops","team":"risk"}`},
	}, {
		name:              "Sidenote agent",
		start:             sidenoteStarter(build{binary: sidenoteAgent, runtimeLimit: defaultRuntimeLimit}),
		typePrefix:        sidenoteTypePrefix,
		annotationHeaders: attributes,
	}}

	probe := &delayProbe{answerTimes: make(chan time.Time, 1), arrivals: make(chan arrival, 2)}
	modelAddress := serve(t, probe.serveModel)
	sinkAddress := serve(t, probe.serveSink)
	for _, arm := range arms {
		arm.logger = startLogger(t, arm.start, modelAddress, sinkAddress)
	}

	for round := range warmupRounds + delayRounds {
		// The ID ties an event to its request. With the features, a body has about 1 KB.
		body := fmt.Sprintf(`{"id": "%d", "instances": [[%s1]]}`, round, strings.Repeat("0.5, ", 200))
		for _, arm := range arms {
			delay, err := probe.measure(arm, body)
			if err != nil {
				t.Fatalf("%s, round %d: %v", arm.name, round, err)
			}
			if round >= warmupRounds {
				arm.delays = append(arm.delays, delay)
			}
		}
	}

	table := newMarkdownTable("Logger", "Median", "p99")
	for _, arm := range arms {
		printMarkdownRow(table,
			arm.name,
			fmt.Sprintf("%.2f ms", median(arm.delays).Seconds()*1000),
			fmt.Sprintf("%.2f ms", percentile(arm.delays, 99).Seconds()*1000),
		)
	}
	table.Flush()
}

// measure sends one request through the arm's logger, checks both events, and returns the response event's delay.
func (p *delayProbe) measure(arm *delayArm, body string) (time.Duration, error) {
	if _, err := predict(arm.logger, body); err != nil {
		return 0, err
	}

	arrivalsByType := make(map[string]arrival)
	for range 2 {
		select {
		case event := <-p.arrivals:
			arrivalsByType[event.header.Get("Ce-Type")] = event
		case <-time.After(eventTimeout):
			return 0, fmt.Errorf("an event did not arrive within %s", eventTimeout)
		}
	}
	for _, kind := range []string{"request", "response"} {
		event := arrivalsByType[arm.typePrefix+kind]
		if event.data != body {
			return 0, fmt.Errorf("no event of type %s has the body", arm.typePrefix+kind)
		}
		for name, want := range arm.annotationHeaders {
			if got := event.header.Get(name); got != want {
				return 0, fmt.Errorf("%s event has %s %q, want %q", kind, name, got, want)
			}
		}
	}
	return arrivalsByType[arm.typePrefix+"response"].time.Sub(<-p.answerTimes), nil
}

// serveModel responds with the request body, after inferenceTime.
func (p *delayProbe) serveModel(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	time.Sleep(inferenceTime)
	w.Header().Set("Content-Type", "application/json")
	p.answerTimes <- time.Now()
	_, _ = w.Write(body)
}

func (p *delayProbe) serveSink(_ http.ResponseWriter, r *http.Request) {
	data, _ := io.ReadAll(r.Body)
	if r.Header.Get("Ce-Type") != sidenoteTypePrefix+"report" {
		p.arrivals <- arrival{time: time.Now(), header: r.Header, data: string(data)}
	}
}

// serve serves handler until the test ends, and returns its address.
func serve(t *testing.T, handler http.HandlerFunc) string {
	t.Helper()
	server, err := startServer(anyLoopbackPort, handler)
	if err != nil {
		t.Fatalf("start server: %v", err)
	}
	t.Cleanup(func() { server.Close() })
	return server.address
}

// startLogger waits for the logger's port instead of a response, because a request would be logged.
func startLogger(t *testing.T, start agentStarter, modelAddress, sinkAddress string) *process {
	t.Helper()
	logger, err := start(parsePort(modelAddress), sinkAddress)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(logger.kill)
	apiserver.Eventually(t, logger.cmd.Path+" to listen", func() error {
		conn, err := net.Dial("tcp", logger.address)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	return logger
}

func buildProgram(t *testing.T, moduleDir, pkg string) string {
	t.Helper()
	binary := filepath.Join(t.TempDir(), filepath.Base(pkg))
	if err := goBuild(t.Context(), moduleDir, pkg, binary); err != nil {
		t.Fatal(err)
	}
	return binary
}
