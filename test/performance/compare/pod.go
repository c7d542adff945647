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
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sidenote-dev/sidenote/test/lib/freeport"
)

// These are the names of the proxies. A size is the container's memory limit.
const (
	bareProxy            = "bare"
	kserveProxy          = "kserve"
	baselineProxy        = "baseline-128Mi"
	defaultBaselineProxy = "baseline-512Mi"
	smallProxy           = "sidenote-128Mi"
	defaultProxy         = "sidenote-512Mi"
)

var (
	allProxies   = []string{bareProxy, kserveProxy, baselineProxy, smallProxy, defaultBaselineProxy, defaultProxy}
	smallProxies = []string{bareProxy, kserveProxy, baselineProxy, smallProxy}
)

const (
	// Streams start within streamRampSeconds, and are measured after streamWarmupSeconds.
	streamRampSeconds   = 3
	streamWarmupSeconds = 5
	// probeTimeout is the kubelet's default.
	probeTimeout = time.Second
)

// podScenario is a workload with the way to measure it.
type podScenario struct {
	name, title string
	script      script
	clients     int
	isStreamed  bool
	// isGRPC selects runGRPC, which has its own traffic and columns.
	isGRPC bool
	// isFullLoad selects runFullLoad in the same way.
	isFullLoad bool
	// seconds is how long each proxy is measured. An outage ends earlier, at the first loss.
	seconds int
	// phases is the number of moments within a step at which frames leave. 0 sends all frames of a step at once.
	phases int
	// speedup plays streams that many times as fast. 0 means real time.
	speedup             int
	isSampled, isOutage bool
	proxies             []string
	columns             []podColumn
	// isIngested measures table servers on the events of the only proxy, which logs bodies of up to maxPayloadBytes.
	isIngested      bool
	maxPayloadBytes int
	// ingestedPods, if set, sends that many copies of the events at once, each at the pod's own rate.
	ingestedPods int
}

var podScenarios = []podScenario{
	{
		name: "chats", title: "256 chats",
		script: chatTrace.stream, clients: 256, isStreamed: true, seconds: 15,
		proxies: allProxies, columns: streamColumns,
	},
	{
		// Most frames wake the proxy by themselves, which costs more than a frame of a burst.
		name: "chats-spread", title: "16 chats whose frames are not simultaneous",
		script: chatTrace.stream, clients: 16, isStreamed: true, seconds: 15, phases: 16,
		proxies: allProxies, columns: streamColumns,
	},
	{
		name: "reasoning", title: "256 reasoning streams, of whose clients every fifth cancels",
		script: reasoningTrace.streamWithCancellations, clients: 256, isStreamed: true, seconds: 25,
		proxies: allProxies, columns: append([]podColumn{cancelledColumn}, streamColumns...),
	},
	{
		name: "coding", title: "256 coding agents",
		script: codingTrace.stream, clients: 256, isStreamed: true, seconds: 25,
		proxies: allProxies, columns: streamColumns,
	},
	{
		name: "coding-sampled", title: "256 coding agents with 10% sampling",
		script: codingTrace.stream, clients: 256, isStreamed: true, seconds: 60, isSampled: true,
		proxies: []string{baselineProxy, smallProxy}, columns: append([]podColumn{lostColumn}, streamColumns...),
	},
	{
		name: "batch", title: "A batch of 2,000 open requests",
		script: chatTrace.batch, clients: 2000, seconds: 10,
		proxies: allProxies, columns: batchColumns,
	},
	{
		name: "embeddings", title: "Embeddings of 2.8 MB",
		script: embeddings, clients: 4, seconds: 8,
		proxies: smallProxies, columns: []podColumn{promptsColumn, answersColumn, perMegabyteColumn},
	},
	{
		name: "small", title: "Requests of 1 KiB, about 1,000 a second",
		script: smallPrediction, clients: 33, seconds: 10,
		proxies: []string{bareProxy, kserveProxy, defaultBaselineProxy, defaultProxy},
		columns: []podColumn{promptsColumn, answersColumn, perRequestColumn},
	},
	{
		name: "full-16", title: "Requests of 1 KiB from 16 clients, as fast as one thread serves them",
		isFullLoad: true, clients: 16, seconds: 12,
		proxies: []string{bareProxy, defaultBaselineProxy, defaultProxy},
	},
	{
		name: "full-256", title: "Requests of 1 KiB from 256 clients, as fast as one thread serves them",
		isFullLoad: true, clients: 256, seconds: 12,
		proxies: []string{bareProxy, defaultBaselineProxy, defaultProxy},
	},
	{
		name: "grpc", title: "1,000 small gRPC calls a second, and then a tensor of 602 KB with a round trip of 20 ms",
		isGRPC: true, seconds: 10,
		proxies: []string{kserveProxy, baselineProxy, smallProxy},
	},
	{
		name: "chats-outage", title: "A sink outage under 256 chats, played 16 times as fast",
		script: chatTrace.stream, clients: 256, isStreamed: true, seconds: 120, speedup: 16, isOutage: true,
		proxies: []string{defaultProxy}, columns: []podColumn{outageColumn},
	},
	{
		name: "coding-outage", title: "A sink outage under 256 coding agents",
		script: codingTrace.stream, clients: 256, isStreamed: true, seconds: 60, isOutage: true,
		proxies: []string{defaultProxy}, columns: []podColumn{outageColumn},
	},
	{
		name: "chats-table", title: "A table server for 256 chats, played 4 times as fast",
		script: chatTrace.stream, clients: 256, isStreamed: true, seconds: 10, speedup: 4,
		proxies: []string{defaultProxy}, isIngested: true,
	},
	{
		name: "chats-table-busy", title: "A table server for twelve pods of 256 chats",
		script: chatTrace.stream, clients: 256, isStreamed: true, seconds: 10, speedup: 4,
		proxies: []string{defaultProxy}, isIngested: true, ingestedPods: 12,
	},
	{
		name: "coding-table", title: "A table server for 256 coding agents",
		script: codingTrace.stream, clients: 256, isStreamed: true, seconds: 30,
		proxies: []string{defaultProxy}, isIngested: true,
	},
	{
		name: "embeddings-table", title: "A table server for embeddings of 2.8 MB, logged whole",
		script: distinctEmbeddings, clients: 4, seconds: 6,
		proxies: []string{defaultProxy}, isIngested: true, maxPayloadBytes: 4_000_000,
	},
}

