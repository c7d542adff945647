//go:build faults

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package faults

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/andybalholm/brotli"
	"github.com/klauspost/compress/zstd"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// leakTolerance is how many file descriptors or goroutines above the baseline do not count as a leak.
const leakTolerance = 10

// memoryScenario is a workload that tries to exhaust the agent's memory.
type memoryScenario struct {
	name string
	// networkMode is the state of the network to the sink when the workload starts.
	networkMode networkMode
	useSinkTLS  bool
	workload    func(h *harness, rng *rand.Rand)
}

var memoryScenarios = []memoryScenario{
	{name: "large bodies", networkMode: networkHealthy, workload: sendLargeBodies},
	{name: "large bodies, sink unreachable", networkMode: networkRefuse, workload: sendLargeBodies},
	{name: "large bodies, sink hangs", networkMode: networkBlackhole, workload: sendLargeBodies},
	{name: "large bodies, sink starts to hang", networkMode: networkHealthy, workload: hangSinkUnderLoad},
	{name: "slow sink", networkMode: networkHealthy, workload: saturateSlowSink},
	{name: "slow sink with TLS", networkMode: networkHealthy, useSinkTLS: true, workload: saturateSlowSink},
	{name: "long URLs", networkMode: networkBlackhole, workload: sendLongURLs},
	{name: "gzip bodies", networkMode: networkBlackhole, workload: sendGzipBodies},
	{name: "decompression bombs", networkMode: networkHealthy, workload: sendDecompressionBombs},
	{name: "unread responses", networkMode: networkHealthy, workload: leaveResponsesUnread},
	{name: "idle streams", networkMode: networkHealthy, workload: openIdleStreams},
	{name: "stalled requests", networkMode: networkHealthy, workload: openStalledRequests},
	{name: "slowloris", networkMode: networkHealthy, workload: openSlowlorisConnections},
	{name: "admin port flood", networkMode: networkHealthy, workload: floodAdminPort},
}

// TestMemoryLimit runs each memoryScenario against an agent with the default settings and the default container memory
// limit. The agent must not be OOM-killed, every request must succeed, and no file descriptors or goroutines may leak.
func TestMemoryLimit(t *testing.T) {
	runRounds(t, func(t *testing.T, rng *rand.Rand) {
		limitBytes := defaultMemoryLimit(t)
		baseGoroutines := newHarness(t).quitAndCountGoroutines()

		for _, scenario := range memoryScenarios {
			t.Run(scenario.name, func(t *testing.T) {
				testMemoryScenario(t, rng, scenario, limitBytes, baseGoroutines)
			})
		}
	})
}

func testMemoryScenario(t *testing.T, rng *rand.Rand, scenario memoryScenario, limitBytes int64, baseGoroutines int) {
	cgroup := newMemoryCgroup(t, limitBytes)
	// A non-ASCII attribute forces structured mode, which needs more memory: events are JSON with base64 bodies.
	opts := []option{withCgroup(cgroup), withArgs("--metadata=team=東京")}
	if scenario.useSinkTLS {
		opts = append(opts, withSinkTLS(agenttest.NewCertificate(t, time.Now().Add(time.Hour))))
	}
	h := newHarness(t, opts...)
	h.verifyDeliveryWorks()
	baseOpenFiles := h.openFileCount()

	h.network.setMode(scenario.networkMode)
	scenario.workload(h, rng)

	t.Logf("peak memory %d of %d MiB; status %+v", cgroup.peakBytes()/mebibyte, limitBytes/mebibyte, h.fullStatus())
	if kills := cgroup.oomKills(); kills != 0 || h.Exited() {
		t.Fatalf("got %d OOM kills (agent exited: %t), want a running agent and no kills", kills, h.Exited())
	}
	checkInvariants(t, h.observeAfterRequests(), runningInvariants...)
	h.network.setMode(networkHealthy)

	// Each workload saturates the machine, so the workloads run one at a time. The rest of the test mostly waits, and
	// can run in parallel.
	t.Parallel()

	h.WaitIdle()
	h.verifyDeliveryWorks()
	checkInvariants(t, h.observeWhenIdle(), idleInvariants...)
	checkNoLeaks(h, baseOpenFiles, baseGoroutines)
}

