/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// A response is released because memory is short, so the allowance for large bodies must not apply to it.
func TestReleasingALargeResponseNeedsNoExtraMemory(t *testing.T) {
	frame := `data: {"id":"c","object":"chat.completion.chunk","choices":[{"index":0,"delta":{"content":"` +
		strings.Repeat("a", 1<<10) + `"}}]}` + "\n\n"
	frames := strings.Repeat(frame, 1<<10) + "data: [DONE]\n\n"
	compressed := string(compressBody(t, "gzip", []byte(frames)))

	for name, test := range map[string]struct{ data, encoding string }{
		"merging":       {frames, ""},
		"decompressing": {compressed, "gzip"},
	} {
		t.Run(name, func(t *testing.T) {
			peakBytes := func(allowsLargeBodies bool) (peak int64) {
				builder := event.NewBuilder(agentconfig.Settings{
					Payload:           agentconfig.PayloadAll,
					MaxPayloadBytes:   64 << 10,
					AllowsLargeBodies: allowsLargeBodies,
					Attributes:        []agentconfig.MappedAttribute{{Name: "answer", ResponseField: "id"}},
				}, event.Pod{})
				response := &event.Response{Status: http.StatusOK, Body: wholeBody(test.data)}
				response.ContentType, response.ContentEncoding = "text/event-stream", test.encoding
				response.RoomBytes = agentconfig.MaxLargeBodyBytes
				response.TryReserve = func(size int64) bool {
					peak = max(peak, size)
					return true
				}
				builder.ReleaseResponse(startExchange(builder, chatPath), response)
				return peak
			}
			if got, want := peakBytes(true), peakBytes(false); got != want || want == 0 {
				t.Errorf("reserved %d bytes if large bodies are allowed and %d if not, want the same and not 0", got, want)
			}
		})
	}
}
