/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package decode_test

import (
	"net/url"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/decode"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
)

// Each exchange continues a loop of tool calls. Its answer quotes a call, and makes two.
func TestConditionsOnContent(t *testing.T) {
	for _, x := range []*table.Exchange{{
		Path: "/v1/chat/completions",
		Request: `{"tools":[{"type":"function","function":{"name":"offered"}}],"messages":[
			{"role":"system","content":"policy"},{"role":"user","content":"earlier"},{"role":"assistant","content":"hi"},
			{"role":"user","content":"A Refund, please"},
			{"role":"assistant","tool_calls":[{"id":"1","function":{"name":"resent","arguments":"{}"}}]},
			{"role":"tool","tool_call_id":"1","content":"result"}]}`,
		Response: `{"choices":[{"message":{"role":"assistant","content":"Not sure.\nquoted({})","tool_calls":[
			{"id":"2","function":{"name":"pay_out","arguments":"{}"}},
			{"id":"3","function":{"name":"book","arguments":"{}"}}]}}]}`,
	}, {
		Path: "/v1/messages",
		Request: `{"system":"policy","tools":[{"name":"offered"}],"messages":[
			{"role":"user","content":"earlier"},{"role":"assistant","content":"hi"},
			{"role":"user","content":"A Refund, please"},
			{"role":"assistant","content":[{"type":"tool_use","id":"1","name":"resent","input":{}}]},
			{"role":"user","content":[{"type":"tool_result","tool_use_id":"1","content":"result"}]}]}`,
		Response: `{"type":"message","role":"assistant","content":[{"type":"text","text":"Not sure.\nquoted({})"},
			{"type":"tool_use","id":"2","name":"pay_out","input":{}},{"type":"tool_use","id":"3","name":"book","input":{}}]}`,
	}, {
		Path: "/v1/responses",
		Request: `{"instructions":"policy","tools":[{"type":"function","name":"offered"}],"input":[
			{"role":"user","content":"earlier"},{"role":"assistant","content":"hi"},
			{"role":"user","content":"A Refund, please"},
			{"type":"function_call","call_id":"1","name":"resent","arguments":"{}"},
			{"type":"function_call_output","call_id":"1","output":"result"}]}`,
		Response: `{"object":"response","output":[
			{"type":"message","role":"assistant","content":[{"type":"output_text","text":"Not sure.\nquoted({})"}]},
			{"type":"function_call","call_id":"2","name":"pay_out","arguments":"{}"},
			{"type":"function_call","call_id":"3","name":"book","arguments":"{}"}]}`,
	}} {
		x.Method, x.RequestType, x.ResponseType = "POST", "application/json", "application/json"
		x.Metadata = map[string]string{"tool": "hammer"}
		decode.Bodies(x)
		checkSearches(t, x, map[string]bool{
			"input:refund": true, `output:"not sure"`: true, "input!:policy": true, "input!:refund": false,
			"input:policy": false, "input:earlier": false, "input:result": false, "input:offered": false,
			"input:sure": false, "output:refund": false, "input:refund input:kettle": false,
			"tool=pay_out": true, "tool=book": true, "tool=none tool=book": true, "tool=(any)": true, "tool!=pay": true,
			"tool=pay": false, "tool=offered": false, "tool=resent": false, "tool=quoted": false,
			"tool!=book": false, "tool!=(any)": false, "tool=hammer": false, "metadata.tool=hammer": true,
		})
	}
}

func TestRefusalOfTheServerIsNoAnswer(t *testing.T) {
	x := &table.Exchange{
		Method: "POST", Path: "/v1/chat/completions", Status: 429, ResponseType: "application/json",
		RequestType: "application/json", Request: `{"messages":[{"role":"user","content":"Sorry to ask"}]}`,
		Response: `{"error":{"message":"Sorry, too many requests"}}`,
	}
	decode.Bodies(x)
	checkSearches(t, x, map[string]bool{"output:sorry": false, "output!:sorry": true, "input:sorry": true, "many": true})
}

func checkSearches(t *testing.T, x *table.Exchange, searches map[string]bool) {
	t.Helper()
	for search, want := range searches {
		filter, err := table.ParseFilter(url.Values{"search": {search}}, time.Time{})
		if err != nil {
			t.Fatal(err)
		}
		matcher, err := rowfilter.Compile(filter)
		if err != nil {
			t.Fatal(err)
		}
		if got := matcher.Matches(x); got != want {
			t.Errorf("%s: %s: got %t, want %t", x.Path, search, got, want)
		}
	}
}

func TestShortenedChatShowsNoOldQuestion(t *testing.T) {
	const (
		opening = `{"system":"Be brief.","messages":[{"role":"user","content":"Hello"},` +
			`{"role":"assistant","content":"Hi"},{"role":"user","content":"Old?"},`
		result = `{"role":"tool","content":"passed"}]}`
		chat   = "/v1/chat/completions"
	)
	for _, test := range []struct{ path, rest, omitted, want string }{
		{chat, result, table.OmittedHistory, ""},
		{chat, result, table.OmittedMedia, "Old?"},
		{chat, `{"role":"user","content":"New?"},` + result, table.OmittedHistory, "New?"},
		{"/v1/messages", `{"role":"user","content":[{"type":"tool_result","content":"ok"}]}]}`, table.OmittedHistory, ""},
	} {
		x := &table.Exchange{Path: test.path, Request: opening + test.rest, RequestOmitted: test.omitted}
		decode.Request(x)
		if x.Input != test.want {
			t.Errorf("%s without %s: got the input %q, want %q", test.rest, test.omitted, x.Input, test.want)
		}
	}
}
