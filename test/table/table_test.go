/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package table tests the inference table with what its users have: a browser, and DuckDB. It is a module of
// its own, because DuckDB needs cgo.
package table

import (
	"fmt"
	"net/http/httptest"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/page"
)

// token is that of each page here.
const token = "my-token"

// served is a table with its page.
type served struct {
	*table.Table
	t      *testing.T
	server *httptest.Server
	url    string
}

func serve(t *testing.T) *served {
	t.Helper()
	dir := t.TempDir()
	opened, err := table.Open(table.Options{
		Dir: dir, Files: table.Folder(dir), JoinWithin: time.Hour, FlushInterval: time.Hour, FileBytes: table.DefaultFileBytes,
		Now: time.Now, Logger: zap.NewNop(),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { opened.Close() })
	server := httptest.NewServer(page.New(page.Options{Table: opened, Token: token, Logger: zap.NewNop()}))
	t.Cleanup(server.Close)
	return &served{Table: opened, t: t, server: server, url: server.URL}
}

// event makes an event of an exchange: its kind, its body, and its attributes in pairs.
func event(kind string, exchange int, at time.Time, body string, attributes ...string) *cloudevents.Event {
	e := cloudevents.New()
	id := fmt.Sprintf("00000000-0000-4000-8000-%012d", exchange)
	e.SetID(id + "-" + kind)
	e.SetSource("my-model-predictor")
	e.SetType("io.kubeflow.serving.inference." + kind)
	e.SetTime(at)
	sequence := 2*exchange - 1
	if kind != "request" {
		sequence++
	}
	e.SetExtension("correlationid", id)
	e.SetExtension("inferenceservicename", "my-model")
	e.SetExtension("namespace", "default")
	e.SetExtension("agentinstance", "e5535dad-c04e-486d-a650-a1fad25cd045")
	e.SetExtension("agentsequence", fmt.Sprintf("%012d", sequence))
	for i := 0; i < len(attributes); i += 2 {
		if attributes[i] == "subject" {
			e.SetSubject(attributes[i+1])
			continue
		}
		e.SetExtension(attributes[i], attributes[i+1])
	}
	_ = e.SetData("application/json", []byte(body))
	return &e
}

func (s *served) add(events ...*cloudevents.Event) {
	s.t.Helper()
	for _, e := range events {
		if err := s.Add(e); err != nil {
			s.t.Fatal(err)
		}
	}
}
