/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

func TestUnusableResponseFails(t *testing.T) {
	const prediction, page = `{"predictions":[1]}`, "<!DOCTYPE html><h1>Maintenance</h1>"
	newResponse := func(body string) *table.Exchange {
		x := &table.Exchange{Path: "/v1/models/m:predict", Status: 200, ResponseBytes: new(int64(len(body)))}
		x.SetResponseBody([]byte(body))
		return x
	}
	for _, tc := range []struct{ before, now, want string }{
		{prediction, page, "200 with a web page"},
		{prediction, "\n", "200 with an empty body"},
		{prediction, "Back soon", "200 with text instead of JSON"},
		{"cat", page, "200 with a web page"},
		{prediction, `{"predictions":[NaN]}`, ""},
		{prediction, "0.5", ""},
		{"cat", "dog", ""},
		{page, page, ""},
		{"", "", ""},
	} {
		got := ""
		if failure := failIfUnusable(newResponse(tc.before), newResponse(tc.now)); failure != nil {
			got = failure.Kind
		}
		if got != tc.want {
			t.Errorf("from %q to %q: got the failure %q, want %q", tc.before, tc.now, got, tc.want)
		}
	}
}

func TestRecordedErrorDoesNotShowTheFormOfAnAnswer(t *testing.T) {
	const page = "<!DOCTYPE html><h1>Maintenance</h1>"
	for _, tc := range []struct {
		before, now string
		isUnusable  bool
	}{
		{`{"detail":"out of memory"}`, "cat", false},
		{`{"detail":"out of memory"}`, "", false},
		{page, page, true},
	} {
		recorded := &table.Exchange{Status: 500, Failed: new(true), ResponseBytes: new(int64(len(tc.before)))}
		recorded.SetResponseBody([]byte(tc.before))
		replayed := &table.Exchange{Status: 200}
		replayed.SetResponseBody([]byte(tc.now))
		if failure := failIfUnusable(recorded, replayed); (failure != nil) != tc.isUnusable {
			t.Errorf("from %q to %q: got the failure %v", tc.before, tc.now, failure)
		}
	}
}

func TestTokensCompareTheSameRequests(t *testing.T) {
	counted := func() *table.Exchange {
		return &table.Exchange{InputTokens: new(int64(10)), OutputTokens: new(int64(2))}
	}
	var builder ReportBuilder
	builder.Add(Result{Recorded: counted(), Replayed: counted()})
	builder.Add(Result{Recorded: counted(), Replayed: &table.Exchange{}, Failure: &Failure{Kind: "500"}})
	builder.Add(Result{Recorded: counted(), Replayed: &table.Exchange{}})
	builder.Add(Result{Recorded: &table.Exchange{Failed: new(true)}, Replayed: counted()})
	builder.Interrupt(errors.New("canceled"))

	report := builder.Report()
	sum := Tokens{Input: 10, Output: 2}
	if want := (TokenChange{Before: sum, Now: sum, Requests: 1, Omitted: 3}); report.Tokens != want {
		t.Errorf("got %+v, want %+v", report.Tokens, want)
	}
	for _, want := range []string{"interrupted after 4 requests", "1 of 4 requests, without 3", "10 in (10 before)"} {
		if !strings.Contains(report.Text(), want) {
			t.Errorf("the report lacks %q:\n%s", want, report.Text())
		}
	}
}

func TestNonAnswerIsNeverRecovered(t *testing.T) {
	const known, own = "/v1/models/m:predict", "/own"
	for _, tc := range []struct {
		path, response, wantOutcome string
		isRecovered                 bool
	}{
		{known, "", OutcomeFailedBefore, false},
		{known, "Service is starting", OutcomeFailedBefore, false},
		{"/v2/models/m/infer", "Service is starting", OutcomeFailedBefore, false},
		{known, `{"predictions":[1]}`, OutcomeNew, true},
		{known, `{"status":"starting"}`, OutcomeNew, false},
		{known, `{"predictions":[null]}`, OutcomeNew, false},
		{known, `{"predictions":[[null,null],{"label":null}]}`, OutcomeNew, false},
		{known, `{"predictions":[{"label":"cat","box":null}]}`, OutcomeNew, true},
		{known, `{"predictions":[[]]}`, OutcomeNew, true},
		{"/v2/models/m/infer", `{"outputs":[{"name":"y","datatype":"FP32","shape":[1],"data":[null]}]}`, OutcomeNew, false},
		{own, `{"label":null}`, OutcomeNew, false},
		{"/v2/models/m/infer", `{"outputs":[{"name":"y","data":[1]}]}`, OutcomeNew, true},
		{"/v1/models/m:explain", `{"explanations":[[0.3]]}`, OutcomeNew, true},
		{own, "", OutcomeNew, false},
		{own, "{}\n", OutcomeNew, false},
		{own, "null", OutcomeNew, false},
		{own, "Service is starting", OutcomeNew, false},
		{own, `{"label":"cat"}`, OutcomeNew, true},
		{own, "0.5", OutcomeNew, true},
	} {
		recorded := newExchange(tc.path, `{"instances":[[1]]}`, `{"error":"out of memory"}`)
		recorded.Status, recorded.Failed = 500, new(true)
		replayed := newInMemoryReplayer(t, Options{}, respondWith(tc.response)).Send(t.Context(), recorded).Replayed
		if got := replayed.ChangeKind == KindRecovered; got != tc.isRecovered || replayed.Outcome != tc.wantOutcome {
			t.Errorf("%+v: got %q and recovered = %t", tc, replayed.Outcome, got)
		}
	}
}

