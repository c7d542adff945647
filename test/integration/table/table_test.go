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
	"os"
	"path/filepath"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/access"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/embedded"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/ingest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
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
	t        testing.TB
	dir      string
	server   *embedded.Server
	table    *db.DB
	ingest   *ingest.Handler
	uiServer *httptest.Server
	// url is the base URL of the web UI.
	url string
	// readLogPath is the file with the record of reads.
	readLogPath string
}

func newTestServer(t testing.TB) *testServer {
	t.Helper()
	dir := t.TempDir()
	prices, err := usage.ParsePrices([]byte(usagePrices))
	if err != nil {
		t.Fatal(err)
	}
	readLog, err := os.Create(filepath.Join(t.TempDir(), "reads"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { readLog.Close() })
	options := server.Options{Prices: prices, ReadLog: readLog}
	tableServer, err := embedded.Open(embedded.Options{Options: options, DB: db.Options{Dir: dir}})
	if err != nil {
		t.Fatalf("open table: %v", err)
	}
	t.Cleanup(func() {
		if err := tableServer.Close(); err != nil {
			t.Errorf("close table: %v", err)
		}
	})

	uiServer := httptest.NewServer(tableServer.UIHandler(access.Guard{Token: uiToken}))
	t.Cleanup(uiServer.Close)
	return &testServer{
		t:           t,
		dir:         dir,
		readLogPath: readLog.Name(),
		server:      tableServer,
		table:       tableServer.DB,
		ingest:      tableServer.Ingest,
		uiServer:    uiServer,
		url:         uiServer.URL,
	}
}

// loginURL returns the URL that sets the access cookie and shows the list of exchanges.
func (s *testServer) loginURL() string {
	return s.url + "/?token=" + uiToken
}

// exchangeURL returns the URL of the detail page of an exchange.
func (s *testServer) exchangeURL(row *table.Exchange) string {
	return s.url + "/exchange/" + row.Key().String()
}

func (s *testServer) addEvents(events ...*cloudevents.Event) {
	s.t.Helper()
	for _, event := range events {
		if err := s.ingest.Ingest(s.t.Context(), event); err != nil {
			s.t.Fatalf("add event %s: %v", event.ID(), err)
		}
	}
}

// flush writes all exchanges to Parquet files.
func (s *testServer) flush() {
	s.t.Helper()
	if err := s.table.Flush(s.t.Context()); err != nil {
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
	if body == "" {
		event.SetExtension("emptybody", "true")
	}
	_ = event.SetData("application/json", []byte(body))
	return &event
}
