//go:build faults

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package faults

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// shutdownLogMessage is the log entry in which the agent reports its final delivery statistics.
const shutdownLogMessage = "agent stopped"

// harness extends agenttest.Harness with a load generator, a faulty network in front of the sink, and a model and
// sinks that verify what they receive.
type harness struct {
	*agenttest.Harness
	t *testing.T

	clients *loadGenerator
	model   *verifyingModel
	network *faultyNetwork
	sink    *verifyingSink
	// deadLetterSink is nil unless withDeadLetterSink is used.
	deadLetterSink *verifyingSink
	// exchangesBeforeRestart is the number of exchanges that earlier agent processes handled.
	exchangesBeforeRestart uint64
}

type harnessConfig struct {
	agentOptions []agenttest.Option
	// deliveryFields are the YAML fields of the agent's delivery setting.
	deliveryFields []string
	// commandPrefix is a wrapper command that executes the agent.
	commandPrefix []string
	// newMountNamespace gives the agent a private mount namespace, whose mounts disappear when it exits.
	newMountNamespace bool
	useQueueProxy     bool

	sinkCert       *tls.Certificate
	sinkCAPEM      string
	deadLetterSink *verifyingSink
}

type option func(*harnessConfig)

// withQueueProxy runs Sidenote's queue-proxy instead of the agent.
func withQueueProxy(c *harnessConfig) {
	c.useQueueProxy = true
}

func withArgs(args ...string) option {
	return func(c *harnessConfig) { c.agentOptions = append(c.agentOptions, agenttest.WithArgs(args...)) }
}

// withModel replaces the verifying model.
func withModel(model http.Handler) option {
	return func(c *harnessConfig) { c.agentOptions = append(c.agentOptions, agenttest.WithModel(model)) }
}

func withSettings(lines ...string) option {
	return func(c *harnessConfig) { c.agentOptions = append(c.agentOptions, agenttest.WithSettings(lines...)) }
}

// withDelivery adds YAML fields to the agent's delivery setting.
func withDelivery(fields ...string) option {
	return func(c *harnessConfig) { c.deliveryFields = append(c.deliveryFields, fields...) }
}

// withShortDeliveryTimeout makes delivery attempts time out after one second.
func withShortDeliveryTimeout() option {
	return withDelivery("timeout: 1s")
}

func withDeadLetterSink(sink *verifyingSink) option {
	return func(c *harnessConfig) {
		c.deadLetterSink = sink
		c.deliveryFields = append(c.deliveryFields, "deadLetterSink: {url: '"+sink.URL+"'}")
	}
}

// withSinkTLS makes the sink serve TLS, and configures the agent with its CA and the OIDC audience sinkAudience.
func withSinkTLS(cert *tls.Certificate, caPEM string) option {
	return func(c *harnessConfig) {
		c.sinkCert = cert
		c.sinkCAPEM = caPEM
	}
}

const sinkAudience = "the-sink"

// withSpool gives the agent a 64 MiB spool in dir.
func withSpool(dir string) option {
	return withArgs("--spool-dir="+dir, fmt.Sprintf("--spool-bytes=%d", 64*mebibyte))
}

// withCommandPrefix runs the agent through a wrapper command. The agent must keep the wrapper's PID.
func withCommandPrefix(prefix ...string) option {
	return func(c *harnessConfig) { c.commandPrefix = prefix }
}

func withMountNamespace(c *harnessConfig) {
	c.newMountNamespace = true
}

func (c *harnessConfig) launcher() agenttest.Launcher {
	if c.useQueueProxy {
		return agenttest.QueueProxy(queueProxyBinary, "models/"+agenttest.Source)
	}
	return agenttest.Process(func(args []string) *exec.Cmd {
		argv := slices.Concat(c.commandPrefix, []string{agentBinary}, args)
		cmd := exec.Command(argv[0], argv[1:]...)
		cmd.Env = []string{"K_REVISION=" + agenttest.Revision}
		if *agentProcs > 0 {
			cmd.Env = append(cmd.Env, fmt.Sprintf("GOMAXPROCS=%d", *agentProcs))
		}
		if c.newMountNamespace {
			cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
		}
		return cmd
	})
}

