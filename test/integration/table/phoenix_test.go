/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"iter"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/sidenote-dev/sidenote/test/lib/freeport"
)

var (
	installDir   = flag.String("installed", "", "the `directory` that test/integration/neighbours/install.sh installed into")
	sessionCount = flag.Int("sessions", 5, "`number` of agent sessions in BenchmarkOpenConversation")
)

const (
	sessionTurns = 200
	// phoenixTimeout bounds each wait while Phoenix stores the spans, and pageTimeout each wait in the browser.
	phoenixTimeout = 30 * time.Minute
	pageTimeout    = 2 * time.Minute
)

// BenchmarkOpenConversation measures the time from a click in a list to a readable conversation, here and in Phoenix,
// with coding agents whose requests grow to 550 kB in 200 turns.
//
// Phoenix has two ways to a conversation: its session, and its last span. Both count as readable as soon as the first
// answer is on the page. Sidenote must have loaded all 200 turns.
func BenchmarkOpenConversation(b *testing.B) {
	if *installDir == "" {
		b.Skip(`-installed is not set: run "make bench SUITE=phoenix"`)
	}
	server := newTestServer(b)
	phoenix := startPhoenix(b)
	var last agentTurn
	count := 0
	for turn := range agentTurns(b, time.Now().Add(-5*time.Minute)) {
		count++
		attributes := []string{"subject", "/v1/messages", "statuscode", "200", "durationms", "400"}
		server.addEvents(
			newEvent("request", count, turn.time, turn.request, attributes...),
			newEvent("response", count, turn.time, turn.response, attributes...),
		)
		phoenix.addSpan(count, turn)
		last = turn
	}
	server.flush()
	projectURL := phoenix.waitForSpans(count)

	hasFirstAnswer := fmt.Sprintf(`document.body?.textContent.includes("Step 0 of task %d:")`, last.session)
	const hasAllTurns = `document.readyState == "complete" && document.getElementById("turn-200")`
	paths := []struct{ name, listURL, row, isReadable string }{
		{
			name:       "sidenote",
			listURL:    server.loginURL(),
			row:        `(//a[@class="row-input"])[1]`,
			isReadable: hasFirstAnswer + " && " + hasAllTurns,
		},
		{
			name:       "phoenix-session",
			listURL:    projectURL + "/sessions",
			row:        fmt.Sprintf(`(//tbody/tr[contains(., "session-%d")]/td)[2]`, last.session),
			isReadable: hasFirstAnswer,
		},
		{
			name:       "phoenix-span",
			listURL:    projectURL + "/spans",
			row:        `(//tbody/tr//a[contains(., "messages.create")])[1]`,
			isReadable: hasFirstAnswer,
		},
	}

	// The paths alternate, so that a change in the load of the machine affects all of them.
	browser := newBrowser(b)
	samples := make(map[string][]time.Duration)
	for b.Loop() {
		for _, path := range paths {
			browser.navigate(path.listURL)
			elapsed := timeClick(browser, path.row, path.isReadable)
			samples[path.name] = append(samples[path.name], elapsed)
			b.Log(path.name, elapsed)
		}
	}
	for name, durations := range samples {
		slices.Sort(durations)
		b.ReportMetric(float64(durations[len(durations)/2].Milliseconds()), name+"-median-ms")
	}
	b.ReportMetric(0, "ns/op")
}

// timeClick returns the time from a click on an XPath until a condition holds, and the browser has drawn a frame.
func timeClick(b *browser, xpath, condition string) time.Duration {
	b.t.Helper()
	// A list goes on to load charts and totals, which are no part of the measurement.
	const settleTime = 3 * time.Second

	waitUntil := func(condition string) {
		for deadline := time.Now().Add(pageTimeout); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
			// The evaluation fails if the page is replaced at that moment.
			if isTrue, _ := tryAction(b, chromedp.Evaluate[bool]("!!("+condition+")")); isTrue {
				return
			}
		}
		b.t.Fatalf("timed out waiting for %s", condition)
	}
	element := fmt.Sprintf("document.evaluate(%q, document).iterateNext()", xpath)
	waitUntil(element)
	time.Sleep(settleTime)
	if evaluate[bool](b, "!!("+condition+")") {
		b.t.Fatalf("%s holds before the click", condition)
	}

	start := time.Now()
	evaluate[bool](b, element+".click(); true")
	waitUntil(condition)
	evaluate[bool](b, `requestAnimationFrame(() => setTimeout(() => window.isDrawn = true)); true`)
	waitUntil("window.isDrawn")
	return time.Since(start)
}

