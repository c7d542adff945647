//go:build neighbours

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package neighbours tests Sidenote's compatibility with third-party software: model servers, query engines and trace
// backends. install.sh installs them. A test is skipped if the software that it needs is missing.
package neighbours

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

const (
	chatPath = "/v1/chat/completions"

	// shutdownTimeout is how long a process may take to exit after SIGINT before it is killed.
	shutdownTimeout = 10 * time.Second
	// logTailBytes is how much of a process's stdout and stderr a failed test prints.
	logTailBytes = 4 << 10
)

var installDir = flag.String("installed", "", "absolute path of the `directory` that install.sh installed into")

// requireInstallDir skips the test if install.sh has not been run.
func requireInstallDir(t testing.TB) {
	t.Helper()
	requireInstalled(t, ".")
}

// requireInstalled returns the absolute path of a file in the installation directory. It skips the test if the file
// does not exist.
func requireInstalled(t testing.TB, relativePath string) string {
	t.Helper()
	if *installDir == "" {
		t.Skip(`-installed is not set: run "make neighbours"`)
	}
	path := filepath.Join(*installDir, relativePath)
	if _, err := os.Stat(path); err != nil {
		t.Skipf(`%s is not installed: run "make neighbours"`, path)
	}
	return path
}

// buildBinary builds cmd/<name> and returns the path of the binary.
func buildBinary(t testing.TB, name string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	cmd := exec.CommandContext(t.Context(), "go", "build", "-o", path, "../../../cmd/"+name)
	if output, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("build %s: %v: %s", name, err, output)
	}
	return path
}

// freePort returns a loopback port that is not in use at the time of the call.
func freePort(t testing.TB) string {
	server := agenttest.Serve(t, http.NotFoundHandler())
	defer server.Close()
	return server.Port()
}

// process is a background process and its output.
type process struct {
	pid    int
	stdout agenttest.SyncBuffer
	stderr agenttest.SyncBuffer
	// stop interrupts the process, and waits for it to exit.
	stop func()
	// exitStatus is set by stop.
	exitStatus int
}

// startProcess starts a program that runs until the end of the test.
func startProcess(t testing.TB, program string, args ...string) *process {
	t.Helper()
	p := new(process)
	ctx, cancel := context.WithCancel(t.Context())
	cmd := exec.CommandContext(ctx, program, args...)
	p.stop = func() {
		cancel()
		_ = cmd.Wait()
		p.exitStatus = cmd.ProcessState.ExitCode()
	}
	cmd.Stdout = &p.stdout
	cmd.Stderr = &p.stderr
	// SIGINT lets "sidenote dev" delete its temporary data.
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.WaitDelay = shutdownTimeout
	if err := cmd.Start(); err != nil {
		t.Fatalf("start %s: %v", program, err)
	}
	p.pid = cmd.Process.Pid

	t.Cleanup(func() {
		p.stop()
		if t.Failed() {
			t.Logf("%s:\n%s%s", cmd, p.stdout.Tail(logTailBytes), p.stderr.Tail(logTailBytes))
		}
	})
	return p
}

// waitForOutput waits until stdout matches a regular expression, and returns its first capture group. The match must be
// followed by white space, so that a partially written line does not match.
func (p *process) waitForOutput(t *testing.T, pattern string) string {
	t.Helper()
	re := regexp.MustCompile(pattern + `\s`)
	var match []string
	agenttest.Eventually(t, "output matching "+pattern, func() bool {
		match = re.FindStringSubmatch(p.stdout.String())
		return match != nil
	})
	return match[1]
}

// startPythonServer starts one of the server scripts in this directory, and returns the URL that it prints.
func startPythonServer(t *testing.T, python, script string, args ...string) string {
	t.Helper()
	server := startProcess(t, python, append([]string{script}, args...)...)
	return server.waitForOutput(t, `(http://\S+)`)
}

// devSession is a running "sidenote dev".
type devSession struct {
	process        *process
	sidenoteBinary string
	// uiURL is the URL of the web UI, including its access token.
	uiURL string
	// agentURL is the URL of the agent that proxies the model.
	agentURL string
	// brokerURL takes the scores for the model.
	brokerURL string
}

// startDev runs "sidenote dev" in front of a model server.
func startDev(t *testing.T, sidenoteBinary, modelURL string, extraArgs ...string) *devSession {
	t.Helper()
	dev := startProcess(t, sidenoteBinary, append([]string{"dev", "--target", modelURL}, extraArgs...)...)
	return &devSession{
		process:        dev,
		sidenoteBinary: sidenoteBinary,
		uiURL:          dev.waitForOutput(t, `Web UI: (\S+)`),
		agentURL:       dev.waitForOutput(t, `instead: (\S+)`),
		brokerURL:      dev.waitForOutput(t, `its Broker: (\S+)`),
	}
}

