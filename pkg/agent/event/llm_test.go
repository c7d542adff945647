/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event_test

import (
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
)

// TestAnswersOfLanguageModels become events that say how many tokens there were, and whether the answer is
// whole, whatever the stream is called.
func TestAnswersOfLanguageModels(t *testing.T) {
	const (
		begun    = `data: {"object":"chat.completion.chunk","model":"m","choices":[{"index":0,"delta":{"content":"Hi"},"finish_reason":null}]}` + "\n\n"
		finished = `data: {"object":"chat.completion.chunk","model":"m","choices":[{"index":0,"delta":{},"finish_reason":"stop"}]}` + "\n\n"
		used     = `data: {"object":"chat.completion.chunk","model":"m","choices":[],"usage":{"prompt_tokens":40,"completion_tokens":3}}` + "\n\n"
		fault    = `data: {"error":{"message":"out of memory","type":"InternalServerError","code":500}}` + "\n\n"
		done     = "data: [DONE]\n\n"
		merged   = `{"choices":[{"finish_reason":"stop","index":0,"message":{"content":"Hi"}}],"model":"m","object":"chat.completion"}`
		ollama   = `{"message":{"content":"Hi"},"done":false}` + "\n"
	)
	for _, test := range []struct {
		name, contentType, body string
		brokeOff, merge         bool
		tail                    string
		want                    string
	}{
		{name: "whole", contentType: "text/event-stream", body: begun + finished + used + done, want: "response text/event-stream 40 3"},
		{name: "called JSON", contentType: "application/json", body: begun + finished + used + done, want: "response text/event-stream 40 3"},
		{name: "called nothing", body: begun + finished + used + done, want: "response text/event-stream 40 3"},
		{name: "left at the finish reason", body: begun + finished, brokeOff: true, want: "response text/event-stream"},
		{name: "left before", body: begun, brokeOff: true, want: "failure application/octet-stream partial"},
		{name: "an error inside", body: begun + fault + done, want: "failure InternalServerError"},
		{name: "an error inside, to merge", body: begun + fault + done, merge: true, want: "failure InternalServerError"},
		{name: "merged", body: begun + finished + done, merge: true, want: "response application/json " + merged},
		{name: "merged with tokens", body: begun + finished + used + done, merge: true, want: "response application/json 40 3"},
		{name: "not to merge", body: begun + "data: ?\n\n" + finished + done, merge: true, want: "response text/event-stream"},
		{name: "too long", body: begun, tail: finished + used + done, want: "response size 40 3"},
		{name: "one line of two", contentType: "application/x-ndjson", body: ollama, brokeOff: true, want: "failure partial"},
	} {
		t.Run(test.name, func(t *testing.T) {
			settings := agentconfig.Settings{Service: "m", Payload: agentconfig.PayloadAll, MaxPayloadBytes: 1 << 20}
			if test.merge {
				settings.Streams = agentconfig.StreamMerged
			}
			m := event.NewBuilder(settings, "m-00001", "i")
			x := m.NewExchange(httptest.NewRequest("POST", "/v1/chat/completions", nil), "x", time.Now())
			x.Sampled = true
			e, _ := m.Response(x, &event.Response{Status: 200, Body: event.Body{
				ContentType: test.contentType, Data: []byte(test.body), Tail: []byte(test.tail),
				Size: int64(len(test.body) + len(test.tail)), Complete: !test.brokeOff,
			}})
			var said []string
			for name, value := range event.Attributes(e) {
				switch name {
				case "type":
					said = append(said, value[strings.LastIndexByte(value, '.')+1:])
				case "partial":
					said = append(said, name)
				case "omitted", "genaiinputtokens", "genaioutputtokens", "genaierrortype":
					said = append(said, value)
				}
			}
			said = append(said, e.DataContentType(), string(e.Data()))
			for _, want := range strings.Fields(test.want) {
				if !slices.Contains(said, want) {
					t.Errorf("%q is not in %q", want, said)
				}
			}
		})
	}
}

// TestTokensOfTheBackgroundCountOnce, however often a client fetches the answer. vLLM 0.32 repeats them each time.
func TestTokensOfTheBackgroundCountOnce(t *testing.T) {
	const used = `{"input_tokens":31,"output_tokens":3}`
	m := event.NewBuilder(agentconfig.Settings{Service: "m", MaxPayloadBytes: 1 << 20}, "", "i")
	for i, fetch := range []struct {
		id, usage string
		counts    bool
	}{{"resp_1", "null", false}, {"resp_1", used, true}, {"resp_1", used, false}, {"resp_2", used, true}} {
		x := m.NewExchange(httptest.NewRequest("GET", "/v1/responses/"+fetch.id, nil), "x", time.Now())
		x.Sampled = true
		body := []byte(`{"id":"` + fetch.id + `","background":true,"usage":` + fetch.usage + `}`)
		e, _ := m.Response(x, &event.Response{Status: 200, Body: event.Body{Data: body, Size: int64(len(body)), Complete: true}})
		if (e.Extensions()["genaioutputtokens"] == "3") != fetch.counts {
			t.Errorf("fetch %d: %v", i, e.Extensions())
		}
	}
}
