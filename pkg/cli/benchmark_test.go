/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cli_test

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// BenchmarkTailLatency measures the time from a response to its line in sidenote tail. The events pass through the
// agent, the Broker and the table of sidenote dev, which does not wait for an fsync.
func BenchmarkTailLatency(b *testing.B) {
	dev := startCommand(b, "dev", "--port", "0", "--ui-port", "0", "--save", b.TempDir())
	tableURL := dev.await(regexp.MustCompile(`Web UI: (\S+)`))
	predictURL := dev.await(regexp.MustCompile(`(http://\S+:predict)`))
	go func() { _, _ = io.Copy(io.Discard, dev.output) }()
	tail := startCommand(b, "tail", "--from", tableURL)
	tail.await(regexp.MustCompile("Waiting for requests"))

	var latencies []time.Duration
	for b.Loop() {
		instance := fmt.Sprintf("[%d,1,2,3]", len(latencies))
		line := regexp.MustCompile(regexp.QuoteMeta(instance))
		response, err := http.Post(predictURL, "application/json", strings.NewReader(`{"instances":[`+instance+`]}`))
		if err != nil {
			b.Fatal(err)
		}
		_, err = io.Copy(io.Discard, response.Body)
		_ = response.Body.Close()
		if err != nil || response.StatusCode != http.StatusOK {
			b.Fatalf("got status %d and the error %v", response.StatusCode, err)
		}
		answeredAt := time.Now()
		tail.await(line)
		latencies = append(latencies, time.Since(answeredAt))
	}

	slices.Sort(latencies)
	for unit, percent := range map[string]int{"p50-ms": 50, "p99-ms": 99, "max-ms": 100} {
		b.ReportMetric(latencies[(len(latencies)-1)*percent/100].Seconds()*1000, unit)
	}
}
