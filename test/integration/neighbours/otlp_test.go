//go:build neighbours

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package neighbours

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// jaegerConfigFormat is a minimal Jaeger configuration. Its two verbs are the OTLP port and the query port.
const jaegerConfigFormat = `
service:
  extensions: [jaeger_storage, jaeger_query]
  pipelines: {traces: {receivers: [otlp], exporters: [jaeger_storage_exporter]}}
  telemetry: {metrics: {level: none}}
receivers: {otlp: {protocols: {http: {endpoint: "127.0.0.1:%s"}}}}
exporters: {jaeger_storage_exporter: {trace_storage: memory}}
extensions:
  jaeger_storage: {backends: {memory: {memory: {max_traces: 100}}}}
  jaeger_query: {storage: {traces: memory}, http: {endpoint: "127.0.0.1:%s"}, grpc: {endpoint: "127.0.0.1:0"}}`

// TestOTLPExport exports the spans of a chat and of a failed request to real trace backends, and verifies how each
// backend interprets them.
func TestOTLPExport(t *testing.T) {
	python := requireInstalled(t, "llama/bin/python")
	sidenoteBinary := buildBinary(t, "sidenote")
	modelURL := startPythonServer(t, python, "llama_server.py", "chat", baselineModel)

	// exportSpans sends both requests, waits until the backend lists their spans at queryURL, and returns that JSON.
	exportSpans := func(t *testing.T, otlpPort, queryURL string) string {
		t.Helper()
		getWithRetry(t, queryURL) // Wait for the backend to start.
		dev := startDev(t, sidenoteBinary, modelURL,
			"--otlp=http://127.0.0.1:"+otlpPort, "--otlp-content", "--metadata=team=risk")

		sendRequest(t, dev.agentURL, "chat", chatCases["chat-stream"].request)
		sendRequest(t, dev.agentURL, "failure", modelRequest{path: chatPath, body: "{}"})

		agenttest.Eventually(t, "both spans in the backend", func() bool { return countResults(t, queryURL) == 2 })
		return getWithRetry(t, queryURL)
	}

	t.Run("Phoenix", func(t *testing.T) {
		port := freePort(t)
		startProcess(t, requireInstalled(t, "phoenix/bin/python"), "phoenix_server.py", port, t.TempDir())
		spans := exportSpans(t, port, "http://127.0.0.1:"+port+"/v1/projects/default/spans")

		const (
			chatSpan    = `data.#(status_code!="ERROR").`
			failureSpan = `data.#(status_code="ERROR").`
		)
		assertJSONContains(t, spans, map[string]string{
			chatSpan + "span_kind":                                            "LLM",
			chatSpan + `attributes.llm\.token_count\.completion`:              "12",
			chatSpan + `attributes.llm\.input_messages\.0\.message\.content`:  "The capital of France is",
			chatSpan + `attributes.llm\.output_messages\.0\.message\.content`: capitalOutput,
			chatSpan + `attributes.llm\.invocation_parameters`:                `"max_tokens": 12`,
			chatSpan + `attributes.sidenote\.team`:                            "risk",
			failureSpan + `attributes.error\.type`:                            "invalid_request_error",
		})

		exportToolCalls(t, sidenoteBinary, port)
		assertPhoenixLists(t, port)
	})

	t.Run("Jaeger", func(t *testing.T) {
		otlpPort := freePort(t)
		queryPort := freePort(t)
		config := fmt.Sprintf(jaegerConfigFormat, otlpPort, queryPort)
		startProcess(t, requireInstalled(t, "jaeger"), "--config=yaml:"+config)
		queryURL := "http://127.0.0.1:" + queryPort + "/api/traces?service=model"
		traces := exportSpans(t, otlpPort, queryURL)

		const allTags = `data.#.spans.0.tags|@flatten|`
		assertJSONContains(t, traces, map[string]string{
			allTags + `#(key="gen_ai.usage.output_tokens").value`: "12",
			allTags + `#(key="gen_ai.output.messages").value`:     capitalOutput,
			allTags + `#(key="sidenote.team").value`:              "risk",
			allTags + `#(key="error").value`:                      "true",
		})

		// Before Jaeger 2.17, a search finds failures by status code, but not by the error tag.
		wantCounts := map[string]int64{"error:true": 0, "http.response.status_code:400": 1}
		for tag, want := range wantCounts {
			if got := countResults(t, queryURL+"&tag="+tag); got != want {
				t.Errorf("search for tag %s: got %d traces, want %d", tag, got, want)
			}
		}
	})
}

// TestPhoenixGroupsTurns sends two conversations without a session ID, and without exporting their content.
func TestPhoenixGroupsTurns(t *testing.T) {
	python := requireInstalled(t, "phoenix/bin/python")
	port := freePort(t)
	startProcess(t, python, "phoenix_server.py", port, t.TempDir())
	sidenoteBinary := buildBinary(t, "sidenote")
	phoenixURL := "http://127.0.0.1:" + port
	projectURL := phoenixURL + "/v1/projects/default"
	getWithRetry(t, projectURL) // Wait for Phoenix to start.

	server := agenttest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"id":%q,"choices":[{"message":{"role":"assistant","content":"Which one?"}}]}`,
			r.Header.Get("X-Request-Id"))
	}))
	dev := startDev(t, sidenoteBinary, server.URL, "--otlp="+phoenixURL)
	const question = `{"role":"user","content":"Where is my parcel?"}`
	for _, turn := range []struct{ id, messages string }{
		{"parcel-1", question},
		{"parcel-2", question + `,{"role":"assistant","content":"Which one?"},{"role":"user","content":"The blue one."}`},
		{"refund-1", `{"role":"user","content":"Refund my order."}`},
	} {
		sendRequest(t, dev.agentURL, turn.id, modelRequest{path: chatPath, body: `{"messages":[` + turn.messages + `]}`})
	}
	rows := dev.waitForRows(t, 3)
	agenttest.Eventually(t, "all spans in Phoenix", func() bool { return countResults(t, projectURL+"/spans") == 3 })

	spans, sessions := getWithRetry(t, projectURL+"/spans"), getWithRetry(t, projectURL+"/sessions")
	if got := gjson.Get(sessions, "data.#").Int(); got != 2 {
		t.Errorf("got %d sessions, want 2: %s", got, sessions)
	}
	for id, row := range rows {
		span := gjson.Get(spans, fmt.Sprintf(`data.#(attributes.gen_ai\.response\.id==%q)`, id))
		traceID := span.Get("context.trace_id").String()
		if traceID == "" {
			t.Fatalf("got no span with the response ID %s: %s", id, spans)
		}
		assertJSONContains(t, sessions, map[string]string{
			fmt.Sprintf(`data.#(session_id==%q).traces`, row.ConversationID): traceID,
		})
	}
}

