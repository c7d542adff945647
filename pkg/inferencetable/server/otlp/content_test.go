/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package otlp

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/decode"
)

func newExchange(path, request, response string) *table.Exchange {
	x := &table.Exchange{Path: path, Request: request, Response: response, Failed: new(false)}
	if path == "/mcp" {
		x.Metadata = map[string]string{"mcpmethod": "tools/call", "genaitool": "add"}
	}
	decode.Bodies(x)
	return x
}

// Every text of these payloads contains "secret".
func TestContentIsExportedOnlyOnRequest(t *testing.T) {
	tests := map[string]struct {
		path, request, response string
		want                    map[string]string
	}{
		"prediction": {
			"/v1/models/fraud:predict", `{"instances":["secret"]}`, `{"predictions":["secret"]}`,
			map[string]string{"input.value": `{"instances":["secret"]}`, "output.value": `{"predictions":["secret"]}`},
		},
		"chat with a streamed tool call": {
			"/v1/chat/completions",
			`{"user":"secret@example.com","stop":["secret"],"metadata":{"a":"secret"},"seed":"secret",
			"reasoning_effort":"secret","tool_choice":{"function":{"name":"secret"}},
			"tools":[{"type":"function","function":{"name":"secret","description":"A secret",
			"parameters":{"type":"object"}}}],
			"messages":[{"role":"system","content":"Keep a secret."},{"role":"user","content":"<secret>?"},
			{"role":"assistant","tool_calls":[{"id":"1","function":{"name":"secret","arguments":"{\"a\":NaN}"}}]},
			{"role":"tool","tool_call_id":"1","content":"No secret."}]}`,
			`data: {"choices":[{"delta":{"reasoning_content":"My secret"}}]}

data: {"choices":[{"delta":{"tool_calls":[{"index":0,"id":"2","function":{"name":"secret","arguments":"{\"a\":"}}]}}]}

data: {"choices":[{"delta":{"tool_calls":[{"index":0,"function":{"arguments":"1}"}}]},"finish_reason":"tool_calls"}]}

`,
			map[string]string{
				"user.id":                       "secret@example.com",
				"gen_ai.request.stop_sequences": "[secret]",
				"input.value":                   "<secret>?",
				"output.value":                  `secret({"a":1})`,
				"gen_ai.tool.definitions": `[{"type":"function","name":"secret","description":"A secret",` +
					`"parameters":{"type":"object"}}]`,
				"gen_ai.input.messages": `[{"role":"system","parts":[{"type":"text","content":"Keep a secret."}]},` +
					`{"role":"user","parts":[{"type":"text","content":"<secret>?"}]},` +
					`{"role":"assistant","parts":[` +
					`{"type":"tool_call","id":"1","name":"secret","arguments":"{\"a\":NaN}"}]},` +
					`{"role":"tool","parts":[{"type":"tool_call_response","id":"1","response":"No secret."}]}]`,
				"gen_ai.output.messages": `[{"role":"assistant","parts":[{"type":"reasoning","content":"My secret"},` +
					`{"type":"tool_call","id":"2","name":"secret","arguments":{"a":1}}],"finish_reason":"tool_call"}]`,
			},
		},
		"two results in one message": {
			"/v1/messages",
			`{"messages":[{"role":"user","content":[
			{"type":"tool_result","tool_use_id":"1","content":[{"type":"text","text":"secret"},
			{"type":"text","text":"a"}]},
			{"type":"tool_result","tool_use_id":"2","content":"secret b"},{"type":"text","text":"A secret?"}]}]}`,
			`{"type":"message","content":[{"type":"text","text":"A secret."}],"stop_reason":"end_turn"}`,
			map[string]string{
				"input.value":  "A secret?",
				"output.value": "A secret.",
				"gen_ai.input.messages": `[` +
					`{"role":"tool","parts":[{"type":"tool_call_response","id":"1","response":"secret\na"}]},` +
					`{"role":"tool","parts":[{"type":"tool_call_response","id":"2","response":"secret b"}]},` +
					`{"role":"user","parts":[{"type":"text","content":"A secret?"}]}]`,
				"gen_ai.output.messages": `[{"role":"assistant","parts":[{"type":"text","content":"A secret."}],` +
					`"finish_reason":"stop"}]`,
			},
		},
		"empty result": {
			"/v1/messages",
			`{"messages":[{"role":"user","content":[{"type":"tool_result","tool_use_id":"1","content":""}]}]}`,
			`{"type":"message","content":[{"type":"text","text":"A secret."}],"stop_reason":"model_context_window_exceeded"}`,
			map[string]string{
				"output.value":          "A secret.",
				"gen_ai.input.messages": `[{"role":"tool","parts":[{"type":"tool_call_response","id":"1","response":""}]}]`,
				"gen_ai.output.messages": `[{"role":"assistant","parts":[{"type":"text","content":"A secret."}],` +
					`"finish_reason":"length"}]`,
			},
		},
		"MCP": {
			"/mcp",
			`{"jsonrpc":"2.0","id":"secret","method":"tools/call","params":{"name":"add","arguments":{"a":"secret"}}}`,
			`{"jsonrpc":"2.0","id":"secret","result":{"content":[{"type":"text","text":"The secret"}]}}`,
			map[string]string{
				"jsonrpc.request.id":         "secret",
				"input.value":                `add({"a":"secret"})`,
				"output.value":               "The secret",
				"gen_ai.tool.call.arguments": `{"a":"secret"}`,
				"gen_ai.tool.call.result":    "The secret",
			},
		},
	}
	for name, test := range tests {
		x := newExchange(test.path, test.request, test.response)
		plain := exportSpan(t, Options{}, x)
		if text := plain.String(); strings.Contains(text, "secret") {
			t.Errorf("%s: got content without IncludeContent: %s", name, text)
		}

		got := exportSpan(t, Options{IncludeContent: true}, x).attributes
		for name := range plain.attributes {
			delete(got, name)
		}
		test.want["output.mime_type"] = "text/plain"
		if diff := cmp.Diff(test.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestLongContentIsCutAndSaysSo(t *testing.T) {
	long := strings.Repeat("€", maxTextBytes)
	var history strings.Builder
	for n := range 20 {
		fmt.Fprintf(&history, `{"role":"user","content":"turn %d %s"},`, n, long[:30_000])
	}
	choice := `{"message":{"content":"` + long + `"},"finish_reason":"length"}`
	x := newExchange("/v1/chat/completions",
		`{"tools":[{"name":"find","description":"`+long+long+`"}],`+
			`"messages":[`+history.String()+`{"role":"user","content":"last: `+long+`"}]}`,
		`{"choices":[`+strings.Repeat(choice+",", 4)+choice+`]}`)

	span := exportSpan(t, Options{IncludeContent: true}, x)
	if size := proto.Size(span.Span); size > 1<<20 {
		t.Errorf("got a span of %d bytes", size)
	}
	for name, want := range map[string]string{
		truncatedName: "[input.value output.value " +
			"gen_ai.input.messages gen_ai.output.messages gen_ai.tool.definitions]",
		toolDefinitionsName: `[{"type":"function","name":"find"}]`,
		outputValueName:     fmt.Sprintf("%s… [bytes omitted by Sidenote: %d]", long[:65535], len(x.Output)-65535),
	} {
		if got := span.attributes[name]; got != want {
			t.Errorf("%s: got %.200q, want %.200q", name, got, want)
		}
	}

	for name, want := range map[string]string{
		inputMessagesName:  "turn 0|[messages omitted by Sidenote: 14]|turn 15|turn 16|turn 17|turn 18|turn 19|last:",
		outputMessagesName: "||",
	} {
		var messages []message
		if err := json.Unmarshal([]byte(span.attributes[name]), &messages); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		var beginnings []string
		for _, m := range messages {
			beginning, _, _ := strings.Cut(m.Parts[0].Content, "€")
			beginnings = append(beginnings, strings.TrimSpace(beginning))
		}
		if got := strings.Join(beginnings, "|"); got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}

func TestLongPredictionSaysThatItIsCut(t *testing.T) {
	x := newExchange("/v1/models/fraud:predict", `{"instances":[`+strings.Repeat("1,", maxTextBytes)+`1]}`, `{}`)
	if got := exportSpan(t, Options{IncludeContent: true}, x).attributes[truncatedName]; got != "[input.value]" {
		t.Errorf("got the truncated attributes %q, want the input", got)
	}
}

func TestOmittedHistorySaysThatMessagesAreMissing(t *testing.T) {
	x := newExchange("/v1/chat/completions", `{"messages":[{"role":"user","content":"Hello"}]}`, `{}`)
	x.RequestOmitted = table.OmittedHistory
	got := exportSpan(t, Options{IncludeContent: true}, x).attributes[truncatedName]
	if got != "[gen_ai.input.messages]" {
		t.Errorf("got the truncated attributes %q, want the input messages", got)
	}
}
