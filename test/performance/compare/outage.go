/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/cli/dev/samplemodel"
)

const (
	modelPath   = "/v1/models/iris"
	predictPath = modelPath + ":predict"

	requestCount    = 1000
	requestInterval = 20 * time.Millisecond
	// eventCount is the expected number of events: one for each request and one for each response.
	eventCount = 2 * requestCount

	requestsBeforeOutage = 250
	outageDuration       = 10 * time.Second
	// drainTimeout limits the wait for outstanding events after the last request.
	drainTimeout = 30 * time.Second

	// largeRequestBytes is the payload size in the scenario with a hanging sink, roughly the size of a photo.
	largeRequestBytes = 500_000
)

// sinkFailureResult holds the measurements for one agent.
type sinkFailureResult struct {
	deliveredEvents int
	// reportedLosses is the number of events that the agent itself counts as lost.
	reportedLosses  int
	maxLatency      time.Duration
	cpuTime         time.Duration
	peakMemoryBytes int64
	// hangingSinkMemoryBytes is the peak memory in the scenario with a hanging sink.
	hangingSinkMemoryBytes int64
}

// compareSinkFailures runs both agents against a sink with an outage and a sink that hangs, and prints a table.
func compareSinkFailures(ctx context.Context, bins binaries) error {
	model, err := startServer(anyLoopbackPort, samplemodel.New())
	if err != nil {
		return fmt.Errorf("start model: %w", err)
	}
	defer model.Close()
	modelPort := parsePort(model.address)

	kserve, err := measureAgent(ctx, "KServe", bins.kserveAgent, modelPort)
	if err != nil {
		return fmt.Errorf("measure KServe's agent: %w", err)
	}
	sidenote, err := measureAgent(ctx, "Sidenote", bins.sidenoteAgent, modelPort)
	if err != nil {
		return fmt.Errorf("measure Sidenote's agent: %w", err)
	}
	return printOutageTable(kserve, sidenote)
}

func printOutageTable(kserve, sidenote sinkFailureResult) error {
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 3, ' ', tabwriter.AlignRight)
	printRow := func(label string, format func(sinkFailureResult) string) {
		fmt.Fprintf(table, "%s\t%s\t%s\t\n", label, format(kserve), format(sidenote))
	}

	fmt.Fprint(table, "\tKServe\tSidenote\t\n")
	printRow(fmt.Sprintf("events delivered (of %d)", eventCount), func(r sinkFailureResult) string {
		return strconv.Itoa(r.deliveredEvents)
	})
	printRow("events lost silently", func(r sinkFailureResult) string {
		return strconv.Itoa(eventCount - r.deliveredEvents - r.reportedLosses)
	})
	printRow("events lost and reported", func(r sinkFailureResult) string {
		return strconv.Itoa(r.reportedLosses)
	})
	printRow("CPU time", func(r sinkFailureResult) string {
		return r.cpuTime.String()
	})
	printRow("peak memory", func(r sinkFailureResult) string {
		return fmt.Sprintf("%d MiB", r.peakMemoryBytes>>20)
	})
	printRow("peak memory, hanging sink", func(r sinkFailureResult) string {
		return fmt.Sprintf("%d MiB", r.hangingSinkMemoryBytes>>20)
	})
	printRow("max request latency", func(r sinkFailureResult) string {
		return r.maxLatency.Round(100 * time.Microsecond).String()
	})
	return table.Flush()
}

// measureAgent runs both scenarios, each with a new agent process.
func measureAgent(ctx context.Context, name, binary string, modelPort int) (sinkFailureResult, error) {
	log.Printf("%s: %d requests in %s, with a sink outage of %s",
		name, requestCount, requestCount*requestInterval, outageDuration)
	result, err := measureOutage(ctx, binary, modelPort)
	if err != nil {
		return sinkFailureResult{}, fmt.Errorf("sink outage: %w", err)
	}

	log.Printf("%s: %d requests of %d kB, with a hanging sink", name, requestCount, largeRequestBytes/1000)
	result.hangingSinkMemoryBytes, err = measureHangingSink(ctx, binary, modelPort)
	if err != nil {
		return sinkFailureResult{}, fmt.Errorf("hanging sink: %w", err)
	}
	return result, nil
}

