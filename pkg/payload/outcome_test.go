/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/llmtext"
	"github.com/sidenote-dev/sidenote/pkg/payload"
)

func detectPost(path, request string) payload.Decoder {
	return payload.Detect(payload.Request{Method: http.MethodPost, Path: path, Body: textBody(request)})
}

func TestEachPromptOfSGLangCountsOnce(t *testing.T) {
	const frame = `{"text":"a","index":%d,"meta_info":{"finish_reason":%s,"prompt_tokens":9,"completion_tokens":%d}}`
	for _, test := range []struct {
		request          string
		prompts, answers int64
	}{
		{`{"text":"a"}`, 1, 1},
		{`{"text":"a","sampling_params":{"n":4}}`, 1, 4},
		{`{"text":["a","b"]}`, 2, 2},
		{`{"input_ids":[[1],[2]],"sampling_params":[{"n":3},{"n":3}]}`, 2, 6},
		{`{"sampling_params":{"n":1000},"text":["a","b"]}`, 2, 2000},
		{`{"text":"truncated`, 1, 3},
		{`{"text":["a","truncated`, 3, 3},
	} {
		var running, finished []string
		for i := range test.answers {
			running = append(running, fmt.Sprintf(frame, i, "null", 1))
			finished = append(finished, fmt.Sprintf(frame, i, `{"type":"stop"}`, 5))
		}
		for _, body := range []string{events(append(running, finished...)...), "[" + strings.Join(finished, ",") + "]"} {
			got := detectPost("/generate", test.request).ResponseMetadata(textBody(body)).Usage
			if want := (payload.Usage{InputTokens: 9 * test.prompts, OutputTokens: 5 * test.answers}); got != want {
				t.Errorf("%s answered with %.9s: got %+v, want %+v", test.request, body, got, want)
			}
		}
	}

	brokenOff := events(fmt.Sprintf(frame, 0, "null", 1), fmt.Sprintf(frame, 1, "null", 2), fmt.Sprintf(frame, 0, "null", 3))
	numberedTokens := events(`{"index":0,"stats":{"output_tokens":4}}`, `{"index":1,"stats":{"output_tokens":5}}`)
	for _, body := range []string{brokenOff, numberedTokens} {
		if got := detectPost("/generate", `{"text":"a"}`).ResponseMetadata(textBody(body)).Usage; got.OutputTokens != 5 {
			t.Errorf("%s: got %+v, want 5 output tokens", body, got)
		}
	}
}

func TestFinishReasonsInCapitals(t *testing.T) {
	for reason, want := range map[string]string{"ERROR": "error", "Abort": "abort", "COMPLETE": "", "TOOL_CALL": ""} {
		body := textBody(events(`{"type":"message-end","delta":{"finish_reason":"`+reason+`"}}`, "[DONE]"))
		got := detectPost("/cohere/v2/chat", `{"messages":[{"role":"user"}]}`).ResponseMetadata(body).Failure()
		if got != want || contents.IsCutOff(reason) != (want != "") {
			t.Errorf("%s: got failure %q and cut off %t, want %q", reason, got, contents.IsCutOff(reason), want)
		}
	}
}

func TestAnyLineEndGivesTheSameStream(t *testing.T) {
	count := 0
	for _, s := range loadSamples(t, "*") {
		text := strings.ReplaceAll(string(s.body.Data), "\r\n", "\n")
		want := contents.Response(s.decoder(), textBody(text))
		if s.isRequest || !strings.Contains(text, "data: {") || len(want.Messages) == 0 {
			continue
		}
		count++
		for _, end := range []string{"\r", "\r\n"} {
			body := textBody(strings.ReplaceAll(text, "\n", end))
			if diff := cmp.Diff(want, contents.Response(s.decoder(), body)); diff != "" {
				t.Errorf("%s with %q: (-want +got)\n%s", s.name, end, diff)
			}
			stream := s.decoder().NewStream(payload.StreamOptions{})
			for i := range body.Data {
				stream.Write(body.Data[i : i+1])
			}
			stream.Close()
			if diff := cmp.Diff(s.decoder().ResponseMetadata(textBody(text)), stream.Metadata()); diff != "" {
				t.Errorf("%s with %q, byte by byte: (-want +got)\n%s", s.name, end, diff)
			}
		}
	}
	if count < 20 {
		t.Errorf("tried %d streams, want at least 20", count)
	}
}

func TestBlankResponses(t *testing.T) {
	for path, isFailure := range map[string]bool{
		"/v1/embeddings": true, "/v1/rerank": true, "/v1/completions": true, "/v1/messages": true, "/api/embed": true,
		"/v2/models/m/generate": true, "/message:send": true,
		"/v1/audio/transcriptions": false, "/mcp": false, "/predict": false,
	} {
		for _, body := range []string{"", " \n "} {
			if got := detectPost(path, "{}").ResponseMetadata(textBody(body)).Failure(); (got == "incomplete") != isFailure {
				t.Errorf("%s answered with %q: got failure %q", path, body, got)
			}
		}
	}
	deletion := payload.Detect(payload.Request{Method: http.MethodDelete, Path: "/v1/responses/resp_1"})
	if got := deletion.ResponseMetadata(payload.Body{}).Failure(); got != "" {
		t.Errorf("a deletion without a body has the failure %q", got)
	}
}

func TestInterruptedTextIsOutput(t *testing.T) {
	start := func(index int, text string) string {
		return fmt.Sprintf(`{"type":"content_block_start","index":%d,"content_block":{"type":"text","text":%q}}`, index, text)
	}
	stream := textBody(events(
		`{"type":"message_start","message":{"content":[]}}`, start(0, "Yes."), start(1, "At"),
		`{"type":"content_block_delta","index":1,"delta":{"type":"text_delta","text":" noo"}}`,
		`{"type":"content_block_stop","index":1,"incomplete":true}`,
		`{"type":"message_delta","delta":{"stop_reason":"server_timeout"}}`, `{"type":"message_stop"}`))
	decoder := payload.ForPath("/v1/messages")
	merged, err := contents.Merge(decoder, stream)
	if err != nil {
		t.Fatal(err)
	}
	for _, body := range []payload.Body{stream, {Data: merged}} {
		if got := llmtext.Output(contents.Response(decoder, body)); got != "Yes.At noo" {
			t.Errorf("%s: got output %q", body.Data, got)
		}
	}
}
