/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/payload"
)

func TestPaddingHidesNoRepeatedKey(t *testing.T) {
	const chat, call = "/v1/chat/completions", `"method":"tools/call",`
	for _, test := range []struct{ path, body, padding, want string }{
		{"/mcp", `{` + call + `"params":{"name":"false",PAD"name":"drop"}}`, `"a":[1,2],`, "drop"},
		{"/mcp", `{` + call + `"params":{"name":"false"},PAD"param\u0073":{"a":1,"name":"drop"},"b":1}`, `"a":1,`, "drop"},
		{chat, `{"model":"false","user":"false",PAD"model":"m","user":"u","b":1}`, `"a":"b",`, "m u"},
		{chat, `{"model":"m","logit_bias":{PAD"1":1},"user":"u"}`, `"7":1,`, "m u"},
		{chat, `{"tag":{"team":"false"},PAD"tag":{"a":1,"team":"risk","b":1},"b":1}`, `"a":1,`, "risk"},
		// If the fields that count do not fit, no value is better than a false one.
		{"/mcp", `{` + call + `"params":{PAD"name":"drop"}}`, `"name":"false",`, ""},
	} {
		body := strings.Replace(test.body, "PAD", strings.Repeat(test.padding, 100_000), 1)
		scanner := payload.ForPath(test.path).NewRequestScanner("", "tag.team")
		for chunk := range slices.Chunk([]byte(body), 1000) {
			scanner.Write(chunk)
		}
		metadata, claims := scanner.Result()
		team := scanner.Fields([]string{"tag.team"})["tag.team"]
		got := strings.TrimSpace(metadata.ToolName + metadata.RequestModel + " " + claims.User.Value + team)
		if got != test.want || scanner.MemoryBytes() > 256<<10 {
			t.Errorf("%s: got %q with %d bytes of memory, want %q", test.body, got, scanner.MemoryBytes(), test.want)
		}
	}
}
