/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/payload"
)

// cutHistory passes a request to a HistoryCutter in chunks. It returns "" if the request does not fit in the end.
func cutHistory(t *testing.T, path, request string, maxBytes, chunkBytes int) string {
	t.Helper()
	cutter := payload.ForPath(path).NewHistoryCutter(int64(maxBytes))
	var data []byte
	for chunk := range slices.Chunk([]byte(request), chunkBytes) {
		data = cutter.Cut(append(data, chunk...), 0)
	}
	savedBytes, isUsable := cutter.SavedBytes()
	if !isUsable || len(data) > maxBytes {
		return ""
	}
	if got := int(savedBytes) + len(data); got != len(request) {
		t.Errorf("got %d kept and saved bytes, want %d", got, len(request))
	}
	return string(data)
}

func TestHistoryCutter(t *testing.T) {
	const (
		chatPath   = "/v1/chat/completions"
		system     = `{"role":"system","content":"Be brief."},`
		user       = `{"role":"user","content":"Fix \"a},{\" in [x]\\"},`
		assistant  = `{"role":"assistant","content":"Done."},`
		last       = `{"role":"user","content":"Last"}`
		call       = `{"type":"function_call","call_id":"c","name":"read","arguments":"{}"},`
		callOutput = `{"type":"function_call_output","call_id":"c","output":"text"},`
		question   = `{"parts":[{"text":"Why?"}]},`
		answer     = `{"role":"model","parts":[{"text":"Because."}]},`
	)
	huge := `{"role":"user","content":"` + strings.Repeat(`a\" `, 500) + `"},`

	// Each request is opening + removed + rest, and its limit is the size of opening + rest.
	tests := map[string]struct {
		path, opening, removed, rest string
		isTooLarge                   bool
	}{
		"OpenAI's chat": {
			path: chatPath, opening: `{"messages":[` + system + user + assistant + user,
			removed: assistant + user, rest: assistant + last + `],"tools":[{"type":"function"}],"user":"u"}`,
		},
		"Anthropic": {
			path: "/v1/messages", opening: `{"system":"Hi","metadata":{"messages":[]},"messages":[` + user + assistant + user,
			removed: assistant, rest: last + "]}",
		},
		"Ollama, with white space": {
			path: "/api/chat", opening: "\uFEFF {\n \"messages\" : [\n" + user + "\n" + assistant + "\n" + user,
			removed: "\n" + `{"role": "assistant"}` + "\n ,", rest: "\n" + last + "\n]\n}\n",
		},
		"Responses, with reasoning and parallel calls": {
			path: "/v1/responses",
			opening: `{"input":[` + system + user + user + `{"type":"reasoning","summary":[]},` + assistant + call + call +
				callOutput,
			removed: callOutput + call, rest: callOutput + last + "]}",
		},
		"Gemini": {
			path: "/v1beta/models/m:generateContent", opening: `{"contents":[` + question + answer + question,
			removed: answer + question + answer, rest: `{"parts":[{"text":"Last"}]}]}`,
		},
		"a greeting is not the answer": {
			path: chatPath, opening: `{"messages":[` + assistant + user + assistant + user,
			removed: assistant, rest: last + "]}",
		},
		"the model never answers": {
			path: chatPath, opening: `{"messages":[` + strings.Repeat(user, 16), removed: user, rest: user + last + "]}",
		},
		"an old message exceeds the limit by itself": {
			path: chatPath, opening: `{"messages":[` + user + assistant + user,
			removed: assistant + huge, rest: assistant + last + "]}",
		},
		"everything fits": {
			path: chatPath, opening: `{"messages":[` + user + assistant + user, rest: assistant + last + "]}",
		},
		"the last message does not fit": {
			path: chatPath, opening: `{"messages":[` + user + assistant + user,
			removed: assistant + strings.TrimSuffix(huge, ","), rest: "]}", isTooLarge: true,
		},
		"the opening does not fit": {
			path: chatPath, opening: `{"messages":[`, removed: huge, rest: assistant + user + assistant + last + "]}",
			isTooLarge: true,
		},
		"the other fields do not fit": {
			path: chatPath, opening: `{"messages":[` + user + assistant + user + assistant + last + `],"tools":[`,
			removed: huge, rest: "{}]}", isTooLarge: true,
		},
		"the input is a string": {
			path: "/v1/responses", opening: `{"input":"`, removed: "a long text", rest: `"}`, isTooLarge: true,
		},
		"a list that is no history": {
			path: "/v1/embeddings", opening: `{"input":[` + strings.Repeat(user, 20), removed: user, rest: last + "]}",
			isTooLarge: true,
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			request, want := test.opening+test.removed+test.rest, test.opening+test.rest
			maxBytes := len(want)
			if test.isTooLarge {
				want = ""
			}
			for _, chunkBytes := range []int{1, 7, 100, len(request)} {
				if got := cutHistory(t, test.path, request, maxBytes, chunkBytes); got != want {
					t.Errorf("in chunks of %d bytes: got\n%s\nwant\n%s", chunkBytes, got, want)
				}
			}
		})
	}
}
