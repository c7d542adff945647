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

const reminder = "<system-reminder>No tasks.</system-reminder>"

func TestSplitInserted(t *testing.T) {
	const agentsFile = "# AGENTS.md instructions for /src\n\n<INSTRUCTIONS>\nBe brief.\n</INSTRUCTIONS>"
	const environment = "<environment_context>\n<cwd>/src</cwd>\n</environment_context>"

	for name, test := range map[string]struct{ text, wantOwn, wantInserted string }{
		"plain":          {text: " Why?\n", wantOwn: " Why?\n"},
		"before":         {reminder + "\n" + reminder + "Why?", "Why?", reminder + "\n" + reminder},
		"after":          {"Why?\n" + reminder + "\n" + environment + "\n", "Why?", reminder + "\n" + environment},
		"nothing else":   {agentsFile + environment, "", agentsFile + "\n" + environment},
		"observation":    {"Observation:\n42", "", "Observation:\n42"},
		"quoted":         {text: "Explain " + reminder, wantOwn: "Explain " + reminder},
		"never closed":   {text: "<system-reminder> means what?", wantOwn: "<system-reminder> means what?"},
		"the user's XML": {text: "<document>A</document>\nWhy?", wantOwn: "<document>A</document>\nWhy?"},
	} {
		t.Run(name, func(t *testing.T) {
			own, inserted := payload.SplitInserted(test.text)
			if own != test.wantOwn || inserted != test.wantInserted {
				t.Errorf("got %q and %q, want %q and %q", own, inserted, test.wantOwn, test.wantInserted)
			}
		})
	}
}

func TestInputIsTheUsersOwnWords(t *testing.T) {
	user := func(texts ...string) string {
		return `{"role":"user","content":[{"type":"text","text":"` +
			strings.Join(texts, `"},{"type":"text","text":"`) + `"}]}`
	}
	// A brief decoder reads the first turns in another way than the later ones.
	steps := strings.Repeat(`,{"role":"assistant","content":"Step"},`+user("<tool_response>1</tool_response>"), 9)

	for name, test := range map[string]struct{ path, body, want string }{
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
		"result of a Gemini function": {
			"/v1beta/models/m:generateContent",
			`{"contents":[{"role":"user","parts":[{"text":"Why?"}]},` +
				`{"role":"user","parts":[{"functionResponse":{"name":"f","response":{"result":"1"}}}]}]}`,
			"Why?",
		},
	} {
		t.Run(name, func(t *testing.T) {
			decoder, body := payload.ForPath(test.path), textBody(test.body)
			full := decoder.DecodeRequest(body)
			checkBrief(t, decoder.Brief().DecodeRequest(body), full)
			if got := full.Input(); got != test.want {
				t.Errorf("Input() = %q, want %q", got, test.want)
			}
		})
	}
}
