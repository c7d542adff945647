/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/redact"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

func TestCredentialsAreRedactedByDefault(t *testing.T) {
	const tools = `"tools": [{"type":"mcp", "authorization": "SECRET", "headers":{"X-Key":"SECRET"}}]`
	const stream = "event: response.created\ndata: {\"type\":\"response.created\",\"response\":{" + tools + "}}\n\n"
	const form = "--b\r\nContent-Disposition: form-data; name=\"prompt\"\r\n\r\napi_key\r\n" +
		"--b\r\ncontent-disposition: form-data; name=\"api_key\"\r\n\r\nSECRET"
	for name, test := range map[string]struct{ path, request, response string }{
		"form":             {"/v1/audio/transcriptions", form + "\r\n--b--\r\n", `{}`},
		"truncated form":   {"/v1/audio/transcriptions", form, `{}`},
		"request":          {"/v1/responses", `{"input":"Hi", ` + tools + `}`, `{}`},
		"response":         {"/v1/responses", `{}`, `{` + tools + `}`},
		"stream":           {"/v1/responses", `{}`, stream},
		"Anthropic":        {"/v1/messages", `{"mcp_servers":[{"authorization_token":"SECRET"}]}`, `{}`},
		"without a secret": {"/v1/responses", `{"input":"authorization"}`, `{}`},
		"validation error": {"/v1/responses", `{}`, `{"detail":[{"type":"missing","input":{` + tools + `}}]}`},
		"Anthropic batch": {
			"/v1/messages/batches", `{"requests":[{"params":{"mcp_servers":[{"authorization_token":"SECRET"}]}}]}`,
			`{}`,
		},
		"A2A 1.0": {
			"/a2a", `{"jsonrpc":"2.0","params":{"taskId":"1","url":"u","token":"SECRET"}}`,
			`{"jsonrpc":"2.0","result":{"taskId":"1","url":"u","token":"SECRET"}}`,
		},
		"another token": {"/predict", `{"params":{"token":"Hi"}}`, `{"token":"Hi"}`},
		"A2A over REST": {
			"/tasks/1/pushNotificationConfigs", `{"config":{"pushNotificationConfig":{"token":"SECRET"}}}`,
			`{"pushNotificationConfig":{"authentication":{"credentials":"SECRET"}}}`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, PipelineOptions{})
			x := f.row(newExchange(1, test.path, test.request, test.response)...)
			redacted := strings.NewReplacer("SECRET", "***").Replace
			if x.Request != redacted(test.request) || x.Response != redacted(test.response) {
				t.Errorf("request = %s\nresponse = %s", x.Request, x.Response)
			}
			if want := strings.Contains(test.request+test.response, "SECRET"); x.Redacted != want {
				t.Errorf("redacted = %t, want %t", x.Redacted, want)
			}
			if want := strings.Contains(test.request, "SECRET"); x.RequestRedacted != want {
				t.Errorf("request_redacted = %t, want %t", x.RequestRedacted, want)
			}
			checkNoSecret(t, x)
		})
	}
}

func TestFailureOfARedactedRequestIsOmitted(t *testing.T) {
	const named, clean = `{"instances":[{"ssn":"SECRET"}]}`, `{"instances":[{"age":41}]}`
	const message = `{"error":"could not convert string to float: 'SECRET'"}`
	byValue := PipelineOptions{Redact: redact.Options{Values: []string{"email"}}}
	for name, test := range map[string]struct {
		options   PipelineOptions
		request   string
		kind      table.EventKind
		isOmitted bool
	}{
		"lost a value":               {redacting("ssn"), named, table.KindFailure, true},
		"lost a value in text":       {byValue, `{"instances":["ada@mail.test"]}`, table.KindFailure, true},
		"lost nothing":               {redacting("ssn"), clean, table.KindFailure, false},
		"succeeded":                  {redacting("ssn"), named, table.KindResponse, false},
		"not stored":                 {redacting("ssn"), "", table.KindFailure, true},
		"not stored, without a name": {byValue, "", table.KindFailure, false},
		"lost a credential":          {PipelineOptions{}, `{"api_key":"kkkk"}`, table.KindFailure, true},
		"not stored, without rules":  {PipelineOptions{}, "", table.KindFailure, false},
	} {
		for _, order := range []string{"request first", "response first"} {
			t.Run(name+"/"+order, func(t *testing.T) {
				events := []*cloudevents.Event{
					newEvent(table.KindRequest, 1, predictPath, test.request),
					newEvent(test.kind, 1, predictPath, message),
				}
				if test.request == "" {
					events[0].SetExtension("omitted", "size")
				}
				if order == "response first" {
					slices.Reverse(events)
				}
				x := newFixture(t, test.options).row(events...)
				if (x.ResponseOmitted == table.OmittedRedaction) != test.isOmitted || (x.Response == "") != test.isOmitted {
					t.Errorf("response = %q, omitted = %q", x.Response, x.ResponseOmitted)
				}
				if test.isOmitted {
					checkNoSecret(t, x)
				}
			})
		}
	}
}

