//go:build neighbours

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package neighbours

import (
	"encoding/csv"
	"fmt"
	"io"
	"net/http"
	"net/http/httputil"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

const (
	pythonGuide      = "../../../docs/guides/brokers.md"
	pythonTableGuide = "../../../docs/table/export.md"
	scoresGuide      = "../../../docs/table/scores.md"
)

// pythonReader runs the examples of the Python guide in a directory of its own.
type pythonReader struct {
	guideReader
	python string
}

func newPythonReader(t *testing.T) *pythonReader {
	return &pythonReader{guideReader: guideReader{dir: t.TempDir()}, python: requireInstalled(t, "python/bin/python")}
}

// save writes a file, and returns its path.
func (r *pythonReader) save(t *testing.T, name, content string) string {
	t.Helper()
	path := filepath.Join(r.dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// serveCountingModel serves an LLM whose answers have the IDs chatcmpl-16, chatcmpl-17 and so on. It cuts off the
// answer to a request with max_tokens, and fails a request that says "fail".
func serveCountingModel(t *testing.T) (url string) {
	var lastID atomic.Int64
	lastID.Store(15)
	model := agenttest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if strings.Contains(string(body), "fail") {
			http.Error(w, "overloaded", http.StatusServiceUnavailable)
			return
		}
		finishReason := "stop"
		if strings.Contains(string(body), "max_tokens") {
			finishReason = "length"
		}
		id := lastID.Add(1)
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"id":"chatcmpl-%d","object":"chat.completion","model":"llama","choices":[{"finish_reason":%q,
			"message":{"role":"assistant","content":"Hi"}}],"usage":{"prompt_tokens":%[1]d,"completion_tokens":7}}`,
			id, finishReason)
	}))
	return "http://127.0.0.1:" + model.Port()
}

func newChat(fields, question string) modelRequest {
	body := fmt.Sprintf(`{%s"model":"llama","messages":[{"role":"user","content":%q}]}`, fields, question)
	return modelRequest{path: chatPath, body: body}
}

func TestPythonGuidePinsTheTestedPackages(t *testing.T) {
	script, err := os.ReadFile("install.sh")
	if err != nil {
		t.Fatal(err)
	}
	want := "install_venv python"
	for _, guide := range []string{pythonGuide, pythonTableGuide} {
		want += strings.TrimPrefix(strings.TrimSpace(guideExample(t, guide, "pip install")), "pip install")
	}
	if !strings.Contains(string(script), want) {
		t.Errorf("install.sh lacks %q", want)
	}
}

func TestPythonGuideScores(t *testing.T) {
	r := newPythonReader(t)
	address := "127.0.0.1:" + freePort(t)
	example := func(text string) string {
		return strings.ReplaceAll(guideExample(t, pythonGuide, text), "127.0.0.1:3000", address)
	}
	r.save(t, "function/func.py", example("def new"))
	t.Setenv("PATH", filepath.Dir(r.python)+":"+os.Getenv("PATH"))
	function := startProcess(t, "sh", "-c", `cd "$0" && exec env `+example("LISTEN_ADDRESS"), r.dir)
	getWithRetry(t, "http://"+address+"/health/readiness")

	manifests := r.save(t, "chat.yaml", example("name: my-function"))
	r.dev = startDev(t, buildBinary(t, "sidenote"), serveCountingModel(t), "-f", manifests)
	sendRequest(t, r.dev.agentURL, "cut-off", newChat(`"max_tokens":7,`, "Tell me everything"))
	sendRequest(t, r.dev.agentURL, "complete", newChat("", "Hello"))
	agenttest.Eventually(t, "both answers in the function's log", func() bool {
		return strings.Count(function.stderr.String(), "team support got 7 tokens") == 2
	})

	t.Setenv("BROKER_URL", r.dev.brokerURL)
	r.run(t, 0, r.python, "-c", guideExample(t, scoresGuide, "def send_score"))
	for filter, want := range map[string]string{"score.complete=0": "everything", "score.helpful=0": "Hello"} {
		// find refuses the name of a score until the first one is attached.
		agenttest.Eventually(t, "a request with "+filter, func() bool {
			find := exec.CommandContext(t.Context(), r.dev.sidenoteBinary, "find", "--where", filter, "--from", r.dev.uiURL)
			output, _ := find.Output()
			return strings.Contains(string(output), want)
		})
	}

	// sidenote dev exits with status 1 if a subscriber has rejected an event, or has replied with something else.
	r.dev.process.stop()
	if status := r.dev.process.exitStatus; status != 0 {
		t.Errorf("got exit status %d from sidenote dev, want 0", status)
	}
}

// twoHops has a gateway, and a model that logs half of its requests. Its team is a header, so that it can be missing.
const twoHops = `
apiVersion: serving.kubeflow.org/v1beta1
kind: InferenceService
metadata: {name: gateway}
spec:
  predictor:
    logger: {}
    containers: [{image: registry.example.com/gateway}]
---
apiVersion: serving.kubeflow.org/v1beta1
kind: InferenceService
metadata: {name: llama}
spec:
  predictor:
    logger:
      sampling: {percent: "50"}
      metadata: [{attribute: team, header: X-Team}]
    containers: [{image: registry.example.com/llama}]
`

func TestPythonGuideAgreesWithUsage(t *testing.T) {
	r := newPythonReader(t)
	sidenote := buildBinary(t, "sidenote")
	recordTwoHops(t, r, sidenote)

	report := r.run(t, 0, sidenote, strings.Fields("usage --from my-table --by team --where service!=gateway -o csv")...)
	want := parseTotals(t, report)
	if len(want) != 3 {
		t.Fatalf("got the report %s, want two teams, and the requests without one", report)
	}

	// A merge writes its file before it deletes the old ones.
	r.run(t, 0, "sh", "-ec", `for file in my-table/requests/month=*/*.parquet; do cp "$file" "$file.merged.parquet"; done`)
	for _, library := range []string{"import pandas", "import duckdb"} {
		got := parseTotals(t, r.run(t, 0, r.python, "-c", guideExample(t, pythonTableGuide, library)))
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s differs from sidenote usage (-want +got):\n%s", library, diff)
		}
	}
}

func TestPythonGuideReadsTheDemo(t *testing.T) {
	r := newPythonReader(t)
	sidenote := buildBinary(t, "sidenote")
	command := strings.Replace(guideExample(t, pythonTableGuide, "--demo"), "sidenote", `cd "$0" && exec "$1"`, 1)
	dev := startProcess(t, "sh", "-c", command, r.dir, sidenote)
	dev.waitForOutput(t, `(keeps its files) in`)
	dev.stop()

	report := r.run(t, 0, sidenote, strings.Fields("usage --from my-table --by team --where service!=gateway -o csv")...)
	for _, library := range []string{"import pandas", "import duckdb"} {
		got := parseTotals(t, r.run(t, 0, r.python, "-c", guideExample(t, pythonTableGuide, library)))
		if diff := cmp.Diff(parseTotals(t, report), got); diff != "" || len(got) == 0 {
			t.Errorf("%s differs from sidenote usage, or is empty (-want +got):\n%s", library, diff)
		}
	}
}

// recordTwoHops writes my-table, with sampling, failures, auxiliary calls and an erasure.
func recordTwoHops(t *testing.T, r *pythonReader, sidenote string) {
	var llamaURL atomic.Value
	gateway := agenttest.Serve(t, &httputil.ReverseProxy{Rewrite: func(request *httputil.ProxyRequest) {
		request.Out.URL.Scheme = "http"
		request.Out.URL.Host = strings.TrimPrefix(llamaURL.Load().(string), "http://")
		team, _, _ := strings.Cut(request.In.Header.Get("X-Request-Id"), "-")
		if team != "none" {
			request.Out.Header.Set("X-Team", team)
		}
	}})
	dev := startProcess(t, sidenote, "dev", "-f", r.save(t, "models.yaml", twoHops),
		"--save", filepath.Join(r.dir, "my-table"),
		"--target", "gateway=http://127.0.0.1:"+gateway.Port(), "--target", "llama="+serveCountingModel(t))
	r.dev = &devSession{sidenoteBinary: sidenote, uiURL: dev.waitForOutput(t, `Web UI: (\S+)`)}
	gatewayURL := dev.waitForOutput(t, `gateway: .*\n.*instead: (\S+)`)
	llamaURL.Store(dev.waitForOutput(t, `llama: .*\n.*instead: (\S+)`))

	sent := 0
	for _, team := range []string{"risk", "search", "none"} {
		for range 25 {
			for _, request := range []modelRequest{
				newChat("", "Hello"),
				newChat(`"user":"42",`, "Forget me"),
				newChat("", "Please fail"),
				{path: "/llm/tokenize", body: `{"prompt":"Hello"}`},
			} {
				sent++
				sendRequest(t, gatewayURL, fmt.Sprint(team, "-", sent), request)
			}
		}
	}
	r.dev.waitForRows(t, sent, "--where", "service=gateway")
	r.sidenote(t, 0, "erase", "--where", "user_id=42", "--yes", "--allow-anonymous=all")
	dev.stop()
}

// parseTotals returns the requests, input tokens and output tokens of each team in a CSV file.
func parseTotals(t *testing.T, file []byte) map[string][]string {
	t.Helper()
	records, err := csv.NewReader(strings.NewReader(string(file))).ReadAll()
	if err != nil || len(records) == 0 {
		t.Fatalf("parse %q: %v", file, err)
	}
	totals := make(map[string][]string)
	for _, record := range records[1:] {
		for i, name := range records[0] {
			if name == "requests" || name == "input_tokens" || name == "output_tokens" {
				totals[record[0]] = append(totals[record[0]], record[i])
			}
		}
	}
	return totals
}
