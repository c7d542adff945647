/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// buildResponseEvent builds the event for a 200 response in a sampled exchange. overflow is the part of the body
// that was not captured.
func buildResponseEvent(builder *event.Builder, method, path, overflow string, body event.Body) *event.Event {
	exchange := builder.NewExchange(httptest.NewRequest(method, path, nil), "x", time.Now())
	exchange.Sampled = true
	body.Size = int64(len(body.Data) + len(overflow))
	response := &event.Response{Status: http.StatusOK, Body: body, HasClientLeft: !body.Complete}
	if overflow != "" {
		response.Stream = builder.NewStream(exchange, body.ContentType)
		response.Stream.Write(body.Data)
		response.Stream.Write([]byte(overflow))
	}
	e, _ := builder.Response(exchange, response)
	return e
}

// Token counts and completeness come from the frames of a stream, regardless of its Content-Type.
func TestStreamedLLMResponse(t *testing.T) {
	const (
		chunkPrefix  = `data: {"object":"chat.completion.chunk","model":"m",`
		contentFrame = chunkPrefix + `"choices":[{"index":0,"delta":{"content":"Hi"},"finish_reason":null}]}` + "\n\n"
		finishFrame  = chunkPrefix + `"choices":[{"index":0,"delta":{},"finish_reason":"stop"}]}` + "\n\n"
		usageFrame   = chunkPrefix + `"choices":[],"usage":{"prompt_tokens":40,"completion_tokens":3}}` + "\n\n"
		errorFrame   = `data: {"error":{"message":"out of memory","type":"InternalServerError","code":500}}` + "\n\n"
		doneFrame    = "data: [DONE]\n\n"
		fullStream   = contentFrame + finishFrame + usageFrame + doneFrame

		eventStreamType = "text/event-stream"
	)
	usage := map[string]string{"genaiinputtokens": "40", "genaioutputtokens": "3"}

	tests := []struct {
		name        string
		contentType string
		body        string
		overflow    string
		interrupted bool
		streams     agentconfig.Streams

		wantKind       string
		wantExtensions map[string]string
		// wantContentType and wantData are checked only if they are set.
		wantContentType string
		wantData        string
	}{{
		name:            "complete",
		streams:         agentconfig.StreamFrames,
		contentType:     eventStreamType,
		body:            fullStream,
		wantKind:        "response",
		wantExtensions:  usage,
		wantContentType: eventStreamType,
	}, {
		name:            "labeled as JSON",
		streams:         agentconfig.StreamFrames,
		contentType:     jsonType,
		body:            fullStream,
		wantKind:        "response",
		wantExtensions:  usage,
		wantContentType: eventStreamType,
	}, {
		name:            "no content type",
		streams:         agentconfig.StreamFrames,
		body:            fullStream,
		wantKind:        "response",
		wantExtensions:  usage,
		wantContentType: eventStreamType,
	}, {
		name:            "client leaves after finish reason",
		body:            contentFrame + finishFrame,
		interrupted:     true,
		wantKind:        "response",
		wantContentType: jsonType,
	}, {
		name:            "client leaves before finish reason",
		body:            contentFrame,
		interrupted:     true,
		wantKind:        "failure",
		wantExtensions:  map[string]string{"partial": "true"},
		wantContentType: binaryType,
	}, {
		name:           "error frame",
		body:           contentFrame + errorFrame + doneFrame,
		wantKind:       "failure",
		wantExtensions: map[string]string{"genaierrortype": "InternalServerError"},
	}, {
		name:           "error frame with frames",
		streams:        agentconfig.StreamFrames,
		body:           contentFrame + errorFrame + doneFrame,
		wantKind:       "failure",
		wantExtensions: map[string]string{"genaierrortype": "InternalServerError"},
	}, {
		name:            "merged",
		body:            contentFrame + finishFrame + doneFrame,
		wantKind:        "response",
		wantContentType: jsonType,
		wantData: `{"choices":[{"finish_reason":"stop","index":0,"message":{"content":"Hi"}}],` +
			`"model":"m","object":"chat.completion"}`,
	}, {
		name:            "merged with usage",
		body:            fullStream,
		wantKind:        "response",
		wantExtensions:  usage,
		wantContentType: jsonType,
	}, {
		name:        "JSON lines labeled as JSON",
		contentType: jsonType,
		body: `{"model":"m","message":{"content":"H"},"done":false}` + "\n" +
			`{"model":"m","message":{"content":"i"},"done":true}` + "\n",
		wantKind: "response",
		wantData: `{"done":true,"message":{"content":"Hi"},"model":"m"}`,
	}, {
		name:            "unknown frame prevents merging",
		body:            contentFrame + "data: ?\n\n" + finishFrame + doneFrame,
		wantKind:        "response",
		wantContentType: eventStreamType,
	}, {
		name:           "too large and not mergeable",
		body:           contentFrame,
		overflow:       "data: ?\n\n" + finishFrame + usageFrame + doneFrame,
		wantKind:       "response",
		wantExtensions: map[string]string{"omitted": "size", "genaiinputtokens": "40", "genaioutputtokens": "3"},
	}, {
		name:           "Ollama stream interrupted after first line",
		contentType:    "application/x-ndjson",
		body:           `{"message":{"content":"Hi"},"done":false}` + "\n",
		interrupted:    true,
		wantKind:       "failure",
		wantExtensions: map[string]string{"partial": "true"},
	}}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			builder := event.NewBuilder(agentconfig.Settings{
				Service:         "m",
				Payload:         agentconfig.PayloadAll,
				MaxPayloadBytes: 1 << 20,
				Streams:         test.streams,
			}, event.Pod{Revision: "m-00001", Instance: "instance"})

			e := buildResponseEvent(builder, http.MethodPost, "/v1/chat/completions", test.overflow, event.Body{
				ContentType: test.contentType,
				Data:        []byte(test.body),
				Complete:    !test.interrupted,
			})

			if got, want := e.Type(), "io.kubeflow.serving.inference."+test.wantKind; got != want {
				t.Errorf("got type %q, want %q", got, want)
			}
			for name, want := range test.wantExtensions {
				if got := e.Extensions()[name]; got != want {
					t.Errorf("got %s %v, want %q", name, got, want)
				}
			}
			if got := e.DataContentType(); test.wantContentType != "" && got != test.wantContentType {
				t.Errorf("got content type %q, want %q", got, test.wantContentType)
			}
			if got := string(e.Data()); test.wantData != "" && got != test.wantData {
				t.Errorf("got data %s, want %s", got, test.wantData)
			}
		})
	}
}