// vLLM builds the ID of a response from the field request_id of the request.
func TestIDOfAnOmittedResponseIsRedacted(t *testing.T) {
	const path = "/v1/chat/completions"
	byValue := PipelineOptions{Redact: redact.Options{Values: []string{"email"}}}
	for _, id := range []string{"chatcmpl-7", "chatcmpl-7:SECRET@mail.test"} {
		whole := newFixture(t, byValue).row(newExchange(1, path, `{}`, `{"id":"`+id+`"}`)...)
		omitted := newFixture(t, byValue).row(
			newEvent(table.KindRequest, 1, path, "", "omitted", "policy"),
			newEvent(table.KindResponse, 1, path, "", "omitted", "policy", "genairesponseid", id))
		if omitted.ResponseID != whole.ResponseID {
			t.Errorf("response_id = %q, want %q as with the body", omitted.ResponseID, whole.ResponseID)
		}
		checkNoSecret(t, omitted)
	}
}

func TestBinaryTensorsKeepTheirLength(t *testing.T) {
	const header = `{"inputs":[{"name":"a","datatype":"BYTES","parameters":{"binary_data_size":24}}]}`
	const request = header + "\x14\x00\x00\x00" + `{"api_key":"sample"}`
	events := newExchange(1, "/v2/models/m/infer", request, `{}`)
	events[0].SetExtension("inferenceheaderlen", len(header))
	f := newFixture(t, PipelineOptions{})
	if x := f.row(events...); string(x.RequestBinary) != request {
		t.Errorf("request = %q, want %q", x.RequestBinary, request)
	}
}

func checkNoSecret(t *testing.T, x *table.Exchange) {
	t.Helper()
	row, err := json.Marshal(x)
	if err != nil || strings.Contains(string(row), "SECRET") {
		t.Errorf("the row has the secret: %s, %v", row, err)
	}
}

func TestRedactionOfTheQuery(t *testing.T) {
	for query, want := range map[string]string{"alt=sse": "alt=sse", "api-version=1": ""} {
		x := newFixture(t, redacting("version")).row(newExchange(1, "/predict", `{}`, `{}`, "urlquery", query)...)
		if isRedacted := want == ""; x.Query != want || x.QueryPartial != isRedacted || x.Redacted != isRedacted {
			t.Errorf("%s: query = %q, partial = %t, redacted = %t", query, x.Query, x.QueryPartial, x.Redacted)
		}
	}
}

func TestPrepareReplayResult(t *testing.T) {
	x := &table.Exchange{
		Path: "/api/generate", Model: "caf\xe9", ConversationID: "recorded",
		Request:  `{"prompt":"Hi","pin":"SECRET"}`,
		Response: `{"response":"OK","done":true,"context":[1,2]}`,
		Output:   "SECRET", SearchText: "SECRET",
	}
	newFixture(t, redacting("pin")).pipeline.PrepareReplayResult(x)

	want := &table.Exchange{
		Path: "/api/generate", Model: "caf\uFFFD", ConversationID: "recorded",
		Request:  `{"prompt":"Hi","pin":"***"}`,
		Response: `{"response":"OK","done":true,"context":null}`,
		Input:    "Hi", Output: "OK", Redacted: true, RequestRedacted: true,
	}
	if diff := cmp.Diff(want, x); diff != "" {
		t.Errorf("result (-want +got):\n%s", diff)
	}
}

func TestInvalidNamesAreErrors(t *testing.T) {
	for name, want := range map[string]string{"_": `--redact name "_"`, "TICKET=T-1": "use --redact-pattern"} {
		if _, err := NewPipeline(redacting("pin", name)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error = %v", name, err)
		}
	}
}

func TestOmittedRequestHasTheIdentityOfItsBody(t *testing.T) {
	const id = "ada@mail.test"
	const form = "--b\r\nContent-Disposition: form-data; name=user\r\n\r\n" + id + "\r\n--b--\r\n"
	for _, test := range []struct{ path, body, attribute, field string }{
		{chatPath, `{"user":"` + id + `"}`, "userid", "user"},
		{responsesPath, `{"safety_identifier":"` + id + `"}`, "userid", "safety_identifier"},
		{anthropicPath, `{"metadata":{"user_id":"` + id + `"}}`, "userid", "metadata.user_id"},
		{"/v1/images/edits", form, "userid", "user"},
		{"/message:send", `{"message":{"contextId":"` + id + `"}}`, "sessionid", "contextId"},
	} {
		for _, options := range []PipelineOptions{
			{}, redacting("user"), redacting("user_id"), redacting("metadata"), redacting("context_id"),
			{Redact: redact.Options{Values: []string{"email"}}},
		} {
			response := newEvent(table.KindResponse, 1, test.path, "{}")
			want := newFixture(t, options).row(newEvent(table.KindRequest, 1, test.path, test.body), response)
			omitted := newEvent(table.KindRequest, 1, test.path, "",
				"omitted", "size", test.attribute, id, "bodyattributes", test.attribute+"="+test.field)
			got := newFixture(t, options).row(omitted, response)
			identity := func(x *table.Exchange) []any { return []any{x.UserID, x.SessionID, x.Metadata} }
			if diff := cmp.Diff(identity(want), identity(got)); diff != "" {
				t.Errorf("%s with %+v (-whole +omitted):\n%s", test.path, options.Redact, diff)
			}
		}
	}
}

