/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/payload"
)

func TestTokenDetector(t *testing.T) {
	const (
		responsesPath = "/v1/responses"
		messagesPath  = "/v1/messages"
		geminiPath    = "/v1beta/models/m:streamGenerateContent"
	)
	chat := func(delta string) string { return events(`{"choices":[{"index":0,"delta":` + delta + `}]}`) }
	chatStart := ": ping\n\n" + events(`{"choices":[],"prompt_filter_results":[{}]}`, `{"message":"queued"}`) +
		chat(`{"role":"assistant","content":"","refusal":null,"tool_calls":[],"audio":null}`)
	created := func(instructions string) string {
		return events(`{"type":"response.created","response":{"id":"resp_1","instructions":"` + instructions +
			`","output":[],"text":{"format":{"type":"text"},"verbosity":"low"},"tools":[{"type":"function","name":"f"}]}}`)
	}
	responsesStart := created("Be brief.") + events(
		`{"type":"response.output_item.added","item":{"type":"mcp_list_tools","server_label":"shop","tools":[]}}`,
		`{"type":"response.mcp_list_tools.completed","item_id":"mcpl_1"}`,
		`{"type":"response.output_item.done","item":{"type":"mcp_list_tools","tools":[{"name":"f","description":"a"}]}}`,
		`{"type":"response.output_item.added","item":{"type":"reasoning","id":"rs_1","summary":[]}}`,
		`{"type":"response.output_item.added","item":{"type":"message","role":"assistant","content":[]}}`,
		`{"type":"response.content_part.added","part":{"type":"output_text","text":""}}`)
	messagesStart := "event: message_start\n" + events(
		`{"type":"message_start","message":{"type":"message","role":"assistant","model":"m","content":[]}}`,
		`{"type":"ping"}`,
		`{"type":"content_block_start","index":0,"content_block":{"type":"thinking","thinking":""}}`)
	gemini := func(part string) string {
		return `{"candidates":[{"content":{"role":"model","parts":[` + part + `]}}]}`
	}
	long := strings.Repeat("a", 1<<20)

	for _, test := range []struct {
		name, path string
		// start has no token. token is the frame with the first one, or empty if there is none.
		start, token string
	}{
		{"chat text", chatPath, chatStart, chat(`{"content":"a"}`)},
		{"chat white space", chatPath, chatStart, chat(`{"content":"\n"}`)},
		{"chat reasoning", chatPath, chatStart, chat(`{"reasoning_content":"a"}`)},
		{"chat reasoning tag", chatPath, chatStart, chat(`{"content":"<think>"}`)},
		{"chat refusal", chatPath, chatStart, chat(`{"refusal":"a"}`)},
		{"chat call", chatPath, chatStart, chat(`{"tool_calls":[{"function":{"name":"f","arguments":""}}]}`)},
		{"chat audio", chatPath, chatStart, chat(`{"audio":{"data":"AAAA"}}`)},
		{"chat large image", chatPath, chatStart, chat(`{"images":[{"image_url":{"url":"` + long + `"}}]}`)},
		{"chat error", chatPath, chatStart + events(`{"choices":[],"error":{"message":"a"}}`, "[DONE]"), ""},
		{"chat at another path", "/ask", chatStart, chat(`{"content":"a"}`)},
		{"completion", "/v1/completions", events(`{"choices":[{"text":""}]}`), events(`{"choices":[{"text":"a"}]}`)},
		{"responses text", responsesPath, responsesStart, events(`{"type":"response.output_text.delta","delta":"a"}`)},
		{"responses reasoning", responsesPath, responsesStart,
			events(`{"type":"response.reasoning_summary_text.delta","delta":"a"}`)},
		{"responses call", responsesPath, responsesStart,
			events(`{"type":"response.output_item.added","item":{"type":"function_call","name":"f","arguments":""}}`)},
		{"responses audio", responsesPath, responsesStart, events(`{"type":"response.audio.delta","delta":"AAAA"}`)},
		{"responses image", responsesPath, responsesStart,
			events(`{"type":"response.image_generation_call.partial_image","partial_image_b64":"AAAA"}`)},
		{"responses long instructions", responsesPath, created(long),
			events(`{"type":"response.refusal.delta","delta":"a"}`)},
		{"responses error", responsesPath, responsesStart + events(`{"type":"error","message":"a"}`), ""},
		{"anthropic thinking", messagesPath, messagesStart,
			events(`{"type":"content_block_delta","index":0,"delta":{"type":"thinking_delta","thinking":"a"}}`)},
		{"anthropic call", messagesPath, messagesStart,
			events(`{"type":"content_block_start","index":1,"content_block":{"type":"tool_use","name":"f","input":{}}}`)},
		{"anthropic empty", messagesPath,
			messagesStart + events(`{"type":"message_delta","delta":{"stop_reason":"end_turn"}}`), ""},
		{"gemini array", geminiPath, "[" + gemini(`{"text":""}`) + ",", gemini(`{"text":"a","thought":true}`)},
		{"gemini call", geminiPath, "", events(gemini(`{"functionCall":{"name":"f"}}`))},
		{"gemini audio", geminiPath, "", events(gemini(`{"inlineData":{"data":"AAAA"}}`))},
		{"ollama", "/api/chat", `{"model":"m","message":{"role":"assistant","content":""},"done":false}` + "\n",
			`{"model":"m","message":{"role":"assistant","content":"","thinking":"a"},"done":false}`},
		{"llama.cpp", "/completion", events(`{"content":"","stop":false,"prompt_progress":{"total":9}}`),
			events(`{"content":"a","stop":false}`)},
		{"transcription", "/v1/audio/transcriptions", "", events(`{"type":"transcript.text.delta","delta":"a"}`)},
		{"speech", "/v1/audio/speech", "", events(`{"type":"speech.audio.delta","audio":"AAAA"}`)},
		{"triton", "/v2/models/m/generate_stream", events(`{"model_name":"m","text_output":""}`),
			events(`{"model_name":"m","text_output":"a"}`)},
		{"other events", "/progress", events(`{"text":"a"}`, `{"message":"b"}`), ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			decoder := payload.Detect(payload.Request{Method: http.MethodPost, Path: test.path})
			detector := decoder.NewTokenDetector()
			stream := test.start + strings.TrimSuffix(test.token, "\n")
			for i := range len(stream) {
				if detector.HasToken() {
					t.Fatalf("got a token before %.100q", stream[i:])
				}
				if got := detector.MemoryBytes(); got > 256<<10 {
					t.Fatalf("got %d bytes of memory, want at most 256 KiB", got)
				}
				detector.Write([]byte{stream[i]})
			}
			if got, want := detector.HasToken(), test.token != ""; got != want {
				t.Errorf("got a token: %t, want %t", got, want)
			}
		})
	}
}

// The successful streams of all servers have a first token if and only if they have output.
func TestTokenDetectorAgreesWithDecoder(t *testing.T) {
	streams := 0
	for _, s := range loadSamples(t, "servers") {
		response := contents.Response(s.decoder(), s.body)
		if s.isRequest || !response.IsStream || response.ErrorType != "" {
			continue
		}
		streams++
		detector := s.decoder().NewTokenDetector()
		detector.Write(s.body.Data)
		if got, want := detector.HasToken(), len(response.Messages) > 0; got != want {
			t.Errorf("%s: got a token: %t, want %t", s.name, got, want)
		}
	}
	if streams == 0 {
		t.Error("got no streams")
	}
}

func TestTokenDetectorGivesUpOnOtherTraffic(t *testing.T) {
	for path, body := range map[string]string{
		"/progress":        strings.Repeat(events(`{"percent":1}`), 10),
		"/words":           events("hello"),
		"/v1/audio/speech": "RIFF\x00\n",
	} {
		detector := payload.ForPath(path).NewTokenDetector()
		detector.Write([]byte(body))
		if !detector.IsDone() || detector.HasToken() {
			t.Errorf("%s: got done=%t and token=%t, want true and false", path, detector.IsDone(), detector.HasToken())
		}
	}
}
