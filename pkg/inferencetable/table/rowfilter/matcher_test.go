/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rowfilter_test

import (
	"errors"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/decode"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
)

func matches(t *testing.T, filter table.Filter, x *table.Exchange) bool {
	t.Helper()
	matcher, err := rowfilter.Compile(filter)
	if err != nil {
		t.Fatal(err)
	}
	return matcher.Matches(x)
}

func TestMatcher(t *testing.T) {
	now := time.Date(2026, 12, 21, 12, 0, 0, 0, time.FixedZone("", 3600))
	x := &table.Exchange{
		Time: table.NewTimestamp(now), Service: "chat", Status: 503, Failed: new(true), GRPCStatus: new(int64(0)),
		TraceID: "trace", Input: "Hello", Metadata: map[string]string{"team": "risk", "service": "other"},
	}
	for rawQuery, want := range map[string]bool{
		"":                         true,
		"service=chat":             true,
		"service=Chat":             false,
		"service=other":            false,
		"metadata.service=other":   true,
		"team=risk":                true,
		"team=other":               false,
		"status=503":               true,
		"status=5xx":               true,
		"status=4xx":               false,
		"failed=true":              true,
		"failed=false":             false,
		"grpc_status=0":            true,
		"duration_ms=0":            false,
		"id=trace":                 true,
		"request_id=trace":         false,
		"since=0s":                 true,
		"until=0s":                 false,
		"text=hello&service=chat":  true,
		"text=hello&service=fraud": false,
		"text=bye&service=chat":    false,
	} {
		values, err := url.ParseQuery(rawQuery)
		if err != nil {
			t.Fatal(err)
		}
		filter, err := table.ParseFilter(values, now)
		if err != nil || matches(t, filter, x) != want {
			t.Errorf("%q: want %t: %v", rawQuery, want, err)
		}
	}

	if !matches(t, table.Filter{Until: now.Add(time.Microsecond)}, x) {
		t.Error("the microsecond before until does not match")
	}
	emptyValue := table.Filter{Where: map[string][]string{"user_id": {""}}}
	if _, err := rowfilter.Compile(emptyValue); !errors.Is(err, table.ErrInvalid) {
		t.Errorf("empty value: got %v", err)
	}
}

func TestMatcherAppliesTheScope(t *testing.T) {
	x := &table.Exchange{Namespace: "prod", Metadata: map[string]string{"team": "risk", "note": "ads", "empty": ""}}
	for _, test := range []struct {
		scope table.Scope
		want  bool
	}{
		{table.Scope{}, false},
		{table.Scope{Teams: []string{"test", "prod"}}, true},
		{table.Scope{Teams: []string{"risk"}}, false},
		{table.Scope{TeamBy: "team", Teams: []string{"risk"}}, true},
		{table.Scope{TeamBy: "team", Teams: []string{"prod", "ads"}}, false},
		{table.Scope{TeamBy: "empty", Teams: []string{""}}, false},
	} {
		if got := matches(t, table.Filter{Scope: &test.scope}, x); got != test.want {
			t.Errorf("%+v: got %t", test.scope, got)
		}
	}
}

func TestTextIsFoundInTheColumnsThatSaySo(t *testing.T) {
	rows := map[string]*table.Exchange{"metadata key": {Metadata: map[string]string{"zürich": "a"}}}
	for _, column := range table.Columns {
		if column.Type == table.TypeString || column.Type == table.TypeBytes || column.Type == table.TypeMap {
			rows[column.Name] = new(table.Exchange)
			column.Set(rows[column.Name], table.Value{Key: "key", Text: `to Z\u00fcrich`})
		}
	}
	if len(rows) < 30 {
		t.Fatalf("got %d columns", len(rows))
	}
	for name, x := range rows {
		isSearched := name == "metadata key" || table.MustColumn(name).IsSearched
		if matches(t, table.Filter{Text: "ZÜRICH"}, x) != isSearched || matches(t, table.Filter{Text: "Bern"}, x) {
			t.Errorf("wrong result for %s", name)
		}
	}
}

// An erasure deletes what a search finds, and many of these words contain a surname.
func TestWordsOfTheProtocolAreNotSearched(t *testing.T) {
	for word, x := range map[string]table.Exchange{
		"Post":    {Method: "POST"},
		"Son":     {RequestType: "application/json", ResponseType: "application/json"},
		"Plain":   {Component: "explainer"},
		"Call":    {FinishReason: "tool_calls"},
		"Finish":  {InferenceStatus: "finished"},
		"Ring":    {Cancelled: "during_output", Unsplit: "pairing"},
		"expired": {RequestOmitted: "expired", ResponseOmitted: "expired"},
		"Ada":     {AgentInstance: "ada1", ConversationID: "ada2", ParentConversationID: "ada3"},
		"Chang":   {Outcome: "changed"},
		"Ording":  {ChangeKind: "wording"},
		"Human":   {ScoreSource: "human"},
	} {
		if matches(t, table.Filter{Text: word}, &x) {
			t.Errorf("%q matches %+v", word, x)
		}
	}
}

