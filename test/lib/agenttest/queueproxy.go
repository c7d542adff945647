/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agenttest

import (
	"encoding/json"
	"net/url"
	"strconv"
	"strings"
	"testing"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/sidenote-dev/sidenote/test/lib/queueproxy"
)

// queueProxyDrainLogMessage is what Knative's queue-proxy logs when it receives SIGTERM.
const queueProxyDrainLogMessage = "Received TERM signal"

// QueueProxy returns a Launcher that runs Sidenote's queue-proxy instead of an agent, and passes it the agent's
// arguments in a pod annotation. binary is the output of queueproxy.Build, and service is "namespace/name".
func QueueProxy(binary, service string) Launcher {
	return func(t testing.TB, args []string) *Agent {
		t.Helper()
		return RunQueueProxy(t, binary, queueproxy.Pod{
			Directory:   t.TempDir(),
			Service:     service,
			Revision:    Revision,
			UserPort:    targetPort(args),
			Annotations: queueproxy.AgentAnnotations(args),
		})
	}
}

// targetPort returns the port of the last --target argument.
func targetPort(args []string) int {
	var port int
	for _, arg := range args {
		target, ok := strings.CutPrefix(arg, "--target=")
		if !ok {
			continue
		}
		if targetURL, err := url.Parse(target); err == nil {
			port, _ = strconv.Atoi(targetURL.Port())
		}
	}
	return port
}

// RunQueueProxy runs the queue-proxy of pod until the test finishes. The result's AdminURL is the metrics endpoint,
// and its Status is derived from the metrics.
func RunQueueProxy(t testing.TB, binary string, pod queueproxy.Pod) *Agent {
	t.Helper()
	cmd, servingAddress, metricsAddress, err := pod.Command(binary)
	if err != nil {
		t.Fatal("failed to prepare the queue-proxy command:", err)
	}

	agent := startProcess(t, cmd)
	agent.URL = "http://" + servingAddress
	agent.AdminURL = "http://" + metricsAddress
	agent.statusJSON = agent.statusFromMetrics
	agent.drainLogMessage = queueProxyDrainLogMessage

	Eventually(t, "queue-proxy is listening", func() bool {
		return agent.Exited() || agent.IsListening()
	})
	// A separate goroutine opens the metrics port, so it may lag behind the serving port.
	Eventually(t, "queue-proxy's metrics port is open", func() bool {
		return acceptsConnections(metricsAddress) || agent.Exited()
	})
	if agent.Exited() {
		t.Fatalf("queue-proxy exited during startup: %s", agent.Logs)
	}
	return agent
}

// statusFromMetrics builds the equivalent of the agent's /status response from queue-proxy's metrics.
func (a *Agent) statusFromMetrics() string {
	a.t.Helper()
	parser := expfmt.NewTextParser(model.LegacyValidation)
	families, err := parser.TextToMetricFamilies(strings.NewReader(a.AdminBody("/metrics")))
	if err != nil {
		a.t.Fatal("failed to parse /metrics:", err)
	}

	// byReason sums the series of a counter or gauge by their reason label.
	byReason := func(name string) map[string]uint64 {
		values := make(map[string]uint64)
		for _, metric := range families[name].GetMetric() {
			reason := ""
			for _, label := range metric.GetLabel() {
				if label.GetName() == "reason" {
					reason = label.GetValue()
				}
			}
			// /status omits a reason that has not occurred.
			if count := uint64(metric.GetCounter().GetValue() + metric.GetGauge().GetValue()); count > 0 {
				values[reason] += count
			}
		}
		return values
	}
	// value returns a metric that has no reason label.
	value := func(name string) uint64 { return byReason(name)[""] }

	status := Status{
		Ready:          true,
		Omitted:        byReason("sidenote_events_without_body_total"),
		Unsplit:        byReason("sidenote_connections_unsplit_total"),
		MemoryUsed:     int64(value("sidenote_memory_used_bytes")),
		MemoryLimit:    int64(value("sidenote_memory_limit_bytes")),
		OpenRequests:   int64(value("sidenote_requests_in_flight")),
		SettingsErrors: value("sidenote_settings_errors_total"),
	}
	events := &status.Events
	events.Sent = value("sidenote_events_sent_total")
	events.DeadLettered = value("sidenote_events_dead_lettered_total")
	events.Pending = value("sidenote_events_pending")
	events.Retried = value("sidenote_retries_total")
	events.Lost = byReason("sidenote_events_lost_total")
	events.Filtered = byReason("sidenote_events_filtered_total")

	// No metric exposes the last sequence number, so add up the outcomes.
	events.Numbered = events.Sent + events.DeadLettered + events.Pending
	for _, count := range events.Lost {
		events.Numbered += count
	}

	body, _ := json.Marshal(status) // Status has no field that can fail to marshal.
	return string(body)
}
