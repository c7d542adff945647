/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web_test

import (
	"strings"
	"testing"
)

func TestFailedToolsOfEachAPI(t *testing.T) {
	const (
		responses = `{"object":"response","output":[{"type":"mcp_call","id":"mcp_1","name":"ask","arguments":"{}",@}]}`
		anthropic = `{"type":"message","content":[{"type":"server_tool_use","id":"srv_1","name":"ask","input":{}},` +
			`{"type":"web_search_tool_result","tool_use_id":"srv_1","content":@}]}`
		gemini = `{"contents":[{"role":"user","parts":[{"text":"Go"}]},` +
			`{"role":"model","parts":[{"functionCall":{"name":"ask","args":{}}}]},` +
			`{"role":"user","parts":[{"functionResponse":{"name":"ask","response":@}}]}]}`
		chat = `{"messages":[{"role":"user","content":"Go"},{"role":"assistant","tool_calls":[{"id":"a",` +
			`"type":"function","function":{"name":"ask","arguments":"{}"}}]},{"role":"tool","tool_call_id":"a","content":@}]}`
		input = `{"input":[{"role":"user","content":"Go"},{"type":"function_call","call_id":"a","name":"ask",` +
			`"arguments":"{}"},{"type":"function_call_output","call_id":"a","output":@}]}`
		output  = `{"object":"response","output":[{"type":"message","content":[{"type":"output_text","text":"OK"}]}]}`
		expired = `{"error": "card expired"}`
	)
	tests := map[string]struct{ path, request, response, failure, success string }{
		"Responses": {"/v1/responses", `{"input":"Go"}`, responses,
			`"error":"timeout","output":null`, `"error":null,"output":"no error"`},
		"Anthropic": {"/v1/messages", chatRequest("Go"), anthropic,
			`{"type":"web_search_tool_result_error","error_code":"unavailable"}`,
			`[{"type":"web_search_result","title":"error"}]`},
		"chat completions": {chatPath, chat, chatResponse("OK"), quoteJSON(expired), quoteJSON(`{"error":null,"paid":1}`)},
		"a measurement": {chatPath, chat, chatResponse("OK"),
			quoteJSON(`{"error":{"code":402}}`), quoteJSON(`{"mean":3,"error":0.2}`)},
		"Responses with a function": {"/v1/responses", input, output,
			quoteJSON(expired), quoteJSON(`{"log":[{"error":"card expired"}]}`)},
		"Gemini": {"/v1beta/models/m:generateContent", gemini, `{"candidates":[{"content":{"parts":[{"text":"OK"}]}}]}`,
			`{"error":{"code":504}}`, `{"output":"fine","error":null}`},
	}
	for name, tc := range tests {
		for result, want := range map[string]bool{tc.failure: true, tc.success: false} {
			x := newExchange(1, tc.path, strings.Replace(tc.request, "@", result, 1), strings.Replace(tc.response, "@", result, 1))
			x.ConversationID = "c"
			c := newClient(t, newStore(x))
			run := c.get("/conversation/c").body
			assertEqual(t, name+" with "+result, []bool{
				strings.Contains(run, ">Failed<"),
				strings.Contains(run, `href="#turn-1">ask in turn 1<`),
				strings.Contains(c.get(pathOf(x)).body, "A tool call failed"),
			}, []bool{want, want, want})
		}
	}
}

func TestParallelResultsSayWhichFailed(t *testing.T) {
	x := newExchange(1, "/v1/messages", `{"messages":[{"role":"user","content":"Go"},{"role":"assistant","content":[`+
		`{"type":"tool_use","id":"a","name":"read","input":{}},{"type":"tool_use","id":"b","name":"write","input":{}}]},`+
		`{"role":"user","content":[{"type":"tool_result","tool_use_id":"a","content":"text"},`+
		`{"type":"tool_result","tool_use_id":"b","content":"denied","is_error":true}]}]}`,
		`{"type":"message","content":[{"type":"text","text":"Done"}]}`)
	p := newClient(t, newStore(x)).get(pathOf(x))
	assertEqual(t, "tools", p.findAll(`From <code>(\w+)</code></small>`), []string{"read", "write"})
	assertEqual(t, "failed tools", p.findAll(`(\w+)</code></small><p class="error">`), []string{"write"})
}
