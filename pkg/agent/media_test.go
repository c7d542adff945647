/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// withMedia replaces each @ by a file that exceeds the default limit, and withNotes by what remains of that file.
var (
	withMedia = strings.NewReplacer("@", strings.Repeat("Ab+/", 300_000)).Replace
	withNotes = strings.NewReplacer("@", "[bytes omitted by Sidenote: 900000]").Replace
)

func TestLargeRequestLosesItsMedia(t *testing.T) {
	const chat = `{"messages":[{"role":"user","images":["@","@"],"content":"What is it?"}],"model":"m"}`
	limit := func(size int) string { return fmt.Sprint("maxPayloadBytes: ", size) }
	longChat := strings.Replace(chat, "What ", strings.Repeat("What ", 200_000), 1)

	for name, test := range map[string]struct {
		body, settings        string
		header                http.Header
		wantOmitted, wantData string
	}{
		"too large": {body: chat, wantOmitted: "media", wantData: withNotes(chat)},
		"curl -d": {
			body: chat, header: http.Header{"Content-Type": {"application/x-www-form-urlencoded"}},
			wantOmitted: "media", wantData: withNotes(chat),
		},
		"all just fits": {body: chat, settings: limit(len(withMedia(chat))), wantData: withMedia(chat)},
		"the rest just fits": {
			body: chat, settings: limit(len(withNotes(chat))), wantOmitted: "media", wantData: withNotes(chat),
		},
		"one byte too many": {body: chat, settings: limit(len(withNotes(chat)) - 1), wantOmitted: "size"},
		"long text":         {body: longChat, wantOmitted: "size"},
		"ends within a run": {body: `{"model":"m","a":"@","b":"@`, wantOmitted: "size"},
		"binary tensors": {
			body: chat, header: http.Header{"Inference-Header-Content-Length": {"2"}}, wantOmitted: "size",
		},
		"no payloads": {body: chat, settings: "payload: None", wantOmitted: "policy"},
	} {
		for _, isChunked := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, chunked %t", name, isChunked), func(t *testing.T) {
				sent := withMedia(test.body)
				model := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
					if got, _ := io.ReadAll(r.Body); string(got) != sent {
						t.Errorf("the model got %d bytes, want the %d that the client sent", len(got), len(sent))
					}
				})
				h := newHarness(t, agenttest.WithModel(model), withFallbackLimit(test.settings))
				var body io.Reader = strings.NewReader(sent)
				if isChunked {
					body = io.MultiReader(body)
				}

				h.Do(http.MethodPost, chatPath, test.header, body)

				e := h.Sink.WaitForKind("request")
				checkAttributes(t, e, map[string]string{"omitted": test.wantOmitted, "genairequestmodel": "m"})
				if string(e.Data()) != test.wantData {
					t.Errorf("got data %.200q, want %.200q", e.Data(), test.wantData)
				}
			})
		}
	}
}

func TestLargeResponseLosesItsMedia(t *testing.T) {
	const (
		answer = `{"choices":[{"message":{"content":"Hi","audio":{"data":"@"}},"finish_reason":"stop"}]}`
		frame  = `data: {"choices":[{"delta":{"content":"Hi","audio":{"data":"@"}}}]}` + "\n\n"
		end    = `data: {"choices":[{"delta":{},"finish_reason":"stop"}]}` + "\n\ndata: [DONE]\n\n"
	)
	for name, test := range map[string]struct {
		status                            int
		path, contentType, body, wantKind string
	}{
		"answer":               {http.StatusOK, chatPath, contentTypeJSON, answer, "response"},
		"prediction":           {http.StatusOK, predictPath, contentTypeJSON, `{"predictions":["@"]}`, "response"},
		"stream":               {http.StatusOK, chatPath, contentTypeSSE, frame + frame + end, "response"},
		"stream without end":   {http.StatusOK, chatPath, contentTypeSSE, frame, "failure"},
		"error with the input": {http.StatusBadRequest, chatPath, contentTypeJSON, `{"detail":"Bad: @"}`, "failure"},
	} {
		t.Run(name, func(t *testing.T) {
			sent := withMedia(test.body)
			h := newHarness(t, fallbackLimit, agenttest.WithModel(respondWith(test.status, test.contentType, sent)))

			if _, got := h.Post(test.path, "{}"); got != sent {
				t.Errorf("the client got %d bytes, want the %d that the model sent", len(got), len(sent))
			}

			e := h.Sink.WaitForKind(test.wantKind)
			checkAttributes(t, e, map[string]string{"omitted": "media", "partial": "", "merged": ""})
			if want := withNotes(test.body); string(e.Data()) != want || e.DataContentType() != test.contentType {
				t.Errorf("got %.200q as %s, want %q as %s", e.Data(), e.DataContentType(), want, test.contentType)
			}
		})
	}
}