// selectPodScenarios applies the flags of the suite. It skips a scenario that has none of the selected proxies.
func selectPodScenarios(opts options) ([]podScenario, error) {
	workloads, err := parseNames(opts.podWorkloads, podWorkloadNames())
	if err != nil {
		return nil, fmt.Errorf("-workloads: %w", err)
	}
	proxies, err := parseNames(opts.podProxies, allProxies)
	if err != nil {
		return nil, fmt.Errorf("-proxies: %w", err)
	}
	isSkipped := func(proxy string) bool {
		isBaseline := proxy == baselineProxy || proxy == defaultBaselineProxy
		return !slices.Contains(proxies, proxy) || (isBaseline && opts.baselineAgent == "")
	}

	var selected []podScenario
	for _, scenario := range podScenarios {
		scenario.proxies = slices.DeleteFunc(slices.Clone(scenario.proxies), isSkipped)
		scenario.seconds = cmp.Or(int(opts.podSeconds), scenario.seconds)
		if slices.Contains(workloads, scenario.name) && len(scenario.proxies) > 0 {
			selected = append(selected, scenario)
		}
	}
	if len(selected) == 0 {
		return nil, fmt.Errorf("none of the workloads %s runs with the proxies %s: select others, or set a baseline",
			opts.podWorkloads, opts.podProxies)
	}
	return selected, nil
}

func podWorkloadNames() []string {
	var names []string
	for _, scenario := range podScenarios {
		names = append(names, scenario.name)
	}
	return names
}

func parseNames(list string, known []string) ([]string, error) {
	names := strings.Split(list, ",")
	for _, name := range names {
		if !slices.Contains(known, name) {
			return nil, fmt.Errorf("unknown name %q: choose from %s", name, strings.Join(known, ","))
		}
	}
	return names, nil
}

// comparePods prints a Markdown table for each scenario.
func comparePods(ctx context.Context, bins binaries, scenarios []podScenario) error {
	for _, scenario := range scenarios {
		log.Printf("measuring %s with %s", scenario.name, strings.Join(scenario.proxies, ", "))
		run := scenario.run
		switch {
		case scenario.isGRPC:
			run = scenario.runGRPC
		case scenario.isFullLoad:
			run = scenario.runFullLoad
		}
		if err := run(ctx, bins); err != nil {
			return fmt.Errorf("measure %s: %w", scenario.name, err)
		}
	}
	return nil
}

