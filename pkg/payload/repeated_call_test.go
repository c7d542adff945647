/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload_test

import (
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
