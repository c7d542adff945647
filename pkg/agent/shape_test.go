/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// At a path that names no API, the attributes must not depend on how much of the bodies the agent keeps.
func TestShapeDecidesAttributes(t *testing.T) {
	t.Parallel()
	// The filler exceeds every limit below, even when it is compressed.
	random := rand.New(rand.NewPCG(1, 1))
	var filler strings.Builder
	for range 1500 {
		fmt.Fprint(&filler, random.Int64())
	}
	long := `"` + filler.String() + `"`
	const usage = `"model":"m","usage":{"prompt_tokens":3}`
	stream := agenttest.ChatStream(200)

	exchanges := []struct {
		name, request, response string
		// wantRequest is the operation and the model. wantResponse is the kind, the operation and the input tokens.
		wantRequest, wantResponse string
	}{{
		name:        "late messages",
		request:     `{"system":` + long + `,"messages":[{"role":"user","content":"Hi"}],"model":"m"}`,
		response:    `{"choices":[{"message":{"content":` + long + `},"finish_reason":"stop"}],` + usage + `}`,
		wantRequest: "chat m", wantResponse: "response chat 3",
	}, {
		name:        "late type",
		request:     `{"input":` + long + `,"model":"m","type":"response.create"}`,
		response:    `data: {"type":"response.completed","response":{` + usage + "}}\n\n",
		wantRequest: "chat m", wantResponse: "response chat 3",
	}, {
		name:        "embedding",
		request:     `{"input":"Hi"}`,
		response:    `{"object":"list","data":[{"embedding":` + long + `}],` + usage + `}`,
		wantRequest: " ", wantResponse: "response embeddings 3",
	}, {
		name:        "aborted",
		request:     `{"q":"Hi"}`,
		response:    `{"choices":[{"text":"Ho","finish_reason":"abort"}],` + usage + `}`,
		wantRequest: " ", wantResponse: "failure text_completion 3",
	}, {
		name:        "predictive",
		request:     `{"model":"m","input":` + long + `}`,
		response:    `{"model":"m","error":"none","label":` + long + `}`,
		wantRequest: " m", wantResponse: "response  ",
	}}
	model := func(w http.ResponseWriter, r *http.Request) {
		body := stream.Body()
		for _, x := range exchanges {
			if x.name == r.Header.Get("Case") {
				body = x.response
			}
		}
		encoding := r.Header.Get("Response-Encoding")
		if encoding != "" {
			body = compress(t, encoding, body)
		}
		respondEncoded(http.StatusOK, "", encoding, body)(w, r)
	}

	for _, test := range []struct{ name, settings, requestEncoding, responseEncoding string }{
		{name: "default"},
		{name: "compressed", requestEncoding: "gzip", responseEncoding: "gzip"},
		{name: "oversized", settings: "maxPayloadBytes: 8192"},
		{name: "oversized and compressed", settings: "maxPayloadBytes: 8192", responseEncoding: "gzip"},
		{name: "without payload", settings: "payload: None"},
		{name: "only responses", settings: "mode: response"},
		{name: "not sampled", settings: "sampling: {percent: 0.000001}"},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			h := newHarness(t, agenttest.WithModel(http.HandlerFunc(model)), agenttest.WithSettings(test.settings))
			isSampled := test.name != "not sampled"
			var want, got []string
			for _, x := range exchanges {
				header := http.Header{"Case": {x.name}, "Response-Encoding": {test.responseEncoding}}
				if test.requestEncoding != "" {
					header.Set("Content-Encoding", test.requestEncoding)
					x.request = compress(t, test.requestEncoding, x.request)
				}
				h.Do(http.MethodPost, "/invocations", header, strings.NewReader(x.request))
				h.WaitIdle()
				isLogged := isSampled || strings.HasPrefix(x.wantResponse, "failure")
				if isLogged && test.name != "only responses" {
					want = append(want, x.wantRequest)
				}
				if isLogged {
					want = append(want, x.wantResponse)
				}
			}
			for _, e := range eventsWithoutReports(h.Sink) {
				if e.Kind() == "request" {
					got = append(got, e.Attribute("genaioperation")+" "+e.Attribute("genairequestmodel"))
				} else {
					got = append(got, e.Kind()+" "+e.Attribute("genaioperation")+" "+e.Attribute("genaiinputtokens"))
				}
			}
			if fmt.Sprintf("%q", got) != fmt.Sprintf("%q", want) {
				t.Errorf("got events\n%q\nwant\n%q", got, want)
			}
		})
	}

	t.Run("long stream", func(t *testing.T) {
		t.Parallel()
		h := newHarness(t, agenttest.WithModel(http.HandlerFunc(model)), agenttest.WithSettings("maxPayloadBytes: 8192"))
		h.Post("/invocations", `{"q":"Hi"}`)
		e := h.Sink.WaitForKind("response")
		if e.DataContentType() != contentTypeJSON || !strings.Contains(string(e.Data()), stream.Answer) {
			t.Errorf("got %s, want the merged answer", describeEvent(e))
		}
	})
}
