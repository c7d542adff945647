/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package decode_test

import (
	"bytes"
	"encoding/base64"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/decode"
)

func TestGeneratedMediaStaysOutOfTexts(t *testing.T) {
	// events returns two frames whose media differs.
	events := func(frame string) string {
		return "data: " + frame + "\n\ndata: " + strings.Replace(frame, "MEDIA", "AAAAMEDIA", 1) + "\n\n"
	}
	tests := map[string]struct{ path, response, wantOutput string }{
		"speech": {"/v1/audio/speech", events(`{"type":"speech.audio.delta","audio":"MEDIA"}`), ""},
		"picture": {"/v1/images/generations", `{"data":[{"b64_json":"MEDIA","revised_prompt":"A cat"}]}`,
			`{"data":[{"b64_json":"…","revised_prompt":"A cat"}]}`},
		"partial pictures": {"/v1/images/edits", events(`{"type":"image_edit.partial_image","b64_json":"MEDIA"}`), "…"},
		"data URL": {"/predictions", `{"output":["data:audio/wav;base64,MEDIA"],"note":"a \"b\""}`,
			`{"output":["data:audio/wav;base64,…"],"note":"a \"b\""}`},
		"KServe V1":       {"/v1/models/m:predict", `{"predictions":[{"b64":"MEDIA"}]}`, `{"predictions":[{"b64":"…"}]}`},
		"text in base64":  {"/predict", `{"b64":"SGVsbG8gdGhlcmU="}`, `{"b64":"SGVsbG8gdGhlcmU="}`},
		"Triton's stream": {"/v2/models/m/generate_stream", events(`{"model_name":"m","wave":"MEDIA"}`), "…"},
		"chat": {"/v1/chat/completions",
			events(`{"choices":[{"delta":{"content":"a","audio":{"data":"MEDIA"},"wave":"MEDIA"}}]}`), "aa"},
		"Responses": {"/v1/responses",
			`{"object":"response","output":[{"type":"image_generation_call","result":"MEDIA"}]}`, ""},
		"Gemini": {"/v1beta/models/g:generateContent",
			`{"candidates":[{"content":{"parts":[{"inlineData":{"mimeType":"image/png","data":"MEDIA"}}]}}]}`, ""},
		"Ollama": {"/api/generate", `{"model":"m","response":"","image":"MEDIA","done":true}`, ""},
	}
	media := base64.StdEncoding.EncodeToString(bytes.Repeat([]byte("\x89PNG\x00\xff\xd3\x01\x02"), 20_000))
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			x := &table.Exchange{Path: test.path}
			x.SetResponseBody([]byte(strings.ReplaceAll(test.response, "MEDIA", media)))
			decode.Response(x)
			if x.Output != test.wantOutput {
				t.Errorf("got output %.100q, want %q", x.Output, test.wantOutput)
			}
			if strings.Contains(x.SearchText+x.Reasoning, media[:12]) {
				t.Errorf("got search text %.100q and reasoning %.100q", x.SearchText, x.Reasoning)
			}
		})
	}
}
