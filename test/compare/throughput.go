/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"text/tabwriter"
	"time"
)

const (
	slowSinkLatency     = 100 * time.Millisecond
	throughputBodyBytes = 1 << 10
	// defaultRuntimeLimit is the GOMEMLIMIT of an agent whose container has the default memory limit of 128 MiB.
	defaultRuntimeLimit = "96MiB"

	trialDuration = 10 * time.Second
	// maxTrialLag is how long after trialDuration the last event may arrive. A longer wait means that the buffer was
	// filling up, so the rate would lose events in the long run.
	maxTrialLag = 300 * time.Millisecond
	// maxClientConns is below the number of requests that the agent accepts with the default memory limit.
	maxClientConns = 256

	// The search doubles the rate from minTrialRate, and then bisects until the bounds differ by 1/rateResolution.
	minTrialRate   = 200
	maxTrialRate   = 12_800
	rateResolution = 25
)

// trialResult holds the measurements of one agent process at one rate of exchanges per second.
type trialResult struct {
	rate int
	// missingEvents is the number of events that did not arrive in time with their whole body.
	missingEvents   int
	peakConcurrency int
	cpuTime         time.Duration
	peakMemoryBytes int64
}

// measureThroughput finds the highest rate of exchanges that an agent delivers to a slow sink without loss and with all
// bodies, and prints a Markdown table.
func measureThroughput(ctx context.Context, agentBinary string) error {
	model, err := startServer(anyLoopbackPort, http.HandlerFunc(echoModel))
	if err != nil {
		return fmt.Errorf("start model: %w", err)
	}
	defer model.Close()

	log.Printf("measuring the throughput to a sink with %s of latency; this takes about two minutes", slowSinkLatency)
	var best trialResult
	failedRate := 2 * maxTrialRate
	for rate := minTrialRate; rate <= maxTrialRate && failedRate-best.rate > best.rate/rateResolution; {
		result, err := runTrial(ctx, agentBinary, parsePort(model.address), rate)
		if err != nil {
			return fmt.Errorf("measure %d exchanges/s: %w", rate, err)
		}
		log.Printf("%d exchanges/s: %d events late, lost or without body; up to %d in flight",
			rate, result.missingEvents, result.peakConcurrency)

		switch {
		case result.missingEvents == 0:
			best = result
		case rate == minTrialRate:
			return fmt.Errorf("the agent does not sustain %d exchanges/s", rate)
		default:
			failedRate = rate
		}
		rate = min(2*best.rate, (best.rate+failedRate)/2)
	}
	return printThroughputTable(best)
}

func printThroughputTable(best trialResult) error {
	columns := []string{
		"Sink latency", "Exchanges/s without loss", "Events in flight", "CPU per exchange", "Agent memory",
	}
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 1, ' ', 0)
	printMarkdownRow(table, columns...)
	fmt.Fprintln(table, strings.Repeat("|---\t", len(columns))+"|")
	printMarkdownRow(table,
		fmt.Sprintf("%d ms", slowSinkLatency.Milliseconds()),
		strconv.Itoa(best.rate),
		strconv.Itoa(best.peakConcurrency),
		fmt.Sprintf("%d µs", best.cpuTime.Microseconds()/int64(trialExchanges(best.rate))),
		fmt.Sprintf("%.1f MiB", float64(best.peakMemoryBytes)/(1<<20)),
	)
	return table.Flush()
}

func trialExchanges(rate int) int {
	return rate * int(trialDuration/time.Second)
}

// runTrial starts a new agent and applies the full rate at once, so the agent's ramp-up is part of the trial.
func runTrial(ctx context.Context, agentBinary string, modelPort, rate int) (trialResult, error) {
	handler := &slowSink{eventIDs: make(map[string]bool)}
	sink, err := startServer(anyLoopbackPort, handler)
	if err != nil {
		return trialResult{}, fmt.Errorf("start sink: %w", err)
	}
	defer sink.Close()

	agent, err := startAgent(agentBinary, modelPort, sink.address, "GOMEMLIMIT="+defaultRuntimeLimit)
	if err != nil {
		return trialResult{}, err
	}
	defer agent.kill()
	if err := agent.waitUntilServing(ctx, "/"); err != nil {
		return trialResult{}, err
	}

	transport := &http.Transport{MaxConnsPerHost: maxClientConns, MaxIdleConnsPerHost: maxClientConns}
	defer transport.CloseIdleConnections()
	client := &http.Client{Transport: transport, Timeout: trialDuration}

	deadline := time.Now().Add(trialDuration + maxTrialLag)
	handler.setDeadline(deadline)
	load := workload{requestsPerSecond: rate, bodyBytes: throughputBodyBytes}
	generateLoad(ctx, client, agent.url(predictPath), load, trialDuration)
	if err := sleep(ctx, time.Until(deadline)); err != nil {
		return trialResult{}, err
	}

	intactEvents, peakConcurrency := handler.results()
	return trialResult{
		rate:            rate,
		missingEvents:   2*trialExchanges(rate) - intactEvents,
		peakConcurrency: peakConcurrency,
		cpuTime:         agent.cpuTime(),
		peakMemoryBytes: agent.peakMemoryBytes(),
	}, nil
}

// slowSink responds to each event after slowSinkLatency.
type slowSink struct {
	mu       sync.Mutex
	deadline time.Time
	// eventIDs is the set of events that arrived with their whole body, and were accepted before the deadline.
	eventIDs        map[string]bool
	concurrency     int
	peakConcurrency int
}

func (s *slowSink) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	s.concurrency++
	s.peakConcurrency = max(s.peakConcurrency, s.concurrency)
	s.mu.Unlock()

	bodyBytes, _ := io.Copy(io.Discard, r.Body)
	time.Sleep(slowSinkLatency)

	s.mu.Lock()
	defer s.mu.Unlock()
	s.concurrency--
	if bodyBytes == throughputBodyBytes && time.Now().Before(s.deadline) {
		s.eventIDs[r.Header.Get("Ce-Id")] = true
	}
}

func (s *slowSink) setDeadline(deadline time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.deadline = deadline
}

func (s *slowSink) results() (intactEvents, peakConcurrency int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.eventIDs), s.peakConcurrency
}