// waitForRows runs "sidenote find" until it returns count completed exchanges. The result is keyed by client request
// ID, or by correlation ID for requests without one.
func (s *devSession) waitForRows(t *testing.T, count int, extraArgs ...string) map[string]table.Exchange {
	t.Helper()
	args := append([]string{"find", "--from", s.uiURL, "--limit", "0", "-o", "json"}, extraArgs...)
	rows := make(map[string]table.Exchange)
	agenttest.Eventually(t, "all exchanges in the table", func() bool {
		output, err := exec.CommandContext(t.Context(), s.sidenoteBinary, args...).Output()
		if err != nil {
			t.Fatalf("sidenote find: %v", err)
		}

		decoder := json.NewDecoder(bytes.NewReader(output))
		for decoder.More() {
			var row table.Exchange
			if err := decoder.Decode(&row); err != nil {
				t.Fatalf("decode row: %v", err)
			}
			// Failed is nil until the response has been recorded.
			if row.Failed != nil {
				rows[cmp.Or(row.RequestID, row.CorrelationID)] = row
			}
		}
		return len(rows) == count
	})
	return rows
}

// valueOrZero returns the value of a nullable column, or 0 for NULL.
func valueOrZero(value *int64) int64 {
	if value == nil {
		return 0
	}
	return *value
}

// getWithRetry retries a GET request until the server responds, and returns the body regardless of the status.
func getWithRetry(t testing.TB, url string) string {
	t.Helper()
	var body string
	agenttest.Eventually(t, "a response from "+url, func() bool {
		resp, err := http.Get(url)
		if err != nil {
			return false
		}
		body = agenttest.ReadAll(t, resp)
		return true
	})
	return body
}

// modelRequest is an HTTP request to a model server.
type modelRequest struct {
	path string
	// body is sent with POST. If it is empty, the method is GET.
	body string
	// contentType defaults to application/json.
	contentType string
	// inferenceHeaderLength is the length in bytes of the JSON that precedes binary tensors in body, or 0.
	inferenceHeaderLength int
}

// sendRequest sends a request and returns the status line, headers and body of the response as one string, for
// comparison. A streamed body is merged into one response, because a busy server batches several tokens into a frame.
func sendRequest(t *testing.T, baseURL, requestID string, request modelRequest) string {
	t.Helper()
	method := http.MethodPost
	if request.body == "" {
		method = http.MethodGet
	}
	req, err := http.NewRequestWithContext(t.Context(), method, baseURL+request.path, strings.NewReader(request.body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", cmp.Or(request.contentType, "application/json"))
	req.Header.Set("X-Request-Id", requestID)
	if request.inferenceHeaderLength > 0 {
		req.Header.Set("Inference-Header-Content-Length", strconv.Itoa(request.inferenceHeaderLength))
	}
	// llama.cpp can close a connection just as the next request reuses it, and Go does not repeat a POST.
	req.Close = true

	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	body := agenttest.ReadAll(t, resp)
	decoder := payload.ForPath(request.path)
	if mergedBody, err := contents.Merge(decoder, payload.Body{Data: []byte(body)}); err == nil {
		body = string(mergedBody)
	}

	var headers strings.Builder
	ignoredHeaders := map[string]bool{"Date": true, "Content-Length": true, "Keep-Alive": true}
	_ = resp.Header.WriteSubset(&headers, ignoredHeaders)
	return resp.Status + "\n" + headers.String() + body
}

// volatileFields matches the IDs and timestamps that differ between any two responses.
var volatileFields = regexp.MustCompile(
	`"(id|created|created_at|completed_at)": ?("[^"]*"|\d+)|"timings":{[^}]*}|Ce-(Id|Requestid): .*`)

// assertSameResponse compares two results of sendRequest: one directly from the model, and one through the agent.
func assertSameResponse(t *testing.T, name, directResponse, proxiedResponse string) {
	t.Helper()
	if volatileFields.ReplaceAllString(proxiedResponse, "") != volatileFields.ReplaceAllString(directResponse, "") {
		t.Errorf("%s: got proxied response:\n%s\nwant direct response:\n%s", name, proxiedResponse, directResponse)
	}
}

// assertAgentIsTransparent sends a request to the model and then through the agent, and compares the responses.
func assertAgentIsTransparent(t *testing.T, modelURL, agentURL, requestID string, request modelRequest) {
	t.Helper()
	directResponse := sendRequest(t, modelURL, requestID, request)
	proxiedResponse := sendRequest(t, agentURL, requestID, request)
	assertSameResponse(t, requestID, directResponse, proxiedResponse)
}
