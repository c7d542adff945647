/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/test/lib/freeport"
)

const (
	// agentAdminPort is the default admin port of Sidenote's agent.
	agentAdminPort = "9082"

	// defaultRuntimeLimit is the GOMEMLIMIT of an agent whose container has the default memory limit of 512Mi.
	defaultRuntimeLimit = "384MiB"
	// smallRuntimeLimit is the GOMEMLIMIT for 128Mi, which was the default before 0.1.
	smallRuntimeLimit = "96MiB"

	// oneThread is what a sidecar uses while it suffices. Every proxy is held to it, because threads trade
	// CPU time for latency.
	oneThread = "GOMAXPROCS=1"
)

// process is a running HTTP server in a child process.
type process struct {
	cmd *exec.Cmd
	// address is the host:port that it serves on.
	address string
}

func startProcess(cmd *exec.Cmd, address string) (*process, error) {
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", cmd.Path, err)
	}
	return &process{cmd: cmd, address: address}, nil
}

// agentStarter starts a sidecar in front of a model.
type agentStarter func(modelPort int, sinkAddress string) (*process, error)

// sidenoteStarter starts a build of Sidenote's agent with its own arguments and its own event format.
// Without a sink address, the agent logs nothing.
func sidenoteStarter(agent build, extraArgs ...string) agentStarter {
	return func(modelPort int, sinkAddress string) (*process, error) {
		address, err := freeport.Reserve()
		if err != nil {
			return nil, err
		}
		args := []string{
			"--port", strconv.Itoa(parsePort(address)),
			"--admin-port", "0",
			"--target", fmt.Sprintf("http://127.0.0.1:%d", modelPort),
			"--metadata", "team=risk",
			"--metadata", "owner=ml-ops",
			"--settings", "{service: iris, inferenceService: iris, namespace: default, component: predictor}",
		}
		if sinkAddress != "" {
			args = append(args, "--sink", "http://"+sinkAddress)
		}
		cmd := exec.Command(agent.binary, append(args, extraArgs...)...)
		cmd.Env = append(os.Environ(), oneThread, "GOMEMLIMIT="+agent.runtimeLimit)
		return startProcess(cmd, address)
	}
}

func kserveStarter(binary string) agentStarter {
	return func(modelPort int, sinkAddress string) (*process, error) {
		return startAgent(binary, modelPort, sinkAddress)
	}
}

// bareProxyStarter runs this program again, as a reverse proxy that logs nothing.
func bareProxyStarter(flags ...string) agentStarter {
	return func(modelPort int, _ string) (*process, error) {
		address, err := freeport.Reserve()
		if err != nil {
			return nil, err
		}
		cmd := exec.Command(os.Args[0], append(flags, "-proxy="+address, fmt.Sprintf("http://127.0.0.1:%d", modelPort))...)
		cmd.Env = append(os.Environ(), oneThread)
		return startProcess(cmd, address)
	}
}

// startAgent starts Sidenote's or KServe's agent with KServe's arguments.
func startAgent(binary string, modelPort int, sinkAddress string) (*process, error) {
	address, err := freeport.Reserve()
	if err != nil {
		return nil, err
	}
	readinessProbe := fmt.Sprintf(`{"tcpSocket":{"host":"127.0.0.1","port":%d}}`, modelPort)

	cmd := exec.Command(binary, agentArgs(parsePort(address), modelPort, sinkAddress)...)
	cmd.Env = append(os.Environ(), oneThread, "SERVING_READINESS_PROBE="+readinessProbe)
	return startProcess(cmd, address)
}

// agentArgs returns the arguments that KServe's webhook passes to the agent container.
func agentArgs(agentPort, modelPort int, sinkAddress string) []string {
	return []string{
		"--port", strconv.Itoa(agentPort),
		"--log-url", "http://" + sinkAddress + "#sidenote", // KServe's agent ignores the fragment.
		"--source-uri", "",
		"--log-mode", "all",
		"--inference-service", "iris",
		"--namespace", "default",
		"--endpoint", "",
		"--component", "predictor",
		"--metadata-annotations", "team=risk,owner=ml-ops",
		"--logger-tls-skip-verify", "false",
		"--component-port", strconv.Itoa(modelPort),
	}
}

func (p *process) url(path string) string {
	return "http://" + p.address + path
}

// waitUntilServing polls path until it gets a response with any status.
func (p *process) waitUntilServing(ctx context.Context, path string) error {
	for {
		if resp, err := http.Get(p.url(path)); err == nil {
			resp.Body.Close()
			return nil
		}
		if p.hasExited() {
			return fmt.Errorf("%s exited during startup: check that its ports, such as %s, are free",
				p.cmd.Path, agentAdminPort)
		}
		if err := sleep(ctx, time.Millisecond); err != nil {
			return err
		}
	}
}

// hasExited relies on /proc reporting no memory statistics for a zombie process.
func (p *process) hasExited() bool {
	return p.peakMemoryBytes() == 0
}

func (p *process) kill() {
	_ = p.cmd.Process.Kill()
	_ = p.cmd.Wait()
}

// cpuTime returns the time that the threads of the process have run. Unlike /proc/PID/stat, schedstat has a resolution
// of nanoseconds. It misses threads that have exited, but a Go program keeps its threads.
func (p *process) cpuTime() time.Duration {
	paths, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", p.cmd.Process.Pid))

	var total time.Duration
	for _, path := range paths {
		schedstat, _ := os.ReadFile(path)
		var nanoseconds int64
		_, _ = fmt.Sscan(string(schedstat), &nanoseconds)
		total += time.Duration(nanoseconds)
	}
	return total
}

// peakMemoryBytes returns the peak resident set size of the process.
func (p *process) peakMemoryBytes() int64 {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.cmd.Process.Pid))
	_, value, _ := strings.Cut(string(status), "VmHWM:")

	var kibibytes int64
	_, _ = fmt.Sscan(value, &kibibytes)
	return kibibytes << 10
}

// sleep waits for the given duration, or returns ctx.Err() if ctx is done first.
func sleep(ctx context.Context, duration time.Duration) error {
	select {
	case <-time.After(duration):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
