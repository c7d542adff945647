/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/llmtext"
	"github.com/sidenote-dev/sidenote/pkg/payload"
)

func TestCallInBothFormsCountsOnce(t *testing.T) {
	const (
		function = `{"name":"f","arguments":"{\"a\":1}"}`
		older    = `"function_call":` + function
		both     = `{"tool_calls":[{"index":0,"id":"c","function":` + function + `}],` + older + `}`
	)
	for name, response := range map[string]string{
		"both forms":      `{"choices":[{"message":` + both + `}]}`,
		"both, streamed":  `data: {"choices":[{"delta":` + both + `}]}` + "\n\n",
		"older form":      `{"choices":[{"message":{` + older + `}}]}`,
		"empty new field": `{"choices":[{"message":{"tool_calls":[],` + older + `}}]}`,
	} {
		if got, want := llmtext.Output(contents.Response(payload.ForPath(chatPath), textBody(response))), `f({"a":1})`; got != want {
			t.Errorf("%s: got the output %q, want %q", name, got, want)
		}
	}
}

func TestFinishReasonWithoutChoices(t *testing.T) {
	const usage = `"usage":{"prompt_tokens":5,"completion_tokens":4}}`
	for response, want := range map[string]string{
		`{"text":"A","finish_reason":"length",` + usage:                                      "length",
		`{"choices":[{"text":"A","finish_reason":"stop"}],"finish_reason":"length",` + usage: "stop",
	} {
		for _, path := range []string{"/v1/generate/m", "/v1/completions"} {
			request := payload.Request{Path: path, Body: textBody(`{"prompt":"Why?","max_new_tokens":4}`)}
			metadata := payload.Detect(request).ForResponse(textBody(response)).ResponseMetadata(textBody(response))
			if got := strings.Join(metadata.FinishReasons, ","); got != want {
				t.Errorf("%s, %s: got the finish reasons %q, want %q", path, response, got, want)
			}
		}
	}
}

func TestPiecesOfToolCalls(t *testing.T) {
	piece := func(key, name, arguments string) string {
		return fmt.Sprintf(`{"choices":[{"delta":{"tool_calls":[{%s"function":{"name":%q,"arguments":%q}}]}}]}`,
			key, name, arguments)
	}
	const a, b, c, noID = `"index":0,"id":"a",`, `"index":0,"id":"b",`, `"index":1,"id":"c",`, `"index":0,`
	for name, test := range map[string]struct {
		frames []string
		want   string
	}{
		"two names, one ID":   {[]string{piece(a, "f", "1"), piece(a, "g", "2"), piece(a, "", "3")}, "f(1) / g(23)"},
		"two names, no ID":    {[]string{piece(noID, "f", "1"), piece(noID, "g", "2")}, "f(1) / g(2)"},
		"an ID for each":      {[]string{piece(a, "f", ""), piece(b, "", "1"), piece(a, "", "2")}, "f(12)"},
		"no index":            {[]string{piece(`"id":"a",`, "f", ""), piece("", "", ""), piece("", "", "1")}, "f(1)"},
		"whole, no index":     {[]string{piece("", "f", "1"), piece("", "f", "2")}, "f(1) / f(2)"},
		"name in every piece": {[]string{piece(a, "f", "1"), piece(a, "f", "2")}, "f(12)"},
		"one name, two IDs":   {[]string{piece(a, "f", "1"), piece(b, "f", "2")}, "f(1) / f(2)"},
		"ID before the name":  {[]string{piece(a, "f", "1"), piece(b, "", ""), piece(noID, "g", "2")}, "f(1) / g(2)"},
		"interleaved":         {[]string{piece(a, "f", ""), piece(c, "g", "2"), piece(noID, "", "1")}, "f(1) / g(2)"},
	} {
		decoder := payload.ForPath(chatPath)
		frames := events(append(test.frames, `{"choices":[{"delta":{},"finish_reason":"tool_calls"}]}`)...)
		stream := decoder.NewStream(payload.StreamOptions{MaxMergedBytes: 1 << 20})
		stream.Write([]byte(frames))
		stream.Close()
		merged, err := stream.Merged()
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		for _, body := range []string{frames, string(merged)} {
			if got := oneLine(llmtext.Output(contents.Response(decoder, textBody(body)))); got != test.want {
				t.Errorf("%s: got %q, want %q, from %s", name, got, test.want, body)
			}
		}
		if name == "an ID for each" && !strings.Contains(string(merged), `"id":"a"`) {
			t.Errorf("got %s, want the first ID", merged)
		}
	}
}

func TestNestedAndAudioTokens(t *testing.T) {
	const (
		nested = `"context_details":{"input_tokens":40,"output_tokens":9}`
		audio  = `"prompt_tokens_details":{"audio_tokens":20}`
	)
	for usage, want := range map[string][4]int64{
		`"input_tokens":50,"output_tokens":4,"total_tokens":54,` + nested:     {50, 0, 4, 0},
		nested + `,"prompt_tokens":30,"completion_tokens":4`:                  {30, 0, 4, 0},
		nested + `,"prompt_tokens":0`:                                         {40, 0, 9, 0},
		`"prompt_tokens":3,"completion_tokens":4,"total_tokens":27,` + audio:  {23, 0, 4, 0},
		`"prompt_tokens":30,"completion_tokens":4,"total_tokens":54,` + audio: {50, 0, 4, 0},
		`"prompt_tokens":3,"completion_tokens":4,` + audio:                    {23, 0, 4, 0},
		`"prompt_tokens":30,"completion_tokens":4,"total_tokens":34,` + audio: {30, 0, 4, 0},
		`"prompt_tokens":30,"completion_tokens":4,"total_tokens":41,` + audio: {30, 0, 11, 0},
	} {
		response := textBody(`{"choices":[{"finish_reason":"stop"}],"usage":{` + usage + `}}`)
		if got := tokenCounts(payload.ForPath(chatPath).ResponseMetadata(response)); got != want {
			t.Errorf("%s: got %v, want %v", usage, got, want)
		}
	}
}

func TestGeminiReasonsAsNumbers(t *testing.T) {
	const geminiAPI, vertexAI = "/v1beta/models/g", "/v1/projects/p/locations/l/publishers/google/models/g"
	for _, test := range []struct{ model, response, want string }{
		{vertexAI, `{"candidates":[{"finishReason":0}]}`, ""},
		{vertexAI, `{"candidates":[{"finishReason":1}]}`, "STOP"},
		{geminiAPI, `{"candidates":[{"finishReason":2}]}`, "MAX_TOKENS"},
		{vertexAI, `{"candidates":[{"finishReason":6}]}`, "BLOCKLIST"},
		{geminiAPI, `{"candidates":[{"finishReason":6}]}`, "LANGUAGE"},
		{geminiAPI, `{"candidates":[{"finishReason":99}]}`, "OTHER"},
		{geminiAPI, `{"promptFeedback":{"blockReason":1}}`, "SAFETY"},
	} {
		metadata := payload.ForPath(test.model + ":generateContent").ResponseMetadata(textBody(test.response))
		if got := strings.Join(metadata.FinishReasons, ","); got != test.want {
			t.Errorf("%s, %s: got %q, want %q", test.model, test.response, got, test.want)
		}
	}
}
