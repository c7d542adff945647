/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"github.com/sidenote-dev/sidenote/test/performance/tablebench/traffic"
)

const (
	pollInterval = 20 * time.Millisecond
	// quietTime is how long a server must rest to count as idle.
	quietTime = 3 * time.Second
	// maxWait bounds every request and every wait for a server.
	maxWait = 15 * time.Minute
)

var client = &http.Client{Timeout: maxWait, Transport: &http.Transport{MaxIdleConnsPerHost: chatSenders}}

// usage is what a process has used in its life.
type usage struct {
	cpu             time.Duration
	peakMemoryBytes int64
}

func (u usage) peakMebibytes() float64 {
	return float64(u.peakMemoryBytes) / (1 << 20)
}

// server is a running "sidenote table".
type server struct {
	pid              int
	eventsURL, uiURL string
}

// withServer starts a table server, calls use once it is ready, and shuts it down cleanly.
func (b *build) withServer(ctx context.Context, dir string, use func(*server) error, flags ...string) (usage, error) {
	addresses, err := freeAddresses(2)
	if err != nil {
		return usage{}, err
	}
	// A drift check would start in the middle of a long measurement.
	args := []string{
		"table", "--dir", dir, "--listen", addresses[0], "--ui-address", addresses[1], "--ui-token=false",
		"--team-by", traffic.TeamBy, "--drift-interval=0",
	}
	cmd := exec.CommandContext(ctx, b.serverPath, append(args, flags...)...)
	var logs bytes.Buffer
	cmd.Stderr = &logs
	if err := cmd.Start(); err != nil {
		return usage{}, fmt.Errorf("start server: %w", err)
	}

	s := &server{pid: cmd.Process.Pid, eventsURL: "http://" + addresses[0], uiURL: "http://" + addresses[1]}
	err = s.waitUntilReady(ctx)
	if err == nil {
		err = use(s)
	}
	if err != nil {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		return usage{}, fmt.Errorf("%w\n%s", err, &logs)
	}

	// wait(2) can report the peak memory of this process before the exec, so read the peak from /proc. The server
	// flushes during its shutdown, which counts too. On a busy machine, that can be over before the first poll.
	used := usage{peakMemoryBytes: s.peakMemoryBytes()}
	_ = cmd.Process.Signal(syscall.SIGTERM)
	err = poll(ctx, func() bool {
		peak := s.peakMemoryBytes()
		used.peakMemoryBytes = max(used.peakMemoryBytes, peak)
		return peak == 0
	})
	if err != nil {
		_ = cmd.Process.Kill()
	}
	if err := cmd.Wait(); err != nil {
		return usage{}, fmt.Errorf("stop server: %w\n%s", err, &logs)
	}
	used.cpu = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	return used, nil
}

func (s *server) waitUntilReady(ctx context.Context) error {
	var lastErr error
	err := poll(ctx, func() bool {
		// This page of the UI reads no exchanges, so the caches stay cold.
		if _, lastErr = get(ctx, s.uiURL+"/static/htmx.js"); lastErr == nil {
			_, lastErr = get(ctx, s.eventsURL+"/healthz")
		}
		return lastErr == nil || s.peakMemoryBytes() == 0
	})
	if lastErr != nil {
		return fmt.Errorf("server did not start: %w", lastErr)
	}
	return err
}

// waitUntilIdle waits for the end of background work, such as a compaction.
func (s *server) waitUntilIdle(ctx context.Context) error {
	const maxIdleCPU = 5 * time.Millisecond
	return poll(ctx, func() bool {
		before := s.cpuTime()
		time.Sleep(quietTime)
		return s.cpuTime()-before < maxIdleCPU
	})
}

// peakMemoryBytes returns the peak resident set size, or 0 if the process has exited.
func (s *server) peakMemoryBytes() int64 {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.pid))
	_, value, _ := strings.Cut(string(status), "VmHWM:")

	var kibibytes int64
	_, _ = fmt.Sscan(value, &kibibytes)
	return kibibytes << 10
}

// cpuTime returns the CPU time of the running process. /proc/PID/stat would round it to 10 ms.
func (s *server) cpuTime() time.Duration {
	var total time.Duration
	threads, _ := os.ReadDir(fmt.Sprintf("/proc/%d/task", s.pid))
	for _, thread := range threads {
		schedstat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%s/schedstat", s.pid, thread.Name()))

		var nanoseconds int64
		_, _ = fmt.Sscan(string(schedstat), &nanoseconds)
		total += time.Duration(nanoseconds)
	}
	return total
}

func freeAddresses(count int) ([]string, error) {
	var addresses []string
	for range count {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, fmt.Errorf("find a free port: %w", err)
		}
		defer listener.Close()
		addresses = append(addresses, listener.Addr().String())
	}
	return addresses, nil
}

// poll returns when isDone does, or with an error after maxWait.
func poll(ctx context.Context, isDone func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, maxWait)
	defer cancel()
	for !isDone() {
		select {
		case <-time.After(pollInterval):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func get(ctx context.Context, url string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}
	return do(request)
}

// do returns the body of a successful response.
func do(request *http.Request) (string, error) {
	response, err := client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	if response.StatusCode >= http.StatusMultipleChoices {
		return "", fmt.Errorf("%s %s: %s", request.Method, request.URL, response.Status)
	}
	body, err := io.ReadAll(response.Body)
	return string(body), err
}
