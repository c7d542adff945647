/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package table tests the inference table with the tools that its users have: DuckDB and a browser. It is a separate
// module because DuckDB requires cgo.
package table

import (
	"fmt"
	"net/http/httptest"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
	"github.com/sidenote-dev/sidenote/pkg/table/legacy/page"
)

// uiToken is the access token of the web UI in all tests.
const uiToken = "my-token"

// Request paths of the OpenAI API.
const (
	chatPath        = "/v1/chat/completions"
	completionsPath = "/v1/completions"
)

// testServer is an inference table in a temporary directory, with its web UI.
type testServer struct {
	t        *testing.T
	table    *table.Table
	uiServer *httptest.Server
	// url is the base URL of the web UI.
	url string
}

func newTestServer(t *testing.T) *testServer {
	t.Helper()
	dir := t.TempDir()
	inferenceTable, err := table.Open(table.Options{
		Dir:           dir,
		Files:         table.Directory(dir),
		JoinWithin:    time.Hour,
		FlushInterval: time.Hour,
		FileBytes:     table.DefaultFileBytes,
		Now:           time.Now,
		Logger:        zap.NewNop(),
	})
	if err != nil {
		t.Fatalf("open table: %v", err)
	}
	t.Cleanup(func() { inferenceTable.Close() })

	uiServer := httptest.NewServer(page.New(page.Options{Table: inferenceTable, Token: uiToken, Logger: zap.NewNop()}))
	t.Cleanup(uiServer.Close)
	return &testServer{t: t, table: inferenceTable, uiServer: uiServer, url: uiServer.URL}
}

// loginURL returns the URL that sets the access cookie and shows the list of exchanges.
func (s *testServer) loginURL() string {
	return s.url + "/?token=" + uiToken
}

// exchangeURL returns the URL of the detail page of an exchange.
func (s *testServer) exchangeURL(row *table.Exchange) string {
	return fmt.Sprintf("%s/exchange/%d-%s", s.url, row.Time, row.CorrelationID)
}

func (s *testServer) addEvents(events ...*cloudevents.Event) {
	s.t.Helper()
	for _, event := range events {
		if err := s.table.Add(event); err != nil {
			s.t.Fatalf("add event %s: %v", event.ID(), err)
		}
	}
}

// flush writes all exchanges to Parquet files.
func (s *testServer) flush() {
	s.t.Helper()
	if err := s.table.Write(s.t.Context(), true); err != nil {
		s.t.Fatalf("flush table: %v", err)
	}
}

// newEvent returns an event as the agent would send it. kind is "request", "response" or "failure". Events with the
// same exchangeNumber, which starts at 1, belong to the same exchange. attributes alternates names and values.
func newEvent(
	kind string, exchangeNumber int, timestamp time.Time, body string, attributes ...string,
) *cloudevents.Event {
	correlationID := fmt.Sprintf("00000000-0000-4000-8000-%012d", exchangeNumber)
	sequence := 2 * exchangeNumber
	if kind == "request" {
		sequence--
	}

	event := cloudevents.New()
	event.SetID(correlationID + "-" + kind)
	event.SetSource("my-model-predictor")
	event.SetType("io.kubeflow.serving.inference." + kind)
	event.SetTime(timestamp)
	event.SetExtension("correlationid", correlationID)
	event.SetExtension("inferenceservicename", "my-model")
	event.SetExtension("namespace", "default")
	event.SetExtension("agentinstance", "e5535dad-c04e-486d-a650-a1fad25cd045")
	event.SetExtension("agentsequence", fmt.Sprintf("%012d", sequence))

	for i := 0; i < len(attributes); i += 2 {
		name, value := attributes[i], attributes[i+1]
		if name == "subject" {
			event.SetSubject(value)
		} else {
			event.SetExtension(name, value)
		}
	}
	_ = event.SetData("application/json", []byte(body))
	return &event
}
