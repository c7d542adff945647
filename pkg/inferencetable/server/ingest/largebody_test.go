/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"fmt"
	"strings"
	"testing"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

func TestLargeBodiesGiveWay(t *testing.T) {
	// Each body names its user, its session or its tokens after the large part.
	request := func(content string) string {
		return `{"model":"m","messages":[{"role":"user","content":[` + content + `]}],"user":"42"}`
	}
	text := func(bytes int) string {
		return fmt.Sprintf(`{"type":"text","text":%q}`, strings.Repeat("a%20b ", bytes/6+1)[:bytes])
	}
	photo := `{"type":"text","text":"Whose cat?"},{"type":"image_url","image_url":{"url":"data:image/jpeg;base64,` +
		strings.Repeat("/9j/4AAQ", 200_000) + `"}}`
	atLimit := maxSmallBodyBytes - len(request(text(0)))
	answer := `{"object":"chat.completion","choices":[{"message":{"content":[` + text(1<<20) + `]}}],"id":"r1",` +
		`"usage":{"prompt_tokens":5,"completion_tokens":9}}`

	toAgent := `{"jsonrpc":"2.0","id":1,"method":"message/send","params":{"message":{"role":"user","parts":[` +
		`{"kind":"text","text":"` + strings.Repeat("Hi ", 1<<19) + `"}],"contextId":"42"}}}`

	for name, test := range map[string]struct {
		kind, body string
		hasRoom    bool
		want       reduction
		wantReason string
	}{
		"photo with room":      {"request", request(photo), true, keptWhole, ""},
		"photo":                {"request", request(photo), false, shortened, table.OmittedMedia},
		"text at the limit":    {"request", request(text(atLimit)), false, keptWhole, ""},
		"text above the limit": {"request", request(text(atLimit + 1)), false, omitted, table.OmittedVolume},
		"photo and long text":  {"request", request(photo + "," + text(1<<20)), false, omitted, table.OmittedVolume},
		"session":              {"request", toAgent, false, omitted, table.OmittedVolume},
		"response":             {"response", answer, false, omitted, table.OmittedVolume},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, PipelineOptions{}, func(o *Options) {
				o.HasRoomForLargeBody = func(int64) bool { return test.hasRoom }
			})
			event := cloudevents.New() // KServe's logger sends no attributes that would stand in for the body.
			event.SetID("1")
			event.SetSource("m")
			event.SetType("io.kubeflow.serving.inference." + test.kind)
			event.SetDataContentType("application/json")
			event.DataEncoded = []byte(test.body)
			x := f.ingest(&event).Exchange

			stored, reason := x.Request+x.Response, x.RequestOmitted+x.ResponseOmitted
			if reason != test.wantReason || (stored == test.body) != (test.want == keptWhole) {
				t.Errorf("got %d of %d bytes and the reason %q, want %q", len(stored), len(test.body), reason, test.wantReason)
			}
			if test.want == shortened && !strings.Contains(x.Input, "Whose cat?") {
				t.Errorf("got the input %.100q, want the question", x.Input)
			}
			if size := x.SizeBytes(); test.want != keptWhole && size > 10_000 {
				t.Errorf("got a row of %d bytes, want no copy of the body", size)
			}
			if test.kind == "request" && (x.UserID+x.SessionID != "42" || *x.RequestBytes != int64(len(test.body))) {
				t.Errorf("got the user %q, the session %q and %d bytes", x.UserID, x.SessionID, *x.RequestBytes)
			}
			if test.kind == "response" && (x.ResponseID != "r1" || x.OutputTokens == nil || *x.OutputTokens != 9) {
				t.Errorf("got the response ID %q and the output tokens %v", x.ResponseID, x.OutputTokens)
			}
			want := map[string]int{"accepted": 1}
			if test.want != keptWhole {
				want["sidenote_table_large_bodies_reduced/"+string(test.want)] = 1
			}
			f.requireCounts(want)
		})
	}
}
