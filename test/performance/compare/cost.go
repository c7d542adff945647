/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/sidenote-dev/sidenote/test/lib/freeport"
	"github.com/sidenote-dev/sidenote/test/lib/queueproxy"
)

// A machine's speed can drift by 25% within a minute. The variants are therefore measured in short, interleaved
// samples, so that the drift affects all of them equally.
const (
	loadSamples    = 20
	sampleDuration = time.Second
	warmupDuration = 200 * time.Millisecond

	startupSamples = 5
)

// After each burst of requests, the sink is polled for their events for about five seconds.
const (
	sinkPollInterval = 5 * time.Millisecond
	maxSinkPolls     = 1000
)

// workload is a constant rate of requests. Requests and responses have the same size.
type workload struct {
	requestsPerSecond int
	bodyBytes         int
}

// At 1000 requests a second, two cores are nearly full, so the latency mostly shows the machine's scheduler.
var workloads = []workload{
	{requestsPerSecond: 500, bodyBytes: 1 << 10},
	{requestsPerSecond: 1000, bodyBytes: 1 << 10},
	{requestsPerSecond: 500, bodyBytes: 64 << 10},
}

func (w workload) String() string {
	return fmt.Sprintf("%d req/s, %d KiB", w.requestsPerSecond, w.bodyBytes>>10)
}

// variant is one way to log the traffic of a queue-proxy, with its processes and measurements.
type variant struct {
	name string
	// startAgent starts the sidecar between queue-proxy and the model, if there is one.
	startAgent agentStarter
	// logsNothing is true for the two controls.
	logsNothing bool
	// logInQueueProxy enables logging inside queue-proxy.
	logInQueueProxy bool

	queueProxy *process
	// agent is nil if the variant has no sidecar.
	agent *process

	// startupTimes has one entry per start: the time from starting the first process to the first response.
	startupTimes []time.Duration
	// p99Latencies has one entry per load sample.
	p99Latencies []time.Duration
	// These are summed over all load samples. agentCPU is a part of totalCPU.
	totalCPU      time.Duration
	agentCPU      time.Duration
	totalRequests int64
}

// costBenchmark holds what all variants share.
type costBenchmark struct {
	bins      binaries
	modelPort int
	sink      *process
}

// compareCost measures every variant under every workload, and prints a Markdown table.
func compareCost(ctx context.Context, bins binaries) error {
	model, err := startServer(anyLoopbackPort, http.HandlerFunc(echoModel))
	if err != nil {
		return fmt.Errorf("start model: %w", err)
	}
	defer model.Close()

	sink, err := startSinkProcess(ctx)
	if err != nil {
		return fmt.Errorf("start sink: %w", err)
	}
	defer sink.kill()

	columns := []string{
		"Load", "Logger", "CPU per request", "CPU overhead", "Agent CPU", "p99 latency", "Startup time",
		"queue-proxy memory", "Agent memory",
	}
	table := newMarkdownTable(columns...)

	benchmark := &costBenchmark{bins: bins, modelPort: parsePort(model.address), sink: sink}
	for _, load := range workloads {
		log.Printf("measuring %s; this takes about two minutes", load)
		if err := benchmark.runWorkload(ctx, load, table); err != nil {
			return err
		}
	}
	return table.Flush()
}