func TestLargeAnswerLosesItsLogProbabilities(t *testing.T) {
	const (
		answer = `{"choices":[{"logprobs":{%s},"message":{"content":"Hi"},"token_ids":[5],"finish_reason":"stop"}]}`
		frame  = `data: {"choices":[{"index":0,"logprobs":{%s},"delta":{"content":"Hi"},"token_ids":[5]}]}` + "\n\n"
		end    = `data: {"choices":[{"delta":{},"finish_reason":"stop"}]}` + "\n\ndata: [DONE]\n\n"
	)
	scores := func(count int) string {
		return `"content":[` + strings.Repeat(`{"token":"\"}]","logprob":-0.25,"top_logprobs":[]},`, count) + `{}]`
	}
	large := fmt.Sprintf(answer, scores(20_000))
	numbers := `{"logprobs":[` + strings.Repeat("-0.25,", 200_000) + `0]}`
	for name, test := range map[string]struct{ path, contentType, body, wantOmitted, wantPart string }{
		"answer":     {chatPath, contentTypeJSON, large, "media", fmt.Sprintf(answer, "")},
		"training":   {"/inference/v1/generate", contentTypeJSON, large, "media", fmt.Sprintf(answer, "")},
		"classifier": {"/classify-text", contentTypeJSON, numbers, "size", ""},
		"that fits":  {chatPath, contentTypeJSON, fmt.Sprintf(answer, scores(9)), "", scores(9)},
		"prediction": {predictPath, contentTypeJSON, `{"predictions":[{"logprobs":{` + scores(20_000) + `}}]}`, "size", ""},
		"stream": {
			chatPath, contentTypeSSE, strings.Repeat(fmt.Sprintf(frame, scores(20)), 1000) + end,
			"media", `"index":0,"message":{"content":"` + strings.Repeat("Hi", 1000) + `"`,
		},
		"stream that fits once merged": {
			chatPath, contentTypeSSE, strings.Repeat(fmt.Sprintf(frame, scores(1)), 8000) + end, "", `"logprob":-0.25`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHarness(t, fallbackLimit, agenttest.WithModel(respondWith(http.StatusOK, test.contentType, test.body)))

			h.Post(test.path, numbers)

			checkAttributes(t, h.Sink.WaitForKind("request"), map[string]string{"omitted": "size"})
			e := h.Sink.WaitForKind("response")
			checkAttributes(t, e, map[string]string{"omitted": test.wantOmitted})
			if !strings.Contains(string(e.Data()), test.wantPart) {
				t.Errorf("got %.200q, want it to contain %.200q", e.Data(), test.wantPart)
			}
		})
	}
}

// The Responses API sends previews of a picture, which are no part of the merged form.
func TestMergedFormIsPreferredToFramesWithoutMedia(t *testing.T) {
	const frames = `data: {"type":"response.image_generation_call.partial_image","item_id":"1",` +
		`"partial_image_b64":"%s"}` + "\n\n"
	const end = `data: {"type":"response.completed","response":{"id":"1","status":"completed",` +
		`"output":[{"type":"image_generation_call","result":"AAAA"}]}}` + "\n\n"
	body := strings.Repeat(fmt.Sprintf(frames, strings.Repeat("A", 100_000)), 8) + end
	model := respondWith(http.StatusOK, contentTypeSSE, body)
	h := newHarness(t, fallbackLimit, agenttest.WithModel(model), agenttest.WithSettings("streams: frames"))

	h.Post("/v1/responses", "{}")

	checkAttributes(t, h.Sink.WaitForKind("response"), map[string]string{"omitted": "", "merged": "size"})
}

func TestKServeProfileSendsNoBodyWithoutMedia(t *testing.T) {
	body := withMedia(`{"instances":[{"b64":"@"}]}`)
	model := respondWith(http.StatusOK, contentTypeJSON, body)
	h := newHarness(t, fallbackLimit, agenttest.WithModel(model), agenttest.WithSettings("profile: kserve"))

	h.Post(predictPath, body)
	h.WaitIdle()

	if events := h.Sink.WaitForEvents(0); len(events) > 0 {
		t.Errorf("got %d events, want none", len(events))
	}
}

func TestSinkRefusesBodyWithoutMedia(t *testing.T) {
	refuseData := func(attempt agenttest.Attempt, w http.ResponseWriter, _ *http.Request) {
		if len(attempt.Event.Data()) > 0 {
			w.WriteHeader(http.StatusRequestEntityTooLarge)
		}
	}
	model := respondWith(http.StatusOK, contentTypeJSON, "")
	h := newHarness(t, agenttest.WithModel(model), agenttest.WithSinkResponder(refuseData))

	h.Post(predictPath, withMedia(`["@"]`))

	checkAttributes(t, h.Sink.WaitForKind("request"), map[string]string{"omitted": "size"})
}
