/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package admin_test

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/delivery"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// fakeSidecar is a sidecar whose readiness is the field Ready of its status.
type fakeSidecar func() admin.Status

func (f fakeSidecar) Status() admin.Status { return f() }

func (fakeSidecar) PreStop() {}

func (f fakeSidecar) CheckReady() error {
	if status := f(); !status.Ready {
		return errors.New("waiting for the model server at " + status.Model)
	}
	return nil
}

// startServer runs an admin server until the test finishes and returns its address.
func startServer(t *testing.T, getStatus func() admin.Status, logOptions ...zap.Option) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		admin.Serve(ctx, listener, fakeSidecar(getStatus), zaptest.NewLogger(t).WithOptions(logOptions...))
	}()
	t.Cleanup(func() {
		cancel()
		<-done
	})
	return listener.Addr().String()
}

// get requests path, checks the status code and returns the body.
func get(t *testing.T, address, path string, wantCode int) string {
	t.Helper()
	response, err := http.Get("http://" + address + path)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()

	if response.StatusCode != wantCode {
		t.Errorf("GET %s: got status %d, want %d", path, response.StatusCode, wantCode)
	}
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(body)
}

// exampleStatus has at least one sample for every labeled metric.
func exampleStatus() admin.Status {
	return admin.Status{
		Events: delivery.Stats{
			Sent:     7,
			Lost:     map[string]uint64{"memory": 2, "retries": 1},
			Filtered: map[string]uint64{"path": 4},
		},
		DroppedHTTP2Connections: map[string]uint64{"dial": 1},
		Omitted:                 map[string]uint64{"size": 3},
		Unsplit:                 map[string]uint64{"protocol": 1},
		Redacted:                admin.RuleCounts{"field": {"a\"\\\n\u200b,b": 1}},
	}
}

func TestHealthEndpoints(t *testing.T) {
	var ready atomic.Bool
	address := startServer(t, func() admin.Status { return admin.Status{Ready: ready.Load()} })

	get(t, address, "/healthz", http.StatusOK)
	get(t, address, "/readyz", http.StatusServiceUnavailable)

	ready.Store(true)
	get(t, address, "/readyz", http.StatusOK)
}

func TestStatusEndpoint(t *testing.T) {
	body := get(t, startServer(t, exampleStatus), "/status", http.StatusOK)

	var status admin.Status
	if err := json.Unmarshal([]byte(body), &status); err != nil {
		t.Fatalf("failed to decode %s: %v", body, err)
	}
	if status.Events.Sent != 7 {
		t.Errorf("got %d sent events, want 7", status.Events.Sent)
	}
}

// The metrics reference is generated from admin.Metrics, so /metrics must serve exactly that list.
func TestMetricsEndpoint(t *testing.T) {
	body := get(t, startServer(t, exampleStatus), "/metrics", http.StatusOK)

	parser := expfmt.NewTextParser(model.LegacyValidation)
	families, err := parser.TextToMetricFamilies(strings.NewReader(body))
	if err != nil {
		t.Fatalf("failed to parse /metrics: %v", err)
	}
	if got, want := strings.Count(body, "# TYPE "), len(admin.Metrics); got != want || len(families) != want {
		t.Errorf("got %d TYPE lines and %d metric families, want %d of each", got, len(families), want)
	}

	for _, want := range admin.Metrics {
		family, found := families[want.Name]
		if !found {
			t.Errorf("metric %s is missing", want.Name)
			continue
		}
		if got := strings.ToLower(family.GetType().String()); got != want.Type {
			t.Errorf("%s: got type %q, want %q", want.Name, got, want.Type)
		}
		if got := family.GetHelp(); got != want.Help {
			t.Errorf("%s: got help %q, want %q", want.Name, got, want.Help)
		}
		var labelNames []string
		for _, label := range family.GetMetric()[0].GetLabel() {
			labelNames = append(labelNames, label.GetName())
		}
		if got := strings.Join(labelNames, ","); got != want.Label {
			t.Errorf("%s: got labels %q, want %q", want.Name, got, want.Label)
		}
	}

	if want := `sidenote_events_lost_total{reason="memory"} 2`; !strings.Contains(body, want+"\n") {
		t.Errorf("got no line %s in:\n%s", want, body)
	}
}

// increase() misses the first failure after a restart of the container, unless the series has been 0 in between.
func TestAlertedSeriesExistFromTheStart(t *testing.T) {
	rules, err := os.ReadFile("../../../config/monitoring/rules.yaml")
	if err != nil {
		t.Fatal(err)
	}
	reasons, err := os.ReadFile("../event/reasons.go")
	if err != nil {
		t.Fatal(err)
	}
	body := get(t, startServer(t, func() admin.Status { return admin.Status{} }), "/metrics", http.StatusOK)

	var want []string
	for _, m := range admin.Metrics {
		selector := regexp.MustCompile(`increase\((` + m.Name + `(\{.*?\})?)\[`)
		match := selector.FindSubmatch(rules)
		if match == nil {
			continue
		}
		prefix, values, hasAlternatives := strings.Cut(string(match[1]), `=~"`)
		if !hasAlternatives {
			want = append(want, prefix)
			continue
		}
		for value := range strings.SplitSeq(strings.TrimSuffix(values, `"}`), "|") {
			want = append(want, prefix+`="`+value+`"}`)
		}
	}
	for prefix, name := range map[string]string{
		"Lost":    "sidenote_events_lost_total",
		"Unsplit": "sidenote_connections_unsplit_total",
	} {
		for _, match := range regexp.MustCompile(prefix+`\w+ += ("\w+")`).FindAllSubmatch(reasons, -1) {
			want = append(want, name+"{reason="+string(match[1])+"} 0")
		}
	}
	if len(want) == 0 {
		t.Fatal("got no series to look for")
	}
	for _, series := range want {
		if !strings.Contains(body, "\n"+series) {
			t.Errorf("a new sidecar does not export %s", series)
		}
	}
}

func TestHistogramIsCumulative(t *testing.T) {
	var status admin.Status
	durations := &status.Events.DeliveryDurations
	durations.Counts[1] = 2
	durations.Counts[3] = 1
	durations.Counts[len(delivery.DurationBounds)] = 1
	durations.SumSeconds = 4000.5

	body := get(t, startServer(t, func() admin.Status { return status }), "/metrics", http.StatusOK)

	for _, sample := range []string{
		`_bucket{le="0.001"} 0`,
		`_bucket{le="0.005"} 2`,
		`_bucket{le="0.025"} 2`,
		`_bucket{le="0.1"} 3`,
		`_bucket{le="+Inf"} 4`,
		`_sum 4000.5`,
		`_count 4`,
	} {
		if want := admin.DeliveryDuration.Name + sample; !strings.Contains(body, want+"\n") {
			t.Errorf("/metrics lacks the line %s", want)
		}
	}
}

// If connections waited for a free slot, the probe would wait for the read timeout, and nothing would be logged.
func TestIdleConnectionsDoNotBlockServer(t *testing.T) {
	var warnings atomic.Int64
	countWarnings := zap.Hooks(func(zapcore.Entry) error {
		warnings.Add(1)
		return nil
	})
	address := startServer(t, exampleStatus, countWarnings)
	agenttest.HoldConnections(t, "127.0.0.1", address, 200, "")

	get(t, address, "/healthz", http.StatusOK)
	if warnings.Load() == 0 {
		t.Error("got no warning about evicted connections")
	}
	const none = "\nsidenote_admin_connections_dropped_total 0\n"
	if strings.Contains(get(t, address, "/metrics", http.StatusOK), none) {
		t.Error("got no dropped connections in the metrics")
	}
}