// runWorkload measures all variants under one workload, and writes a table row for each.
func (b *costBenchmark) runWorkload(ctx context.Context, load workload, table io.Writer) error {
	baseline := &variant{name: "none", logsNothing: true}
	variants := []*variant{
		baseline,
		{name: "none, bare Go proxy", startAgent: bareProxyStarter(), logsNothing: true},
		{name: "Sidenote in queue-proxy", logInQueueProxy: true},
	}
	for _, build := range b.bins.sidenoteBuilds() {
		variants = append(variants, &variant{name: build.name, startAgent: sidenoteStarter(build)})
	}
	variants = append(variants, &variant{name: "KServe agent", startAgent: kserveStarter(b.bins.kserveAgent)})
	for _, v := range variants {
		defer v.stop()
	}

	// The processes of the last startup sample keep running for the load samples.
	for range startupSamples {
		for _, v := range variants {
			v.stop()
			if err := b.startVariant(ctx, v); err != nil {
				return fmt.Errorf("start variant %q: %w", v.name, err)
			}
		}
	}
	for range loadSamples {
		for _, v := range variants {
			if err := b.sampleLoad(ctx, v, load); err != nil {
				return fmt.Errorf("measure variant %q: %w", v.name, err)
			}
		}
	}

	for _, v := range variants {
		printMarkdownRow(table,
			load.String(),
			v.name,
			fmt.Sprintf("%d µs", v.cpuMicrosPerRequest()),
			fmt.Sprintf("%d µs", v.cpuMicrosPerRequest()-baseline.cpuMicrosPerRequest()),
			fmt.Sprintf("%d µs", v.agentCPU.Microseconds()/v.totalRequests),
			fmt.Sprintf("%.2f ms", median(v.p99Latencies).Seconds()*1000),
			fmt.Sprintf("%.0f ms", median(v.startupTimes).Seconds()*1000),
			formatPeakMemory(v.queueProxy),
			formatPeakMemory(v.agent),
		)
	}
	return nil
}

// startVariant starts the variant's processes, waits for the first response from the model, and records how long that
// took.
func (b *costBenchmark) startVariant(ctx context.Context, v *variant) error {
	pod := queueproxy.Pod{
		Directory: filepath.Dir(b.bins.queueProxy),
		Service:   "default/iris",
		Revision:  "iris-00001",
		UserPort:  b.modelPort,
	}
	if v.logInQueueProxy {
		pod.Annotations = queueproxy.AgentAnnotations(agentArgs(0, b.modelPort, b.sink.address))
	}

	start := time.Now()
	if v.startAgent != nil {
		agent, err := v.startAgent(b.modelPort, b.sink.address)
		if err != nil {
			return err
		}
		v.agent = agent
		if err := agent.waitUntilServing(ctx, "/"); err != nil {
			return err
		}
		pod.UserPort = parsePort(agent.address)
	}

	cmd, address, _, err := pod.Command(b.bins.queueProxy)
	if err != nil {
		return err
	}
	v.queueProxy, err = startProcess(cmd, address)
	if err != nil {
		return err
	}
	if err := v.queueProxy.waitUntilServing(ctx, "/"); err != nil {
		return err
	}

	v.startupTimes = append(v.startupTimes, time.Since(start))
	return nil
}

// sampleLoad warms the variant up, and then records one sample. The CPU time includes the delivery of all events.
func (b *costBenchmark) sampleLoad(ctx context.Context, v *variant, load workload) error {
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 100}, Timeout: time.Minute}
	defer client.CloseIdleConnections()

	if _, err := b.runBurst(ctx, client, v, load, warmupDuration); err != nil {
		return err
	}

	queueProxyBefore, agentBefore := v.cpuTimes()
	latencies, err := b.runBurst(ctx, client, v, load, sampleDuration)
	if err != nil {
		return err
	}

	queueProxyAfter, agentAfter := v.cpuTimes()
	v.agentCPU += agentAfter - agentBefore
	v.totalCPU += queueProxyAfter - queueProxyBefore + agentAfter - agentBefore
	v.totalRequests += int64(len(latencies))
	v.p99Latencies = append(v.p99Latencies, percentile(latencies, 99))
	return nil
}

// runBurst applies the workload for the given duration, waits for the resulting events, and returns the latencies.
func (b *costBenchmark) runBurst(
	ctx context.Context, client *http.Client, v *variant, load workload, duration time.Duration,
) ([]time.Duration, error) {
	eventsBefore := sinkEventCount(b.sink)
	latencies := generateLoad(ctx, client, v.queueProxy.url(predictPath), load, duration)
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if len(latencies) == 0 {
		return nil, errors.New("all requests failed")
	}
	if v.logsNothing {
		return latencies, nil
	}

	wantEvents := 2 * len(latencies)
	if gotEvents := waitForEvents(ctx, b.sink, eventsBefore+wantEvents) - eventsBefore; gotEvents < wantEvents {
		log.Printf("%s: the sink received only %d of %d events", v.name, gotEvents, wantEvents)
	}
	return latencies, nil
}