// measureOutage sends requests at a fixed interval, and stops the sink for outageDuration along the way.
func measureOutage(ctx context.Context, binary string, modelPort int) (sinkFailureResult, error) {
	counter := newEventCounter()
	sink, err := startServer(anyLoopbackPort, counter)
	if err != nil {
		return sinkFailureResult{}, fmt.Errorf("start sink: %w", err)
	}
	defer sink.Close()

	agent, err := startAgent(binary, modelPort, sink.address)
	if err != nil {
		return sinkFailureResult{}, err
	}
	defer agent.kill()
	if err := agent.waitUntilServing(ctx, modelPath); err != nil {
		return sinkFailureResult{}, err
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	var maxLatency time.Duration
	for i := range requestCount {
		if i == requestsBeforeOutage {
			sink.Close()
			go restartSinkAfterOutage(ctx, sink.address, counter)
		}
		latency, err := predict(agent, samplemodel.Request)
		if err != nil {
			return sinkFailureResult{}, err
		}
		maxLatency = max(maxLatency, latency)
		if err := sleep(ctx, requestInterval-latency); err != nil {
			return sinkFailureResult{}, err
		}
	}

	deadline := time.Now().Add(drainTimeout)
	for counter.count() < eventCount && time.Now().Before(deadline) {
		if err := sleep(ctx, 50*time.Millisecond); err != nil {
			return sinkFailureResult{}, err
		}
	}

	return sinkFailureResult{
		deliveredEvents: counter.count(),
		reportedLosses:  fetchReportedLosses(),
		maxLatency:      maxLatency,
		cpuTime:         agent.cpuTime(),
		peakMemoryBytes: agent.peakMemoryBytes(),
	}, nil
}

// restartSinkAfterOutage waits for outageDuration, and then serves handler on address until ctx is done.
func restartSinkAfterOutage(ctx context.Context, address string, handler http.Handler) {
	if sleep(ctx, outageDuration) != nil {
		return
	}
	sink, err := startServer(address, handler)
	if err != nil {
		log.Printf("failed to restart the sink: %v", err)
		return
	}
	<-ctx.Done()
	sink.Close()
}

// measureHangingSink returns the agent's peak memory in bytes when the sink reads events but never responds.
// An agent that exceeds its container's limit is OOM-killed, which also interrupts the model's traffic.
// See https://github.com/kserve/kserve/issues/6167.
func measureHangingSink(ctx context.Context, binary string, modelPort int) (int64, error) {
	sink, err := startServer(anyLoopbackPort, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		<-r.Context().Done()
	}))
	if err != nil {
		return 0, fmt.Errorf("start sink: %w", err)
	}
	defer sink.Close()

	agent, err := startAgent(binary, modelPort, sink.address)
	if err != nil {
		return 0, err
	}
	defer agent.kill()
	if err := agent.waitUntilServing(ctx, modelPath); err != nil {
		return 0, err
	}

	body := `{"instances": [[1.0]], "photo": "` + strings.Repeat("A", largeRequestBytes) + `"}`
	for range requestCount {
		if _, err := predict(agent, body); err != nil {
			return 0, err
		}
	}
	return agent.peakMemoryBytes(), ctx.Err()
}

// predict sends one prediction request through the agent, and returns its latency.
func predict(agent *process, body string) (time.Duration, error) {
	start := time.Now()
	resp, err := http.Post(agent.url(predictPath), "application/json", strings.NewReader(body))
	if err != nil {
		return 0, fmt.Errorf("send prediction request: %w", err)
	}
	defer resp.Body.Close()

	_, _ = io.Copy(io.Discard, resp.Body)
	if resp.StatusCode != http.StatusOK {
		return 0, fmt.Errorf("prediction request failed with status %s", resp.Status)
	}
	return time.Since(start), nil
}

// fetchReportedLosses returns the number of lost events in the running agent's /status. It returns 0 for KServe's
// agent, which does not count losses.
func fetchReportedLosses() int {
	resp, err := http.Get("http://127.0.0.1:" + agentAdminPort + "/status")
	if err != nil {
		return 0
	}
	defer resp.Body.Close()

	var status struct {
		Events struct{ Lost map[string]int }
	}
	_ = json.NewDecoder(resp.Body).Decode(&status)

	total := 0
	for _, count := range status.Events.Lost {
		total += count
	}
	return total
}
