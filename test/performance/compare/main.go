/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Compare benchmarks Sidenote's agent against KServe's, with the same model.
//
// By default it stops the sink for ten seconds under load, and reports how many events each agent delivered or lost.
// These flags select other measurements, and can be combined:
//
//   - -cost reports CPU time, latency and memory relative to a queue-proxy without logging, and to a bare Go proxy.
//   - -throughput reports the highest rate that Sidenote's agent delivers to a slow sink.
//   - -overload reports what arrives if the load exceeds the sink's capacity.
//   - -connections reports what logging costs on a WebSocket and on a gRPC stream, next to HTTP requests.
//
// With -baseline-agent, an earlier build of Sidenote's agent takes turns with the current one in the first three.
//
// With -pod, it instead plays the traffic of a busy GPU pod, and reports what was logged and at what cost.
//
// TestEventDelay, which "make bench SUITE=delay" runs, is a test because it needs the fixture of package apiserver.
//
// Run the program from the repository root. It reads /proc, so it requires Linux.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/sidenote-dev/sidenote/test/lib/queueproxy"
)

const kserveAgentPackage = "github.com/kserve/kserve/cmd/agent"

// binaries holds the paths of the programs under test.
type binaries struct {
	sidenoteAgent string
	kserveAgent   string
	// baselineAgent is an earlier build of Sidenote's agent, or empty.
	baselineAgent string
	// queueProxy is built only for -cost.
	queueProxy string
	// tableServers holds the builds of the CLI, for the workloads of -pod that need a table server.
	tableServers []build
}

// build is one build of Sidenote's agent or CLI.
type build struct {
	name, binary string
	// runtimeLimit is the process's GOMEMLIMIT.
	runtimeLimit string
}

// sidenoteBuilds returns the current build, followed by the baseline if there is one.
func (b binaries) sidenoteBuilds() []build {
	builds := []build{{"Sidenote agent", b.sidenoteAgent, defaultRuntimeLimit}}
	if b.baselineAgent != "" {
		builds = append(builds, build{"Sidenote agent, baseline", b.baselineAgent, defaultRuntimeLimit})
	}
	return builds
}

// options holds the command-line flags.
type options struct {
	sidenoteAgent      string
	kserveAgent        string
	baselineAgent      string
	baselineCLI        string
	measureCost        bool
	measureOverload    bool
	measureThroughput  bool
	measureConnections bool
	measurePods        bool
	podWorkloads       string
	podProxies         string
	podSeconds         uint
}

