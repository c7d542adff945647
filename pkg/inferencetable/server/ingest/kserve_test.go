/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

func TestKServeLoggerBodies(t *testing.T) {
	const (
		chat   = `{"model":"asked","messages":[{"role":"user","content":"Hi"}]}`
		usage  = `"usage":{"prompt_tokens":7,"completion_tokens":3}`
		answer = `{"model":"m","choices":[{"message":{"content":"Hello"},"finish_reason":"stop"}],` + usage + `}`
		piece  = `data: {"model":"m","choices":[{"index":0,"delta":{"content":"He"}}]}` + "\n\n"
		end    = `data: {"choices":[{"index":0,"finish_reason":"length"}],` + usage + "}\n\n"
		busy   = `{"error":{"type":"overloaded","message":"Busy"}}`
	)
	for name, test := range map[string]struct {
		request, response, status string
		redact                    []string
		// want is the model, the input and output tokens, the finish reason, the failure and its type.
		want string
	}{
		"chat":             {request: chat, response: answer, want: "asked 7 3 stop false"},
		"redacted":         {request: chat, response: answer, redact: []string{"usage"}, want: "asked 7 3 stop false"},
		"stream":           {request: chat, response: piece + end, want: "asked 7 3 length false"},
		"broken stream":    {request: chat, response: piece, want: "asked - - true incomplete"},
		"error in a frame": {request: chat, response: piece + "data: " + busy + "\n\n", want: "asked - - true overloaded"},
		"only an error":    {request: chat, response: "data: " + busy + "\n\n", want: "asked - - true overloaded"},
		"error status":     {request: chat, response: busy, status: "503", want: "asked - - true overloaded"},
		"embeddings": {
			request:  `{"model":"asked","input":"Hi"}`,
			response: `{"object":"list","data":[{"embedding":[1]}],"usage":{"prompt_tokens":7}}`,
			want:     "asked 7 - false",
		},
		"classifier": {
			request:  `{"model":"asked","input":"Hi"}`,
			response: `{"model":"m","data":[{"label":"a"}],"usage":{"prompt_tokens":7}}`,
			want:     "asked 7 - false",
		},
		"MCP": {
			request:  `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"add"}}`,
			response: `{"jsonrpc":"2.0","id":1,"result":{"content":[],"isError":true}}`,
			want:     "- - true tool_error",
		},
		"prediction": {request: `{"model":"Golf"}`, response: `{"error":0.1}`, status: "200", want: "- - false"},
		"rejected":   {request: `{"age":"old"}`, response: `{"detail":[]}`, status: "422", want: "- - true"},
	} {
		response := newKServeEvent(table.KindResponse, "1", test.response, "")
		response.SetExtension("statuscode", test.status)
		request := newKServeEvent(table.KindRequest, "1", test.request, "")
		x := newFixture(t, redacting(test.redact...)).row(request, response)

		got := fmt.Sprintln(x.Model, formatCount(x.InputTokens), formatCount(x.OutputTokens), x.FinishReason, *x.Failed,
			x.ErrorType)
		if got = strings.Join(strings.Fields(got), " "); got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

// The table does not read the outcome from a body if an agent has put it into attributes.
func TestAgentErrorInKServeFormat(t *testing.T) {
	request := newKServeEvent(table.KindRequest, "1", `{"model":"m","messages":[]}`, "")
	response := newKServeEvent(table.KindResponse, "1", `data: {"error":{"type":"overloaded"}}`+"\n\n", "")
	for i, event := range []*cloudevents.Event{request, response} {
		event.SetExtension("agentinstance", "a")
		event.SetExtension("agentsequence", fmt.Sprint(i+1))
	}
	response.SetExtension("statuscode", "200")
	response.SetExtension("genaierrortype", "overloaded")

	if x := newFixture(t, PipelineOptions{}).row(request, response); !x.HasFailed() {
		t.Errorf("got the row %+v, want a failure", x)
	}
}

func formatCount(count *int64) string {
	if count == nil {
		return "-"
	}
	return fmt.Sprint(*count)
}

func TestKServeLoggerResponseType(t *testing.T) {
	const csvType, jsonType = "text/csv", "application/json"
	for _, test := range []struct{ requestType, body, want string }{
		{csvType, `{"predictions":[1]}`, jsonType},
		{csvType, "data: {}\n\n", "text/event-stream"},
		{csvType, "1\n0\n", csvType},
		{jsonType, "1\n0\n", csvType},
		{jsonType, "label,score\r\ncat,0.9\r\n", csvType},
		{jsonType, "label;score\ncat;0.9", csvType},
		{jsonType, "label;score\ncat;0,9", csvType},
		{jsonType, "label\tscore\ncat\t0.9", csvType},
		{jsonType, "cat,0.9", csvType},
		{jsonType, "failed;500", jsonType},
		{jsonType, "name:\tAda\npin:\t1234", jsonType},
		{jsonType, "\ufeff0.9", jsonType},
		{jsonType, "0.9", jsonType},
		{jsonType, `"cat"`, jsonType},
		{jsonType, "Internal Server Error", jsonType},
	} {
		event := newKServeEvent(table.KindResponse, "1", test.body, "")
		event.SetDataContentType(test.requestType)
		if got := newFixture(t, PipelineOptions{}).row(event).ResponseType; got != test.want {
			t.Errorf("%q after %s: got %s, want %s", test.body, test.requestType, got, test.want)
		}
	}
}

func TestKServeLoggerHeaders(t *testing.T) {
	const traceID = "0af7651916cd43dd8448eb211c80319c"
	kilobyte := strings.Repeat("a", 1024)
	for name, test := range map[string]struct {
		headers, teamBy string
		// wantIDs is the request, trace and session ID. wantMetadata lacks the annotation.
		wantIDs      [3]string
		wantMetadata map[string]string
	}{
		"columns": {
			headers: `{"X-Request-Id":["r"],"Traceparent":["00-` + traceID + `-b7ad6b7169203331-01"],"Session-Id":["s"]}`,
			wantIDs: [3]string{"r", traceID, "s"},
		},
		"sub-agent": {
			headers: `{"Session-Id":["s"],"Thread-Id":["t"],"X-Codex-Parent-Thread-Id":["p"]}`,
			wantIDs: [3]string{"", "", "s"}, wantMetadata: map[string]string{"threadid": "t", "parentthreadid": "p"},
		},
		"thread as the team": {headers: `{"Thread-Id":["t"]}`, teamBy: "threadid", wantIDs: [3]string{"", "", "t"}},
		"invalid trace": {
			headers:      `{"Traceparent":["a-b-c-d"]}`,
			wantMetadata: map[string]string{"header.traceparent": "a-b-c-d"},
		},
		"metadata": {headers: `{"A":1,"X-Tenant":["a","b"]}`, wantMetadata: map[string]string{"header.x_tenant": "a, b"}},
		"secrets": {
			headers: `{"Authorization":["Basic YTpi"],"cookie":["a=b"],"X-Api-Key":["k"],"X-Functions-Key":["k"],` +
				`"X-Request-Id":["Bearer 0123456789abcdef"],"X-Context":["a","sk-` + kilobyte[:40] + `"]}`,
		},
		"names of attributes": {
			headers:      `{"team":["a"],"namespace":["b"],"Owner":["c"]}`,
			wantMetadata: map[string]string{"header.team": "a", "header.namespace": "b"},
		},
		"redacted":         {headers: `{"X-Card-Number":["4711"],"Baggage":["cardNumber=4711"]}`},
		"name of the team": {headers: `{"Team":["a"]}`, teamBy: "header.team"},
		"too large": {
			headers:      fmt.Sprintf(`{"A":["a%s"],"B":[%[1]q],"C":[%[1]q],"D":[%[1]q],"E":[%[1]q]}`, kilobyte),
			wantMetadata: map[string]string{"header.b": kilobyte, "header.c": kilobyte, "header.d": kilobyte},
		},
	} {
		event := newKServeEvent(table.KindRequest, "1", "{}", `{"header.owner":"risk"}`)
		event.SetExtension("metadata", test.headers)
		x := newFixture(t, PipelineOptions{TeamBy: test.teamBy, Redact: redacting("card_number").Redact}).row(event)

		want := map[string]string{"header.owner": "risk"}
		maps.Copy(want, test.wantMetadata)
		ids := [3]string{x.RequestID, x.TraceID, x.SessionID}
		if ids != test.wantIDs || !maps.Equal(x.Metadata, want) || x.Namespace != "models" {
			t.Errorf("%s: got the IDs %q, the metadata %q and the namespace %q", name, ids, x.Metadata, x.Namespace)
		}
	}
}