func TestPlaceholderIsNoSession(t *testing.T) {
	options := PipelineOptions{Redact: redact.Options{Values: []string{"email"}}}
	for session, want := range map[string]string{"ada@mail.test": "", "crm/ada@mail.test": "", "<s1>": "<s1>"} {
		inBody := `{"message":{"contextId":"` + session + `","parts":[{"text":"bob@mail.test"}]}}`
		for _, x := range []*table.Exchange{
			newFixture(t, options).row(
				newEvent(table.KindRequest, 1, "/message:send", inBody), newEvent(table.KindResponse, 1, "/message:send", "{}")),
			newFixture(t, options).row(
				newEvent(table.KindRequest, 1, "/predict", "{}", "sessionid", session, "bodyattributes", "sessionid=s"),
				newEvent(table.KindResponse, 1, "/predict", "{}")),
		} {
			if x.SessionID != want || x.HasRedactedID("sessionid") != (want == "") {
				t.Errorf("%s at %s: got the session %q and the metadata %v, want %q", session, x.Path, x.SessionID, x.Metadata, want)
			}
		}
	}
}

func TestIndexDoesNotHideTheNameOfAField(t *testing.T) {
	attributes := []string{"a", "1", "b", "2", "bodyattributes", "a=card.0.number&b=room.0.number"}
	x := newFixture(t, redacting("card.number")).row(
		newEvent(table.KindRequest, 1, "/predict", "", attributes...),
		newEvent(table.KindResponse, 1, "/predict", "{}", attributes...))
	if x.Metadata["a"] != "***" || x.Metadata["b"] != "2" {
		t.Errorf("got %v", x.Metadata)
	}
}

func TestAttributesFromTheResponse(t *testing.T) {
	const body = `{"label":"ada@mail.test","outputs":[{"name":"salary","data":[7]}]}`
	attributes := []string{
		"verdict", "ada@mail.test", "pay", "7", "unit", "ads", "serverid", "srv-7",
		"bodyattributes", "verdict=~response.label&pay=~response.outputs.0.data.0&unit=~response.unit",
	}
	for name, test := range map[string]struct {
		options    PipelineOptions
		kind       table.EventKind
		path, want string
		status     string
	}{
		"plain":           {want: "ada@mail.test,7,ads"},
		"failure":         {kind: table.KindFailure, want: "ada@mail.test,7,ads"},
		"team":            {options: PipelineOptions{TeamBy: "unit"}, want: "ada@mail.test,7,"},
		"by name":         {options: redacting("label"), want: "***,7,ads"},
		"by position":     {options: redacting("salary"), want: "ada@mail.test,***,ads"},
		"by value":        {options: PipelineOptions{Redact: redact.Options{Values: []string{"email"}}}, want: "<EMAIL_ADDRESS>,7,ads"},
		"possible echo":   {options: redacting("pin"), kind: table.KindFailure, want: ",,"},
		"redirect":        {options: redacting("pin"), kind: table.KindFailure, status: "307", want: ",,"},
		"body is omitted": {path: "/v1/realtime/client_secrets", want: ",,"},
	} {
		path, kind := "/v2/models/m/infer", table.KindResponse
		if test.path != "" {
			path = test.path
		}
		if test.kind != "" {
			kind = test.kind
		}
		request, response := newEvent(table.KindRequest, 1, path, "{}"), newEvent(kind, 1, path, body, attributes...)
		if test.status != "" {
			response.SetExtension("statuscode", test.status)
		}
		for _, events := range [][]*cloudevents.Event{{request, response}, {response, request}} {
			got := newFixture(t, test.options).row(events...).Metadata
			if got["verdict"]+","+got["pay"]+","+got["unit"] != test.want || got["serverid"] != "srv-7" {
				t.Errorf("%s: got %v, want %s", name, got, test.want)
			}
		}
	}
}

func TestRulesSeeAnAnswerAsItWas(t *testing.T) {
	const body = `{"text":"name,salary\nada,71234","label":"unsafe\nS1","list":[{"a":"x"},{"a":"salary: 71234"}]}`
	attributes := []string{
		"text", "name,salary ada,71234", "label", "unsafe S1", "list", "salary: 71234 x",
		"bodyattributes", "text=~response.text&label=~response.label&list=~response.list.%2A.a",
	}
	for body, want := range map[string]string{body: "name,salary ada,***|unsafe S1|***", "": "***|unsafe S1|***"} {
		response := newEvent(table.KindResponse, 1, "/predict", body, attributes...)
		if body == "" {
			response.SetExtension("omitted", "sampling")
		}
		got := newFixture(t, redacting("salary")).row(newEvent(table.KindRequest, 1, "/predict", "{}"), response).Metadata
		if got["text"]+"|"+got["label"]+"|"+got["list"] != want {
			t.Errorf("got %v, want %s", got, want)
		}
	}
}
