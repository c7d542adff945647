/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload_test

import (
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

func formatParts(messages []llm.Message) string {
	names := [...]string{"", "annotation:", "media:", "unsupported:", "server state:", "arguments:", "unreadable:"}
	var parts []string
	for _, message := range messages {
		for _, part := range message.Parts {
			parts = append(parts, names[part.Inexact]+part.String())
		}
	}
	return strings.Join(parts, " | ")
}

func TestPartsRecordWhatIsInexact(t *testing.T) {
	const geminiPath = "/v1beta/models/m:generateContent"
	for name, test := range map[string]struct{ path, body, wantRequest, wantChat string }{
		"citation": {
			chatPath, `{"messages":[{"role":"assistant","name":"kim","content":"A","annotations":[{"title":"B"}]}]}`,
			"A | annotation:B", "A | annotation:B",
		},
		"image with a URL": {
			chatPath, `{"messages":[{"role":"user","content":[{"type":"image_url","image_url":{"url":"a.png"}}]}]}`,
			"media:a.png", "media: | media:a.png",
		},
		"image without text": {
			geminiPath, `{"contents":[{"parts":[{"inlineData":{"data":"AAAA"}},{"text":"A"}]}]}`, "A", "media: | A",
		},
		"built-in tool": {
			"/v1/responses", `{"input":[{"type":"shell_call","action":"ls"}]}`,
			"unsupported:shell(ls)", "unsupported: | unsupported:shell(ls)",
		},
		"custom tool": {
			"/v1/responses", `{"input":[{"type":"custom_tool_call","name":"run","input":"ls"}]}`,
			"run(ls)", `run({"input":"ls"})`,
		},
		"stored history": {"/v1/responses", `{"conversation":"c","input":"A"}`, "A", "A | server state:"},
		"escapes": {
			chatPath, `{"messages":[{"role":"tool","content":"[\"\\u00fc\"]"}]}`, `["ü"]`, `["\u00fc"]`,
		},
		"truncated": {chatPath, `{"messages":[{"role":"user","content":"A`, "A", "unreadable:"},
	} {
		decoder, body := payload.ForPath(test.path), textBody(test.body)
		if got := formatParts(contents.Request(decoder, body).Messages); got != test.wantRequest {
			t.Errorf("%s: Request gives %q, want %q", name, got, test.wantRequest)
		}
		if got := formatParts(contents.Chat(decoder, body).Messages); got != test.wantChat {
			t.Errorf("%s: Chat gives %q, want %q", name, got, test.wantChat)
		}
	}
}
