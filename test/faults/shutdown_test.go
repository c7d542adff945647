//go:build faults

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package faults

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// TestGracefulShutdown sends SIGTERM at a random moment under mixed load. Requests that arrive while the agent drains
// must succeed, an open gRPC stream and a WebSocket must survive until their clients close them, and the process must
// then exit on its own.
func TestGracefulShutdown(t *testing.T) {
	t.Parallel()

	// Most cases wait 30 s or more for their sink. They run in goroutines rather than with t.Parallel, which would
	// queue them behind all other tests and add that wait to the end of the run.
	var wg sync.WaitGroup
	for _, mode := range []networkMode{networkHealthy, networkRefuse, networkBlackhole} {
		for binary, withBinary := range binaryOptions {
			wg.Go(func() {
				t.Run(binary+"/"+string(mode), func(t *testing.T) {
					runRounds(t, func(t *testing.T, rng *rand.Rand) { testGracefulShutdown(t, rng, withBinary, mode) })
				})
			})
		}
	}
	wg.Wait()
}

func testGracefulShutdown(t *testing.T, rng *rand.Rand, withBinary option, mode networkMode) {
	h := newHarness(t, withBinary)
	h.network.setMode(mode)

	finishStream := make(chan struct{})
	var stream sync.WaitGroup
	stream.Go(func() { h.clients.send(grpcStream().stallRequestUntil(finishStream)) })
	h.waitForOpenRequests(1)
	webSocket := h.dialWebSocket()

	// Knative keeps routing requests to a pod for a while after SIGTERM.
	stopLoad := h.clients.startBackgroundLoad(5,
		smallUnary(), smallUnary().overHTTP2(), sseStream(), sseStream().overHTTP2(), grpcStream())
	h.waitForMoreExchanges(rng.IntN(100))
	h.Terminate()
	h.Signal(syscall.SIGTERM) // A container runtime may repeat the signal.
	h.waitForMoreExchanges(rng.IntN(20))
	stopLoad()

	// An agent without open requests would have exited after this.
	outlastIdleAgent(t, withBinary)
	webSocket.verifyEcho()
	close(finishStream)
	stream.Wait()
	webSocket.verifyEcho()
	webSocket.close()
	// The agent waits 260 s for a sink that times out, which is nearly as long as the usual wait of a test.
	agenttest.EventuallyWithin(t, 7*time.Minute, "the agent has exited", h.Exited)
	h.waitForCleanExit()

	obs := h.observeAfterShutdown()
	if mode == networkHealthy {
		checkInvariants(t, obs, losslessInvariants...)
	} else {
		checkInvariants(t, obs, runningInvariants...)
	}
	if obs.stats.Pending != 0 {
		t.Errorf("got %d pending events after shutdown, want 0: %+v", obs.stats.Pending, obs.stats)
	}
}

// outlastIdleAgent starts and terminates another agent, and waits for its exit. The quiet period of that agent has then
// passed, however long it is.
func outlastIdleAgent(t *testing.T, opts ...option) {
	t.Helper()
	idle := newHarness(t, opts...)
	idle.Terminate()
	idle.waitForCleanExit()
}

// TestShutdownWaits has the shutdowns that take half a minute or more. They run in goroutines for the same reason as
// the cases of TestGracefulShutdown.
func TestShutdownWaits(t *testing.T) {
	t.Parallel()
	var wg sync.WaitGroup
	run := func(name string, scenario func(*testing.T)) { wg.Go(func() { t.Run(name, scenario) }) }
	for binary, withBinary := range binaryOptions {
		run(binary+"/outage", func(t *testing.T) { testShutdownOutlastsOutage(t, withBinary) })
		run(binary+"/missing Broker", func(t *testing.T) { testShutdownWithMissingBroker(t, withBinary) })
	}
	run("outage with a spool", func(t *testing.T) { testShutdownOutlastsOutage(t, withSpool(t.TempDir())) })
	run("only a spooled report", testShutdownWithSpooledReport)
	run("without a preStop hook", testShutdownWithoutPreStopHook)
	wg.Wait()
}

const drainWaitLogMessage = "waiting for the sink before exiting"

// waitsPastDrainTimeout reports whether a terminated agent still waits for the sink after 40 s. It logs that it is
// waiting after one second, and then every ten.
func (h *harness) waitsPastDrainTimeout() bool {
	h.t.Helper()
	agenttest.Eventually(h.t, "the agent has exited, or has waited for 40 s", func() bool {
		return h.Exited() || strings.Count(h.Logs.String(), drainWaitLogMessage) >= 5
	})
	return !h.Exited()
}

func testShutdownOutlastsOutage(t *testing.T, opt option) {
	h := newHarness(t, opt)
	h.verifyDeliveryWorks()
	// The sink has an event before the agent has its acknowledgment. Until then, the event would stay pending.
	h.WaitIdle()
	h.network.setMode(networkRefuse)
	h.clients.sendBatch(2, 10, smallUnary())

	h.Terminate()
	if !h.waitsPastDrainTimeout() {
		t.Fatal("the agent has exited with pending events")
	}
	h.network.setMode(networkHealthy)
	h.waitForCleanExit()

	checkInvariants(t, h.observeAfterShutdown(), losslessInvariants...)
	for _, want := range []string{`"pendingEvents":40,`, `"down":true,"reason":"refused"`} {
		if !strings.Contains(h.Logs.String(), want) {
			t.Errorf("the log lacks %s", want)
		}
	}
}

