/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"strconv"
	"sync"
	"time"
)

const (
	// sinkCapacity is how many exchanges per second the overloaded sink takes.
	sinkCapacity = 200
	// The buffer and the spool are small enough to fill in fillDuration.
	overloadBufferBytes = 32 << 20
	overloadSpoolBytes  = 16 << 20

	// A trial first fills the buffer at the highest load. At a low one, that would take minutes.
	fillDuration = 4 * time.Second
	// The load of the trial follows. What arrives is counted after settleDuration.
	settleDuration   = 4 * time.Second
	overloadDuration = 12 * time.Second
	// The drain is over when no event has arrived for drainQuietPeriod.
	drainQuietPeriod = time.Second
)

// overloadFactors are the loads, as multiples of sinkCapacity, in ascending order.
var overloadFactors = []float64{1.1, 3, 10}

// compareOverload prints a Markdown table of what each logger delivers to a sink that cannot keep up.
func compareOverload(ctx context.Context, bins binaries) error {
	model, err := startServer(anyLoopbackPort, http.HandlerFunc(echoModel))
	if err != nil {
		return fmt.Errorf("start model: %w", err)
	}
	defer model.Close()
	spoolDir, err := os.MkdirTemp("", "sidenote-spool-")
	if err != nil {
		return fmt.Errorf("create spool directory: %w", err)
	}
	defer os.RemoveAll(spoolDir)

	var loggers []variant
	for _, build := range bins.sidenoteBuilds() {
		bufferFlag := "--buffer-bytes=" + strconv.Itoa(overloadBufferBytes)
		withSpool := sidenoteStarter(build, bufferFlag,
			"--spool-dir", spoolDir, "--spool-bytes", strconv.Itoa(overloadSpoolBytes))
		loggers = append(loggers,
			variant{name: build.name, startAgent: sidenoteStarter(build, bufferFlag)},
			variant{name: build.name + ", with a spool", startAgent: withSpool})
	}
	loggers = append(loggers, variant{name: "KServe agent", startAgent: kserveStarter(bins.kserveAgent)})

	table := newMarkdownTable(
		"Load", "Logger", "Whole exchanges, of the capacity", "Requests represented", "Agent memory")
	for _, factor := range overloadFactors {
		for _, logger := range loggers {
			log.Printf("measuring %s at %g times the sink's capacity", logger.name, factor)
			cells, err := runOverload(ctx, logger.startAgent, parsePort(model.address), factor)
			if err != nil {
				return fmt.Errorf("measure %s: %w", logger.name, err)
			}
			if err := os.RemoveAll(spoolDir); err != nil {
				return fmt.Errorf("empty the spool: %w", err)
			}
			printMarkdownRow(table, append([]string{fmt.Sprintf("%g times", factor), logger.name}, cells...)...)
		}
	}
	return table.Flush()
}

// runOverload returns the cells of one trial. The weights are summed after the sink has been freed to take the backlog.
func runOverload(ctx context.Context, start agentStarter, modelPort int, factor float64) ([]string, error) {
	handler := &limitedSink{firstEvents: make(map[string]bool)}
	sink, err := startServer(anyLoopbackPort, handler)
	if err != nil {
		return nil, fmt.Errorf("start sink: %w", err)
	}
	defer sink.Close()

	agent, err := start(modelPort, sink.address)
	if err != nil {
		return nil, err
	}
	defer agent.kill()
	if err := agent.waitUntilServing(ctx, "/"); err != nil {
		return nil, err
	}

	transport := &http.Transport{MaxConnsPerHost: maxClientConns, MaxIdleConnsPerHost: maxClientConns}
	defer transport.CloseIdleConnections()
	client := &http.Client{Transport: transport, Timeout: time.Minute}
	requests := 0
	apply := func(factor float64, duration time.Duration) {
		load := workload{requestsPerSecond: int(factor * sinkCapacity), bodyBytes: throughputBodyBytes}
		requests += len(generateLoad(ctx, client, agent.url(predictPath), load, duration))
	}

	apply(overloadFactors[len(overloadFactors)-1], fillDuration)
	apply(factor, settleDuration)
	startedAt, before := time.Now(), handler.snapshot()
	apply(factor, overloadDuration)
	wholePerSecond := float64(handler.snapshot().whole-before.whole) / time.Since(startedAt).Seconds()

	handler.removeLimit()
	for last := (sinkCounts{}); last != handler.snapshot(); {
		last = handler.snapshot()
		if err := sleep(ctx, drainQuietPeriod); err != nil {
			return nil, err
		}
	}
	return []string{
		fmt.Sprintf("%.0f%%", 100*wholePerSecond/sinkCapacity),
		fmt.Sprintf("%.1f%%", 100*float64(handler.snapshot().weight)/float64(requests)),
		formatPeakMemory(agent),
	}, nil
}

// limitedSink accepts the events of sinkCapacity exchanges per second, one after the other.
type limitedSink struct {
	mu sync.Mutex
	// freeAt is when the events that have arrived will have been accepted.
	freeAt      time.Time
	isUnlimited bool
	// firstEvents has the IDs of the exchanges of which one event has been accepted with its body.
	firstEvents map[string]bool
	counts      sinkCounts
}

type sinkCounts struct {
	events int
	// whole counts the exchanges of which both bodies have been accepted, and weight sums their sampledrate.
	whole, weight int
}

func (s *limitedSink) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	bodyBytes, _ := io.Copy(io.Discard, r.Body)
	time.Sleep(time.Until(s.reserveTurn()))

	s.mu.Lock()
	defer s.mu.Unlock()
	s.counts.events++
	if bodyBytes != throughputBodyBytes {
		return
	}
	// KServe gives both events the same ID instead.
	id := cmp.Or(r.Header.Get("Ce-Correlationid"), r.Header.Get("Ce-Id"))
	if s.firstEvents[id] {
		rate, _ := strconv.Atoi(r.Header.Get("Ce-Sampledrate"))
		s.counts.whole++
		s.counts.weight += max(rate, 1)
	}
	s.firstEvents[id] = true
}

// reserveTurn returns when the next event may be accepted.
func (s *limitedSink) reserveTurn() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now := time.Now(); s.isUnlimited || s.freeAt.Before(now) {
		s.freeAt = now
	}
	if !s.isUnlimited {
		s.freeAt = s.freeAt.Add(time.Second / (2 * sinkCapacity))
	}
	return s.freeAt
}

func (s *limitedSink) removeLimit() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isUnlimited = true
}

func (s *limitedSink) snapshot() sinkCounts {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.counts
}