func TestGenerationIsRecoveredOnlyWithAnAnswer(t *testing.T) {
	chat := func(reason, fields string) string {
		return `{"choices":[{"finish_reason":"` + reason + `","message":{"role":"assistant",` + fields + `}}]}`
	}
	const completions, messages, responses = "/v1/completions", "/v1/messages", "/v1/responses"
	for _, tc := range []struct {
		path, response string
		isRecovered    bool
	}{
		{chatPath, chat("stop", `"content":"Yes"`), true},
		{chatPath, chat("length", `"content":"Ye"`), true},
		{chatPath, chat("tool_calls", `"tool_calls":[{"type":"function","function":{"name":"f","arguments":"{}"}}]`), true},
		{chatPath, chat("stop", `"content":null,"audio":{"id":"a","data":"UklGRiQAAABXQVZF"}`), true},
		{chatPath, chat("stop", `"content":""`), false},
		{chatPath, chat("stop", `"content":" \n"`), false},
		{chatPath, chat("content_filter", `"content":null`), false},
		{chatPath, chat("length", `"content":null,"reasoning_content":"Hmm"`), false},
		{chatPath, chat("length", `"content":"<think>Hmm"`), false},
		{chatPath, `data: {"choices":[{"delta":{"content":"Yes"},"finish_reason":"stop"}]}` + "\n\ndata: [DONE]\n\n", true},
		{chatPath, `data: {"choices":[{"delta":{"content":""},"finish_reason":"stop"}]}` + "\n\ndata: [DONE]\n\n", false},
		{chatPath, `{"status":"starting"}`, false},
		{completions, `{"choices":[{"text":"Yes","finish_reason":"stop"}]}`, true},
		{completions, `{"choices":[{"text":"","finish_reason":"stop"}]}`, false},
		{messages, `{"type":"message","content":[{"type":"text","text":"Yes"}],"stop_reason":"end_turn"}`, true},
		{messages, `{"type":"message","content":[],"stop_reason":"end_turn"}`, false},
		{responses, `{"object":"response","status":"completed","output":[]}`, false},
		{"/api/generate", `{"model":"m","response":"Yes","done":true}`, true},
		{"/generate", `{"generated_text":"Yes"}`, true},
		{"/v2/models/m/generate", `{"model_name":"m","text_output":"Yes"}`, true},
		{"/v2/models/m/generate", `{"model_name":"m","text_output":""}`, false},
	} {
		recorded := newExchange(tc.path, `{"model":"m"}`, `{"error":"out of memory"}`)
		recorded.Status, recorded.Failed = 500, new(true)
		replayed := newInMemoryReplayer(t, Options{}, respondWith(tc.response)).Send(t.Context(), recorded).Replayed
		if got := replayed.ChangeKind == KindRecovered; got != tc.isRecovered {
			t.Errorf("%s answers %s: got %q and recovered = %t", tc.path, tc.response, replayed.Outcome, got)
		}
	}
}

func TestAcknowledgedJobIsNotRecovered(t *testing.T) {
	recorded := newExchange("/own", `{"instances":[[1]]}`, `{"error":"out of memory"}`)
	recorded.Status, recorded.Failed = 500, new(true)
	replayer := newInMemoryReplayer(t, Options{}, func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusAccepted)
		respondWith(`{"job":"7"}`)(w, r)
	})
	if replayed := replayer.Send(t.Context(), recorded).Replayed; replayed.ChangeKind == KindRecovered {
		t.Errorf("status %d counts as recovered", replayed.Status)
	}
}