// TestMemoryResize lowers and raises the memory of a running agent while its sink hangs.
func TestMemoryResize(t *testing.T) {
	cgroup := newMemoryCgroup(t, 512*mebibyte)
	h := newHarness(t, withCgroup(cgroup))
	h.verifyDeliveryWorks()
	h.network.setMode(networkBlackhole)
	large := unary(500_000, 1000)

	// resize waits until the buffer has followed, and then sends more than the smaller containers could hold.
	resize := func(limitBytes, wantBufferBytes, wantRequestLimit int64) {
		if err := cgroup.setLimit(limitBytes); err != nil {
			t.Fatal("failed to resize the cgroup:", err)
		}
		agenttest.Eventually(t, "the budget follows the limit", func() bool {
			status := h.fullStatus()
			hasFollowed := status.MemoryLimit == wantBufferBytes && status.RequestLimit == wantRequestLimit
			return hasFollowed && status.MemoryUsed <= wantBufferBytes
		})
		h.clients.sendBatch(4, 75, large)
		if kills := cgroup.oomKills(); kills != 0 || h.Exited() {
			t.Fatalf("got %d OOM kills (agent exited: %t), want a running agent and no kills", kills, h.Exited())
		}
		if used := h.fullStatus().MemoryUsed; used < wantBufferBytes/2 || used > wantBufferBytes {
			t.Errorf("got %d bytes of events, want most of the buffer's %d", used, wantBufferBytes)
		}
	}

	// These events fit into the smaller container, but not into its buffer.
	h.clients.sendBatch(1, 70, large)
	resize(96*mebibyte, 24*mebibyte, 409)
	if lost := h.fullStatus().Events.Lost; lost["memory"] == 0 {
		t.Errorf("got the losses %v, want some for the lower limit", lost)
	}
	// This is a row of the table in docs/guides/sizing.md.
	resize(256*mebibyte, 64*mebibyte, 1433)

	h.network.setMode(networkHealthy)
	checkInvariants(t, h.observeWhenIdle(), idleInvariants...)
}

