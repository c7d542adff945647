/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// The agent skips the numbers of a body that is too large, and must not skip anything else.
func TestTokensAreReadBehindVectors(t *testing.T) {
	for name, elements := range map[string]string{
		"floats":             "-0.012345678918063641,",
		"integers":           "-117,",
		"indented":           "\n    1.5e-05 ,",
		"Python's NaN":       "NaN, -Infinity, null, ",
		"nested":             "[1,2],[" + strings.Repeat("3,", 40) + "4],",
		"between strings":    strings.Repeat("1.5,", 20) + `"]}\",{",`,
		"between objects":    strings.Repeat("1.5,", 20) + `{"usage":{"prompt_tokens":1}},`,
		"across many chunks": strings.Repeat("1,", 2000),
	} {
		t.Run(name, func(t *testing.T) {
			vector := `{"index":0,"embedding":[` + strings.Repeat(elements, 100) + "1]},"
			body := `{"object":"list","data":[` + strings.Repeat(vector, 800_000/len(vector)+1) +
				`{}],"model":"e5","usage":{"prompt_tokens":4711,"total_tokens":4711}}`
			for omitted, option := range map[string]agenttest.Option{"size": fallbackLimit, "": bufferOf(128 << 20)} {
				h := newHarness(t, option, agenttest.WithModel(respondWith(http.StatusOK, contentTypeJSON, body)))

				h.Post("/v1/embeddings", `{"model":"e5","input":["a"]}`)

				checkAttributes(t, h.Sink.WaitForKind("response"), map[string]string{
					"omitted": omitted, "genaiinputtokens": "4711", "genairesponsemodel": "e5",
				})
			}
		})
	}
}
