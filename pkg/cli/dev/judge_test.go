/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package dev_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/cli/dev"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/redact"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

const judgeDir = "../../../samples/judge"

// startJudge builds and runs the sample judge, and returns its address.
func startJudge(t *testing.T, modelURL string) string {
	t.Helper()
	binary := filepath.Join(t.TempDir(), "judge")
	build := exec.Command("go", "build", "-ldflags=-s -w", "-o", binary, judgeDir)
	if output, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build the judge: %v: %s", err, output)
	}
	log := new(agenttest.SyncBuffer)
	judge := exec.CommandContext(t.Context(), binary)
	judge.Env = []string{"JUDGE_ADDRESS=127.0.0.1:0", "JUDGE_MODEL=tiny", "OPENAI_BASE_URL=" + modelURL + "/v1"}
	judge.Stderr = log
	if err := judge.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = judge.Wait() })
	return waitForMatch(t, log, `listening on (\S+)\n`)
}

// TestSampleJudge follows docs/table/scores.md. The judge asks the model that it judges, through the agent.
func TestSampleJudge(t *testing.T) {
	if testing.Short() {
		t.Skip("would compile the judge without the race detector, and so miss the build cache")
	}
	judged := new(agenttest.SyncBuffer)
	model := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		answer := "Lyon."
		if strings.Contains(string(body), "YES or NO") {
			fmt.Fprintf(judged, "%s\n", body)
			answer = "Yes, that could be. Or not?</think>\n**No**, it is Paris."
		}
		w.Header().Set("Content-Type", "application/json")
		if strings.Contains(string(body), `"tools"`) {
			fmt.Fprint(w, `{"choices": [{"finish_reason": "stop", "message": {"role": "assistant",
				"tool_calls": [{"id": "1", "type": "function", "function": {"name": "atlas", "arguments": "{}"}}]}}]}`)
			return
		}
		fmt.Fprintf(w, `{"choices": [{"message": {"role": "assistant", "content": %q}, "finish_reason": "stop"}]}`, answer)
	}))
	t.Cleanup(model.Close)

	// The judge needs the agent's URL, and the Trigger the judge's, so a relay passes the requests on to the agent.
	var agent atomic.Pointer[url.URL]
	relay := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(agent.Load()) }})
	t.Cleanup(relay.Close)
	manifests, err := os.ReadFile(judgeDir + "/local.yaml")
	if err != nil {
		t.Fatal(err)
	}
	manifest := strings.Replace(string(manifests), "localhost:8090", startJudge(t, relay.URL), 1)
	dir := t.TempDir()
	output, stop := startDev(t, dev.Options{
		Files:          []string{writeManifest(t, manifest)},
		Targets:        []string{model.URL},
		SaveDir:        dir,
		Redact:         redact.Options{Values: []string{"email"}},
		ExchangeEvents: true,
	})
	agentURL, err := url.Parse(waitForMatch(t, output, `Send requests to this URL instead: (\S+)\n`))
	if err != nil {
		t.Fatal(err)
	}
	agent.Store(agentURL)

	postJSON(t, agentURL.String()+"/v1/chat/completions",
		`{"model": "tiny", "tools": [], "messages": [{"role": "user", "content": "Capital of Spain?"}]}`)
	postJSON(t, agentURL.String()+"/v1/chat/completions",
		`{"model": "tiny", "messages": [{"role": "user", "content": "I am ann@example.com. Capital of France?"}]}`)
	waitForMatch(t, output, `score of \S+\n  score     judge=0\n  because   \*\*No\*\*, it is Paris.`)
	// The shutdown delivers the exchange event of the judge's own request, and fails if the judge then calls the agent.
	stop()

	if got := judged.String(); strings.Count(got, "\n") != 1 || strings.Contains(got, "ann@") {
		t.Errorf("the judge asked %q, want one question, after redaction", got)
	}
	saved := openSavedTable(t, dir)
	var outputs []string
	var judgedID string
	isBad := table.Comparison{Field: "score.judge", Operator: table.Less, Value: "0.5"}
	query := table.Query{Filter: table.Filter{Comparisons: []table.Comparison{isBad}}}
	for x, err := range saved.Select(t.Context(), query) {
		if err != nil {
			t.Fatal(err)
		}
		outputs = append(outputs, x.Output)
		judgedID = x.CorrelationID
	}
	if len(outputs) != 1 || outputs[0] != "Lyon." {
		t.Errorf("got the bad answers %q, want only Lyon", outputs)
	}
	query = table.Query{Filter: table.Filter{Where: map[string][]string{"derived_from": {judgedID}}}}
	if own, err := table.First(t.Context(), saved, query); err != nil || own.ConversationID != "" {
		t.Errorf("got the judge's request %+v and the error %v, want one that is in no conversation", own, err)
	}
}
