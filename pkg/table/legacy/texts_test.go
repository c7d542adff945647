/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table_test

import (
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
)

// TestWhatAPersonReadsIsStoredFoundAndErased, in the store and in a finished file.
func TestWhatAPersonReadsIsStoredFoundAndErased(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for the race detector")
	}
	const chat = "/v1/chat/completions"
	for name, test := range map[string]struct {
		path, request, response string
		question, answer        string
		words                   []string
	}{
		"a stream with a name in two frames": {
			chat, `{"messages":[{"role":"system","content":"Be brief."},{"role":"user","content":"Hello"},{"role":"assistant","content":"Hello, Gr\u00e4fin"},{"role":"user","content":"Who called?"}],"stream":true}`,
			"data: {\"id\":\"c-17\",\"choices\":[{\"index\":0,\"delta\":{\"content\":\"Erika Muster\"}}]}\n\ndata: {\"id\":\"c-17\",\"choices\":[{\"index\":0,\"delta\":{\"content\":\"mann called.\"},\"finish_reason\":\"stop\"}]}\n\ndata: [DONE]\n\n",
			"Who called?", "Erika Mustermann called.",
			[]string{"mustermann", "erika  mustermann", "GRÄFIN", "Gra\u0308fin", "be brief", "who called?", "c-17", "finish_reason", "my-team"},
		},
		"a prediction": {
			"/v1/models/m:predict", `{"instances":["M\u00fcnchen"]}`, `{"predictions":["Z\u00fcrich"]}`,
			`{"instances":["München"]}`, `{"predictions":["Zürich"]}`, []string{"münchen", `Z\u00fcrich`, "zürich", "Predictions"},
		},
		"a prediction of several lines": {
			"/v1/models/m:predict", `{"instances":["Erika\nMustermann, iPhone 15Pro, 0815 4711X"]}`, `{}`,
			`{"instances":["Erika\nMustermann, iPhone 15Pro, 0815 4711X"]}`, "{}", []string{"erika mustermann", "iphone 15pro", "0815 4711X"},
		},
		"a stream of another API": {
			"/v2/models/m/generate_stream", `{"text_input":"Greet"}`,
			"data: {\"model_name\":\"m\",\"text_output\":\"Dear Erika\\n\"}\n\ndata: {\"model_name\":\"m\",\"text_output\":\" **Muster\"}\n\ndata: {\"model_name\":\"m\",\"text_output\":\"mann**\"}\n\n",
			`{"text_input":"Greet"}`, "m\nDear Erika\n **Mustermann**", []string{"Erika Mustermann", "dear erika"},
		},
		"other alphabets": {chat, `{"messages":[{"role":"user","content":"北京 ПРИВЕТ"}]}`, `{}`, "北京 ПРИВЕТ", "{}", []string{"北京", "привет"}},
	} {
		t.Run(name, func(t *testing.T) {
			for _, finished := range []bool{false, true} {
				for _, word := range test.words {
					to, clock := open(t, func(o *table.Options) { o.NoSync = true })
					request, response := event("request", 1, noon, test.request, "team", "my-team"), event("response", 1, noon, test.response, "team", "my-team")
					request.SetSubject(test.path)
					response.SetSubject(test.path)
					add(t, to, request, response, event("request", 2, noon, `{"instances":[0]}`))
					if clock.Time = clock.Add(48 * time.Hour); finished {
						if err := pass(t, to); err != nil {
							t.Fatal(err)
						}
						requireFlushed(t, to.Dir)
					}
					found := 0
					for x, err := range to.Find(t.Context(), table.Filter{Text: word}) {
						if found++; err != nil || x.Input != test.question || x.Output != test.answer || x.Request != test.request {
							t.Errorf("%v: question %q, answer %q", err, x.Input, x.Output)
						}
					}
					if found != 1 {
						t.Errorf("%q finds %d exchanges, in a file: %t", word, found, finished)
					}
					if erased, err := to.Erase(t.Context(), table.Filter{Text: word}); err != nil || erased.Exchanges != 1 {
						t.Errorf("%q erases %+v, %v", word, erased, err)
					}
					if left, _, err := to.Count(t.Context(), table.Filter{}); err != nil || left != 1 {
						t.Errorf("%d exchanges are left, %v", left, err)
					}
				}
			}
		})
	}
}

// TestALineTurnsNothing: the character that ends a turned part may be cut off.
func TestALineTurnsNothing(t *testing.T) {
	x := table.Exchange{Input: "Where is \u202ethe\u2066 invoice?", Output: "\u05d0 \u200f1"}
	if question, answer := x.Lines(); question != "Where is the invoice?" || answer != x.Output {
		t.Errorf("%q, %q", question, answer)
	}
}

// TestAWrongNameIsAnError, and names the right one, wherever the exchanges are.
func TestAWrongNameIsAnError(t *testing.T) {
	to, clock := open(t, nil)
	add(t, to, event("request", 1, noon, `{}`, "team", "risk"), event("response", 1, noon, `{}`, "team", "risk"))
	for range 2 {
		for name, right := range map[string]string{"team": "", "service": "", "metadata.team": "", "user": "user_id", "taem": "team", "TEAM": "team", "metadata.service": "service", "servce": "service"} {
			err := to.Check(t.Context(), table.Filter{Where: map[string]string{name: "x"}})
			if (err == nil) != (right == "") || err != nil && !strings.HasSuffix(err.Error(), " "+right) {
				t.Errorf("%s: %v, want %q", name, err, right)
			}
		}
		clock.Time = clock.Add(48 * time.Hour)
		if err := pass(t, to); err != nil {
			t.Fatal(err)
		}
		requireFlushed(t, to.Dir)
	}
}