// run gives each proxy a pod of its own. The pods take turns of one second, for the reason given at loadSamples.
// A proxy that falls behind can catch up during the other turns, and that CPU time counts.
func (s podScenario) run(ctx context.Context, bins binaries) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	rampSeconds, warmupSeconds := 1, 0
	if s.isStreamed {
		rampSeconds, warmupSeconds = streamRampSeconds, streamWarmupSeconds
	}
	var pods []*pod
	for _, name := range s.proxies {
		p := &pod{podScenario: s, proxyName: name, traffic: newTraffic(max(s.speedup, 1), max(s.phases, 1))}
		if err := p.start(ctx, bins); err != nil {
			return fmt.Errorf("start %s: %w", name, err)
		}
		defer p.proxy.kill()
		p.traffic.startClients(ctx, p.proxy, s.script, s.clients, rampSeconds*stepsPerSecond)
		pods = append(pods, p)
	}

	for second := range warmupSeconds + s.seconds {
		for _, p := range pods {
			if second == warmupSeconds {
				p.startMeasuring()
			}
			if err := p.takeTurn(ctx); err != nil {
				return fmt.Errorf("%s: %w", p.proxyName, err)
			}
		}
	}
	for _, p := range pods {
		if err := p.finish(ctx); err != nil {
			return fmt.Errorf("%s: %w", p.proxyName, err)
		}
	}
	if !s.isIngested {
		return s.printTable(pods)
	}
	fmt.Printf("\n%s:\n\n", s.title)
	events, measuredBytes := pods[0].sink.recording()
	seconds := float64(s.seconds)
	if s.isStreamed {
		// Count tokens and not time, so that neither a speedup nor a slow machine changes the pod's traffic.
		seconds = float64(pods[0].traffic.tokens.Load()) / float64(s.clients*stepsPerSecond)
	}
	return s.compareIngestion(ctx, bins.tableServers, completeExchanges(events), float64(measuredBytes)/seconds)
}

// pod is a proxy with its own clients, model and sink, and with its measurements.
type pod struct {
	podScenario
	proxyName string
	traffic   *traffic
	sink      *checkingSink
	proxy     *process
	// adminAddress is empty unless the proxy is Sidenote's agent.
	adminAddress string

	probes                      sync.WaitGroup
	failedProbes, failedScrapes atomic.Int64
	measuredSeconds             int
	cpuBefore, cpuTime          time.Duration
	// tokensBeforeLoss counts the tokens of an outage up to the last turn without a loss.
	tokensBeforeLoss int64
	hasLoss          bool

	prompts, answers, cancelledAnswers tally
	lostEvents                         int
}

// start starts the model and the sink, which run until ctx is done, and the proxy, which the caller must kill.
func (p *pod) start(ctx context.Context, bins binaries) error {
	model, err := startServer(anyLoopbackPort, p.traffic)
	if err != nil {
		return fmt.Errorf("start model: %w", err)
	}
	context.AfterFunc(ctx, func() { model.Close() })

	p.sink = newCheckingSink(p.traffic)
	p.sink.isRecording = p.isIngested
	sink, err := startServer(anyLoopbackPort, p.sink)
	if err != nil {
		return fmt.Errorf("start sink: %w", err)
	}
	context.AfterFunc(ctx, func() { sink.Close() })

	startProxy, err := p.proxyStarter(bins)
	if err != nil {
		return err
	}
	if p.proxy, err = startProxy(parsePort(model.address), sink.address); err != nil {
		return err
	}
	if err := p.proxy.waitUntilServing(ctx, "/health"); err != nil {
		p.proxy.kill()
		return err
	}
	return nil
}

func (p *pod) proxyStarter(bins binaries) (_ agentStarter, err error) {
	var agent build
	switch p.proxyName {
	case bareProxy:
		return bareProxyStarter("-reuse-buffers=" + strconv.FormatBool(p.isFullLoad)), nil
	case kserveProxy:
		return kserveStarter(bins.kserveAgent), nil
	case baselineProxy:
		agent = build{binary: bins.baselineAgent, runtimeLimit: smallRuntimeLimit}
	case defaultBaselineProxy:
		agent = build{binary: bins.baselineAgent, runtimeLimit: defaultRuntimeLimit}
	case smallProxy:
		agent = build{binary: bins.sidenoteAgent, runtimeLimit: smallRuntimeLimit}
	case defaultProxy:
		agent = build{binary: bins.sidenoteAgent, runtimeLimit: defaultRuntimeLimit}
	}
	if p.adminAddress, err = freeport.Reserve(); err != nil {
		return nil, err
	}
	args := []string{"--admin-port", strconv.Itoa(parsePort(p.adminAddress))}
	if p.isSampled {
		args = append(args, "--settings", `{service: iris, namespace: default, sampling: {percent: "10"}}`)
	}
	if p.maxPayloadBytes > 0 {
		settings := fmt.Sprintf("{service: iris, namespace: default, maxPayloadBytes: %d}", p.maxPayloadBytes)
		args = append(args, "--settings", settings)
	}
	return sidenoteStarter(agent, args...), nil
}

