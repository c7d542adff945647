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
	"slices"
	"strconv"
	"sync"
	"time"
)

const (
	slowSinkLatency     = 100 * time.Millisecond
	throughputBodyBytes = 1 << 10

	trialDuration = 12 * time.Second
	// In the last steadyDuration of a trial, the sink must accept minSteadyShare of the rate. Otherwise the buffer is
	// filling up, and the rate would lose events in the long run.
	steadyDuration = 5 * time.Second
	minSteadyShare = 0.98
	// maxDrainDuration limits the wait for the remaining events.
	maxDrainDuration = 10 * time.Second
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
	// missingEvents is the number of events that did not arrive with their whole body.
	missingEvents int
	// steadyShare is the rate at which the sink accepted events in the steady state, relative to the offered rate.
	steadyShare     float64
	peakConcurrency int
	cpuTime         time.Duration
	peakMemoryBytes int64
}

// rateSearch finds the highest rate that one build sustains.
type rateSearch struct {
	build
	best       trialResult
	failedRate int
}

// nextRate returns the rate of the next trial, or false if the search is over.
func (s *rateSearch) nextRate() (rate int, ok bool) {
	rate = max(min(2*s.best.rate, (s.best.rate+s.failedRate)/2), minTrialRate)
	return rate, rate <= maxTrialRate && s.failedRate-s.best.rate > s.best.rate/rateResolution
}

// measureThroughput finds the highest rate of exchanges that each build delivers to a slow sink without loss and with
// all bodies, and prints a Markdown table. The builds take turns.
func measureThroughput(ctx context.Context, builds []build) error {
	model, err := startServer(anyLoopbackPort, http.HandlerFunc(echoModel))
	if err != nil {
		return fmt.Errorf("start model: %w", err)
	}
	defer model.Close()

	log.Printf("measuring the throughput to a sink with %s of latency; a build takes about three minutes", slowSinkLatency)
	var searches []*rateSearch
	for _, build := range builds {
		searches = append(searches, &rateSearch{build: build, failedRate: 2 * maxTrialRate})
	}
	for waiting := slices.Clone(searches); len(waiting) > 0; waiting = waiting[1:] {
		search := waiting[0]
		rate, ok := search.nextRate()
		if !ok {
			continue
		}
		result, err := runTrial(ctx, search.build, parsePort(model.address), rate)
		if err != nil {
			return fmt.Errorf("measure %d exchanges/s: %w", rate, err)
		}
		log.Printf("%s, %d exchanges/s: %d events lost or without body, steady at %.0f%% of the rate, up to %d in flight",
			search.name, rate, result.missingEvents, 100*result.steadyShare, result.peakConcurrency)

		switch {
		case result.missingEvents == 0 && result.steadyShare >= minSteadyShare:
			search.best = result
		case rate == minTrialRate:
			return fmt.Errorf("%s does not sustain %d exchanges/s", search.name, rate)
		default:
			search.failedRate = rate
		}
		waiting = append(waiting, search)
	}
	return printThroughputTable(searches)
}

func printThroughputTable(searches []*rateSearch) error {
	columns := []string{"Logger", "Exchanges/s without loss", "Events in flight", "CPU per exchange", "Agent memory"}
	table := newMarkdownTable(columns...)
	for _, search := range searches {
		best := search.best
		printMarkdownRow(table,
			search.name,
			strconv.Itoa(best.rate),
			strconv.Itoa(best.peakConcurrency),
			fmt.Sprintf("%d µs", best.cpuTime.Microseconds()/int64(trialExchanges(best.rate))),
			fmt.Sprintf("%.1f MiB", float64(best.peakMemoryBytes)/(1<<20)),
		)
	}
	return table.Flush()
}

func trialExchanges(rate int) int {
	return rate * int(trialDuration/time.Second)
}

// runTrial starts a new agent and applies the full rate at once, so the agent's ramp-up is part of the trial.
func runTrial(ctx context.Context, agentBuild build, modelPort, rate int) (trialResult, error) {
	handler := &slowSink{acceptedAt: make(map[string]time.Time)}
	sink, err := startServer(anyLoopbackPort, handler)
	if err != nil {
		return trialResult{}, fmt.Errorf("start sink: %w", err)
	}
	defer sink.Close()

	agent, err := sidenoteStarter(agentBuild)(modelPort, sink.address)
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

	loadEnd := time.Now().Add(trialDuration)
	load := workload{requestsPerSecond: rate, bodyBytes: throughputBodyBytes}
	generateLoad(ctx, client, agent.url(predictPath), load, trialDuration)

	wantEvents := 2 * trialExchanges(rate)
	for handler.count() < wantEvents && time.Since(loadEnd) < maxDrainDuration {
		if err := sleep(ctx, slowSinkLatency); err != nil {
			return trialResult{}, err
		}
	}

	steadyEvents := handler.countBetween(loadEnd.Add(-steadyDuration), loadEnd)
	return trialResult{
		rate:            rate,
		missingEvents:   wantEvents - handler.count(),
		steadyShare:     float64(steadyEvents) / (2 * float64(rate) * steadyDuration.Seconds()),
		peakConcurrency: handler.peak(),
		cpuTime:         agent.cpuTime(),
		peakMemoryBytes: agent.peakMemoryBytes(),
	}, nil
}

// slowSink responds to each event after slowSinkLatency.
type slowSink struct {
	mu sync.Mutex
	// acceptedAt has the events that arrived with their whole body, keyed by ID.
	acceptedAt      map[string]time.Time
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
	if bodyBytes == throughputBodyBytes {
		s.acceptedAt[r.Header.Get("Ce-Id")] = time.Now()
	}
}

func (s *slowSink) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.acceptedAt)
}

func (s *slowSink) countBetween(start, end time.Time) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	count := 0
	for _, acceptedAt := range s.acceptedAt {
		if acceptedAt.After(start) && acceptedAt.Before(end) {
			count++
		}
	}
	return count
}

func (s *slowSink) peak() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.peakConcurrency
}
