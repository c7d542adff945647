/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package modelmetrics_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/modelmetrics"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// newRow returns a successful exchange for labels in the form namespace/service/component/team/model.
func newRow(labels string) *table.Exchange {
	values := strings.Split(labels, "/")
	return &table.Exchange{
		Namespace: values[0],
		Service:   values[1],
		Component: values[2],
		Metadata:  map[string]string{"team": values[3]},
		Model:     values[4],
		Failed:    new(false),
	}
}

func newRegistry(collector *modelmetrics.Collector) *prometheus.Registry {
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(collector)
	return registry
}

// scrapeRequests returns the number of requests for each label set, in the form of newRow.
func scrapeRequests(t *testing.T, collector *modelmetrics.Collector) map[string]int {
	t.Helper()
	families, err := newRegistry(collector).Gather()
	if err != nil || len(families) != 1 {
		t.Fatalf("got %d metrics and error %v, want only the requests", len(families), err)
	}
	requests := make(map[string]int)
	for _, metric := range families[0].GetMetric() {
		labels := make(map[string]string)
		for _, label := range metric.GetLabel() {
			labels[label.GetName()] = label.GetValue()
		}
		values := []string{
			labels["model_namespace"], labels["service"], labels["component"], labels["team"], labels["model"],
		}
		requests[strings.Join(values, "/")] += int(metric.GetCounter().GetValue())
	}
	return requests
}

func TestRowsAreWeighted(t *testing.T) {
	const labels = "shop/chat/predictor/risk/small"
	sampled, failed, unanswered := newRow(labels), newRow(labels), newRow(labels)
	sampled.SampledRate = new(int64(10))
	sampled.InputTokens, sampled.CachedTokens, sampled.OutputTokens = new(int64(12)), new(int64(8)), new(int64(3))
	sampled.DurationMS, sampled.FirstTokenMS = new(int64(640)), new(int64(100))
	failed.Failed, failed.SampledRate = new(true), new(int64(0))
	failed.InputTokens, failed.DurationMS, failed.FirstTokenMS = new(int64(5)), new(int64(2)), new(int64(1))
	unanswered.Failed = nil

	collector := modelmetrics.NewCollector("team", nil)
	for _, x := range []*table.Exchange{sampled, failed, unanswered} {
		collector.Observe(x)
	}
	response := httptest.NewRecorder()
	handler := promhttp.HandlerFor(newRegistry(collector), promhttp.HandlerOpts{})
	handler.ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	got := strings.NewReplacer(
		`component="predictor",model="small",model_namespace="shop",`, "",
		`,service="chat",team="risk"`, "",
		`service="chat",team="risk",`, "",
		`service="chat",team="risk"`, "",
	).Replace(response.Body.String())

	for _, want := range []string{
		`requests_total{result="success"} 10`,
		`requests_total{result="failure"} 1`,
		`requests_total{result="unknown"} 1`,
		`tokens_total{type="input"} 125`,
		`tokens_total{type="cached"} 80`,
		`tokens_total{type="output"} 30`,
		`request_duration_seconds_bucket{le="0.32"} 0`,
		`request_duration_seconds_bucket{le="0.64"} 10`,
		`request_duration_seconds_bucket{le="1.28"} 10`,
		`request_duration_seconds_sum{} 6.4`,
		`request_duration_seconds_count{} 10`,
		`time_to_first_token_seconds_sum{} 1`,
		`time_to_first_token_seconds_count{} 10`,
	} {
		if !strings.Contains(got, "\nsidenote_table_model_"+want+"\n") {
			t.Errorf("got no line %s in:\n%s", want, got)
		}
	}
	if strings.Contains(got, `type="cache_write"`) {
		t.Errorf("got a count of tokens that were never reported:\n%s", got)
	}
}