func main() {
	log.SetFlags(0)
	var opts options
	flag.StringVar(&opts.sidenoteAgent, "agent", "", "path of Sidenote's agent binary (default: build it from source)")
	flag.StringVar(&opts.kserveAgent, "kserve-agent", "",
		"path of KServe's agent binary (default: build it from source)")
	flag.StringVar(&opts.baselineAgent, "baseline-agent", "", "path of an earlier build of Sidenote's agent")
	flag.StringVar(&opts.baselineCLI, "baseline-cli", "", "path of an earlier build of sidenote, as a table server")
	flag.BoolVar(&opts.measureOverload, "overload", false,
		"measure what arrives at 1.1 to 10 times the sink's capacity; requires an idle machine")
	flag.BoolVar(&opts.measureCost, "cost", false, "measure CPU time, latency and memory; requires an idle machine")
	flag.BoolVar(&opts.measureThroughput, "throughput", false,
		"find the highest rate without loss for a sink with 100 ms of latency; requires an idle machine")
	flag.BoolVar(&opts.measureConnections, "connections", false,
		"measure CPU time and memory for many exchanges on one connection; requires an idle machine")
	flag.BoolVar(&opts.measurePods, "pod", false, "measure only the workloads of a GPU pod; requires an idle machine")
	flag.StringVar(&opts.podWorkloads, "workloads", strings.Join(podWorkloadNames(), ","), "the workloads of -pod")
	flag.StringVar(&opts.podProxies, "proxies", strings.Join(allProxies, ","), "the proxies of -pod")
	flag.UintVar(&opts.podSeconds, "seconds", 0, "how long -pod measures each proxy (default: depends on the workload)")
	sinkAddress := flag.String("sink", "", "internal: run as the sink process, on this host:port")
	proxyAddress := flag.String("proxy", "",
		"internal: run as a bare proxy for the URL in the argument, on this host:port")
	reusesBuffers := flag.Bool("reuse-buffers", false, "internal: give the bare proxy a pool of buffers")
	flag.Parse()

	if *sinkAddress != "" {
		log.Fatal(http.ListenAndServe(*sinkAddress, newEventCounter()))
	}
	if *proxyAddress != "" {
		log.Fatal(serveBareProxy(*proxyAddress, flag.Arg(0), *reusesBuffers))
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, opts); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, opts options) error {
	binDir, err := os.MkdirTemp("", "sidenote-compare-")
	if err != nil {
		return fmt.Errorf("create directory for binaries: %w", err)
	}
	defer os.RemoveAll(binDir)

	bins := binaries{sidenoteAgent: opts.sidenoteAgent, kserveAgent: opts.kserveAgent, baselineAgent: opts.baselineAgent}
	if bins.sidenoteAgent == "" {
		bins.sidenoteAgent = filepath.Join(binDir, "sidenote")
		if err := goBuild(ctx, ".", "./cmd/agent", bins.sidenoteAgent); err != nil {
			return err
		}
	}
	if opts.measurePods {
		scenarios, err := selectPodScenarios(opts)
		if err != nil {
			return err
		}
		usesKServe := func(s podScenario) bool { return slices.Contains(s.proxies, kserveProxy) }
		if slices.ContainsFunc(scenarios, usesKServe) {
			if err := bins.ensureKServeAgent(ctx, binDir); err != nil {
				return err
			}
		}
		if slices.ContainsFunc(scenarios, func(s podScenario) bool { return s.isIngested }) {
			if err := bins.buildTableServers(ctx, binDir, opts.baselineCLI); err != nil {
				return err
			}
		}
		return comparePods(ctx, bins, scenarios)
	}
	if opts.measureThroughput {
		if err := measureThroughput(ctx, bins.sidenoteBuilds()); err != nil {
			return err
		}
		fmt.Println()
	}
	if opts.measureConnections {
		if err := measureConnections(ctx, bins.sidenoteBuilds()[0]); err != nil {
			return err
		}
		fmt.Println()
	}
	needsKServe := opts.measureCost || opts.measureOverload
	if (opts.measureThroughput || opts.measureConnections) && !needsKServe {
		return nil
	}

	if err := bins.ensureKServeAgent(ctx, binDir); err != nil {
		return err
	}

	if !needsKServe {
		return compareSinkFailures(ctx, bins)
	}
	if opts.measureOverload {
		if err := compareOverload(ctx, bins); err != nil {
			return err
		}
		fmt.Println()
	}
	if !opts.measureCost {
		return nil
	}

	bins.queueProxy = filepath.Join(binDir, "queue-proxy")
	if err := queueproxy.Build(ctx, ".", bins.queueProxy); err != nil {
		return fmt.Errorf("build queue-proxy: %w", err)
	}
	return compareCost(ctx, bins)
}

// buildTableServers builds the CLI in binDir. baseline is the path of an earlier build, or empty.
func (b *binaries) buildTableServers(ctx context.Context, binDir, baseline string) error {
	if baseline != "" {
		b.tableServers = append(b.tableServers, build{"baseline", baseline, tableRuntimeLimit})
	}
	current := filepath.Join(binDir, "cli")
	b.tableServers = append(b.tableServers, build{"sidenote", current, tableRuntimeLimit})
	return goBuild(ctx, ".", "./cmd/sidenote", current)
}

// ensureKServeAgent builds KServe's agent in binDir, unless a flag has named one.
func (b *binaries) ensureKServeAgent(ctx context.Context, binDir string) error {
	if b.kserveAgent != "" {
		return nil
	}
	b.kserveAgent = filepath.Join(binDir, "kserve")
	log.Print("building KServe's agent from source; the first build takes several minutes")
	return goBuild(ctx, "third_party/kserve", kserveAgentPackage, b.kserveAgent)
}

// goBuild builds a package of the Go module in moduleDir as a static, stripped binary.
func goBuild(ctx context.Context, moduleDir, pkg, output string) error {
	cmd := exec.CommandContext(ctx, "go", "-C", moduleDir, "build", "-trimpath", "-ldflags=-s -w", "-o", output, pkg)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	cmd.Stderr = os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("build %s: %w", pkg, err)
	}
	return nil
}
