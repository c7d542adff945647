/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	cehttp "github.com/cloudevents/sdk-go/v2/protocol/http"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/redact"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	chatPath      = "/v1/chat/completions"
	responsesPath = "/v1/responses"
	anthropicPath = "/v1/messages"
	geminiPath    = "/v1beta/models/g:generateContent"
	ollamaPath    = "/api/chat"
	predictPath   = "/v1/models/fraud:predict"
	inferPath     = "/v2/models/m/infer"
)

var noon = time.Date(2026, 12, 21, 12, 0, 0, 0, time.UTC)

// recorder is an Appender that keeps its events, or fails with err.
type recorder struct {
	mu     sync.Mutex
	events []*table.Event
	err    error
}

func (r *recorder) Append(_ context.Context, event *table.Event) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.err == nil {
		r.events = append(r.events, event)
	}
	return r.err
}

// fixture is one table server without storage, whose clock stands at noon.
type fixture struct {
	*Handler
	t        testing.TB
	pipeline *Pipeline
	appender *recorder
	registry *prometheus.Registry
}

func newFixture(t testing.TB, pipelineOptions PipelineOptions, changes ...func(*Options)) *fixture {
	t.Helper()
	pipeline, err := NewPipeline(pipelineOptions)
	if err != nil {
		t.Fatal(err)
	}
	f := &fixture{t: t, pipeline: pipeline, appender: new(recorder), registry: prometheus.NewRegistry()}
	options := Options{
		Appender:   f.appender,
		Pipeline:   pipeline,
		Now:        func() time.Time { return noon },
		Registerer: f.registry,
	}
	for _, change := range changes {
		change(&options)
	}
	f.Handler = NewHandler(options)
	return f
}

func quoteJSON(text string) string {
	quoted, _ := json.Marshal(text) // A string can always be encoded.
	return string(quoted)
}

func redacting(names ...string) PipelineOptions {
	return PipelineOptions{Redact: redact.Options{Names: names}}
}

// ingest returns what the Appender gets for an event.
func (f *fixture) ingest(event *cloudevents.Event) *table.Event {
	f.t.Helper()
	if err := f.Ingest(f.t.Context(), event); err != nil {
		f.t.Fatal(err)
	}
	return f.takeEvent()
}

// takeEvent removes the Appender's only event.
func (f *fixture) takeEvent() *table.Event {
	f.t.Helper()
	if len(f.appender.events) != 1 {
		f.t.Fatalf("got %d events, want 1", len(f.appender.events))
	}
	event := f.appender.events[0]
	f.appender.events = nil
	return event
}

// row ingests the events of one exchange, and returns its finalized row.
func (f *fixture) row(events ...*cloudevents.Event) *table.Exchange {
	f.t.Helper()
	var ingested []*table.Event
	for _, event := range events {
		ingested = append(ingested, f.ingest(event))
	}
	row := join(ingested...)
	f.pipeline.FinalizeRow(row)
	return row
}

// join returns the row that the head makes of one event, or of a request and its response in either order.
func join(events ...*table.Event) *table.Exchange {
	switch {
	case len(events) == 1:
		return &events[0].Exchange
	case events[0].Kind == table.KindRequest:
		return table.Join(&events[0].Exchange, &events[1].Exchange)
	default:
		return table.Join(&events[1].Exchange, &events[0].Exchange)
	}
}

// counts returns the counters that are not zero, by the end of their name or by their label.
func (f *fixture) counts() map[string]int {
	f.t.Helper()
	families, err := f.registry.Gather()
	if err != nil {
		f.t.Fatal(err)
	}
	counts := map[string]int{}
	for _, family := range families {
		for _, metric := range family.GetMetric() {
			name := strings.TrimSuffix(strings.TrimPrefix(family.GetName(), "sidenote_table_events_"), "_total")
			for _, label := range metric.GetLabel() {
				name += "/" + label.GetValue()
			}
			if count := int(metric.GetCounter().GetValue()); count > 0 {
				counts[name] = count
			}
		}
	}
	return counts
}

func (f *fixture) requireCounts(want map[string]int) {
	f.t.Helper()
	if got := f.counts(); !reflect.DeepEqual(got, want) {
		f.t.Errorf("counters = %v, want %v", got, want)
	}
}

func (f *fixture) serve(r *http.Request) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	f.ServeHTTP(w, r)
	return w
}

// newEvent returns an event of the nth exchange of an agent. attributes are names and values.
func newEvent(kind table.EventKind, n int, path, data string, attributes ...string) *cloudevents.Event {
	event := cloudevents.New()
	correlationID := fmt.Sprintf("00000000-0000-4000-8000-%012d", n)
	event.SetID(correlationID + "-" + string(kind))
	event.SetSource("fraud-predictor")
	event.SetType("io.kubeflow.serving.inference." + string(kind))
	event.SetSubject(path)
	event.SetTime(noon)
	event.SetExtension("correlationid", correlationID)
	event.SetExtension("inferenceservicename", "fraud")
	event.SetExtension("namespace", "models")
	event.SetExtension("team", "risk")
	event.SetExtension("agentinstance", "agent-1")
	event.SetExtension("agentsequence", fmt.Sprintf("%012d", 2*n-1))
	if kind == table.KindResponse || kind == table.KindFailure {
		event.SetExtension("agentsequence", fmt.Sprintf("%012d", 2*n))
		event.SetExtension("statuscode", "200")
		event.SetExtension("durationms", "100")
	}
	if data != "" {
		event.SetDataContentType("application/json")
		event.DataEncoded = []byte(data)
	} else {
		event.SetExtension("emptybody", "true")
	}
	for pair := range slices.Chunk(attributes, 2) {
		event.SetExtension(pair[0], pair[1])
	}
	return &event
}

// newExchange returns the request and response events of the nth exchange.
func newExchange(n int, path, request, response string, attributes ...string) []*cloudevents.Event {
	return []*cloudevents.Event{
		newEvent(table.KindRequest, n, path, request, attributes...),
		newEvent(table.KindResponse, n, path, response, attributes...),
	}
}

// binaryRequest returns an event in binary mode.
func binaryRequest(t testing.TB, event *cloudevents.Event) *http.Request {
	t.Helper()
	encoded, err := cehttp.NewHTTPRequestFromEvent(t.Context(), "http://table", *event)
	if err != nil {
		t.Fatal(err)
	}
	r := httptest.NewRequest(http.MethodPost, "/", bytes.NewReader(event.Data()))
	r.Header = encoded.Header
	return r
}

func structuredRequest(body string) *http.Request {
	r := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(body))
	r.Header.Set("Content-Type", "application/cloudevents+json")
	return r
}