func (p *pod) startMeasuring() {
	p.cpuBefore = p.proxy.cpuTime()
	p.traffic.isMeasuring.Store(true)
	p.sink.isDown.Store(p.isOutage)
}

// takeTurn plays one second of traffic. During the measurement, it also sends a probe and a scrape.
func (p *pod) takeTurn(ctx context.Context) error {
	if p.hasLoss {
		return nil
	}
	isMeasuring := p.traffic.isMeasuring.Load()
	if isMeasuring {
		p.measuredSeconds++
		p.probes.Go(func() { p.probe(ctx, "/health", "kube-probe/1.34", &p.failedProbes) })
		p.probes.Go(func() { p.probe(ctx, "/metrics", "Prometheus/3.0", &p.failedScrapes) })
	}
	p.traffic.play()
	if p.proxy.hasExited() {
		return fmt.Errorf("%s has exited", p.proxy.cmd.Path)
	}
	if !isMeasuring || !p.isOutage {
		return ctx.Err()
	}

	tokens := p.traffic.tokens.Load()
	losses, err := p.sumMetrics(ctx, lostEventsMetric, `sidenote_events_without_body_total{reason="memory"}`)
	p.hasLoss = losses > 0
	if !p.hasLoss {
		p.tokensBeforeLoss = tokens
	}
	return err
}

// probe uses a new connection, like the kubelet.
func (p *pod) probe(ctx context.Context, path, userAgent string, failures *atomic.Int64) {
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: probeTimeout}
	header := http.Header{"User-Agent": {userAgent}}
	if p.proxyName == kserveProxy && strings.HasPrefix(userAgent, "kube-probe/") {
		// KServe configures this header in the probe of its agent, which refuses the kubelet without it.
		header.Set("K-Network-Probe", "queue")
	}
	body, err := send(ctx, client, http.MethodGet, p.proxy.url(path), header, nil, http.StatusOK)
	if err != nil {
		failures.Add(1)
		return
	}
	body.Close()
}

// finish waits until no event has arrived for drainQuietPeriod, and completes the measurements. The model has stopped,
// so only the responses of its last step are still added.
func (p *pod) finish(ctx context.Context) (err error) {
	p.probes.Wait()
	for events := int64(-1); events != p.sink.events.Load(); {
		events = p.sink.events.Load()
		if err := sleep(ctx, drainQuietPeriod); err != nil {
			return err
		}
	}
	p.cpuTime = p.proxy.cpuTime() - p.cpuBefore
	if p.proxyName != bareProxy {
		p.prompts, p.answers, p.cancelledAnswers = p.sink.tallies(p.isSampled)
	}
	if p.isSampled {
		p.lostEvents, err = p.sumMetrics(ctx, lostEventsMetric)
	}
	return err
}

const lostEventsMetric = "sidenote_events_lost_total"

// sumMetrics returns the sum of the sidecar's series that begin with one of the prefixes.
func (p *pod) sumMetrics(ctx context.Context, prefixes ...string) (int, error) {
	client := &http.Client{Timeout: time.Minute}
	body, err := send(ctx, client, http.MethodGet, "http://"+p.adminAddress+"/metrics", http.Header{}, nil, http.StatusOK)
	if err != nil {
		return 0, fmt.Errorf("scrape the sidecar: %w", err)
	}
	defer body.Close()
	metrics, err := io.ReadAll(body)
	if err != nil {
		return 0, fmt.Errorf("read the sidecar's metrics: %w", err)
	}

	var sum float64
	for line := range strings.Lines(string(metrics)) {
		if slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(line, prefix) }) {
			var series string
			var value float64
			if _, err := fmt.Sscan(line, &series, &value); err != nil {
				return 0, fmt.Errorf("parse %q: %w", line, err)
			}
			sum += value
		}
	}
	return int(sum), nil
}
