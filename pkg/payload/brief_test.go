/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload_test

import (
	"reflect"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/payload"
)

func checkBrief(t *testing.T, brief, full payload.Payload) {
	t.Helper()
	essentials := func(p payload.Payload) []any {
		return []any{p.Metadata, p.Identity, p.ResponseID, p.PreviousResponseID, p.Input(), p.Text, p.SearchText}
	}
	if got, want := essentials(brief), essentials(full); !reflect.DeepEqual(got, want) {
		t.Errorf("brief: %+v\nfull: %+v", got, want)
	}
}

func TestBriefHistory(t *testing.T) {
	const (
		result = `{"type":"tool_result","tool_use_id":"1","content":"Result"}`
		step   = `{"role":"assistant","content":"Step"},{"role":"user","content":[` + result + `]},`
		image  = `{"role":"user","content":[{"type":"image_url","image_url":{"url":"data:image/png;base64,AAAA"}}]}`
	)
	for name, test := range map[string]struct{ end, wantInput string }{
		"only tool results":  {`{"role":"assistant","content":"Done"}`, "First"},
		"later question":     {`{"role":"user","content":"Last"},` + step + `{"role":"tool","content":"A"}`, "Last"},
		"text and a result":  {`{"role":"user","content":[` + result + `,{"type":"text","text":"Last"}]}`, "Last"},
		"no text at the end": {`{"role":"user","content":"Last"},` + image, "Last"},
		"several questions":  {`{"role":"user","content":"Earlier"},{"content":"Last"}`, "Last"},
	} {
		t.Run(name, func(t *testing.T) {
			history := `{"role":"user","content":"First"},` + strings.Repeat(step, 20) + test.end
			body := textBody(`{"messages":[` + history + `]}`)
			decoder := payload.ForPath("/v1/messages")
			brief, full := decoder.Brief().DecodeRequest(body), decoder.DecodeRequest(body)

			checkBrief(t, brief, full)
			if brief.Input() != test.wantInput {
				t.Errorf("Input() = %q, want %q", brief.Input(), test.wantInput)
			}
			if len(brief.Messages) > 12 || !reflect.DeepEqual(brief.Messages[:5], full.Messages[:5]) {
				t.Errorf("Messages = %+v, want the first turns and no later loop of calls", brief.Messages)
			}
		})
	}
}

func TestBriefHistoryReadsOnlyTheLatestAnswers(t *testing.T) {
	const pair = `,{"role":"assistant","content":"So."},{"role":"user","content":"Why?"}`
	body := textBody(`{"messages":[{"role":"user","content":"Why?"}` + strings.Repeat(pair, 50) + `]}`)
	var got strings.Builder
	for _, message := range payload.ForPath(chatPath).Brief().DecodeRequest(body).Messages {
		got.WriteString(message.Text())
	}
	want := strings.Repeat("Why?So.", 4) + strings.Repeat("Why?", 31) + strings.Repeat("So.Why?", 16)
	if got.String() != want {
		t.Errorf("texts = %s, want %s", &got, want)
	}
}
