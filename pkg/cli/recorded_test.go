/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cli_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/cli"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

const (
	// recordedCaseFiles are shared with the unit tests of the decoders.
	recordedCaseFiles = "../payload/testdata/*/*.json"
	// tableCaseFiles expect what the decoders alone do not decide, such as inference_status.
	tableCaseFiles   = "testdata/exchanges/*.json"
	minRecordedCases = 23
)

var agentURLPattern = regexp.MustCompile(`instead: (\S+)\s`)

// recordedMessage is a request or a response. At most one of Body and BodyBase64 is set.
type recordedMessage struct {
	Method     string
	Path       string
	Status     int
	Headers    map[string]string
	Body       string
	BodyBase64 []byte `json:"body_base64"`
}

func (m recordedMessage) body() []byte {
	return append([]byte(m.Body), m.BodyBase64...)
}

func (m recordedMessage) copyHeadersTo(header http.Header) {
	for name, value := range m.Headers {
		header.Set(name, value)
	}
}

type recordedExchange struct {
	Request  recordedMessage
	Response recordedMessage
}

// recordedCase is one exchange in the format of a real server or client, and what the table must store for it.
type recordedCase struct {
	// What describes the case, and Source names the software whose format it has.
	What   string
	Source string
	// Redact is the value of --redact, or empty.
	Redact    string
	Exchanges []recordedExchange
	Expect    struct {
		// Rows is the number of stored rows, if it is not 1.
		Rows *int
		// Columns have exactly these values. Nil stands for NULL.
		Columns map[string]any
		// Contains maps columns to substrings of their values.
		Contains map[string]string
		// Found are phrases for which "sidenote find" returns the exchange.
		Found []string
		// Absent are strings that no column contains.
		Absent []string
		// NotReplayed is true if "sidenote replay" skips the request.
		NotReplayed bool `json:"not_replayed"`
	}
}

func loadRecordedCase(t *testing.T, file string) recordedCase {
	t.Helper()
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	decoder := json.NewDecoder(bytes.NewReader(content))
	decoder.DisallowUnknownFields() // A misspelled expectation must not pass.
	var c recordedCase
	if err := decoder.Decode(&c); err != nil {
		t.Fatal(err)
	}
	if len(c.Exchanges) != 1 {
		t.Fatalf("got %d requests, want 1", len(c.Exchanges))
	}
	return c
}

// serveRecording starts a model server that gives the recorded responses in turn, each at its path, and counts them.
func serveRecording(t *testing.T, exchanges ...recordedExchange) (url string, calls *atomic.Int64) {
	calls = new(atomic.Int64)
	server := agenttest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		exchange := exchanges[int(calls.Load())%len(exchanges)]
		path, _, _ := strings.Cut(exchange.Request.Path, "?")
		_, _ = io.Copy(io.Discard, r.Body)
		if r.Method != exchange.Request.Method || r.URL.Path != path {
			http.NotFound(w, r)
			return
		}
		calls.Add(1)
		w.Header()["Content-Type"] = nil // Some servers send none, and net/http would detect one.
		exchange.Response.copyHeadersTo(w.Header())
		w.WriteHeader(exchange.Response.Status)
		_, _ = w.Write(exchange.Response.body())
	}))
	return server.URL, calls
}

func runCLI(ctx context.Context, stdout, stderr io.Writer, args ...string) error {
	cmd := cli.NewCommand("test", stdout, stderr)
	cmd.SetArgs(args)
	return cmd.ExecuteContext(ctx)
}

// record sends the requests of a case through "sidenote dev", and returns the directory of the saved table.
func record(t *testing.T, c recordedCase, flags ...string) string {
	t.Helper()
	modelURL, _ := serveRecording(t, c.Exchanges...)
	dir := t.TempDir()
	args := append([]string{"dev", "--target", modelURL, "--port", "0", "--ui-port", "0", "--save", dir}, flags...)
	if c.Redact != "" {
		args = append(args, "--redact", c.Redact)
	}

	var output agenttest.SyncBuffer
	ctx, cancel := context.WithCancel(t.Context())
	result := make(chan error, 1)
	go func() { result <- runCLI(ctx, &output, &output, args...) }()
	defer func() {
		cancel()
		if err := <-result; err != nil {
			t.Errorf("sidenote dev: %v\n%s", err, output.String())
		}
	}()

	var match []string
	agenttest.Eventually(t, "sidenote dev has started or failed", func() bool {
		match = agentURLPattern.FindStringSubmatch(output.String())
		return match != nil || len(result) > 0
	})
	if match == nil {
		t.Fatal("sidenote dev exited during startup")
	}

	for _, exchange := range c.Exchanges {
		sendRecorded(t, match[1], exchange)
	}
	return dir
}

