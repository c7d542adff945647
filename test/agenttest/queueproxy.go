/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agenttest

import (
	"encoding/json"
	"net"
	"net/url"
	"strconv"
	"strings"
	"testing"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/sidenote-dev/sidenote/test/queueproxy"
)

// QueueProxy runs queue-proxies that do what an agent does with these arguments. The path is that of a program which
// queueproxy.Build has built.
func QueueProxy(path, service string) Launcher {
	return func(t testing.TB, line []string) *Agent {
		t.Helper()
		pod := queueproxy.Pod{Directory: t.TempDir(), Service: service, Revision: Revision, Annotations: queueproxy.CaptureAnnotations(line)}
		for _, argument := range line {
			if target, found := strings.CutPrefix(argument, "--target="); found {
				if parsed, err := url.Parse(target); err == nil {
					pod.Port, _ = strconv.Atoi(parsed.Port())
				}
			}
		}
		return RunQueueProxy(t, path, pod)
	}
}

// RunQueueProxy runs the queue-proxy of a pod until the test ends.
func RunQueueProxy(t testing.TB, path string, pod queueproxy.Pod) *Agent {
	t.Helper()
	command, at, metrics, err := pod.Command(path)
	if err != nil {
		t.Fatal("preparing a pod:", err)
	}
	a := run(t, command)
	a.URL, a.AdminURL = "http://"+at, "http://"+metrics
	a.status, a.drains = a.measured, "Received TERM signal"
	Eventually(t, "queue-proxy serves", func() bool { return a.Exited() || a.IsListening() })
	Eventually(t, "queue-proxy serves its metrics", func() bool { // A goroutine of its own opens that port.
		connection, err := net.Dial("tcp", metrics)
		if err == nil {
			connection.Close()
		}
		return err == nil || a.Exited()
	})
	return a
}

// measured returns what /status says of an agent, from the metrics of a queue-proxy.
func (a *Agent) measured() string {
	a.t.Helper()
	parser := expfmt.NewTextParser(model.LegacyValidation)
	families, err := parser.TextToMetricFamilies(strings.NewReader(a.AdminBody("/metrics")))
	if err != nil {
		a.t.Fatal("/metrics is no text of Prometheus:", err)
	}
	by := func(name string) map[string]uint64 {
		values := make(map[string]uint64)
		for _, metric := range families["sidenote_"+name].GetMetric() {
			reason := ""
			for _, label := range metric.GetLabel() {
				if label.GetName() == "reason" {
					reason = label.GetValue()
				}
			}
			values[reason] += uint64(metric.GetCounter().GetValue() + metric.GetGauge().GetValue())
		}
		return values
	}
	var s Status
	s.Events.Sent, s.Events.DeadLettered = by("events_sent_total")[""], by("events_dead_lettered_total")[""]
	s.Events.Pending, s.Events.Retried = by("events_pending")[""], by("retries_total")[""]
	s.Events.Lost, s.Events.Filtered, s.Omitted = by("events_lost_total"), by("events_filtered_total"), by("events_without_body_total")
	s.Events.Numbered = s.Events.Sent + s.Events.DeadLettered + s.Events.Pending
	for _, lost := range s.Events.Lost {
		s.Events.Numbered += lost
	}
	s.MemoryUsed, s.OpenRequests = int64(by("memory_used_bytes")[""]), int64(by("requests_in_flight")[""])
	s.SettingsErrors, s.Ready = by("settings_errors_total")[""], true
	page, _ := json.Marshal(s) // They are numbers.
	return string(page)
}