func TestRefusedValues(t *testing.T) {
	collector := modelmetrics.NewCollector("team", nil)
	longest := strings.Repeat("x", 128)
	for _, labels := range []string{"n/s//t/small", "n/s//" + longest + "x/small", "n/s//t/" + longest, "n/\xff//t/m"} {
		collector.Observe(newRow(labels))
	}
	for _, failed := range []*bool{new(true), nil} {
		for _, model := range []string{"small", "secret", ""} {
			x := newRow("n/s//t/" + model)
			x.Failed = failed
			collector.Observe(x)
		}
	}
	want := map[string]int{
		"n/s//t/small": 3, "n/s//_OTHER/small": 1, "n/s//t/" + longest: 1, "n/_OTHER//t/m": 1,
		"n/s//t/_OTHER": 2, "n/s//t/": 2,
	}
	if diff := cmp.Diff(want, scrapeRequests(t, collector)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestInventedValuesLeaveRoomForOthers(t *testing.T) {
	const established, floodRows = "n/s/c/t/small", 2500
	tests := []struct {
		flood, overflow string
		limit           int
		newcomer        string
	}{
		{"n/s/c/t/#", "n/s/c/t/_OTHER", 20, "n/s/c/new/m"},
		{"n/s/c/#/#", "n/s/_OTHER/_OTHER/_OTHER", 500, "n/new/c/t/m"},
		{"n/s/#/#/#", "n/s/_OTHER/_OTHER/_OTHER", 500, "n/new/c/t/m"},
		{"n/#/#/#/#", "n/_OTHER/_OTHER/_OTHER/_OTHER", 1000, "new/s/c/t/m"},
		{"#/#/#/#/#", "_OTHER/_OTHER/_OTHER/_OTHER/_OTHER", 2000, ""},
	}
	for _, test := range tests {
		t.Run(test.flood, func(t *testing.T) {
			collector := modelmetrics.NewCollector("team", nil)
			collector.Observe(newRow(established))
			for i := range floodRows {
				collector.Observe(newRow(strings.ReplaceAll(test.flood, "#", strconv.Itoa(i))))
			}
			collector.Observe(newRow(established))
			want := map[string]int{established: 2, test.overflow: floodRows - (test.limit - 1)}
			for i := range test.limit - 1 {
				want[strings.ReplaceAll(test.flood, "#", strconv.Itoa(i))] = 1
			}
			if test.newcomer != "" {
				collector.Observe(newRow(test.newcomer))
				want[test.newcomer] = 1
			}
			got := scrapeRequests(t, collector)
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

func TestIdleLabelSetsMakeRoom(t *testing.T) {
	now := time.Now()
	collector := modelmetrics.NewCollector("team", func() time.Time { return now })
	for i := range 20 {
		collector.Observe(newRow(fmt.Sprint("n/s/c/t/", i)))
	}
	now = now.Add(23 * time.Hour)
	collector.Observe(newRow("n/s/c/t/0"))
	if got := len(scrapeRequests(t, collector)); got != 20 {
		t.Errorf("got %d label sets after 23 hours, want 20", got)
	}

	now = now.Add(time.Hour)
	scrapeRequests(t, collector)
	collector.Observe(newRow("n/s/c/t/new"))
	if diff := cmp.Diff(map[string]int{"n/s/c/t/0": 2, "n/s/c/t/new": 1}, scrapeRequests(t, collector)); diff != "" {
		t.Errorf("after 24 hours (-want +got):\n%s", diff)
	}
}

// BenchmarkScrape measures a scrape with all label sets in use, and all of their series.
func BenchmarkScrape(b *testing.B) {
	collector := modelmetrics.NewCollector("team", nil)
	for i := range 2000 {
		x := newRow(fmt.Sprintf("namespace-%d/service/predictor/team/model", i))
		one := new(int64(1))
		x.InputTokens, x.CachedTokens, x.CacheWriteTokens, x.OutputTokens = one, one, one, one
		x.DurationMS, x.FirstTokenMS = one, one
		collector.Observe(x)
	}
	handler := promhttp.HandlerFor(newRegistry(collector), promhttp.HandlerOpts{})
	b.ReportAllocs()
	for b.Loop() {
		response := httptest.NewRecorder()
		response.Body = nil
		handler.ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	}
}

func TestMadeUpNamesDisplaceNoModel(t *testing.T) {
	const prefix = "shop/chat/predictor/risk/"
	collector := modelmetrics.NewCollector("team", nil)
	observe := func(requested, served string) {
		row := newRow(prefix + requested)
		row.ResponseModel = served
		collector.Observe(row)
	}
	observe("chat", "llama")
	for i := range 100 {
		observe(fmt.Sprint("made-up-", i), "llama")
		scrapeRequests(t, collector)
	}
	observe("chat", "llama")
	observe("llama", "llama")
	observe("code", "qwen")

	got := scrapeRequests(t, collector)
	for model, want := range map[string]int{"chat": 2, "llama": 1, "code": 1, "_OTHER": 96} {
		if got[prefix+model] != want {
			t.Errorf("%s: got %d requests, want %d", model, got[prefix+model], want)
		}
	}
}
