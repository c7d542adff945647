/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package admin_test

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"go.uber.org/zap/zaptest"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
	"github.com/sidenote-dev/sidenote/pkg/agent/delivery"
)

func serve(t *testing.T, state func() admin.Status) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		admin.Serve(ctx, listener, state, zaptest.NewLogger(t))
	}()
	t.Cleanup(func() {
		cancel()
		<-ended
	})
	return listener.Addr().String()
}

func get(t *testing.T, url string) (int, string) {
	t.Helper()
	response, err := http.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, string(body)
}

func TestPages(t *testing.T) {
	now := admin.Status{Events: delivery.Stats{Sent: 7, Lost: map[string]uint64{"memory": 2, "retries": 1}}}
	address := "http://" + serve(t, func() admin.Status { return now })
	if status, _ := get(t, address+"/healthz"); status != http.StatusOK {
		t.Errorf("/healthz gives %d", status)
	}
	if status, _ := get(t, address+"/readyz"); status != http.StatusServiceUnavailable {
		t.Errorf("/readyz gives %d while the model isn't there", status)
	}
	now.Ready = true
	if status, _ := get(t, address+"/readyz"); status != http.StatusOK {
		t.Errorf("/readyz gives %d", status)
	}
	var told admin.Status
	if _, body := get(t, address+"/status"); json.Unmarshal([]byte(body), &told) != nil || told.Events.Sent != 7 {
		t.Errorf("/status gives %s", body)
	}
	_, text := get(t, address+"/metrics")
	parser := expfmt.NewTextParser(model.LegacyValidation)
	families, err := parser.TextToMetricFamilies(strings.NewReader(text))
	if err != nil {
		t.Fatal("/metrics is no text of Prometheus:", err)
	}
	lost := families["sidenote_events_lost_total"].GetMetric()
	if len(lost) != 2 || lost[0].GetLabel()[0].GetValue() != "memory" || lost[0].GetCounter().GetValue() != 2 {
		t.Errorf("of lost events /metrics has %v", lost)
	}
	documented(t, text)
}

// documented compares the metrics with the table of docs/guides/troubleshooting.md.
func documented(t *testing.T, text string) {
	page, err := os.ReadFile("../../../docs/guides/troubleshooting.md")
	if err != nil {
		t.Fatal(err)
	}
	rows := make(map[string]bool)
	for _, row := range regexp.MustCompile("(?m)^\\| `(sidenote_\\w+)").FindAllStringSubmatch(string(page), -1) {
		rows[row[1]] = true
	}
	for _, metric := range regexp.MustCompile(`(?m)^# TYPE (\w+)`).FindAllStringSubmatch(text, -1) {
		if !rows[metric[1]] {
			t.Errorf("docs/guides/troubleshooting.md doesn't say when to act on %s", metric[1])
		}
		delete(rows, metric[1])
	}
	for name := range rows {
		t.Errorf("docs/guides/troubleshooting.md has %s, which doesn't exist", name)
	}
}

// TestIdleClientsTakeNoRoom: who connects and says nothing is cut off, and others are served.
func TestIdleClientsTakeNoRoom(t *testing.T) {
	address := serve(t, func() admin.Status { return admin.Status{} })
	for range 100 {
		connection, err := net.DialTimeout("tcp", address, time.Second)
		if err != nil {
			t.Fatal(err)
		}
		defer connection.Close()
	}
	if status, _ := get(t, "http://"+address+"/healthz"); status != http.StatusOK {
		t.Errorf("/healthz gives %d", status)
	}
}
