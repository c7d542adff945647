//go:build faults

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package faults

import (
	"maps"
	"math/rand/v2"
	"net/http"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"golang.org/x/sys/unix"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// TestBrokenNetwork checks that no network fault between the agent and the sink affects clients, and that delivery
// resumes afterwards.
func TestBrokenNetwork(t *testing.T) {
	t.Parallel()
	for _, mode := range []networkMode{networkRefuse, networkReset, networkBlackhole, networkHalfOpen, networkTrickle} {
		t.Run(string(mode), func(t *testing.T) {
			runForEachBinary(t, func(t *testing.T, rng *rand.Rand, withBinary option) {
				h := newHarness(t, withBinary, withShortDeliveryTimeout())
				h.clients.sendBatch(4, 5, smallUnary(), smallUnary().overHTTP2(), sseStream(), grpcStream())

				randomUnary := unary(rng.IntN(4000), rng.IntN(4000))
				stopLoad := h.clients.startBackgroundLoad(2, randomUnary, smallUnary().overHTTP2())
				h.network.setMode(mode)
				h.waitForRetries(2)
				stopLoad()
				checkInvariants(t, h.observeAfterRequests(), runningInvariants...)

				h.network.setMode(networkHealthy)
				h.verifyDeliveryWorks()
				checkInvariants(t, h.observeWhenIdle(), idleInvariants...)
			})
		})
	}
}

func TestSlowNetworkLosesNothing(t *testing.T) {
	runForEachBinary(t, func(t *testing.T, _ *rand.Rand, withBinary option) {
		h := newHarness(t, withBinary)
		h.network.setMode(networkSlow)
		h.clients.sendBatch(4, 10, smallUnary())

		obs := h.observeWhenIdle()
		checkInvariants(t, obs, losslessInvariants...)
		if obs.stats.Retried != 0 {
			t.Errorf("got %d retries, want 0: %+v", obs.stats.Retried, obs.stats)
		}
	})
}

// TestSinkOutage replaces the sink's server during an outage, and checks that the whole backlog is delivered while
// clients continue to send requests.
func TestSinkOutage(t *testing.T) {
	runForEachBinary(t, func(t *testing.T, rng *rand.Rand, withBinary option) {
		h := newHarness(t, withBinary)
		h.clients.sendBatch(2, 10, smallUnary())

		h.network.setMode(networkRefuse)
		h.clients.sendBatch(8, 100+rng.IntN(100), smallUnary(), unary(5000, 5000))
		h.sink.Restart()
		h.network.setUpstream(h.sink.Address)
		h.waitForRetries(1)
		checkInvariants(t, h.observeAfterRequests(), runningInvariants...)

		h.network.setMode(networkHealthy)
		h.verifyDeliveryWorks()
		h.clients.sendBatch(4, 25, smallUnary(), unary(5000, 5000))
		checkInvariants(t, h.observeWhenIdle(), losslessInvariants...)
	})
}

// TestOversizedEventsBlockNoOthers uses a sink that answers 503 to large events, as Knative's Kafka Broker does.
func TestOversizedEventsBlockNoOthers(t *testing.T) {
	const sinkLimitBytes = 1 << 20
	runForEachBinary(t, func(t *testing.T, _ *rand.Rand, withBinary option) {
		h := newHarness(t, withBinary)
		h.sink.SetResponder(func(attempt agenttest.Attempt, w http.ResponseWriter, _ *http.Request) {
			if len(attempt.Event.Data()) > sinkLimitBytes {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
		})

		h.clients.sendBatch(2, 2, unary(sinkLimitBytes+1000, sinkLimitBytes+1000))
		h.waitForRetries(1)
		h.clients.sendBatch(4, 25, smallUnary(), unary(25_000, 100))

		checkInvariants(t, h.observeWhenIdle(), losslessInvariants...)
		if got := h.fullStatus().Omitted["size"]; got != 8 {
			t.Errorf("got %d bodies omitted for their size, want the 8 that exceed the sink's limit", got)
		}
	})
}

// TestFullEventBuffer checks that the agent omits bodies and sheds exchanges when its buffer is full, counts both, and
// recovers.
func TestFullEventBuffer(t *testing.T) {
	runForEachBinary(t, func(t *testing.T, rng *rand.Rand, withBinary option) {
		h := newHarness(t, withBinary, withArgs("--buffer-bytes=300000"), withSettings("maxPayloadBytes: 20000"))
		h.network.setMode(networkRefuse)
		h.clients.sendBatch(4, 50+rng.IntN(50),
			smallUnary(), unary(2000, 5000), unary(100, 50_000), sseStream(), grpcStream())

		status := h.fullStatus()
		if status.Events.Lost["shed"] == 0 {
			t.Errorf("got no shed events, want some: %+v", status)
		}
		if status.Omitted["memory"]+status.Omitted["size"] == 0 {
			t.Errorf("got no omitted bodies, want some: %+v", status)
		}

		h.network.setMode(networkHealthy)
		agenttest.Eventually(t, "the buffer has free space", func() bool { return h.fullStatus().MemoryUsed < 100_000 })
		h.verifyDeliveryWorks()
		checkInvariants(t, h.observeWhenIdle(), idleInvariants...)
	})
}

// TestFlappingSink makes the sink respond with random status codes, and checks that every event ends up in the sink or
// in the dead letter sink.
func TestFlappingSink(t *testing.T) {
	runForEachBinary(t, func(t *testing.T, rng *rand.Rand, withBinary option) {
		h := newHarness(t, withBinary,
			withDeadLetterSink(newVerifyingSink(t)),
			withDelivery("retry: 2", "backoffDelay: 5ms"),
		)
		h.sink.setStatusFunc(func() int {
			return pickOne(rng, 202, 202, 202, 202, 200, 400, 404, 413, 429, 500, 503, 307)
		})
		h.clients.sendBatch(6, 30, smallUnary(), unary(20_000, 20_000).overHTTP2(), sseStream(), grpcStream())

		obs := h.observeWhenIdle()
		checkInvariants(t, obs, losslessInvariants...)
		if obs.stats.DeadLettered == 0 {
			t.Errorf("got no dead-lettered events, want some: %+v", obs.stats)
		}

		h.sink.setStatus(http.StatusAccepted)
		h.verifyDeliveryWorks()
	})
}

// TestResponsesAreIndependentOfSink sends the same requests under several network faults, and checks that the
// responses are identical to those with a healthy sink.
func TestResponsesAreIndependentOfSink(t *testing.T) {
	runForEachBinary(t, func(t *testing.T, rng *rand.Rand, withBinary option) {
		specs := []exchangeSpec{
			smallUnary(),
			smallUnary().overHTTP2(),
			unary(rng.IntN(100_000), rng.IntN(100_000)),
			sseStream(),
			sseStream().overHTTP2(),
			grpcStream(),
			unary(0, 0),
			unary(0, 600_000),
		}

		collectResults := func(mode networkMode) map[string]clientResult {
			h := newHarness(t, withBinary, withArgs("--buffer-bytes=65536"))
			defer h.Kill()
			h.network.setMode(mode)
			// A single client produces the same exchange IDs in every run.
			h.clients.sendBatch(1, 3*len(specs), specs...)

			obs := h.observeAfterRequests()
			checkInvariants(t, obs, runningInvariants...)
			for _, result := range obs.clientResults {
				delete(result.header, "Date")
			}
			return obs.clientResults
		}

		want := collectResults(networkHealthy)
		for _, mode := range []networkMode{networkRefuse, networkBlackhole, networkTrickle, networkSlow} {
			if got := collectResults(mode); !reflect.DeepEqual(got, want) {
				t.Errorf("responses with network mode %s:\n got %+v\nwant %+v", mode, got, want)
			}
		}
	})
}

// TestLowFileDescriptorLimit checks that neither a hanging sink nor many clients use up the file descriptors that the
// agent needs to connect to the model.
func TestLowFileDescriptorLimit(t *testing.T) {
	runParallel(t, func(t *testing.T, rng *rand.Rand) {
		h := newHarness(t, withCommandPrefix("/bin/sh", "-c", `ulimit -n 100 && exec "$@"`, "sh"))
		// Let the agent ramp up its delivery concurrency.
		h.clients.sendBatch(30, 100, smallUnary(), smallUnary().overHTTP2())

		h.network.setMode(networkBlackhole)
		h.clients.sendBatch(30, 50+rng.IntN(50), smallUnary(), smallUnary().overHTTP2())
		h.clients.sendBatch(150, 10, smallUnary())
		checkInvariants(t, h.observeAfterRequests(), runningInvariants...)
	})
}

// TestRequestWaitsForFileDescriptor checks that a request waits, instead of failing, while the agent has no file
// descriptor for a connection to the model.
func TestRequestWaitsForFileDescriptor(t *testing.T) {
	t.Parallel()
	const hardLimit = 100
	h := newHarness(t)
	setFileLimit := func(softLimit uint64) {
		limit := unix.Rlimit{Cur: softLimit, Max: hardLimit}
		if err := unix.Prlimit(h.PID, unix.RLIMIT_NOFILE, &limit, nil); err != nil {
			t.Error("failed to set RLIMIT_NOFILE:", err)
		}
	}

	// After an SSE stream the client's connection stays open, but the agent closes its connection to the model.
	// The next request therefore needs a new descriptor only for the model.
	h.clients.send(sseStream())
	h.WaitIdle()

	setFileLimit(3) // stdin, stdout and stderr
	time.AfterFunc(time.Second, func() { setFileLimit(hardLimit) })
	h.clients.send(smallUnary())
	checkInvariants(t, h.observeAfterRequests(), runningInvariants...)
}

// TestDeliveryDuration checks that the histogram has each delivered event once, with the time that it spent waiting.
func TestDeliveryDuration(t *testing.T) {
	t.Parallel()
	options := map[string]option{"spool": withSpool(t.TempDir())}
	maps.Copy(options, binaryOptions)
	for name, opt := range options {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newHarness(t, opt)
			h.network.setMode(networkRefuse)
			h.clients.send(smallUnary())
			agenttest.Eventually(t, "both events are pending", func() bool { return h.Status().Events.Pending >= 2 })
			time.Sleep(3 * time.Second) // Events move to the spool after two seconds.
			h.network.setMode(networkHealthy)
			sent := h.WaitIdle().Events.Sent

			parser := expfmt.NewTextParser(model.LegacyValidation)
			families, err := parser.TextToMetricFamilies(strings.NewReader(h.AdminBody("/metrics")))
			if err != nil {
				t.Fatal("failed to parse /metrics:", err)
			}
			series := families["sidenote_event_delivery_duration_seconds"].GetMetric()
			if len(series) != 1 {
				t.Fatalf("got %d series, want 1", len(series))
			}
			histogram := series[0].GetHistogram()
			counts := make(map[float64]uint64)
			for _, bucket := range histogram.GetBucket() {
				counts[bucket.GetUpperBound()] = bucket.GetCumulativeCount()
			}
			slow := counts[3600] - counts[2.5]
			if histogram.GetSampleCount() < sent || slow < 2 || histogram.GetSampleSum() < 6 {
				t.Errorf("got %v, want %d events, of which two took 3 s or more", histogram, sent)
			}
		})
	}
}
