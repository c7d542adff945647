/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

const chatOpening = `{"role":"user","content":"Repair the importer."},{"role":"assistant","content":"Which one?"},` +
	`{"role":"user","content":"This one."},`

// readings returns the messages with the numbers from first to 199, of 5 KB each.
func readings(first int) string {
	var messages strings.Builder
	for i := first; i < 200; i++ {
		fmt.Fprintf(&messages, `{"role":"user","content":"File %03d: %s"},`, i, strings.Repeat("skip row; ", 500))
	}
	return messages.String()
}

// chatWith returns a request with chatOpening, some messages, and a last one.
func chatWith(messages, lastContent string) string {
	return `{"messages":[` + chatOpening + messages + `{"role":"user","content":"` + lastContent + `"}],` +
		`"model":"m","metadata":{"feature":"coder"}}`
}

func TestLongChatLosesItsOlderMessages(t *testing.T) {
	const firstKept = 58 // With one more message, the request exceeds the default limit.
	long, shortened := chatWith(readings(0), "Go on."), chatWith(readings(firstKept), "Go on.")
	if size := len(chatWith(readings(firstKept-1), "Go on.")); size <= agentconfig.FallbackPayloadBytes {
		t.Fatalf("got %d bytes with one more message, want too many", size)
	}
	picture := `{"role":"user","content":"@"},`

	for name, test := range map[string]struct {
		path, body, settings, encoding string
		wantOmitted, wantData          string
	}{
		"too large":    {body: long, wantOmitted: "history", wantData: shortened},
		"another path": {path: "/generate", body: long, wantOmitted: "history", wantData: shortened},
		"failure that is not sampled": {
			body: long, settings: "sampling: {percent: 0.0000001}", wantOmitted: "history", wantData: shortened,
		},
		"with media": {
			body:        withMedia(chatWith(picture+readings(0), "@")),
			wantOmitted: "history", wantData: withNotes(chatWith(readings(firstKept), "@")),
		},
		"fits without its media": {
			body:        withMedia(chatWith(readings(firstKept), "@")),
			settings:    fmt.Sprint("maxPayloadBytes: ", len(withNotes(chatWith(readings(firstKept), "@")))),
			wantOmitted: "media", wantData: withNotes(chatWith(readings(firstKept), "@")),
		},
		"just fits":         {body: long, settings: fmt.Sprint("maxPayloadBytes: ", len(long)), wantData: long},
		"long last message": {body: chatWith(readings(190), strings.Repeat("a ", 500_000)), wantOmitted: "size"},
		"compressed":        {body: compress(t, "gzip", long), encoding: "gzip", wantOmitted: "size"},
		"no payloads":       {body: long, settings: "payload: None", wantOmitted: "policy"},
	} {
		for _, isChunked := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, chunked %t", name, isChunked), func(t *testing.T) {
				model := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					if got, _ := io.ReadAll(r.Body); string(got) != test.body {
						t.Errorf("the model got %d bytes, want the %d that the client sent", len(got), len(test.body))
					}
					w.WriteHeader(http.StatusInternalServerError)
				})
				h := newHarness(t, agenttest.WithModel(model),
					withFallbackLimit(test.settings), agenttest.WithSettings("fields: {feature: metadata.feature}"))
				var body io.Reader = strings.NewReader(test.body)
				if isChunked {
					body = io.MultiReader(body)
				}

				h.Do(http.MethodPost, cmp.Or(test.path, chatPath), http.Header{"Content-Encoding": {test.encoding}}, body)

				e := h.Sink.WaitForKind("request")
				checkAttributes(t, e, map[string]string{"omitted": test.wantOmitted})
				if string(e.Data()) != test.wantData {
					t.Errorf("got %d bytes of data, want %d others", len(e.Data()), len(test.wantData))
				}
				if test.wantOmitted == "history" {
					checkAttributes(t, e, map[string]string{
						"genairequestmodel": "m", "feature": "coder", "bodybytes": fmt.Sprint(len(test.body)),
					})
				}
			})
		}
	}
}

func TestLongChatOnWebSocketLosesItsOlderMessages(t *testing.T) {
	create := strings.NewReplacer(`"messages"`, `"input"`, `"model"`, `"type":"response.create","model"`).Replace
	answer := responsesEvents(3)
	h := newHarness(t, fallbackLimit, agenttest.WithModel(responsesModel(answer...)))
	conn := dialSocket(t, h, responsesPath, nil, true)

	for turn, test := range []struct{ request, wantOmitted, wantData string }{
		{request: chatWith(readings(0), "Go on."), wantOmitted: "history", wantData: chatWith(readings(58), "Go on.")},
		{request: chatWith(readings(190), strings.Repeat("a ", 500_000)), wantOmitted: "size"},
	} {
		takeTurn(t, conn, create(test.request), answer)

		e := waitForNextExchange(h.Sink, 2*turn)[0]
		checkAttributes(t, e, map[string]string{
			"omitted": test.wantOmitted, "genairequestmodel": "m", "bodybytes": fmt.Sprint(len(create(test.request))),
		})
		if want := create(test.wantData); string(e.Data()) != want {
			t.Errorf("turn %d: got %d bytes of data, want %d others", turn, len(e.Data()), len(want))
		}
	}
}

func TestKServeProfileSendsNoShortenedChat(t *testing.T) {
	h := newHarness(t, fallbackLimit, agenttest.WithSettings("profile: kserve", "mode: request"))

	h.Post(chatPath, chatWith(readings(0), "Go on."))
	h.WaitIdle()

	if events := h.Sink.WaitForEvents(0); len(events) > 0 {
		t.Errorf("got %d events, want none", len(events))
	}
}