// waitForEvents polls the sink process until it has received count events, and returns how many it has.
func waitForEvents(ctx context.Context, sink *process, count int) int {
	for range maxSinkPolls {
		if sinkEventCount(sink) >= count || sleep(ctx, sinkPollInterval) != nil {
			break
		}
	}
	return sinkEventCount(sink)
}

// sinkEventCount returns the number of events that the sink process has received, or 0 if it cannot be reached.
func sinkEventCount(sink *process) int {
	resp, err := http.Get(sink.url("/"))
	if err != nil {
		return 0
	}
	defer resp.Body.Close()

	var count int
	_, _ = fmt.Fscanln(resp.Body, &count)
	return count
}

// processes returns the variant's running processes.
func (v *variant) processes() []*process {
	return slices.DeleteFunc([]*process{v.queueProxy, v.agent}, func(p *process) bool { return p == nil })
}

func (v *variant) stop() {
	for _, p := range v.processes() {
		p.kill()
	}
	v.queueProxy = nil
	v.agent = nil
}

// cpuTimes returns the CPU time that the running processes have used.
func (v *variant) cpuTimes() (queueProxy, agent time.Duration) {
	if v.agent != nil {
		agent = v.agent.cpuTime()
	}
	return v.queueProxy.cpuTime(), agent
}

func (v *variant) cpuMicrosPerRequest() int64 {
	return v.totalCPU.Microseconds() / v.totalRequests
}

// generateLoad is an open-loop load generator: it starts requests at a fixed rate, whether or not earlier ones have
// finished. It returns the latencies of the requests that got a response.
func generateLoad(
	ctx context.Context, client *http.Client, url string, load workload, duration time.Duration,
) []time.Duration {
	body := bytes.Repeat([]byte("x"), load.bodyBytes)
	rate := time.Duration(load.requestsPerSecond)

	var (
		wg        sync.WaitGroup
		mu        sync.Mutex
		latencies []time.Duration
	)
	sendRequest := func() {
		start := time.Now()
		resp, err := client.Post(url, "application/octet-stream", bytes.NewReader(body))
		if err != nil {
			return
		}
		_, _ = io.Copy(io.Discard, resp.Body)
		resp.Body.Close()

		mu.Lock()
		defer mu.Unlock()
		latencies = append(latencies, time.Since(start))
	}

	loadStart := time.Now()
	for i := range duration * rate / time.Second {
		offset := i * time.Second / rate
		if sleep(ctx, time.Until(loadStart.Add(offset))) != nil {
			break
		}
		wg.Go(sendRequest)
	}
	wg.Wait()
	return latencies
}

// startSinkProcess runs this program again as the sink. It uses the SCHED_IDLE policy so that, like a Broker on another
// node, it does not compete with the measured processes for CPU.
func startSinkProcess(ctx context.Context) (*process, error) {
	address, err := freeport.Reserve()
	if err != nil {
		return nil, err
	}
	sink, err := startProcess(exec.Command("chrt", "--idle", "0", os.Args[0], "-sink="+address), address)
	if err != nil {
		return nil, err
	}
	return sink, sink.waitUntilServing(ctx, "/")
}

// echoModel responds with the request body.
func echoModel(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	_, _ = w.Write(body)
}

// percentile returns the p-th percentile of samples, for p from 0 to 99. It sorts samples in place.
func percentile(samples []time.Duration, p int) time.Duration {
	slices.Sort(samples)
	return samples[len(samples)*p/100]
}

func median(samples []time.Duration) time.Duration {
	return percentile(samples, 50)
}

// formatPeakMemory returns an empty cell for a nil process.
func formatPeakMemory(p *process) string {
	if p == nil {
		return ""
	}
	return fmt.Sprintf("%.1f MiB", float64(p.peakMemoryBytes())/(1<<20))
}

// newMarkdownTable starts a table on the standard output, which appears when it is flushed.
func newMarkdownTable(columns ...string) *tabwriter.Writer {
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 1, ' ', 0)
	printMarkdownRow(table, columns...)
	fmt.Fprintln(table, strings.Repeat("|---\t", len(columns))+"|")
	return table
}

// printMarkdownRow writes one table row. The tabs are column separators for a tabwriter.
func printMarkdownRow(table io.Writer, cells ...string) {
	fmt.Fprintf(table, "| %s\t|\n", strings.Join(cells, "\t| "))
}