// vLLM 0.32 repeats the token usage each time a client polls for a background response.
func TestBackgroundResponseUsageIsCountedOnce(t *testing.T) {
	const usage = `{"input_tokens":31,"output_tokens":3}`
	builder := event.NewBuilder(agentconfig.Settings{Service: "m", MaxPayloadBytes: 1 << 20},
		event.Pod{Instance: "instance"})

	polls := []struct {
		responseID string
		usage      string
		wantTokens bool
	}{
		{responseID: "resp_1", usage: "null", wantTokens: false},
		{responseID: "resp_1", usage: usage, wantTokens: true},
		{responseID: "resp_1", usage: usage, wantTokens: false},
		{responseID: "resp_2", usage: usage, wantTokens: true},
	}
	for i, poll := range polls {
		data := fmt.Appendf(nil, `{"id":%q,"background":true,"usage":%s}`, poll.responseID, poll.usage)
		path := "/v1/responses/" + poll.responseID

		e := buildResponseEvent(builder, http.MethodGet, path, "", event.Body{Data: data, Complete: true})
		if got := e.Extensions()["genaioutputtokens"] == "3"; got != poll.wantTokens {
			t.Errorf("poll %d: got output tokens %t, want %t; extensions: %v", i, got, poll.wantTokens, e.Extensions())
		}
	}
}