func testShutdownWithMissingBroker(t *testing.T, withBinary option) {
	h := newHarness(t, withBinary)
	h.sink.setStatus(http.StatusNotFound)
	h.clients.send(smallUnary())

	h.Terminate()
	if h.waitsPastDrainTimeout() {
		t.Fatal("the agent keeps its pod alive for a sink that does not exist")
	}
	if lost := h.observeAfterShutdown().stats.Lost["shutdown"]; lost < 3 {
		t.Errorf("got %d events lost at shutdown, want the request, the response and the final report", lost)
	}
}

func testShutdownWithSpooledReport(t *testing.T) {
	h := newHarness(t, withSpool(t.TempDir()))
	h.verifyDeliveryWorks()
	h.WaitIdle()
	h.sink.setStatus(http.StatusServiceUnavailable)

	h.Terminate()
	if h.waitsPastDrainTimeout() {
		t.Fatal("the agent keeps its pod alive for a report")
	}
}

// In place of KServe's agent, the agent gets SIGTERM while queue-proxy still forwards requests.
func testShutdownWithoutPreStopHook(t *testing.T) {
	h := newHarness(t, withArgs("--listen="))
	h.URL = "http://127.0.0.1:" + h.URL[strings.LastIndexByte(h.URL, ':')+1:]
	h.clients.baseURL = h.URL

	h.Terminate()
	// An agent outside Knative, to which no queue-proxy forwards, would have exited after this.
	outlastIdleAgent(t, withArgs("--listen="), withCommandPrefix("env", "-u", "K_REVISION"))
	h.clients.send(smallUnary())
	h.Model.Close()
	h.waitForCleanExit()

	checkInvariants(t, h.observeAfterShutdown(), losslessInvariants...)
}

// TestInterruptForcesShutdown checks that Ctrl-C in a shutdown closes open streams and WebSockets, and stops delivery.
func TestInterruptForcesShutdown(t *testing.T) {
	runParallel(t, func(t *testing.T, rng *rand.Rand) {
		h := newHarness(t)
		h.network.setMode(pickOne(rng, networkHealthy, networkRefuse, networkBlackhole))

		webSocket := h.dialWebSocket()
		var stream sync.WaitGroup
		stream.Go(func() { h.clients.send(endlessGRPCStream()) })
		h.waitForOpenRequests(2)
		h.clients.sendBatch(2, 1+rng.IntN(20), smallUnary(), smallUnary().overHTTP2(), grpcStream())

		h.Terminate()
		webSocket.verifyEcho()

		h.Signal(syscall.SIGINT)
		h.waitForCleanExit()
		stream.Wait()
		webSocket.waitForRemoteClose()
		checkInvariants(t, h.observeAfterShutdown(), runningInvariants...)
	})
}

// TestAbortedGRPCStream aborts a stream at each of the points at which a forced shutdown may find it, depending on the
// speed of the machine. A stream with one message is logged in another format than a longer stream.
func TestAbortedGRPCStream(t *testing.T) {
	t.Parallel()
	for messages := range 3 {
		t.Run(fmt.Sprintf("after %d messages", messages), func(t *testing.T) {
			h := newHarness(t)
			plan := h.clients.newPlan(endlessGRPCStream())
			h.clients.results.set(plan.id(), clientResult{})

			ctx, abort := context.WithCancel(t.Context())
			defer abort()
			body := io.MultiReader(
				bytes.NewReader(bytes.Repeat(plan.chunks(requestDirection)[0], messages)),
				blockingReader{ctx: ctx},
			)
			req, err := http.NewRequestWithContext(ctx, http.MethodPost, h.URL+predictPath, body)
			if err != nil {
				t.Fatal("failed to create request:", err)
			}
			req.Header.Set(requestIDHeader, plan.id())
			req.Header.Set("Content-Type", plan.contentType(requestDirection))

			resp, err := h.clients.http2.RoundTrip(req)
			if err != nil {
				t.Fatal("request failed:", err)
			}
			defer resp.Body.Close()
			responseBytes := messages * len(plan.chunks(responseDirection)[0])
			if _, err := io.CopyN(io.Discard, resp.Body, int64(responseBytes)); err != nil {
				t.Fatal("failed to read the response messages:", err)
			}
			abort()

			checkInvariants(t, h.observeWhenIdle(), losslessInvariants...)
		})
	}
}

// TestKillLeavesNoInvalidEvents sends SIGKILL at a random moment under load.
func TestKillLeavesNoInvalidEvents(t *testing.T) {
	runForEachBinary(t, func(t *testing.T, rng *rand.Rand, withBinary option) {
		h := newHarness(t, withBinary)
		h.network.setMode(pickOne(rng, networkHealthy, networkSlow, networkHalfOpen))

		stopLoad := h.clients.startBackgroundLoad(5,
			smallUnary(), unary(50_000, 50_000).overHTTP2(), sseStream(), grpcStream())
		h.waitForMoreExchanges(20 + rng.IntN(500))
		h.Kill()
		stopLoad()

		h.network.setMode(networkHealthy)
		checkInvariants(t, h.observeAfterKill(), eventInvariants...)
	})
}
