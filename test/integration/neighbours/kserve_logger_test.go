//go:build neighbours

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package neighbours

import (
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// loggedPair is what a subscriber of KServe's logger has after it has joined two events on their ID.
type loggedPair struct {
	Request, Response string
	// Attributes holds the attributes of the response that identify the model and the client.
	Attributes map[string]string
}

// TestKServeLoggerSwap sends the same requests through KServe's real agent and through ours, both started with the
// arguments that KServe's webhook writes.
func TestKServeLoggerSwap(t *testing.T) {
	kserveAgent := filepath.Join(t.TempDir(), "agent")
	build := exec.CommandContext(t.Context(), "go", "-C", "../../../third_party/kserve", "build", "-o", kserveAgent,
		"github.com/kserve/kserve/cmd/agent")
	if output, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build KServe's agent: %v: %s", err, output)
	}

	const chatRequest = `{"model":"m","stream":true,"messages":[{"role":"user","content":"Hi"}]}`
	stream := agenttest.ChatStream(20)
	exchanges := []struct{ path, request, contentType, response string }{
		{"/v1/models/m:predict", `{"instances": [[6.8, 2.8]]}`, "application/json", `{"predictions": [1]}`},
		{"/v1/models/m:explain", `{"instances": [["é", NaN]]}`, "application/json", `{"error": "in a 200"}`},
		{"/v2/models/m/infer", `{"inputs":[]}`, "application/octet-stream", "\x00\xff\x01"},
		{"/large", `"` + strings.Repeat("a", 600<<10) + `"`, "text/plain", strings.Repeat("b", 600<<10)},
		{stream.Path, chatRequest, "text/event-stream", stream.Body()},
		{"/openai" + stream.Path, chatRequest + " ", "text/event-stream", strings.SplitAfter(stream.Body(), "\n\n")[0]},
	}
	mux := http.NewServeMux()
	for _, exchange := range exchanges {
		mux.HandleFunc(exchange.path, func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			w.Header().Set("Content-Type", exchange.contentType)
			_, _ = io.WriteString(w, exchange.response)
		})
	}
	model := agenttest.Serve(t, mux)

	logThrough := func(binary string) []loggedPair {
		sink := agenttest.NewSink(t)
		agentURL := startWithKServeArguments(t, binary, model.Port(), sink.URL)
		for _, exchange := range exchanges {
			req, err := http.NewRequest(http.MethodPost, agentURL+exchange.path, strings.NewReader(exchange.request))
			if err != nil {
				t.Fatal(err)
			}
			req.Header = http.Header{"Content-Type": {"application/json"}, "X-Tenant": {"acme"}}
			resp, err := http.DefaultClient.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			agenttest.ReadAll(t, resp)
		}
		return joinOnID(t, sink.WaitForEvents(2*len(exchanges)))
	}

	before := logThrough(kserveAgent)
	if len(before) != len(exchanges) {
		t.Fatalf("got %d pairs from KServe's agent, want %d", len(before), len(exchanges))
	}
	if diff := cmp.Diff(before, logThrough(buildBinary(t, "agent"))); diff != "" {
		t.Errorf("the events differ (-KServe, +Sidenote):\n%.4000s", diff)
	}
}

// startWithKServeArguments starts an agent, and returns its URL.
func startWithKServeArguments(t *testing.T, binary, modelPort, sinkURL string) string {
	t.Helper()
	port := freePort(t)
	cmd := exec.CommandContext(t.Context(), binary,
		"--port", port, "--component-port", modelPort, "--log-url", sinkURL, "--log-mode", "all",
		"--source-uri", "iris-predictor-0", "--inference-service", "iris", "--namespace", "team-a", "--endpoint", "",
		"--component", "predictor", "--metadata-headers", "X-Tenant", "--metadata-annotations", "team=risk")
	cmd.Env = append(os.Environ(), `SERVING_READINESS_PROBE={"tcpSocket":{"host":"127.0.0.1","port":`+modelPort+`}}`)
	cmd.Stdout = t.Output()
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })

	// An HTTP request would be logged.
	address := "127.0.0.1:" + port
	agenttest.Eventually(t, "the agent listens", func() bool {
		conn, err := net.Dial("tcp", address)
		return err == nil && conn.Close() == nil
	})
	return "http://" + address
}

// joinOnID returns the pairs in the order of their requests' bodies.
func joinOnID(t *testing.T, events []agenttest.Event) []loggedPair {
	t.Helper()
	pairs := make(map[string]loggedPair)
	for _, event := range events {
		pair := pairs[event.ID()]
		switch event.Type() {
		case "org.kubeflow.serving.inference.request":
			pair.Request = string(event.Data())
		case "org.kubeflow.serving.inference.response":
			pair.Response = string(event.Data())
			pair.Attributes = make(map[string]string)
			for _, name := range []string{"inferenceservicename", "namespace", "component", "metadata", "annotations"} {
				pair.Attributes[name] = event.Attribute(name)
			}
		default:
			t.Errorf("got an event of the type %s", event.Type())
		}
		pairs[event.ID()] = pair
	}
	return slices.SortedFunc(maps.Values(pairs), func(a, b loggedPair) int { return strings.Compare(a.Request, b.Request) })
}
