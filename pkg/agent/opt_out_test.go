/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc/metadata"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

const optOutSettings = "payloadOptOutHeader: x-no-log"

func TestOptOutEqualsPayloadNone(t *testing.T) {
	answer := responsesEvents(3)
	tests := []struct {
		name, settings, input string
		events                []string
	}{
		{name: "stream", events: answer},
		{name: "failure", events: []string{rejection}},
		{name: "long text", input: strings.Repeat("word ", 200_000), events: answer},
		{name: "media", input: "data:image/png;base64," + strings.Repeat("iVBORw0K", 125_000), events: answer},
		{name: "KServe's format", settings: "profile: kserve", events: answer},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			request := fmt.Sprintf(`{"type":"response.create","model":"m","user":"ada","input":%q}`, test.input)

			// record returns the events of the request over HTTP, and then over a WebSocket.
			record := func(settings string) (contents []map[string]string) {
				h := newHarness(t, agenttest.WithModel(responsesModel(test.events...)),
					agenttest.WithSettings(settings, test.settings))
				header := http.Header{"X-No-Log": {"1"}, "Session-Id": {"s1"}, "Content-Type": {contentTypeJSON}}
				h.Do(http.MethodPost, responsesPath, header, strings.NewReader(request))
				h.Sink.WaitForEvents(2)
				takeTurn(t, dialSocket(t, h, responsesPath, header, false), request, test.events)

				for _, e := range h.Sink.WaitForEvents(4) {
					content := stableContent(e)
					delete(content, "agentinstance")
					delete(content, "recordedtime")
					contents = append(contents, content)
				}
				return contents
			}

			got, want := record(optOutSettings), record("payload: None")
			if !slices.EqualFunc(got, want, maps.Equal) {
				t.Errorf("got the events\n%.100v\nwant\n%.100v", got, want)
			}
		})
	}
}

func TestOptOutOfGRPCStream(t *testing.T) {
	s := newInferStream(t, "", agenttest.WithSettings(optOutSettings))
	s.header = metadata.Pairs("x-no-log", "1")
	s.call()
	s.infer(inferRequest("ordinary", ""))
	s.infer(inferRequest("failing", ""))
	for _, e := range s.Sink.WaitForEvents(4) {
		checkPayloadOmitted(t, e)
	}
}

// A client polls for a background response, whose tokens must be billed once.
func TestOptOutAppliesToOneRequest(t *testing.T) {
	const response = `{"id":"resp_1","object":"response","background":true,"status":"completed","output":[],` +
		`"usage":{"input_tokens":7,"output_tokens":3}}`
	h := newHarness(t, agenttest.WithSettings(optOutSettings),
		agenttest.WithModel(respondWith(http.StatusOK, contentTypeJSON, response)))

	polls := []struct {
		header                  http.Header
		wantOmitted, wantTokens string
	}{
		{header: http.Header{"X-No-Log": {"1"}}, wantOmitted: "policy", wantTokens: "7"},
		{header: http.Header{}},
		{header: http.Header{"X-No-Log": {""}}, wantOmitted: "policy"},
	}
	for i, poll := range polls {
		h.Do(http.MethodGet, responsesPath+"/resp_1", poll.header, nil)
		events := waitForNextExchange(h.Sink, 2*i)
		checkAttributes(t, events[1], map[string]string{"omitted": poll.wantOmitted, "genaiinputtokens": poll.wantTokens})
	}
}
