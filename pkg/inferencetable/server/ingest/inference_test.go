/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"cmp"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

func TestInferenceStatus(t *testing.T) {
	const (
		request = `{"model":"m","messages":[{"role":"user","content":"Hello"}]}`
		answer  = `{"choices":[{"message":{"role":"assistant","content":"Hi"}}]}`
		blank   = `{"choices":[{"message":{"role":"assistant","content":" "}}]}`
		chunk   = `data: {"choices":[{"delta":{"content":"Hi"}}]}` + "\n\n"
		failure = `data: {"error":{"type":"overloaded"}}` + "\n\n"
	)
	const response, failed = table.KindResponse, table.KindFailure
	const code, reason, tokens, errorType = "statuscode", "genaifinishreasons", "genaioutputtokens", "genaierrortype"
	const kept = "sidenotekept"
	for name, test := range map[string]struct {
		path       string
		kind       table.EventKind
		body       string
		attributes []string
		want       string
		isMissing  bool
	}{
		"counted":         {"", response, answer, []string{reason, "stop", tokens, "1"}, "finished", false},
		"not counted":     {"", response, answer, []string{reason, "stop"}, "finished", true},
		"body omitted":    {"", response, "", []string{"omitted", "size", tokens, "1"}, "finished", false},
		"limit":           {"", response, answer, []string{reason, "stop,length", tokens, "1"}, "cut_off", false},
		"no reason":       {"", response, chunk + "data: [DONE]\n\n", []string{"genaifirstchunkms", "1"}, "cut_off", true},
		"blank":           {"", response, blank, []string{reason, "stop", tokens, "1"}, "empty", false},
		"blank and kept":  {"", response, blank, []string{reason, "stop", tokens, "1", kept, "true"}, "finished", false},
		"limit and kept":  {"", response, answer, []string{reason, "length", tokens, "9", kept, "true"}, "cut_off", false},
		"stopped":         {"", failed, chunk, []string{code, "200", tokens, "1"}, "interrupted", true},
		"timeout":         {"", failed, "", []string{code, "0"}, "interrupted", true},
		"gateway timeout": {"", failed, "", []string{code, "504"}, "interrupted", true},
		"late error":      {"", failed, chunk + failure, []string{code, "200", errorType, "e"}, "interrupted", true},
		"early error":     {"", failed, failure, []string{code, "200", errorType, "e"}, "", false},
		"rejected":        {"", failed, "", []string{code, "429"}, "", false},
		"aborted":         {"", failed, chunk, []string{code, "200", reason, "abort", tokens, "1"}, "", false},
		"render":          {chatPath + "/render", failed, "", []string{code, "403"}, "auxiliary", false},
		"Ollama's load": {
			"/api/generate", response, `{"done":true}`, []string{"genaifinishreasons", "load"}, "auxiliary", false,
		},
		"count":        {"/v1/messages/count_tokens", response, `{"input_tokens":3}`, nil, "auxiliary", false},
		"model's name": {"/predictions/tokenize", response, answer, nil, "", false},
	} {
		path := cmp.Or(test.path, chatPath)
		x := newFixture(t, PipelineOptions{}).row(
			newEvent(table.KindRequest, 1, path, request), newEvent(test.kind, 1, path, test.body, test.attributes...))
		isMissing := table.IsMissingTokens(x.InferenceStatus, x.HasTokenCounts())
		if x.InferenceStatus != test.want || isMissing != test.isMissing {
			t.Errorf("%s: got %q and missing tokens = %t, want %q and %t",
				name, x.InferenceStatus, isMissing, test.want, test.isMissing)
		}
	}
}