func TestNameIsFoundWhereverItCanBeWritten(t *testing.T) {
	for _, name := range strings.Fields(`path query namespace service source revision user_id session_id model
		response_model called_tools error_type input output reasoning search_text request request_binary response
		response_binary request_id client_request_id correlation_id response_id derived_from score_name score_label
		score_explanation score_id metadata`) {
		var x table.Exchange
		table.MustColumn(name).Set(&x, table.Value{Key: "key", Text: "ms-post"})
		if !matches(t, table.Filter{Text: "Post"}, &x) {
			t.Errorf("a name in %s is not found", name)
		}
	}
}

func TestWhatAPersonReadsIsFound(t *testing.T) {
	const chat, predict = "/v1/chat/completions", "/v1/models/m:predict"
	tests := []struct {
		name, path, request, response string
		wantInput, wantOutput         string
		phrases                       []string
	}{
		{
			name: "history, and a name in two frames of a stream", path: chat,
			request: `{"messages":[{"role":"system","content":"Be\nbrief."},{"role":"user","content":"Hello"},` +
				`{"role":"assistant","content":"Hello, \"Gr\u00e4fin\""},{"role":"user","content":"Who called?"}]}`,
			response: `data: {"id":"c-17","choices":[{"index":0,"delta":{"content":"Erika Muster"}}]}` + "\n\n" +
				`data: {"id":"c-17","choices":[{"index":0,"delta":{"content":"mann called."},"finish_reason":"stop"}]}` +
				"\n\ndata: [DONE]\n\n",
			wantInput: "Who called?", wantOutput: "Erika Mustermann called.",
			phrases: []string{
				"mustermann", "erika  mustermann", `"GRÄFIN"`, "Gra\u0308fin", "be brief", "who called?",
				"c-17", "finish_reason",
			},
		},
		{
			name: "arguments of an earlier tool call", path: chat,
			request: `{"messages":[{"role":"assistant","tool_calls":[{"function":{"name":"f","arguments":` +
				`"{\"to\":\"J\\u00fcrgen\\nM\\u00fcller\",\"file\":\"C:\\\\new\"}"}}]},{"role":"user","content":"Thanks"}]}`,
			response: "{}", wantInput: "Thanks", wantOutput: "{}",
			phrases: []string{"jürgen müller", `c:\new`},
		},
		{
			name: "prediction", path: predict,
			request: `{"instances":["M\u00fcnchen"]}`, response: `{"predictions":["Z\u00fcrich"]}`,
			wantInput: `{"instances":["München"]}`, wantOutput: `{"predictions":["Zürich"]}`,
			phrases: []string{"münchen", `Z\u00fcrich`, "zürich", "Predictions"},
		},
		{
			name: "prediction of several lines", path: predict,
			request: `{"instances":["Erika\nMustermann, iPhone 15Pro, 0815 4711X"]}`, response: "{}",
			wantInput: `{"instances":["Erika\nMustermann, iPhone 15Pro, 0815 4711X"]}`, wantOutput: "{}",
			phrases: []string{"erika mustermann", "iphone 15pro", "0815 4711X"},
		},
		{
			name: "stream of another API", path: "/v2/models/m/generate_stream", request: `{"text_input":"Greet"}`,
			response: `data: {"model_name":"m","text_output":"Dear Erika\n"}` + "\n\n" +
				`data: {"model_name":"m","text_output":" **Muster"}` + "\n\n" +
				`data: {"model_name":"m","text_output":"mann**"}` + "\n\n",
			wantInput: "Greet", wantOutput: "Dear Erika\n **Mustermann**",
			phrases: []string{"Erika Mustermann", "dear erika"},
		},
		{
			name: "other alphabets", path: chat,
			request: `{"messages":[{"role":"user","content":"北京 ПРИВЕТ"}]}`, response: "{}",
			wantInput: "北京 ПРИВЕТ", wantOutput: "{}",
			phrases: []string{"北京", "привет"},
		},
	}
	other := &table.Exchange{Request: `{"instances":[0]}`}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			x := &table.Exchange{Method: "POST", Path: test.path, Request: test.request, Response: test.response}
			x.RequestType, x.ResponseType = "application/json", "application/json"
			decode.Bodies(x)
			if x.Input != test.wantInput || x.Output != test.wantOutput {
				t.Errorf("got the input %q and the output %q", x.Input, x.Output)
			}
			for _, phrase := range test.phrases {
				if filter := (table.Filter{Text: phrase}); !matches(t, filter, x) || matches(t, filter, other) {
					t.Errorf("wrong result for %q", phrase)
				}
			}
		})
	}
}