// agentTurn is an exchange with Anthropic's API.
type agentTurn struct {
	session           int
	time              time.Time
	request, response string
	// attributes are the messages, as OpenInference's instrumentation records them.
	attributes map[string]any
}

// agentTurns yields the interleaved sessions of test/performance/tablebench: agents that read Go's source, a piece in
// each turn.
func agentTurns(b *testing.B, start time.Time) iter.Seq[agentTurn] {
	const systemBytes, minReadBytes, maxReadBytes = 20_000, 600, 4200

	root, err := exec.CommandContext(b.Context(), "go", "env", "GOROOT").Output()
	if err != nil {
		b.Fatalf("find GOROOT: %v", err)
	}
	var corpus strings.Builder
	for _, pkg := range []string{"crypto/tls", "go/types", "net/http"} {
		paths, _ := filepath.Glob(filepath.Join(strings.TrimSpace(string(root)), "src", pkg, "*.go"))
		for _, path := range paths {
			source, err := os.ReadFile(path)
			if err != nil {
				b.Fatal(err)
			}
			corpus.Write(source)
		}
	}
	unread := corpus.String()
	if len(unread) < *sessionCount*sessionTurns*(minReadBytes+maxReadBytes)/2+10*systemBytes {
		b.Fatalf("got %d bytes of Go's source, which is too little: lower -sessions", len(unread))
	}
	system := unread[len(unread)-systemBytes:]

	return func(yield func(agentTurn) bool) {
		random := rand.New(rand.NewPCG(1, 1))
		histories := make([]string, *sessionCount)
		messages := make([][]map[string]string, *sessionCount)
		for i := range *sessionCount * sessionTurns {
			session, n := i%*sessionCount, i / *sessionCount
			if n == 0 {
				task := fmt.Sprintf("Task %d: find out why the build fails.", session)
				histories[session] = `{"role":"user","content":"` + task + `"}`
				messages[session] = []map[string]string{
					{"role": "system", "content": system}, {"role": "user", "content": task},
				}
			}
			text := fmt.Sprintf("Step %d of task %d: I read the next file.", n, session)
			id, input := fmt.Sprintf("call_%d_%d", session, n), fmt.Sprintf(`{"path":"pkg/file_%d_%d.go"}`, session, n)
			content := fmt.Sprintf(`[{"type":"text","text":%q},{"type":"tool_use","id":%q,"name":"read","input":%s}]`,
				text, id, input)
			answer := map[string]string{
				"role": "assistant", "content": text, "tool_calls.0.tool_call.id": id,
				"tool_calls.0.tool_call.function.name": "read", "tool_calls.0.tool_call.function.arguments": input,
			}

			turn := agentTurn{
				session: session,
				time:    start.Add(time.Duration(n)*time.Second + time.Duration(session)*time.Millisecond),
				request: fmt.Sprintf(`{"model":"m","max_tokens":1000,"system":%s,"messages":[%s]}`,
					quoteJSON(system), histories[session]),
				response: `{"type":"message","role":"assistant","model":"m","stop_reason":"tool_use","content":` +
					content + `}`,
				attributes: make(map[string]any),
			}
			turn.addMessages("llm.input_messages", messages[session]...)
			turn.addMessages("llm.output_messages", answer)
			if !yield(turn) {
				return
			}

			result := unread[:minReadBytes+random.IntN(maxReadBytes-minReadBytes+1)]
			unread = unread[len(result):]
			histories[session] += fmt.Sprintf(`,{"role":"assistant","content":%s},{"role":"user","content":`+
				`[{"type":"tool_result","tool_use_id":%q,"content":%s}]}`, content, id, quoteJSON(result))
			messages[session] = append(messages[session], answer,
				map[string]string{"role": "tool", "tool_call_id": id, "content": result})
		}
	}
}

