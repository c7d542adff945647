/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package clitest

import (
	"context"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/access"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/embedded"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/ingest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
)

// Table is a real database behind the API and the web UI.
type Table struct {
	*db.DB
	T       *testing.T
	Dir     string
	URL     string
	Handler *ingest.Handler
}

// NewTable returns an empty table that is closed when the test ends.
func NewTable(t *testing.T) *Table {
	t.Helper()
	return NewTableWith(t, func(*db.Options) {})
}

// NewTableWith is [NewTable] with other options.
func NewTableWith(t *testing.T, configure func(*db.Options)) *Table {
	t.Helper()
	return NewServerWith(t, func(options *embedded.Options) { configure(&options.DB) })
}

// NewServerWith is [NewTableWith] for the options of the whole server.
func NewServerWith(t *testing.T, configure func(*embedded.Options)) *Table {
	t.Helper()
	dir := t.TempDir()
	var options embedded.Options
	options.DB = db.Options{Dir: dir, Bucket: objstore.NewDirectory(dir, fsync.None{}), Syncer: fsync.None{}}
	configure(&options)
	opened, err := embedded.Open(options)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { opened.Close() })
	server := httptest.NewServer(opened.UIHandler(access.Guard{}))
	t.Cleanup(server.Close)
	return &Table{DB: opened.DB, T: t, Dir: dir, URL: server.URL, Handler: opened.Ingest}
}

// AddChat stores an exchange with an LLM. Its correlation ID is exchange-N, and its user is N.
func (tt *Table) AddChat(n int, input, output string) {
	tt.T.Helper()
	for kind, body := range map[string]any{
		"request":  map[string]any{"messages": []any{map[string]string{"role": "user", "content": input}}},
		"response": map[string]any{"choices": []any{map[string]any{"message": map[string]string{"content": output}}}},
	} {
		event := cloudevents.New()
		event.SetID(fmt.Sprint(n, kind))
		event.SetSource("my-model")
		event.SetSubject("/v1/chat/completions")
		event.SetType("io.kubeflow.serving.inference." + kind)
		event.SetExtension("correlationid", fmt.Sprint("exchange-", n))
		event.SetExtension("userid", fmt.Sprint(n))
		event.SetExtension("team", "risk")
		event.SetExtension("genairequestmodel", "llama")
		if err := event.SetData("application/json", body); err != nil {
			tt.T.Fatal(err)
		}
		if err := tt.Handler.Ingest(tt.T.Context(), &event); err != nil {
			tt.T.Fatal(err)
		}
	}
}

// AddRequest stores a request event whose correlation ID is id.
func (tt *Table) AddRequest(id, contentType, body string) {
	tt.T.Helper()
	event := cloudevents.New()
	event.SetID(id)
	event.SetSource("my-model")
	event.SetType("io.kubeflow.serving.inference.request")
	event.SetDataContentType(contentType)
	event.DataEncoded = []byte(body)
	if err := tt.Handler.Ingest(tt.T.Context(), &event); err != nil {
		tt.T.Fatal(err)
	}
}

// MustFlush writes the table's buffered rows to Parquet files, or fails the test.
func (tt *Table) MustFlush() {
	tt.T.Helper()
	if err := tt.Flush(tt.T.Context()); err != nil {
		tt.T.Fatal(err)
	}
}

// SharedBucket is storage that several table servers may use at once, as with an Iceberg catalog.
type SharedBucket struct {
	objstore.Storage
}

// AcquireOwnership accepts every server.
func (SharedBucket) AcquireOwnership(_ context.Context, candidate string) (string, error) {
	return candidate, nil
}

// AddToolLoop stores four turns of a conversation. In the second turn, a tool returns the name Erika Müller. The last
// two turns resend that name in their history.
func (tt *Table) AddToolLoop() {
	tt.T.Helper()
	history := `{"role":"user","content":"Who ordered it?"}`
	for n, result := range []string{"nobody", `{"name":"Erika M\u00fcller"}`, "no", "no"} {
		history += fmt.Sprintf(`,{"role":"assistant","content":"Wait."},{"role":"tool","content":%q}`, result)
		tt.AddRequest(fmt.Sprint("turn-", n), "application/json", `{"model":"llama","messages":[`+history+"]}")

		// Send a response too. Without one, a turn whose history was not logged is not assigned to its conversation.
		event := cloudevents.New()
		event.SetID(fmt.Sprint("answer-", n))
		event.SetSource("my-model")
		event.SetSubject("/v1/chat/completions")
		event.SetType("io.kubeflow.serving.inference.response")
		event.SetExtension("correlationid", fmt.Sprint("turn-", n))
		if err := event.SetData("application/json", []byte(`{"choices":[{"message":{"content":"Wait."}}]}`)); err != nil {
			tt.T.Fatal(err)
		}
		if err := tt.Handler.Ingest(tt.T.Context(), &event); err != nil {
			tt.T.Fatal(err)
		}
	}
}

// AddEvent stores an event from my-model with the correlation ID "exchange-<n>", dated 100-n minutes ago. kind is the
// last part of the event type, such as "request".
func (tt *Table) AddEvent(n int, kind, path, body string) {
	tt.T.Helper()
	event := cloudevents.New()
	event.SetID(fmt.Sprint(n, kind))
	event.SetSource("my-model")
	event.SetSubject(path)
	event.SetType("io.kubeflow.serving.inference." + kind)
	event.SetTime(time.Now().Add(time.Duration(n-100) * time.Minute))
	event.SetExtension("correlationid", fmt.Sprint("exchange-", n))
	if err := event.SetData("application/json", []byte(body)); err != nil {
		tt.T.Fatal(err)
	}
	if err := tt.Handler.Ingest(tt.T.Context(), &event); err != nil {
		tt.T.Fatal(err)
	}
}

// AddExchange stores a request and its response.
func (tt *Table) AddExchange(n int, path, response string) {
	tt.T.Helper()
	tt.AddEvent(n, "request", path, fmt.Sprintf(`{"n":%d}`, n))
	tt.AddEvent(n, "response", path, response)
}

// AddPredictions stores one exchange per line, a second apart. A line has a request, a response, and attributes as
// NAME=VALUE. The correlation IDs are c1, c2 and so on. The response - is a failure.
func (tt *Table) AddPredictions(lines string) {
	tt.T.Helper()
	start := time.Now().Add(-time.Hour)
	for i, line := range strings.Split(strings.TrimSpace(lines), "\n") {
		fields := strings.Fields(line)
		for j, kind := range []string{"request", "response"} {
			if fields[j] == "-" {
				kind = "failure"
			}
			event := cloudevents.New()
			event.SetID(fmt.Sprint(i, kind))
			event.SetSource("my-model")
			event.SetTime(start.Add(time.Duration(i) * time.Second))
			event.SetType("io.kubeflow.serving.inference." + kind)
			event.SetExtension("correlationid", fmt.Sprint("c", i+1))
			for _, attribute := range fields[2:] {
				name, value, _ := strings.Cut(attribute, "=")
				if name == "subject" {
					event.SetSubject(value)
				} else {
					event.SetExtension(name, value)
				}
			}
			event.SetDataContentType("application/json")
			event.DataEncoded = []byte(fields[j])
			if err := tt.Handler.Ingest(tt.T.Context(), &event); err != nil {
				tt.T.Fatal(err)
			}
		}
	}
}
