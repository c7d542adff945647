/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package llmtext

import "testing"

func TestNewMessagesFollowTheLastOfTheModel(t *testing.T) {
	const none = "no history"
	for request, want := range map[string]string{
		`{"messages":[{"role":"user","content":"a"}],"model":"assistant"}`:              none,
		`{"messages":[{"role":"user","content":"{\"role\":\"assistant\"}"}]}`:           none,
		`{"messages":[{"role":"assistant","content":"}]"},{"b":1}],"tools":[{"c":2}]}`:  `,{"b":1}]`,
		`[{"role":"assistant"},{"a":1},{"content":[{}], "role" : "assistant"},{"b":1}]`: `,{"b":1}]`,
		`{"contents":[{"role":"model","parts":[{"text":"a"}]},{"b":1}]}`:                `,{"b":1}]`,
		`{"input":[{"type":"function_call"},{"type":"function_call_output"}]}`:          `,{"type":"function_call_output"}]`,
		`{"input":[{"type":"shell_call"},{"type":"shell_call_output"}]}`:                `,{"type":"shell_call_output"}]`,
		`{"input":[{"a":1},{"type":"item_reference","id":"msg_1"},{"b":1}]}`:            `,{"b":1}]`,
		`[{"role":"assistant"},{"a":1},{"role":"assistant"}]`:                           `,{"a":1},{"role":"assistant"}]`,
		`[{"role":"user"},{"role":"assistant","content":"{"} ]`:                         none,
		`{"messages":[{"role":"assistant","content":"cut`:                               "",
	} {
		got, hasHistory := NewMessages(request)
		if !hasHistory {
			got = none
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", request, got, want)
		}
	}
}
