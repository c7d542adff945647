/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/payload"
)

func TestLastFieldOfAFormWins(t *testing.T) {
	part := func(name, value string) string {
		return fmt.Sprintf("--b\r\nContent-Disposition: form-data; name=%q\r\n\r\n%s\r\n", name, value)
	}
	first, decoder := part("model", "tiny")+part("user", "ada"), payload.ForPath("/v1/audio/transcriptions")
	for rest, want := range map[string]string{
		"--b--": "tiny ada",
		part("model", "large") + part("user", "bob") + "--b--": "large bob",
		part("user", strings.Repeat("b", 2000)) + "--b--":      "tiny ",
		strings.TrimSpace(part("model", "lar")):                " ada",
	} {
		body := textBody(first + rest)
		if got := decoder.RequestMetadata(body).RequestModel + " " + decoder.RequestClaims(body).User.Value; got != want {
			t.Errorf("%.200q: got %q, want %q", rest, got, want)
		}
	}
}

func TestZeroErasesACacheCountOnlyIfTokensHaveMoved(t *testing.T) {
	const start = `{"type":"message_start","message":{"usage":` +
		`{"input_tokens":20,"cache_read_input_tokens":3000,"cache_creation_input_tokens":500}}}`
	const end = `{"type":"message_delta","usage":` +
		`{"input_tokens":%s,"cache_read_input_tokens":%s,"cache_creation_input_tokens":%s,"output_tokens":9}}`
	for last, want := range map[[3]string][3]int64{
		{"20", "0", "0"}:     {3520, 3000, 500},
		{"null", "0", "0"}:   {3520, 3000, 500},
		{"0", "0", "0"}:      {3520, 3000, 500},
		{"20", "3000", "0"}:  {3520, 3000, 500},
		{"0", "3000", "500"}: {3520, 3000, 500},
		{"5", "3515", "0"}:   {3520, 3515, 0},
		{"0", "3520", "0"}:   {3520, 3520, 0},
		{"20", "3500", "0"}:  {3520, 3500, 0},
		{"3520", "0", "0"}:   {3520, 0, 0},
	} {
		body := textBody(events(start, fmt.Sprintf(end, last[0], last[1], last[2])))
		usage := payload.ForPath("/v1/messages").ResponseMetadata(body).Usage
		if got := [3]int64{usage.InputTokens, usage.CachedTokens, usage.CacheWriteTokens}; got != want {
			t.Errorf("%q: got %v, want %v", last, got, want)
		}
	}

	for path, frame := range map[string]string{
		chatPath:                             `{"choices":[],"usage":{"prompt_tokens":90,"prompt_tokens_details":{"cached_tokens":%d}}}`,
		"/v1/models/m:streamGenerateContent": `{"usageMetadata":{"promptTokenCount":90,"cachedContentTokenCount":%d}}`,
	} {
		body := textBody(events(fmt.Sprintf(frame, 60), fmt.Sprintf(frame, 0)))
		if got := tokenCounts(payload.ForPath(path).ResponseMetadata(body)); got != [4]int64{90, 60} {
			t.Errorf("%s: got %v, want 60 of 90 tokens cached", path, got)
		}
	}
}

func TestTruncatedGRPCMessageNamesNoOtherModel(t *testing.T) {
	decoder := payload.ForPath("/inference.GRPCInferenceService/ModelInfer")
	for message, want := range map[string]string{"\n\x06resnet": "resnet", "\n\x06resnet:\x09ab": "resnet", "\n\x06res": ""} {
		if got := decoder.RequestMetadata(textBody(message)).RequestModel; got != want {
			t.Errorf("%q: got %q, want %q", message, got, want)
		}
	}
}