// deliveryOptions returns the options that make the agent deliver events to sinkAddress.
func (c *harnessConfig) deliveryOptions(sinkAddress string) []agenttest.Option {
	var opts []agenttest.Option
	if c.sinkCert == nil {
		opts = append(opts, agenttest.WithArgs("--sink=http://"+sinkAddress))
	} else {
		sink := fmt.Sprintf("sink: {url: 'https://%s', audience: %s, caCerts: %q}",
			sinkAddress, sinkAudience, c.sinkCAPEM)
		opts = append(opts, agenttest.WithoutSink, agenttest.WithSettings(sink))
	}

	if len(c.deliveryFields) > 0 {
		opts = append(opts, agenttest.WithSettings("delivery: {"+strings.Join(c.deliveryFields, ", ")+"}"))
	}
	return opts
}

// newHarness starts all components, which run until the test finishes. The network starts out healthy.
func newHarness(t *testing.T, opts ...option) *harness {
	t.Helper()
	var config harnessConfig
	for _, opt := range opts {
		opt(&config)
	}

	h := &harness{
		t:              t,
		model:          newVerifyingModel(),
		sink:           newVerifyingSink(t, agenttest.WithTLS(config.sinkCert)),
		deadLetterSink: config.deadLetterSink,
	}
	h.network = newFaultyNetwork(t, h.sink.Address)

	agentOptions := slices.Concat(
		[]agenttest.Option{agenttest.WithModel(h.model), agenttest.WithSink(h.sink.Sink)},
		config.deliveryOptions(h.network.address),
		config.agentOptions,
	)
	h.Harness = agenttest.NewHarness(t, config.launcher(), agentOptions...)
	h.clients = newLoadGenerator(t, h.URL)
	return h
}

// restartAgent starts a new agent with the same arguments, and points the clients at it.
// The previous agent must have exited.
func (h *harness) restartAgent() {
	h.t.Helper()
	h.Restart()
	h.clients.baseURL = h.URL
	h.exchangesBeforeRestart = h.clients.exchangeCount.Load()
}

// fullStatus returns all fields of /status. agenttest.Agent.Status returns only a subset.
func (h *harness) fullStatus() admin.Status {
	h.t.Helper()
	var status admin.Status
	if err := json.Unmarshal([]byte(h.AdminBody("/status")), &status); err != nil {
		h.t.Fatal("failed to decode /status:", err)
	}
	return status
}

// observe combines the agent's statistics with the current records of the clients, the model and the sinks.
// The statistics are read first, so every event that they count as sent is in the sink's records.
func (h *harness) observe(stats admin.EventStats) observations {
	obs := observations{
		stats:         stats,
		clientResults: h.clients.results.snapshot(),
		modelResults:  h.model.results.snapshot(),
		sinkEvents:    h.sink.receivedEvents(),
	}
	if h.deadLetterSink != nil {
		obs.deadLetters = h.deadLetterSink.receivedEvents()
	}
	return obs
}

// observeAfterRequests waits until no request is in flight, and returns the observations. Events may still be pending.
func (h *harness) observeAfterRequests() observations {
	h.t.Helper()
	h.waitForOpenRequests(0)
	return h.observe(h.fullStatus().Events)
}

// observeWhenIdle waits until no request or event is pending and all event memory is released, and returns the
// observations.
func (h *harness) observeWhenIdle() observations {
	h.t.Helper()
	// The statistics must come from the idle moment. A periodic report may be pending right after it.
	var status admin.Status
	agenttest.Eventually(h.t, "the agent is idle", func() bool {
		status = h.fullStatus()
		return status.OpenRequests == 0 && status.Events.Pending == 0 && status.MemoryUsed == 0
	})
	return h.observe(status.Events)
}

// observeAfterKill returns the observations without statistics, which a killed agent cannot report.
func (h *harness) observeAfterKill() observations {
	return h.observe(admin.EventStats{})
}

