//go:build neighbours

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package neighbours

import (
	"encoding/json"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// TestBenthosKeepsAttributesAndBodies makes the configuration of docs/guides/brokers.md the sidecar's sink.
func TestBenthosKeepsAttributesAndBodies(t *testing.T) {
	address := "127.0.0.1:" + freePort(t)
	config := strings.Replace(guideExample(t, "../../../docs/guides/brokers.md", "http_server"), "0.0.0.0:8080", address, 1)
	path := filepath.Join(t.TempDir(), "benthos.yaml")
	if err := os.WriteFile(path, []byte(config+"http: {enabled: false}\nlogger: {level: \"OFF\"}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	benthos := startProcess(t, requireInstalled(t, "benthos"), "run", path)

	binary := buildBinary(t, "agent")
	launch := agenttest.Process(func(args []string) *exec.Cmd { return exec.Command(binary, args...) })
	h := agenttest.NewHarness(t, launch, agenttest.WithModel(agenttest.Echo()), agenttest.WithoutSink,
		agenttest.WithArgs("--sink=http://"+address, "--metadata=team=risk"),
		agenttest.WithSettings("headers: {userid: X-User}"))

	// A user ID that is not ASCII makes the sidecar use structured mode.
	requests := map[string]struct{ contentType, body string }{
		"json":   {"application/json", `{"b": 1.10, "a": NaN}`},
		"binary": {"application/octet-stream", "\x00\xff\n\x80"},
		"large":  {"text/plain", strings.Repeat("line\n", 100_000)},
		"empty":  {"text/plain", ""},
		"zoë":    {"application/json", `{"b": 1.10, "a": 2}`},
	}
	for user, request := range requests {
		header := http.Header{"Content-Type": {request.contentType}, "X-User": {user}}
		h.Agent.Do(http.MethodPost, "/predict", header, strings.NewReader(request.body))
	}
	agenttest.Eventually(t, "both events of each request", func() bool {
		return strings.Count(benthos.stdout.String(), "\n") == 2*len(requests)
	})

	for line := range strings.Lines(benthos.stdout.String()) {
		var got struct {
			ID, Type, Team, UserID string
			Data                   []byte `json:"data_base64"`
		}
		if err := json.Unmarshal([]byte(line), &got); err != nil {
			t.Fatalf("%.200s: %v", line, err)
		}
		request, isKnown := requests[got.UserID]
		if !isKnown || got.ID == "" || got.Type == "" || got.Team != "risk" || string(got.Data) != request.body {
			t.Errorf("got %.1000s, want the attributes and the body of the request", line)
		}
	}
}
