/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"
)

// process is an agent between a client and a model.
type process struct{ *exec.Cmd }

// start starts an agent in front of a model, and returns its URL.
func start(path string, model int, sink string) (process, string, error) {
	address, err := freeAddress()
	if err != nil {
		return process{}, "", err
	}
	agent := exec.Command(path, arguments(port(address), model, sink)...)
	agent.Env = append(os.Environ(), fmt.Sprintf(`SERVING_READINESS_PROBE={"tcpSocket":{"host":"127.0.0.1","port":%d}}`, model))
	return process{agent}, "http://" + address, agent.Start()
}

func freeAddress() (string, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	return listener.Addr().String(), listener.Close()
}

// arguments are those that KServe's webhook gives to an agent.
func arguments(port, model int, sink string) []string {
	return []string{
		"--port", strconv.Itoa(port), "--log-url", "http://" + sink, "--source-uri", "", "--log-mode", "all",
		"--inference-service", "iris", "--namespace", "default", "--endpoint", "", "--component", "predictor",
		"--metadata-annotations", "team=risk,owner=ml-ops", "--logger-tls-skip-verify", "false", "--component-port", strconv.Itoa(model),
	}
}

// await waits until something answers at a URL.
func (p process) await(ctx context.Context, url string) error {
	for {
		if response, err := http.Get(url); err == nil {
			response.Body.Close()
			return nil
		}
		if p.memory() == 0 {
			return fmt.Errorf("%s has ended at its start: is one of its ports taken, such as 9082?", p.Path)
		}
		if !sleep(ctx, time.Millisecond) {
			return ctx.Err()
		}
	}
}

func (p process) end() {
	_ = p.Process.Kill()
	_ = p.Wait()
}

// cpu is the time that the process took of the processors. Linux tells it in hundredths of a second.
func (p process) cpu() time.Duration {
	content, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.Process.Pid))
	fields := strings.Fields(string(content[bytes.LastIndexByte(content, ')')+1:]))
	user, _ := strconv.Atoi(fields[11])
	system, _ := strconv.Atoi(fields[12])
	return time.Duration(user+system) * 10 * time.Millisecond
}

// memory is the most that the process had, in bytes.
func (p process) memory() (most int64) {
	content, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.Process.Pid))
	_, peak, _ := strings.Cut(string(content), "VmHWM:")
	_, _ = fmt.Sscan(peak, &most)
	return most << 10
}

// server is an HTTP server on the loopback.
type server struct {
	*http.Server
	address string
}

func serve(address string, handler http.Handler) (*server, error) {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	s := &server{&http.Server{Handler: handler, ReadHeaderTimeout: time.Minute}, listener.Addr().String()}
	go func() { _ = s.Serve(listener) }()
	return s, nil
}

func port(address string) int {
	_, text, _ := net.SplitHostPort(address)
	number, _ := strconv.Atoi(text)
	return number
}

func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
