/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload_test

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/payload"
)

// TestHistoryCacheAgreesWithDecoder lets histories grow, shrink, change and break at random.
func TestHistoryCacheAgreesWithDecoder(t *testing.T) {
	chatElements := []string{
		`{"role":"user","content":"a]}\"\\"}`, `{"role":"system","content":"b"}`, ` {"role":"assistant","content":"c"}`,
		`{"role":"assistant","tool_calls":[{"id":"1","function":{"name":"f","arguments":"{}"}}]}`,
		`{"role":"tool","tool_call_id":"1","name":"f","content":"d"}`, `{}`,
		`{"role":"user","content":[{"type":"tool_result","tool_use_id":"1","content":"e"},{"type":"text","text":"f"}]}`,
		`{"type":"function_call_output","call_id":"1","output":""}`, `{"type":"additional_tools","tools":[{"name":"g"}]}`,
	}
	tests := map[string]struct{ envelopes, elements []string }{
		"/v1/chat/completions": {
			envelopes: []string{
				`{"model":"a","messages":[%s]}`, `{"messages":[%s],"model":"b","tools":[{"name":"f"}]}`,
				`{"system":"s","messages" : [ %s ],"top_k":1}`, `{"messages":[%s],"prompt":"p"}`, `{"input":[%s]}`,
				`{"messages":[%s,"text"]}`, `{"messages":[%s`, `{"messages":[%s],"messages":[{"content":"z"}]}`,
			},
			elements: chatElements,
		},
		"/v1beta/models/m:generateContent": {
			envelopes: []string{`{"contents":[%s]}`, `{"contents":[%s],"systemInstruction":{"parts":[{"text":"s"}]}}`},
			elements: []string{
				`{"role":"user","parts":[{"text":"a"}]}`, `{"role":"model","parts":[{"text":"b"}]}`,
				`{"role":"model","parts":[{"functionCall":{"name":"f","args":{"a":1}}}]}`,
				`{"role":"user","parts":[{"functionResponse":{"name":"f","response":{"b":2}}}]}`,
			},
		},
	}
	for path, tc := range tests {
		t.Run(path, func(t *testing.T) {
			random := rand.New(rand.NewPCG(1, 2))
			decoder := payload.ForPath(path)
			var cache contents.HistoryCache
			var histories [2][]string
			for range 300 {
				history := &histories[random.IntN(len(histories))]
				if length := len(*history); length > 0 && random.IntN(3) == 0 {
					start := random.IntN(length)
					*history = slices.Delete(*history, start, min(start+3, length))
				}
				*history = append(*history, tc.elements[random.IntN(len(tc.elements))])
				envelope := tc.envelopes[random.IntN(len(tc.envelopes))]
				body := payload.Body{Data: fmt.Appendf(nil, envelope, strings.Join(*history, ","))}

				if diff := cmp.Diff(contents.Request(decoder, body), cache.Request(decoder, body)); diff != "" {
					t.Fatalf("%s (-decoder, +cache):\n%s", body.Data, diff)
				}
			}
		})
	}
}

func TestHistoryCacheDecodesOnlyWhatIsNew(t *testing.T) {
	history := `{"role":"user","content":"` + strings.Repeat("a", 4<<20) + `"}`
	first := payload.Body{Data: []byte(`{"messages":[` + history + `],"seed":1}`)}
	other := payload.Body{Data: []byte(`{"messages":[{"role":"user","content":"A sub-agent"}]}`)}
	second := payload.Body{Data: []byte(`{"messages":[` + history + `,{"role":"user","content":"b"}],"seed":2}`)}
	decoder := payload.ForPath("/v1/chat/completions")
	var cache contents.HistoryCache
	cache.Request(decoder, first)
	cache.Request(decoder, other)

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	request := cache.Request(decoder, second)
	runtime.ReadMemStats(&after)

	if allocated := after.TotalAlloc - before.TotalAlloc; len(request.Messages) != 2 || allocated > 1<<20 {
		t.Errorf("got %d messages for %d allocated bytes, want 2 for at most 1 MiB", len(request.Messages), allocated)
	}
}
