/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload_test

import (
	"strings"
	"testing"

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
		if got, want := payload.ForPath(chatPath).DecodeResponse(textBody(response)).Output(), `f({"a":1})`; got != want {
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
