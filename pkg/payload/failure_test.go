/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload_test

import (
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/rows"
	"github.com/sidenote-dev/sidenote/pkg/payload"
)

func TestEventsAndRowsAgreeOnErrors(t *testing.T) {
	text := `"` + strings.Repeat("a ", 10_000) + `"`
	logs := `"` + strings.Repeat("a: b ", 5000) + `"`
	for want, responses := range map[bool][]string{
		true: {
			`{"success":false,"error":"no","id":"1"}`, `{"predictions":[ ],"label":"","id":null,"error":"no"}`,
			`{"error":"no"}`, `{ "error" : {"code":7} }`, `{"error":["no"]}`,
			`{"logs":` + logs + `,"status":"failed","error":` + text + `}`,
			`{"error":"no","id":"1","status":"failed"}`, `{"status":"ERROR","error":500}`,
			`{"predictions":[],"status":"error","error":"no"}`,
			`{"input":` + text + `,"error":"no","status":"failed","logs":` + text + `}`,
			`{"logs":` + logs + `,"error":` + logs + `,"status":"failed"}`,
		},
		false: {
			`{"success":false,"error":0.1}`, `{"label":0,"error":"no"}`, `{"label":false,"error":"no"}`,
			`{"error":null}`, `{"error":""}`, `{"error":{ }}`, `{"error":[]}`, `{"error":false}`, `{"error":0.1}`,
			`{"error":"spelling","word":"a"}`, `{"error":"no","status":"succeeded"}`, `{"status":"failed"}`,
			`{"error":null,"status":"failed"}`, `{"result":{"error":"no"}}`, `[{"error":"no"}]`,
		},
	} {
		for _, response := range responses {
			decoder := payload.ForPath("/predict")
			for _, body := range []string{response, "data: " + response + "\n\n"} {
				if got := decoder.ResponseMetadata(textBody(body)).Failure(); (got != "") != want {
					t.Errorf("%.60s: got failure %q, want one: %t", body, got, want)
				}
			}
			source := rows.Source{Decoder: decoder, Request: textBody(`{"age":41}`), Response: textBody(response)}
			if got := new(rows.Reader).Read(source).Outputs.Problem; (got == rows.ProblemFailed) != want {
				t.Errorf("%.60s: got problem %q, want a failure: %t", response, got, want)
			}
		}
	}
}

func TestChatWithoutAChoiceIsIncomplete(t *testing.T) {
	for response, want := range map[string]string{
		"": "incomplete", "<html>": "incomplete", `{"code":401}`: "incomplete", `{"choices":[]}`: "incomplete",
		`{"choices":[{"message":{}}]}`: "", `{"choices":[{"logprobs":NaN}]}`: "",
	} {
		if got := payload.ForPath("/v1/chat/completions").ResponseMetadata(textBody(response)).Failure(); got != want {
			t.Errorf("%s: got failure %q, want %q", response, got, want)
		}
	}
}

func TestImageRequestWithoutAModelKeepsItsUser(t *testing.T) {
	request := contents.Request(payload.ForPath("/v1/images/generations"), textBody(`{"prompt":"A cat","user":"ada"}`))
	if request.User != "ada" {
		t.Errorf("got the user %q, want ada", request.User)
	}
}

func BenchmarkMayReportError(b *testing.B) {
	for name, element := range map[string]string{"tensor": "0.12345,", "records": `{"label":"cat","score":0.12345},`} {
		for size, length := range map[string]int{"1KB": 1 << 10, "64KB": 64 << 10} {
			data := []byte(`{"predictions":[` + strings.Repeat(element, length/len(element)) + `0]}`)
			b.Run(name+"/"+size, func(b *testing.B) {
				for b.Loop() {
					payload.MayReportError(data)
				}
			})
		}
	}
}

func TestCancelledResponseWithoutAPath(t *testing.T) {
	for background, want := range map[string]string{"true": "", "false": "cancelled"} {
		response := textBody(`{"id":"r","object":"response","status":"cancelled","background":` + background + `}`)
		if got := payload.ForPath("").ResponseMetadata(response).Failure(); got != want {
			t.Errorf("background %s: got the failure %q, want %q", background, got, want)
		}
	}
}
