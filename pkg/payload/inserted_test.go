/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload_test

import (
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/llmtext"
	"github.com/sidenote-dev/sidenote/pkg/payload"
)

const reminder = "<system-reminder>No tasks.</system-reminder>"

func TestInputIsTheUsersOwnWords(t *testing.T) {
	user := func(texts ...string) string {
		return `{"role":"user","content":[{"type":"text","text":"` +
			strings.Join(texts, `"},{"type":"text","text":"`) + `"}]}`
	}
	steps := strings.Repeat(`,{"role":"assistant","content":"Step"},`+user("<tool_response>1</tool_response>"), 9)
	const (
		image   = `{"type":"image_url","image_url":{"url":"data:image/png;base64,AAAA"}}`
		picture = `,{"role":"user","content":[{"type":"text","text":"Look"},` + image + `]}`
		answer  = `,{"role":"assistant","content":"Step"}`
		result  = answer + `,{"role":"tool","content":"1"}`
	)

	for name, test := range map[string]struct{ path, body, want string }{
		"tool's picture": {chatPath, `{"messages":[` + user("Why?") + result + picture + `]}`, "Why?"},
		"many pictures":  {chatPath, `{"messages":[` + user("Why?") + strings.Repeat(result+picture, 40) + `]}`, "Why?"},
		"picture after an answer": {
			chatPath, `{"messages":[` + user("Why?") + strings.Repeat(result, 9) + answer + picture + `]}`, "Look",
		},
		"picture without a question": {chatPath, `{"messages":[` + result[1:] + picture + `]}`, "Look"},
		"question after a result":    {chatPath, `{"messages":[` + user("Why?") + result + `,` + user("How?") + `]}`, "How?"},
		"question beside a result with a picture": {
			"/v1/messages",
			`{"messages":[` + user("Why?") + answer + `,{"role":"user","content":[{"type":"tool_result","content":` +
				`[{"type":"image","source":{"type":"base64","data":"AAAA"}}]},{"type":"text","text":"How?"}]}]}`,
			"How?",
		},
		"reminders": {"/v1/messages", `{"messages":[` + user(reminder, "Why?", reminder) + `]}`, "Why?"},
		"context after the question": {
			"/v1/responses",
			`{"input":[` + user("Why?") + `,` + user("<environment_context>/src</environment_context>") + `]}`,
			"Why?",
		},
		"results as text": {"/v1/chat/completions", `{"messages":[` + user("Why?") + steps + `]}`, "Why?"},
		"later question": {
			"/v1/chat/completions", `{"messages":[` + user("Why?") + steps + `,` + user("How?") + steps + `]}`, "How?",
		},
		"no own words": {
			"/v1/messages", `{"messages":[` + user(reminder) + steps + `,` + user(reminder) + `]}`, reminder,
		},
		"later question in XML": {
			chatPath,
			`{"messages":[` + user("Why?") + steps + `,` + user("<a>1</a>") + `,` + user("<q>How?</q>") + steps + `]}`,
			"<a>1</a>\n<q>How?</q>",
		},
		"XML after a later question": {
			chatPath, `{"messages":[` + user("Why?") + steps + `,` + user("How?") + `,` + user("<a>1</a>") + `]}`,
			"How?\n<a>1</a>",
		},
		"documents after the question": {
			chatPath, `{"messages":[` + user("Why?") + answer + `,` + user("How?") + `,` + user("Notes") + `]}`, "How?\nNotes",
		},
		"reference to an answer": {
			"/v1/responses", `{"input":[` + user("Why?") + `,{"type":"item_reference","id":"m"},` + user("How?") + `]}`, "How?",
		},
		"reference without a type": {
			"/v1/responses", `{"input":[` + user("Why?") + `,{"id":"m"},` + user("How?") + `,` + user("Notes") + `]}`,
			"How?\nNotes",
		},
		"picture as an answer": {
			chatPath, `{"messages":[` + user("Why?") + `,{"role":"assistant","content":[` + image + `]},` + user("How?") + `]}`,
			"How?",
		},
		"Gemini's picture as an answer": {
			"/v1beta/models/m:generateContent",
			`{"contents":[{"parts":[{"text":"Why?"}]},{"role":"model","parts":[{"inlineData":{"data":"AAAA"}}]},` +
				`{"parts":[{"text":"How?"}]},{"parts":[{"text":"Notes"}]}]}`,
			"How?\nNotes",
		},
		"opencode's request for a title": {
			chatPath, `{"messages":[` + user(`Generate a title for this conversation:\n`) + `,` + user("Why?") + `]}`, "Why?",
		},
		"Gemini CLI": {
			chatPath,
			`{"messages":[` + user("<session_context>A</session_context>", "<loaded_context>B</loaded_context>", "Why?") + `]}`,
			"Why?",
		},
		"Pydantic AI": {
			chatPath,
			`{"messages":[` + user("Why?") + steps + `,` + user("<system>A</system>") + `,` +
				user("<pyai:tool_result>1</pyai:tool_result>") + `,` +
				user("Your previous response failed the application's validation: No.") + `]}`,
			"Why?",
		},
		"only system messages": {
			chatPath, `{"messages":[{"role":"system","content":"Be brief."},{"role":"developer","content":"Why?"}]}`, "Why?",
		},
		"system message and tools": {
			chatPath,
			`{"messages":[{"role":"system","content":"Why?"}],` +
				`"tools":[{"type":"function","function":{"name":"f","description":"Finds."}}]}`,
			"Why?",
		},
		"warm-up": {"/v1/responses", `{"type":"response.create","generate":false,"instructions":"Be brief.","input":[]}`, ""},
		"instructions beside a result": {
			"/v1/responses", `{"instructions":"Be brief.","input":[{"type":"function_call_output","output":"1"}]}`, "",
		},
		"words on the server": {"/v1/responses", `{"previous_response_id":"r","input":[` + user(reminder) + `]}`, ""},
		"Gemini's parts": {
			"/v1beta/models/m:generateContent",
			`{"contents":[{"parts":[{"fileData":{"fileUri":"a.pdf"}},{"text":"<a>1</a>"},{"text":"Why?"}]}]}`,
			"a.pdf\n<a>1</a>\nWhy?",
		},
		"result of a Gemini function": {
			"/v1beta/models/m:generateContent",
			`{"contents":[{"role":"user","parts":[{"text":"Why?"}]},` +
				`{"role":"user","parts":[{"functionResponse":{"name":"f","response":{"result":"1"}}}]}]}`,
			"Why?",
		},
	} {
		t.Run(name, func(t *testing.T) {
			decoder, body := payload.ForPath(test.path), textBody(test.body)
			full := contents.Request(decoder, body)
			checkBrief(t, contents.RequestWithoutAnswers(decoder, body), full)
			if got := llmtext.Input(full); got != test.want {
				t.Errorf("Input() = %q, want %q", got, test.want)
			}
		})
	}
}