func TestRequestForOneTokenIsNotCutOff(t *testing.T) {
	const (
		completions, gemini = "/v1/completions", "/v1beta/models/m:generateContent"
		yes, blank          = `{"choices":[{"text":"Yes"}]}`, `{"choices":[{"text":" "}]}`
	)
	for name, test := range map[string]struct{ path, settings, response, reason, want string }{
		"one token":     {completions, `"max_tokens":1`, yes, "length", "finished"},
		"no token":      {completions, `"max_tokens":0`, blank, "length", "finished"},
		"batch":         {completions, `"max_tokens":1`, yes, "stop,length", "finished"},
		"chat":          {chatPath, `"max_completion_tokens":1`, yes, "length", "finished"},
		"Anthropic":     {"/v1/messages", `"max_tokens":1`, "", "max_tokens", "finished"},
		"Responses":     {"/v1/responses", `"max_output_tokens":1`, "", "max_output_tokens", "finished"},
		"Gemini":        {gemini, `"generationConfig":{"maxOutputTokens":1}`, "", "MAX_TOKENS", "finished"},
		"Ollama":        {"/api/generate", `"options":{"num_predict":1}`, "", "length", "finished"},
		"llama.cpp":     {"/completion", `"n_predict":1`, "", "limit", "finished"},
		"no request":    {completions, "", yes, "length", "finished"},
		"only scores":   {completions, `"max_tokens":1,"prompt_logprobs":0`, blank, "stop", "finished"},
		"missing label": {completions, `"max_tokens":1,"logprobs":null`, blank, "stop", "empty"},
		"two tokens":    {completions, `"max_tokens":2,"logprobs":1`, yes, "length", "cut_off"},
		"no limit":      {"/completion", `"n_predict":-1`, "", "limit", "cut_off"},
		"filter":        {completions, `"max_tokens":1`, blank, "length,content_filter", "cut_off"},
	} {
		request := ""
		if test.settings != "" {
			request = `{"model":"m","prompt":"Is it?",` + test.settings + "}"
		}
		x := newFixture(t, PipelineOptions{}).row(
			newEvent(table.KindRequest, 1, test.path, request),
			newEvent(table.KindResponse, 1, test.path, test.response,
				"genaifinishreasons", test.reason, "genaioutputtokens", "1"))
		if x.InferenceStatus != test.want {
			t.Errorf("%s: got %q, want %q", name, x.InferenceStatus, test.want)
		}
	}
}

func TestModerationNeedsNoTokens(t *testing.T) {
	for path, want := range map[string]string{
		"/v1/moderations": "", "/openai/moderations/": "", "/v1/chat/moderations": "", "/moderations/ask": "finished",
	} {
		for _, omitted := range []string{"sampling", "policy", "memory"} {
			x := newFixture(t, PipelineOptions{}).row(
				newEvent(table.KindRequest, 1, path, "", "omitted", omitted, "genairequestmodel", "m"),
				newEvent(table.KindResponse, 1, path, "", "omitted", omitted, "statuscode", "200"))
			if x.InferenceStatus != want {
				t.Errorf("%s, omitted for %s: got %q, want %q", path, omitted, x.InferenceStatus, want)
			}
		}
	}
}

func TestFetchOfStoredResponseIsNoGeneration(t *testing.T) {
	events := newExchange(1, "/v1/responses/resp_1", "", `{"object":"response","output":[]}`, "httpmethod", "GET")
	if x := newFixture(t, PipelineOptions{}).row(events...); x.InferenceStatus != "" {
		t.Errorf("got the status %q, want none", x.InferenceStatus)
	}
}

func TestNestedTokenCountsAreMissing(t *testing.T) {
	const id = "run_7f3a91c04be25d68"
	const nested = `{"id":"` + id + `","output":[{"usage_metadata":{"output_tokens": 7}}]}`
	for name, test := range map[string]struct {
		method, path, request, response string
		want                            bool
	}{
		"nested":        {"POST", "/batch", "{}", nested, true},
		"stream":        {"POST", "/events", "{}", "data: {}\n\ndata: " + nested + "\n\n", true},
		"prompt":        {"POST", "/runs/" + id, `{"input":"Hi"}`, nested, true},
		"stored object": {"POST", "/runs/" + id, "{}", nested, false},
		"listing":       {"GET", "/runs", "{}", nested, false},
		"auxiliary":     {"POST", "/tokenize", "{}", nested, false},
		"counter":       {"POST", "/count", "{}", `{"input_tokens":7}`, false},
		"quotation":     {"POST", "/batch", "{}", `{"a":{"b":"{\"output_tokens\":7}"}}`, false},
		"no count":      {"POST", "/batch", "{}", `{"a":{"max_tokens":7,"input_tokens":[7],"total_tokens":0}}`, false},
	} {
		events := newExchange(1, test.path, test.request, test.response, "httpmethod", test.method)
		x := newFixture(t, PipelineOptions{}).row(events...)
		if got := table.IsMissingTokens(x.InferenceStatus, x.HasTokenCounts()); got != test.want {
			t.Errorf("%s: got missing tokens = %t, want %t", name, got, test.want)
		}
	}
}

func TestRedirectIsAuxiliaryAndNoFailure(t *testing.T) {
	for status, want := range map[string]bool{"307": true, "308": true, "302": false, "404": false} {
		x := newFixture(t, PipelineOptions{}).row(
			newEvent(table.KindRequest, 1, "/predict", `{"age":41}`),
			newEvent(table.KindFailure, 1, "/predict", "Moved", "statuscode", status))
		isAuxiliary := x.InferenceStatus == table.InferenceAuxiliary
		if isAuxiliary != want || x.HasFailed() == want || !x.LacksOutput() {
			t.Errorf("%s: got %q, failed = %t, lacks output = %t", status, x.InferenceStatus, x.HasFailed(), x.LacksOutput())
		}
	}
}