func sendRecorded(t *testing.T, url string, exchange recordedExchange) {
	t.Helper()
	request := exchange.Request
	req, err := http.NewRequestWithContext(t.Context(), request.Method, url+request.Path, bytes.NewReader(request.body()))
	if err != nil {
		t.Fatal(err)
	}
	request.copyHeadersTo(req.Header)
	resp, err := agenttest.HTTP1Client(t).Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body := agenttest.ReadAll(t, resp)
	if resp.StatusCode != exchange.Response.Status || body != string(exchange.Response.body()) {
		t.Errorf("the client got status %d and body %q, want the recorded response", resp.StatusCode, body)
	}
}

// findRows returns the rows that "sidenote find" prints.
func findRows(t *testing.T, dir string, phrases ...string) []map[string]any {
	t.Helper()
	var stdout, stderr bytes.Buffer
	args := append([]string{"find", "--from", dir, "--limit", "0", "-o", "json"}, phrases...)
	if err := runCLI(t.Context(), &stdout, &stderr, args...); err != nil {
		t.Fatalf("sidenote find: %v\n%s", err, &stderr)
	}

	var rows []map[string]any
	for decoder := json.NewDecoder(&stdout); decoder.More(); {
		var row map[string]any
		if err := decoder.Decode(&row); err != nil {
			t.Fatal(err)
		}
		rows = append(rows, row)
	}
	return rows
}

// TestRecordedCases plays each recorded exchange through the agent, the Broker and the inference table.
func TestRecordedCases(t *testing.T) {
	files, err := filepath.Glob(recordedCaseFiles)
	if err != nil || len(files) < minRecordedCases {
		t.Fatalf("got %d cases and error %v, want at least %d cases", len(files), err, minRecordedCases)
	}
	tableFiles, err := filepath.Glob(tableCaseFiles)
	if err != nil || len(tableFiles) == 0 {
		t.Fatalf("got no cases in %s: %v", tableCaseFiles, err)
	}
	for _, file := range append(files, tableFiles...) {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".json"), func(t *testing.T) {
			t.Parallel()
			c := loadRecordedCase(t, file)
			t.Logf("%s (%s)", c.What, c.Source)
			dir := record(t, c)

			wantRows := 1
			if c.Expect.Rows != nil {
				wantRows = *c.Expect.Rows
			}
			rows := findRows(t, dir)
			if len(rows) != wantRows {
				t.Fatalf("got rows %v, want %d", rows, wantRows)
			}
			for _, row := range rows {
				assertRow(t, c, row)
			}
			for _, phrase := range c.Expect.Found {
				if len(findRows(t, dir, phrase)) == 0 {
					t.Errorf("sidenote find misses %q", phrase)
				}
			}
			if c.Expect.NotReplayed {
				assertNotReplayed(t, dir, c.Exchanges[0])
			}
		})
	}
}

func assertRow(t *testing.T, c recordedCase, row map[string]any) {
	t.Helper()
	for column, want := range c.Expect.Columns {
		if got := row[column]; !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %#v, want %#v", column, got, want)
		}
	}
	for column, want := range c.Expect.Contains {
		if got, _ := row[column].(string); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want it to contain %q", column, got, want)
		}
	}
	for _, secret := range c.Expect.Absent {
		if row["request"] == nil {
			t.Errorf("got no request, want it stored without %q", secret)
		}
		for column, value := range row {
			if strings.Contains(fmt.Sprint(value), secret) {
				t.Errorf("%s: got %v, want it without %q", column, value, secret)
			}
		}
	}
}

func assertNotReplayed(t *testing.T, dir string, exchange recordedExchange) {
	t.Helper()
	targetURL, calls := serveRecording(t, exchange)
	var output agenttest.SyncBuffer
	// A replay that has nothing to send fails, so the output tells whether the request was skipped.
	err := runCLI(t.Context(), &output, &output, "replay", "--from", dir, "--to", targetURL)
	if calls.Load() > 0 || !strings.Contains(output.String(), "skipped") {
		t.Errorf("replay sent %d requests, want a skipped one. Error: %v. Output:\n%s",
			calls.Load(), err, output.String())
	}
}