func (t agentTurn) addMessages(prefix string, messages ...map[string]string) {
	for i, message := range messages {
		for name, value := range message {
			t.attributes[fmt.Sprintf("%s.%d.message.%s", prefix, i, name)] = value
		}
	}
}

func quoteJSON(text string) string {
	var quoted strings.Builder
	encoder := json.NewEncoder(&quoted)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(text) // A string always encodes.
	return strings.TrimSpace(quoted.String())
}

// phoenixServer is Arize Phoenix with its default database, SQLite.
type phoenixServer struct {
	b   *testing.B
	url string
}

func startPhoenix(b *testing.B) phoenixServer {
	address, err := freeport.Reserve()
	if err != nil {
		b.Fatal(err)
	}
	_, port, _ := net.SplitHostPort(address)
	python := filepath.Join(*installDir, "phoenix/bin/python")
	cmd := exec.CommandContext(b.Context(), python, "../neighbours/phoenix_server.py", port, b.TempDir())
	if err := cmd.Start(); err != nil {
		b.Fatalf("start Phoenix: %v", err)
	}
	b.Cleanup(func() { _ = cmd.Wait() })
	return phoenixServer{b: b, url: "http://" + address}
}

// post retries until Phoenix accepts a request, which it does not while it starts or while its queue is full.
func (p phoenixServer) post(path string, request any) []byte {
	body, err := json.Marshal(request)
	if err != nil {
		p.b.Fatal(err)
	}
	client := http.Client{Timeout: phoenixTimeout}
	for deadline := time.Now().Add(phoenixTimeout); time.Now().Before(deadline); time.Sleep(time.Second) {
		response, err := client.Post(p.url+path, "application/json", bytes.NewReader(body))
		if err != nil {
			continue
		}
		answer, err := io.ReadAll(response.Body)
		_ = response.Body.Close()
		if response.StatusCode == http.StatusServiceUnavailable {
			continue
		}
		if err != nil || response.StatusCode/100 != 2 {
			p.b.Fatalf("POST %s: got status %d and error %v: %.500s", path, response.StatusCode, err, answer)
		}
		return answer
	}
	p.b.Fatalf("POST %s: timed out", path)
	return nil
}

// addSpan adds a trace with one span. Unlike Sidenote, Phoenix must be told the session.
func (p phoenixServer) addSpan(number int, turn agentTurn) {
	maps.Copy(turn.attributes, map[string]any{
		"session.id": fmt.Sprint("session-", turn.session), "llm.model_name": "m",
		"input.value": turn.request, "input.mime_type": "application/json",
		"output.value": turn.response, "output.mime_type": "application/json",
	})
	p.post("/v1/projects/default/spans", map[string]any{"data": []any{map[string]any{
		"name": "messages.create", "span_kind": "LLM", "status_code": "OK", "attributes": turn.attributes,
		"context": map[string]string{
			"trace_id": fmt.Sprintf("%032x", number), "span_id": fmt.Sprintf("%016x", number),
		},
		"start_time": turn.time, "end_time": turn.time.Add(400 * time.Millisecond),
	}}})
}

// waitForSpans returns the URL of the project once it has stored all spans.
func (p phoenixServer) waitForSpans(count int) string {
	query := map[string]string{"query": `{project: getProjectByName(name: "default") {id recordCount}}`}
	for deadline := time.Now().Add(phoenixTimeout); time.Now().Before(deadline); time.Sleep(time.Second) {
		var answer struct {
			Data struct {
				Project struct {
					ID          string
					RecordCount int
				}
			}
		}
		if body := p.post("/graphql", query); json.Unmarshal(body, &answer) != nil || answer.Data.Project.ID == "" {
			p.b.Fatalf("got no project from Phoenix: %.500s", body)
		}
		if answer.Data.Project.RecordCount == count {
			return p.url + "/projects/" + answer.Data.Project.ID
		}
	}
	p.b.Fatalf("timed out waiting for %d spans in Phoenix", count)
	return ""
}
