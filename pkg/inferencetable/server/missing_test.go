/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package server_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/embedded"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/completeness"
)

// scrapeSeries returns the labels and the value of each series of a metric.
func scrapeSeries(t *testing.T, s *embedded.Server, metric string) (series []string) {
	t.Helper()
	pattern := regexp.MustCompile(`(?m)^` + metric + `(\{.*)`)
	for _, match := range pattern.FindAllStringSubmatch(getBody(t, s.EventHandler(), "/metrics"), -1) {
		series = append(series, match[1])
	}
	return series
}

func getBody(t *testing.T, handler http.Handler, path string) string {
	t.Helper()
	response := httptest.NewRecorder()
	handler.ServeHTTP(response, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost"+path, nil))
	if response.Code != http.StatusOK {
		t.Fatalf("GET %s: got %d %s", path, response.Code, response.Body)
	}
	return response.Body.String()
}

func appendReport(t *testing.T, s *embedded.Server, service string, sequence uint64, at time.Time) {
	t.Helper()
	event := &table.Event{Kind: table.KindReport, Sequence: sequence, Time: at, ReceivedAt: at}
	event.Exchange = table.Exchange{Namespace: "a", Service: service, AgentInstance: service}
	copy(event.ID[:], fmt.Sprint(sequence, service))
	mustSucceed(t, s.Database.Append(t.Context(), event))
}

func TestMissingEventsMetric(t *testing.T) {
	now := time.Date(2026, 12, 21, 23, 0, 0, 0, time.UTC)
	clock := func() time.Time { return now }
	options := embedded.Options{DB: db.Options{Dir: t.TempDir(), Syncer: fsync.None{}, Now: clock}}
	s, err := embedded.Open(options)
	mustSucceed(t, err)
	defer func() { mustSucceed(t, s.Close()) }()
	expect := func(when string, want ...string) {
		t.Helper()
		if diff := cmp.Diff(want, scrapeSeries(t, s, "sidenote_table_missing_events")); diff != "" {
			t.Errorf("%s (-want, +got):\n%s", when, diff)
		}
	}
	const first, second = `{day="2026-12-21",model_namespace="a",service="chat"} `,
		`{day="2026-12-22",model_namespace="a",service="chat"} `

	appendReport(t, s, "chat", 1, now)
	expect("without a gap", first+"0")
	appendReport(t, s, "chat", 5, now)
	sentAt := now
	now = now.Add(completeness.WatermarkDelay - time.Minute)
	expect("while the events may be on their way", first+"0")
	now = now.Add(3 * time.Minute)
	expect("with a gap below the watermark", first+"3")
	appendReport(t, s, "chat", 3, sentAt)
	expect("after a retry", first+"2")

	mustSucceed(t, s.Close())
	s, err = embedded.Open(options)
	mustSucceed(t, err)
	expect("after a restart", first+"2")

	now = now.Add(2 * time.Hour)
	appendReport(t, s, "chat", 7, now.Add(-2*completeness.WatermarkDelay))
	expect("after midnight", first+"2", second+"1")
	now = now.Add(24 * time.Hour)
	expect("a day later", second+"1")
}

func TestSilentAgentsMetric(t *testing.T) {
	now := time.Date(2026, 12, 21, 14, 0, 0, 0, time.UTC)
	s, _ := openIdleServer(t, db.Options{Dir: t.TempDir(), Now: func() time.Time { return now }})
	expect := func(when, want string) {
		t.Helper()
		series := []string{`{day="2026-12-21",model_namespace="a",service="chat"} ` + want}
		if diff := cmp.Diff(series, scrapeSeries(t, s, "sidenote_table_silent_agents")); diff != "" {
			t.Errorf("%s (-want, +got):\n%s", when, diff)
		}
	}

	appendReport(t, s, "chat", 1, now)
	now = now.Add(completeness.WatermarkDelay + time.Minute)
	expect("while the next report may be on its way", "0")
	now = now.Add(5 * time.Minute)
	expect("while the Broker delivers nothing", "1")
	appendReport(t, s, "chat", 7, now)
	expect("after the next report has arrived", "0")
}

func TestMissingEventsMetricIsBounded(t *testing.T) {
	s, _ := openIdleServer(t, db.Options{Dir: t.TempDir()})
	now := time.Now().Add(-2 * completeness.WatermarkDelay)
	for i := range 2010 {
		appendReport(t, s, strconv.Itoa(i), 1, now)
	}
	appendReport(t, s, "999", 78, now)

	series := scrapeSeries(t, s, "sidenote_table_missing_events")
	hasLoss := slices.ContainsFunc(series, func(text string) bool { return strings.HasSuffix(text, `"999"} 76`) })
	if len(series) != 2001 || !hasLoss {
		t.Errorf("got %d series, and the one with a loss: %t, want 2001 and true", len(series), hasLoss)
	}
}
