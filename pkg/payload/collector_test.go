/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/llmtext"
	"github.com/sidenote-dev/sidenote/pkg/payload"
)

var jsonToken = regexp.MustCompile(`"(?:[^"\\\n]|\\.)*"\s*:?|[{}\[\]]`)

// withFields appends fields to each object of a body, except where a user or a tool chooses the names.
func withFields(body, fields string) string {
	freeForm := []string{
		"arguments", "args", "input", "action", "operation", "variables", "documents", "data", "structuredContent",
		"parameters", "input_schema", "functionResponse",
	}
	var isFreeForm []bool
	var previous string
	return jsonToken.ReplaceAllStringFunc(body, func(token string) string {
		name, isEmpty := strings.Trim(previous, `": `), previous == "{"
		previous = token
		switch token {
		case "{", "[":
			isHistory := name == "input" && token == "["
			isFreeForm = append(isFreeForm, slices.Contains(freeForm, name) && !isHistory)
		case "}", "]":
			isKept := token == "]" || isEmpty || slices.Contains(isFreeForm, true)
			isFreeForm = isFreeForm[:max(len(isFreeForm)-1, 0)]
			if !isKept {
				return "," + fields + "}"
			}
		}
		return token
	})
}

func TestUnknownFieldsAreNoContent(t *testing.T) {
	const unknown = `"namespace":"depot","x_list":["a"],"x_object":{"type":"text","text":"b","content":"c"}`

	decode := func(s sample) payload.Payload {
		if s.isRequest {
			return contents.Request(s.decoder(), s.body)
		}
		return contents.Response(s.decoder(), s.body)
	}
	changed := 0
	for _, s := range loadSamples(t, "*") {
		want := decode(s)
		if (len(want.Messages) == 0 && want.ErrorMessage == "") || s.body.IsForm() {
			continue
		}
		s.body.Data = []byte(withFields(string(s.body.Data), unknown))
		if strings.Contains(string(s.body.Data), unknown) {
			changed++
		}
		got := decode(s)
		if diff := cmp.Diff(want.Messages, got.Messages); diff != "" {
			t.Errorf("%s: messages (-want, +got):\n%s", s.name, diff)
		}
		if llmtext.Output(got) != llmtext.Output(want) {
			t.Errorf("%s: got output %q, want %q", s.name, llmtext.Output(got), llmtext.Output(want))
		}
	}
	if changed < 100 {
		t.Errorf("changed %d samples, want at least 100", changed)
	}
}

func TestKnownFieldsAreContent(t *testing.T) {
	decoder := payload.ForPath(chatPath)
	copilot := contents.Response(decoder, textBody(`{"choices":[{"message":{"content":"4","reasoning_text":"2+2"}}]}`))
	groq := contents.Response(decoder, textBody(`{"error":{"message":"Bad call","failed_generation":"f(1"}}`))
	records := contents.Request(decoder, textBody(`{"messages":[{"role":"tool","content":[{"name":"A","left":4}]}]}`))

	got := []string{llmtext.Reasoning(copilot), groq.ErrorMessage, llmtext.Text(records.Messages[0])}
	if diff := cmp.Diff([]string{"2+2", "Bad call\nf(1", `[{"name":"A","left":4}]`}, got); diff != "" {
		t.Errorf("texts (-want, +got):\n%s", diff)
	}
}

func TestErrorsOfTwoFramesStayApart(t *testing.T) {
	stream := events(`{"error":{"message":"Out of memory"}}`, `{"error":{"message":"Engine is dead"}}`)
	got := contents.Response(payload.ForPath(chatPath), textBody(stream)).ErrorMessage
	if want := "Out of memory\nEngine is dead"; got != want {
		t.Errorf("got error message %q, want %q", got, want)
	}
}
