/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Model is the fake model server used by the samples, the conformance tests and the end-to-end tests. On a single port
// it serves KServe's V1 and V2 REST protocols for any model name, a fixed chat completion, and a gRPC service that
// echoes the messages of any method.
//
// Environment variables control startup:
//
//	PORT                port to listen on (default 8080)
//	MODEL_HOST          IP address to listen on (default all interfaces)
//	MODEL_LISTEN_DELAY  duration to wait before listening, to simulate slow imports
//	MODEL_LOAD_DELAY    duration to stay unready after that, to simulate loading large weights
//	MODEL_DIR           directory that must not be empty, to verify that a storage initializer ran
//
// Request headers, or gRPC metadata, control the response:
//
//	X-Model-Delay    duration to wait before responding
//	X-Model-Hold     if "true", discard the body and wait for POST /fault/release (REST only)
//	X-Model-Status   HTTP or gRPC status code to respond with
//	X-Model-Abort    number of body bytes after which to abort the response (REST only)
//	X-Model-Echo     if "true", echo the request's body, Content-Type and Content-Encoding on any path (REST only)
//	X-Model-Trailer  value to return in the trailer of the same name (gRPC only)
//
// The environment variable MODEL_RESPONSE_DELAY is the default of X-Model-Delay for REST, to simulate a slow Revision.
//
// POST /fault/exit exits at once. POST /fault/unready fails /v2/health/ready for 40 seconds, and POST /fault/dead fails
// /v2/health/live for good. With the argument "ready", the program is an exec probe of /v2/health/ready.
//
// GET /fault/held counts the requests that wait for /fault/release. As in vLLM, the last --port=N overrides the port.
//
// On SIGTERM the server waits for in-flight requests, without a timeout.
package main

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"
)

func main() {
	if slices.Equal(os.Args[1:], []string{"ready"}) {
		os.Exit(probeReadiness())
	}
	logger := slog.New(slog.NewJSONHandler(os.Stdout, nil))

	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	// Restore the default handlers after the first signal, so that a second one terminates the process.
	context.AfterFunc(ctx, stop)

	if err := run(ctx, logger); err != nil {
		logger.Error("model server failed", "error", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, logger *slog.Logger) error {
	if dir := os.Getenv("MODEL_DIR"); dir != "" {
		if entries, _ := os.ReadDir(dir); len(entries) == 0 {
			return fmt.Errorf("MODEL_DIR %s is empty or unreadable: a storage initializer must populate it", dir)
		}
	}

	if err := sleep(ctx, os.Getenv("MODEL_LISTEN_DELAY")); err != nil {
		return fmt.Errorf("wait for MODEL_LISTEN_DELAY: %w", err)
	}
	listener, err := net.Listen("tcp", net.JoinHostPort(os.Getenv("MODEL_HOST"), port()))
	if err != nil {
		return err
	}

	handler := newModel()
	server := &http.Server{Handler: handler, Protocols: new(http.Protocols), ReadHeaderTimeout: time.Minute}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)

	serveErr := make(chan error, 1)
	go func() { serveErr <- server.Serve(listener) }()
	logger.Info("listening", "address", listener.Addr().String())

	if err := sleep(ctx, os.Getenv("MODEL_LOAD_DELAY")); err != nil {
		return fmt.Errorf("wait for MODEL_LOAD_DELAY: %w", err)
	}
	handler.markLoaded()
	logger.Info("loaded")

	select {
	case err := <-serveErr:
		return fmt.Errorf("serve: %w", err)
	case <-ctx.Done():
	}
	// No timeout is needed: the kubelet kills the process after the pod's termination grace period.
	return server.Shutdown(context.Background())
}

func port() string {
	for _, arg := range slices.Backward(os.Args) {
		if value, found := strings.CutPrefix(arg, "--port="); found {
			return value
		}
	}
	return cmp.Or(os.Getenv("PORT"), "8080")
}

// probeReadiness returns the exit status of an exec probe.
func probeReadiness() int {
	response, err := http.Get("http://127.0.0.1:" + port() + readinessPath) //nolint:noctx // The kubelet has a timeout.
	if err != nil {
		return 1
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return 1
	}
	return 0
}

// sleep parses a duration such as "10s" and waits that long, or until ctx is done. An empty string means zero.
func sleep(ctx context.Context, duration string) error {
	delay, err := time.ParseDuration(cmp.Or(duration, "0"))
	if err != nil {
		return err
	}
	select {
	case <-time.After(delay):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