// exportToolCalls adds the spans of a chat that calls a tool, and of an MCP call. A script plays the server, because
// the small model calls no tools.
func exportToolCalls(t *testing.T, sidenoteBinary, port string) {
	t.Helper()
	responses := map[string]string{
		chatPath: `{"model":"shop","choices":[{"finish_reason":"tool_calls","message":{"tool_calls":[` +
			`{"id":"2","type":"function","function":{"name":"refund","arguments":"{\"amount\":49.9}"}}]}}]}`,
		"/mcp": `{"jsonrpc":"2.0","id":1,"result":{"content":[{"type":"text","text":"Refunded."}]}}`,
	}
	server := agenttest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, responses[r.URL.Path])
	}))
	dev := startDev(t, sidenoteBinary, server.URL, "--otlp=http://127.0.0.1:"+port, "--otlp-content")
	sendRequest(t, dev.agentURL, "tools", modelRequest{path: chatPath, body: `{"model":"shop",
		"tools":[{"type":"function","function":{"name":"refund","parameters":{"required":["amount"]}}}],
		"messages":[{"role":"user","content":"Refund my order."},
		{"role":"assistant","tool_calls":[{"id":"1","type":"function","function":{"name":"order","arguments":"{}"}}]},
		{"role":"tool","tool_call_id":"1","content":"Paid 49.9"}]}`})
	sendRequest(t, dev.agentURL, "mcp", modelRequest{
		path: "/mcp",
		body: `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"refund","arguments":{"amount":49.9}}}`,
	})

	queryURL := "http://127.0.0.1:" + port + "/v1/projects/default/spans"
	agenttest.Eventually(t, "all spans in Phoenix", func() bool { return countResults(t, queryURL) == 4 })
	const (
		chat = `data.#(name="chat shop").attributes.`
		call = chat + `llm\.output_messages\.0\.message\.tool_calls\.0\.tool_call\.function\.`
		mcp  = `data.#(name="tools/call refund").`
	)
	assertJSONContains(t, getWithRetry(t, queryURL), map[string]string{
		chat + `llm\.tools\.0\.tool\.json_schema`:         `"required": ["amount"]`,
		chat + `llm\.input_messages\.2\.message\.content`: "Paid 49.9",
		call + "name":                        "refund",
		call + "arguments":                   "49.9",
		mcp + "span_kind":                    "TOOL",
		mcp + `attributes.tool\.name`:        "refund",
		mcp + `attributes.mcp\.method\.name`: "tools/call",
	})
}

// assertPhoenixLists filters the spans with the GraphQL API of Phoenix's UI, and checks the columns of its list.
func assertPhoenixLists(t *testing.T, port string) {
	t.Helper()
	const query = `query($filter: String) { projects { edges { node { spans(first: 10, filterCondition: $filter) {
		edges { node { input { value } output { value mimeType } } } } } } } }`
	for filter, want := range map[string][2]string{
		"'France is' in input.value": {"The capital of France is", capitalOutput},
		"'refund(' in output.value":  {"Refund my order.", `refund({"amount":49.9})`},
		"span_kind == 'TOOL'":        {`refund({"amount":49.9})`, "Refunded."},
	} {
		body, err := json.Marshal(map[string]any{"query": query, "variables": map[string]string{"filter": filter}})
		if err != nil {
			t.Fatal(err)
		}
		response, err := http.Post("http://127.0.0.1:"+port+"/graphql", "application/json", bytes.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		result := agenttest.ReadAll(t, response)
		response.Body.Close()

		list := gjson.Get(result, "data.projects.edges.0.node.spans.edges.#.node").Array()
		if len(list) != 1 {
			t.Errorf("%s: got %d spans, want 1: %s", filter, len(list), result)
			continue
		}
		assertJSONContains(t, list[0].Raw, map[string]string{
			"input.value": want[0], "output.value": want[1], "output.mimeType": "text",
		})
	}
}

// countResults returns the length of the "data" array in a response from Phoenix or Jaeger.
func countResults(t *testing.T, queryURL string) int64 {
	t.Helper()
	return gjson.Get(getWithRetry(t, queryURL), "data.#").Int()
}

// assertJSONContains verifies that the value at each gjson path in want contains the given substring.
func assertJSONContains(t *testing.T, document string, want map[string]string) {
	t.Helper()
	for path, substring := range want {
		if got := gjson.Get(document, path).String(); !strings.Contains(got, substring) {
			t.Errorf("%s: got %q, want it to contain %q\n%s", path, got, substring, document)
		}
	}
}