// TestSharedContainerResize covers the hosts that leave a part of their container to other code.
func TestSharedContainerResize(t *testing.T) {
	// A second agent plays KServe's, which the image runs behind the sidecar for a batcher.
	kserveAgent := filepath.Join(t.TempDir(), "agent")
	script := fmt.Sprintf("#!/bin/sh\nexec env -u KSERVE_AGENT %s $1 --target=http://127.0.0.1:${2#*=} --admin-port=0 "+
		">/dev/null 2>&1", agentBinary)
	if err := os.WriteFile(kserveAgent, []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	kserveImage := agenttest.Process(func([]string) *exec.Cmd {
		cmd := exec.Command(agentBinary, "--port=0", "--enable-batcher",
			"--log-url="+agenttest.NewSink(t).URL+"#sidenote",
			"--component-port="+agenttest.Serve(t, agenttest.Predictor()).Port())
		cmd.Env = []string{"KSERVE_AGENT=" + kserveAgent}
		return cmd
	})

	for name, test := range map[string]struct {
		launcher agenttest.Launcher
		// wantBuffers are the sizes of the event buffer, in MiB, for the limits 96 MiB and 512 MiB.
		wantBuffers [2]int64
	}{
		"KServe's image with a batcher": {kserveImage, [2]int64{10, 64}},
		"queue-proxy":                   {(&harnessConfig{useQueueProxy: true}).launcher(), [2]int64{24, 32}},
	} {
		t.Run(name, func(t *testing.T) {
			cgroup := newMemoryCgroup(t, 512*mebibyte)
			h := agenttest.NewHarness(t, test.launcher)
			if err := cgroup.writeInt("cgroup.procs", int64(h.PID)); err != nil {
				t.Fatal(err)
			}
			for i, limit := range []int64{96, 512} {
				if err := cgroup.setLimit(limit * mebibyte); err != nil {
					t.Fatal("failed to resize the cgroup:", err)
				}
				agenttest.Eventually(t, fmt.Sprintf("the buffer follows the limit of %d MiB", limit), func() bool {
					return h.Status().MemoryLimit/mebibyte == test.wantBuffers[i]
				})
			}
		})
	}
}

// checkNoLeaks closes all connections to and from the agent, and compares its resources with the baseline.
// It terminates the agent.
func checkNoLeaks(h *harness, baseOpenFiles, baseGoroutines int) {
	h.clients.closeIdleConnections()
	h.network.setMode(networkRefuse)
	h.Model.Close()
	agenttest.Eventually(h.t, "the agent has closed its connections", func() bool {
		return h.openFileCount() <= baseOpenFiles+leakTolerance
	})

	time.Sleep(2 * time.Second) // Idle delivery workers exit after one second.
	if got, limit := h.quitAndCountGoroutines(), baseGoroutines+leakTolerance; got > limit {
		h.t.Errorf("got %d goroutines, want at most %d", got, limit)
	}
}

// defaultMemoryLimit returns the default memory limit of the agent's container in bytes.
func defaultMemoryLimit(t *testing.T) int64 {
	t.Helper()
	const path = "../../config/400-config-agent.yaml"
	configMap, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	match := regexp.MustCompile(`(?m)^ +memory-limit: ([^"\s]+)$`).FindSubmatch(configMap)
	if match == nil {
		t.Fatalf("%s has no memory-limit", path)
	}
	limit := resource.MustParse(string(match[1]))
	return limit.Value()
}

// sendLargeBodies runs 50 concurrent exchanges of up to 1 MiB each way. In total they far exceed the memory limit.
func sendLargeBodies(h *harness, _ *rand.Rand) {
	large := unary(mebibyte, mebibyte)
	h.clients.sendBatch(50, 4, large, large.overHTTP2(), unary(600_000, 600_000))
}

// hangSinkUnderLoad makes the sink hang while many deliveries of large events are in flight.
func hangSinkUnderLoad(h *harness, _ *rand.Rand) {
	// Let the agent ramp up its delivery concurrency.
	h.clients.sendBatch(8, 100, unary(10_000, 10_000))

	stopLoad := h.clients.startBackgroundLoad(50, unary(500_000, 500_000))
	h.waitForMoreExchanges(100)
	h.network.setMode(networkBlackhole)
	h.waitForMoreExchanges(100)
	stopLoad()
}

// saturateSlowSink loads a slow sink until the agent has hundreds of connections to it, and then adds large bodies.
func saturateSlowSink(h *harness, rng *rand.Rand) {
	const (
		sinkLatency     = time.Second
		wantConcurrency = 400
	)
	var concurrency atomic.Int64
	var isSaturated atomic.Bool
	h.sink.SetResponder(func(agenttest.Attempt, http.ResponseWriter, *http.Request) {
		if concurrency.Add(1) >= wantConcurrency {
			isSaturated.Store(true)
		}
		time.Sleep(sinkLatency)
		concurrency.Add(-1)
	})

	stopLoad := h.clients.startBackgroundLoad(8, unary(5000, 5000))
	agenttest.EventuallyWithin(h.t, 2*time.Minute, "the sink has hundreds of concurrent requests", isSaturated.Load)
	sendLargeBodies(h, rng)
	stopLoad()
	h.sink.setStatus(http.StatusAccepted)
}

func sendLongURLs(h *harness, _ *rand.Rand) {
	h.clients.sendBatch(8, 25, smallUnary().withPath("/"+strings.Repeat("a", 900_000)))
	h.clients.sendBatch(32, 70, smallUnary().withPath("/"+strings.Repeat("a", 50_000)))
}

// sendGzipBodies fills the buffer with compressed bodies, which need additional memory to decompress. Exchanges are
// then shed, but none that was admitted may lose an event.
func sendGzipBodies(h *harness, rng *rand.Rand) {
	var body bytes.Buffer
	writer := gzip.NewWriter(&body)
	for range 10_000 {
		fmt.Fprintf(writer, "%x%x\n", rng.Uint64(), rng.Uint64())
	}
	_ = writer.Close()

	sendEchoBatch(h, 8, 40, "gzip", body.Bytes())
	if lost := h.fullStatus().Events.Lost; len(lost) != 1 || lost["shed"] == 0 {
		h.t.Errorf("got lost events %v, want only shed ones", lost)
	}
}

// sendDecompressionBombs sends small bodies that decompress to 300 MiB, in each supported content coding.
func sendDecompressionBombs(h *harness, _ *rand.Rand) {
	compressors := map[string]func(io.Writer) io.WriteCloser{
		"gzip": func(w io.Writer) io.WriteCloser { return gzip.NewWriter(w) },
		"br":   func(w io.Writer) io.WriteCloser { return brotli.NewWriterLevel(w, brotli.BestSpeed) },
		"zstd": func(w io.Writer) io.WriteCloser {
			writer, err := zstd.NewWriter(w, zstd.WithEncoderConcurrency(1))
			if err != nil {
				h.t.Fatal("failed to create zstd writer:", err)
			}
			return writer
		},
	}

	zeros := make([]byte, mebibyte)
	for encoding, newCompressor := range compressors {
		var bomb bytes.Buffer
		writer := newCompressor(&bomb)
		for range 300 {
			_, _ = writer.Write(zeros)
		}
		_ = writer.Close()

		sendEchoBatch(h, 4, 3, encoding, bomb.Bytes())
	}
}

// sendEchoBatch runs concurrent clients that each call sendEcho requestsPerClient times.
func sendEchoBatch(h *harness, clients, requestsPerClient int, contentEncoding string, body []byte) {
	var wg sync.WaitGroup
	for range clients {
		wg.Go(func() {
			for range requestsPerClient {
				id := h.clients.newPlan(exchangeSpec{pattern: patternEcho}).id()
				h.clients.results.set(id, sendEcho(h, id, contentEncoding, body))
			}
		})
	}
	wg.Wait()
}

// sendEcho posts an encoded body. The exchange succeeds if the same bytes come back.
func sendEcho(h *harness, exchangeID, contentEncoding string, body []byte) clientResult {
	req, err := http.NewRequest(http.MethodPost, h.URL+"/v1/models/m:echo", bytes.NewReader(body))
	if err != nil {
		return clientResult{errorMessage: err.Error()}
	}
	req.Header.Set("Content-Encoding", contentEncoding)
	req.Header.Set(requestIDHeader, exchangeID)

	resp, err := h.clients.http1.RoundTrip(req)
	if err != nil {
		return clientResult{errorMessage: err.Error()}
	}
	defer resp.Body.Close()

	respBody, err := io.ReadAll(resp.Body)
	return clientResult{succeeded: err == nil && bytes.Equal(respBody, body), statusCode: resp.StatusCode}
}

// leaveResponsesUnread stalls many large HTTP/2 responses until other requests on the same connection have finished.
func leaveResponsesUnread(h *harness, _ *rand.Rand) {
	const stalledClients = 48
	release := make(chan struct{})
	var wg sync.WaitGroup
	for range stalledClients {
		wg.Go(func() { h.clients.send(unary(100, 6*mebibyte).overHTTP2().stallResponseUntil(release)) })
	}
	agenttest.Eventually(h.t, "the model has started all responses", func() bool {
		return len(h.model.results.snapshot()) >= stalledClients
	})

	h.clients.sendBatch(4, 50, smallUnary().overHTTP2(), unary(100_000, 100_000).overHTTP2())
	close(release)
	wg.Wait()
}

func openIdleStreams(h *harness, _ *rand.Rand) {
	exceedRequestLimit(h, idleSSEStream(), h.model.resumeIdleStreams)
}

func openStalledRequests(h *harness, _ *rand.Rand) {
	release := make(chan struct{})
	exceedRequestLimit(h, unary(120_000, 300).stallRequestUntil(release), func() { close(release) })
}

// exceedRequestLimit starts more concurrent exchanges than the agent admits, and checks that the additional ones have
// to wait. The exchanges must block until unblock is called.
func exceedRequestLimit(h *harness, spec exchangeSpec, unblock func()) {
	h.t.Helper()
	const (
		clients   = 2500
		batchSize = 250
	)
	limit := h.fullStatus().RequestLimit

	var wg sync.WaitGroup
	for clientCount := int64(1); clientCount <= clients; clientCount++ {
		wg.Go(func() { h.clients.send(spec) })
		if clientCount%batchSize == 0 {
			agenttest.Eventually(h.t, "the agent has admitted as many requests as it can", func() bool {
				return h.fullStatus().OpenRequests >= min(clientCount, limit)
			})
		}
	}
	if got := h.fullStatus().OpenRequests; got > limit {
		h.t.Errorf("got %d open requests, want at most %d", got, limit)
	}

	unblock()
	wg.Wait()
	h.t.Logf("the agent admits %d of %d concurrent requests", limit, clients)
}

// openSlowlorisConnections sends incomplete requests on many connections while regular clients run, and then closes
// those connections.
func openSlowlorisConnections(h *harness, _ *rand.Rand) {
	const connections = 300
	var conns []net.Conn
	for i := range connections {
		id := exchangePlan{prefix: "slowloris", number: uint64(i), pattern: patternAbandoned}.id()
		h.clients.results.set(id, clientResult{})

		partialHeader := "POST " + predictPath + " HTTP/1.1\r\nHost: m\r\nX-Request-Id: " + id + "\r\n"
		completeHeader := partialHeader + "Content-Length: 1000000\r\n\r\n"
		partialRequests := []string{
			"",
			"P",
			partialHeader,
			partialHeader + "X-A: " + strings.Repeat("a", 4000),
			completeHeader,
			completeHeader + "a",
		}

		conn := h.Dial()
		defer conn.Close()
		fmt.Fprint(conn, partialRequests[i%len(partialRequests)])
		conns = append(conns, conn)
	}

	// A third of the connections have sent a complete header, and so count as open requests.
	agenttest.Eventually(h.t, "the agent is waiting for the request bodies", func() bool {
		return h.fullStatus().OpenRequests >= connections/3
	})

	stopLoad := h.clients.startBackgroundLoad(4, smallUnary(), smallUnary().overHTTP2(), sseStream(), grpcStream())
	for _, conn := range conns {
		fmt.Fprint(conn, "a")
	}
	h.waitForMoreExchanges(40)
	stopLoad()
}

// floodAdminPort keeps many connections to the admin port open: silent ones, incomplete requests and metrics scrapes.
func floodAdminPort(h *harness, _ *rand.Rand) {
	const maxOpenFiles = 500
	address := strings.TrimPrefix(h.AdminURL, "http://")
	payloads := []string{"", "G", "GET /metrics HTTP/1.1\r\nHost: a\r\n\r\n"}

	for i := range 2000 {
		conn, err := net.DialTimeout("tcp", address, time.Second)
		if err != nil {
			break // The kernel's accept queue is full.
		}
		defer conn.Close()
		_, _ = io.WriteString(conn, payloads[i%len(payloads)])
	}

	h.clients.sendBatch(4, 50, smallUnary(), smallUnary().overHTTP2())
	if got := h.openFileCount(); got > maxOpenFiles {
		h.t.Errorf("got %d open file descriptors, want at most %d", got, maxOpenFiles)
	}
}