// observeAfterShutdown returns the observations with the statistics that the agent logged when it shut down.
func (h *harness) observeAfterShutdown() observations {
	h.t.Helper()
	for line := range strings.Lines(h.Logs.String()) {
		var entry struct {
			Message string
			Events  admin.EventStats
		}
		if json.Unmarshal([]byte(line), &entry) == nil && entry.Message == shutdownLogMessage {
			return h.observe(entry.Events)
		}
	}
	h.t.Fatalf("the agent's log has no %q entry", shutdownLogMessage)
	return observations{}
}

// waitForOpenRequests waits until exactly n requests are in flight.
func (h *harness) waitForOpenRequests(n int64) {
	h.t.Helper()
	agenttest.Eventually(h.t, fmt.Sprintf("%d requests are in flight", n), func() bool {
		return h.fullStatus().OpenRequests == n
	})
}

// waitForMoreExchanges waits until the background load has started n more exchanges.
func (h *harness) waitForMoreExchanges(n int) {
	h.t.Helper()
	want := h.clients.exchangeCount.Load() + uint64(n)
	agenttest.Eventually(h.t, fmt.Sprintf("clients have started %d more exchanges", n), func() bool {
		return h.clients.exchangeCount.Load() >= want
	})
}

// waitForRetries waits for n more delivery retries, which shows that a fault has reached the agent.
func (h *harness) waitForRetries(n uint64) {
	h.t.Helper()
	want := h.fullStatus().Events.Retried + n
	agenttest.Eventually(h.t, fmt.Sprintf("the agent has retried %d more times", n), func() bool {
		return h.fullStatus().Events.Retried >= want
	})
}

// waitForDelivery waits until the sink has both events of an exchange. The sink must be reachable.
func (h *harness) waitForDelivery(exchangeID string) {
	h.t.Helper()
	agenttest.EventuallyWithin(h.t, 30*time.Second, "the sink has both events of "+exchangeID, func() bool {
		return h.sink.hasBothEvents(exchangeID)
	})
}

// verifyDeliveryWorks sends one more request and waits for its events.
func (h *harness) verifyDeliveryWorks() {
	h.t.Helper()
	agenttest.Eventually(h.t, "the agent admits every exchange", func() bool { return !h.fullStatus().Shedding })
	h.waitForDelivery(h.clients.send(smallUnary()))
}

// waitUntilSpooled waits until the current agent has emitted the events of all its exchanges, and every pending event
// is on disk.
func (h *harness) waitUntilSpooled() {
	h.t.Helper()
	h.waitForOpenRequests(0)
	agenttest.Eventually(h.t, "all pending events are spooled", func() bool {
		stats := h.fullStatus().Events
		exchanges := h.clients.exchangeCount.Load() - h.exchangesBeforeRestart
		return stats.Pending == stats.Spooled && stats.Numbered >= 2*exchanges
	})
}

// waitForCleanExit waits for the process to exit, and checks that its exit code is 0.
func (h *harness) waitForCleanExit() {
	h.t.Helper()
	if exitCode := h.Wait(); exitCode != 0 {
		h.t.Errorf("got exit code %d, want 0", exitCode)
	}
}

// openFileCount returns the number of file descriptors that the agent has open.
func (h *harness) openFileCount() int {
	h.t.Helper()
	entries, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", h.PID))
	if err != nil {
		h.t.Fatal("failed to list the agent's file descriptors:", err)
	}
	return len(entries)
}

// quitAndCountGoroutines sends SIGQUIT, on which the Go runtime dumps all goroutine stacks and exits.
// It returns the number of stacks, without the garbage collector's workers. The first collection starts one per core.
func (h *harness) quitAndCountGoroutines() int {
	h.t.Helper()
	h.Signal(syscall.SIGQUIT)
	h.Wait()
	logs := h.Logs.String()
	return strings.Count(logs, "\ngoroutine ") - strings.Count(logs, "\ncreated by runtime.gcBgMarkStartWorkers")
}
