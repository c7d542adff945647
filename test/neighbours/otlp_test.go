//go:build neighbours

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package neighbours

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/test/agenttest"
)

// jaeger is the least that Jaeger needs, with the ports for spans and for queries.
const jaeger = `--config=yaml:
service:
  extensions: [jaeger_storage, jaeger_query]
  pipelines: {traces: {receivers: [otlp], exporters: [jaeger_storage_exporter]}}
  telemetry: {metrics: {level: none}}
receivers: {otlp: {protocols: {http: {endpoint: "127.0.0.1:%s"}}}}
exporters: {jaeger_storage_exporter: {trace_storage: memory}}
extensions:
  jaeger_storage: {backends: {memory: {memory: {max_traces: 100}}}}
  jaeger_query: {storage: {traces: memory}, http: {endpoint: "127.0.0.1:%s"}, grpc: {endpoint: "127.0.0.1:0"}}`

// TestSpans asks backends what they have made of the spans of a chat and of a failure.
func TestSpans(t *testing.T) {
	python, sidenote := need(t, "llama/bin/python"), build(t, "sidenote")
	model := start(t, python, "llama_server.py", "chat", "first").await(t, `(http://\S+)`)
	// check takes what the backend must have in a list of spans, by the paths of gjson.
	check := func(t *testing.T, receiver, list string, want map[string]string) {
		t.Helper()
		get(t, list)
		_, agent := dev(t, sidenote, model, "--otlp=http://127.0.0.1:"+receiver, "--otlp-content", "--metadata=team=risk")
		ask(t, agent, "chat", chats["stream"])
		ask(t, agent, "failure", prediction{path: "/v1/chat/completions", body: "{}"})
		agenttest.Eventually(t, "the backend has both spans", func() bool { return gjson.Get(get(t, list), "data.#").Int() == 2 })
		spans := get(t, list)
		for path, part := range want {
			if got := gjson.Get(spans, path).String(); !strings.Contains(got, part) {
				t.Errorf("%s is %q, want %q in %s", path, got, part, spans)
			}
		}
	}
	t.Run("Phoenix", func(t *testing.T) {
		port := freePort(t)
		start(t, need(t, "phoenix/bin/python"), "phoenix_server.py", port, t.TempDir())
		const chat = `data.#(status_code!="ERROR").`
		check(t, port, "http://127.0.0.1:"+port+"/v1/projects/default/spans", map[string]string{
			chat + "span_kind": "LLM",
			chat + `attributes.llm\.token_count\.completion`:              "12",
			chat + `attributes.llm\.input_messages\.0\.message\.content`:  "The capital of France is",
			chat + `attributes.llm\.output_messages\.0\.message\.content`: "The capital of France",
			chat + `attributes.sidenote\.team`:                            "risk",
			`data.#(status_code="ERROR").attributes.error\.type`:          "invalid_request_error",
		})
	})
	t.Run("Jaeger", func(t *testing.T) {
		receiver, port := freePort(t), freePort(t)
		start(t, need(t, "jaeger"), fmt.Sprintf(jaeger, receiver, port))
		list := "http://127.0.0.1:" + port + "/api/traces?service=model"
		const tags = `data.#.spans.0.tags|@flatten|`
		check(t, receiver, list, map[string]string{
			tags + `#(key="gen_ai.usage.output_tokens").value`: "12",
			tags + `#(key="gen_ai.output.messages").value`:     "The capital of France",
			tags + `#(key="sidenote.team").value`:              "risk",
			tags + `#(key="error").value`:                      "true",
		})
		// docs/guides/brokers.md says how to find failures.
		for tag, want := range map[string]int64{"error:true": 0, "http.response.status_code:400": 1} {
			if got := gjson.Get(get(t, list+"&tag="+tag), "data.#").Int(); got != want {
				t.Errorf("%s finds %d traces, want %d", tag, got, want)
			}
		}
	})
}
