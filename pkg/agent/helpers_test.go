/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/andybalholm/brotli"
	"github.com/klauspost/compress/zstd"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

const (
	predictPath = "/v1/models/m:predict"
	chatPath    = "/v1/chat/completions"

	contentTypeJSON = "application/json"
	contentTypeSSE  = "text/event-stream"
	contentTypeText = "text/plain"
)

// respondWith returns a model server that reads the request and sends a fixed response. An empty contentType omits the
// header.
func respondWith(status int, contentType, body string) http.HandlerFunc {
	return respondEncoded(status, contentType, "", body)
}

// respondEncoded is like respondWith, but also sets a Content-Encoding header. It sends body as is.
func respondEncoded(status int, contentType, contentEncoding, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header()["Content-Type"] = nil // Disable content sniffing.
		if contentType != "" {
			w.Header().Set("Content-Type", contentType)
		}
		if contentEncoding != "" {
			w.Header().Set("Content-Encoding", contentEncoding)
		}
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}
}

// respondRaw returns a model server that writes rawResponse to the connection and closes it, without reading the
// request body.
func respondRaw(t *testing.T, rawResponse string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		conn, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Errorf("failed to hijack the connection: %v", err)
			return
		}
		defer conn.Close()
		_, _ = io.WriteString(conn, rawResponse)
	}
}

// sendRaw writes rawRequest to the agent and discards the response. The request must have "Connection: close".
func sendRaw(t *testing.T, h *agenttest.Harness, rawRequest string) {
	t.Helper()
	conn := h.Dial()
	defer conn.Close()
	if _, err := io.WriteString(conn, rawRequest); err != nil {
		t.Fatalf("failed to write the request: %v", err)
	}
	if _, err := io.ReadAll(conn); err != nil {
		t.Fatalf("failed to read the response: %v", err)
	}
}

// describeEvent summarizes an event on one line: its kind, the attributes that describe the outcome, its content type,
// and its data. Long data is replaced by its length.
func describeEvent(e agenttest.Event) string {
	const maxInlineBytes = 200
	attributeNames := []string{
		"statuscode", "grpcstatus", "omitted", "unsplit", "partial", "inferenceheaderlen",
		"genaiinputtokens", "genaifinishreasons",
	}

	parts := []string{e.Kind()}
	for _, name := range attributeNames {
		if value := e.Attribute(name); value != "" {
			parts = append(parts, name+"="+value)
		}
	}
	if contentType := e.DataContentType(); contentType != "" {
		parts = append(parts, contentType)
	}
	switch data := e.Data(); {
	case len(data) > maxInlineBytes:
		parts = append(parts, fmt.Sprintf("%d bytes", len(data)))
	case len(data) > 0:
		parts = append(parts, string(data))
	}
	return strings.Join(parts, " ")
}

// checkEvents compares the describeEvent summaries of events with want.
func checkEvents(t *testing.T, events []agenttest.Event, want ...string) {
	t.Helper()
	var got []string
	for _, e := range events {
		got = append(got, describeEvent(e))
	}
	if !slices.Equal(got, want) {
		t.Errorf("got events\n%q\nwant\n%q", got, want)
	}
}

// waitForNextExchange waits for two new events, and returns them in sequence order. previousCount is the number of
// events that the sink had before the exchange.
func waitForNextExchange(sink *agenttest.Sink, previousCount int) []agenttest.Event {
	return sink.WaitForEvents(previousCount + 2)[previousCount:]
}

// waitForExchangeEvents is Sink.WaitForEvents without the reports, which follow each change of the rules.
func waitForExchangeEvents(t *testing.T, sink *agenttest.Sink, count int) (events []agenttest.Event) {
	t.Helper()
	agenttest.Eventually(t, "the sink has the events of the exchanges", func() bool {
		events = slices.DeleteFunc(sink.WaitForEvents(0), func(e agenttest.Event) bool { return e.Kind() == "report" })
		return len(events) >= count
	})
	return events
}

// eventKinds returns the kinds of the events that the sink has received so far, in sequence order.
func eventKinds(sink *agenttest.Sink) []string {
	var kinds []string
	for _, e := range sink.WaitForEvents(0) {
		kinds = append(kinds, e.Kind())
	}
	return kinds
}

// compress encodes a body with the content encoding gzip, deflate, br or zstd. It flushes between the parts.
func compress(t *testing.T, encoding string, parts ...string) string {
	t.Helper()
	var buffer bytes.Buffer
	var writer interface {
		io.WriteCloser
		Flush() error
	}
	switch encoding {
	case "gzip":
		writer = gzip.NewWriter(&buffer)
	case "deflate":
		writer = zlib.NewWriter(&buffer)
	case "br":
		writer = brotli.NewWriter(&buffer)
	case "zstd":
		encoder, err := zstd.NewWriter(&buffer, zstd.WithEncoderConcurrency(1))
		if err != nil {
			t.Fatal(err)
		}
		writer = encoder
	default:
		t.Fatalf("unsupported encoding %q", encoding)
	}

	for i, part := range parts {
		if _, err := io.WriteString(writer, part); err != nil {
			t.Fatal(err)
		}
		if i == len(parts)-1 {
			break
		}
		if err := writer.Flush(); err != nil {
			t.Fatal(err)
		}
	}
	if err := writer.Close(); err != nil {
		t.Fatal(err)
	}
	return buffer.String()
}

// jsonString returns a JSON string literal that contains length characters.
func jsonString(length int) string {
	return `"` + strings.Repeat("x", length) + `"`
}

// readTestdata returns a file from testdata. chat.sse is a streamed chat completion whose token usage follows the
// output. error.sse is a stream that fails after a 200 status.
func readTestdata(t *testing.T, name string) string {
	t.Helper()
	content, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

// checkEndedBy waits for a failure, and checks who has ended it.
func checkEndedBy(t *testing.T, sink *agenttest.Sink, isByClient bool) {
	t.Helper()
	want := map[bool]string{true: "client", false: "server"}[isByClient]
	if got := sink.WaitForKind("failure").Attribute("endedby"); got != want {
		t.Errorf("got endedby=%s, want %s", got, want)
	}
}

// metricValue returns the value of a series, which must exist.
func metricValue(t *testing.T, h *agenttest.Harness, series string) (value int) {
	t.Helper()
	_, rest, _ := strings.Cut(h.AdminBody("/metrics"), "\n"+series+" ")
	if _, err := fmt.Sscan(rest, &value); err != nil {
		t.Fatalf("read %s: %v", series, err)
	}
	return value
}
