/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/redact"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
)

func TestNamesInEncodedBodiesAreFound(t *testing.T) {
	const name = "Erika Mustermann"
	// The name comes after more elements and bytes than the readable columns have.
	elements := strings.Repeat("\x40\x00\x00\x00"+strings.Repeat("x", 64), 1100) + "\x10\x00\x00\x00" + name
	tensorHeader := func(field string) string {
		const format = `{%q:[{"name":"t","datatype":"BYTES","parameters":{"binary_data_size":%d}}],` +
			`"note":"J\u00fcrgen"}`
		return fmt.Sprintf(format, field, len(elements))
	}
	form := "--b\r\nContent-Disposition: form-data; name=\"padding\"\r\n\r\n" + strings.Repeat("x", 70_000) +
		"\r\n--b\r\nContent-Disposition: form-data; name=\"applicant\"\r\n\r\n" + name +
		"\r\n--b\r\nContent-Disposition: form-data; name=\"f\"; filename=\"id.jpg\"\r\n\r\n\xff\xd8\r\n--b--\r\n"
	const parts = `"parts":[{"text":"It is Eri"},{"text":"ka Mustermann"}]`

	for title, test := range map[string]struct {
		path, request, response, search string
		jsonBytes                       int
	}{
		"request tensor":  {inferPath, tensorHeader("inputs") + elements, "", name, len(tensorHeader("inputs"))},
		"response tensor": {inferPath, "", tensorHeader("outputs") + elements, name, len(tensorHeader("outputs"))},
		"before tensors":  {inferPath, tensorHeader("inputs") + elements, "", "Jürgen", len(tensorHeader("inputs"))},
		"form":            {"/predict", form, "\xffanother string", name, 0},
		"parts of an artifact": {
			"/", `{}`, `{"jsonrpc":"2.0","id":1,"result":{"task":{"artifacts":[{` + parts + `}]}}}`, name, 0,
		},
		"parts of a prompt": {"/v1/models/g:generateContent", `{"contents":[{` + parts + `}]}`, `{}`, name, 0},
		"JSON lines":        {"/predict", `{}`, "{\"a\":\"Eri\"}\n{\"a\":\"ka Mustermann\"}\n", name, 0},
	} {
		jsonBytes := strconv.Itoa(test.jsonBytes)
		events := newExchange(1, test.path, test.request, test.response, "inferenceheaderlen", jsonBytes)
		x := newFixture(t, PipelineOptions{}).row(events...)
		// A scan of the files need not read the binary columns.
		x.RequestBinary, x.ResponseBinary = nil, nil
		if !isFound(t, x, test.search) {
			t.Errorf("%s: %q is not found", title, test.search)
		}
	}
}

func isFound(t *testing.T, x *table.Exchange, phrase string) bool {
	t.Helper()
	matcher, err := rowfilter.Compile(table.Filter{Text: phrase})
	if err != nil {
		t.Fatal(err)
	}
	return matcher.Matches(x)
}

func TestHistoryIsFoundWithoutBeingCopied(t *testing.T) {
	const name = "Jürgen Mustermann"
	padding := strings.Repeat("ü and more. ", 1000)
	split := `{"type":"text","text":"` + padding + `Jürgen Mus"},{"type":"text","text":"termann ` + padding + `"}`
	history := func(message string) string {
		const turn = `{"role":"user","content":"Go on"},{"role":"assistant","content":"Yes"},`
		return `{"messages":[` + strings.Repeat(turn, 10) + message + `,` + turn + user("Thanks") + `]}`
	}
	escaped := func(levels int) string {
		text := `{"a":"` + padding + `J\u00fcrgen Mustermann ` + padding + `"}`
		for range levels - 2 {
			text = `{"a":` + quoteJSON(text) + `}`
		}
		return history(`{"role":"tool","content":` + quoteJSON(text) + `}`)
	}

	for title, test := range map[string]struct {
		path, request string
		maxBytes      int
	}{
		"plain":         {chatPath, history(`{"role":"user","content":"` + padding + name + `"}`), 0},
		"nested JSON":   {chatPath, escaped(2), 0},
		"deeper JSON":   {chatPath, escaped(3), 576},
		"content parts": {chatPath, history(`{"role":"user","content":[` + split + `]}`), 1025},
		"system parts":  {anthropicPath, `{"system":[` + split + `],"messages":[{"role":"user","content":"Hi"}]}`, 1025},
		"tool result": {
			anthropicPath, history(`{"role":"user","content":[{"type":"tool_result","content":[` + split + `]}]}`), 1025,
		},
		"streamed turns": {
			geminiPath,
			`{"contents":[{"role":"model","parts":[{"text":"` + padding + `Jür"}]},` +
				`{"role":"model","parts":[{"text":"gen"}]},` +
				`{"role":"model","parts":[{"text":" Mustermann ` + padding + `"}]},` +
				`{"role":"user","parts":[{"text":"Hi"}]}]}`,
			1028,
		},
	} {
		x := newFixture(t, PipelineOptions{}).row(newExchange(1, test.path, test.request, `{}`)...)
		if !isFound(t, x, name) || len(x.SearchText) > test.maxBytes || !utf8.ValidString(x.SearchText) {
			t.Errorf("%s: search_text has %d bytes: %.600q", title, len(x.SearchText), x.SearchText)
		}
	}
}

func TestPhraseIsFoundAcrossPartsThatEndWithAWord(t *testing.T) {
	const parts = `[{"type":"text","text":"Ask Erika"},{"type":"text","text":""},{"type":"text","text":"Mustermann"}]`
	const later = `{"role":"assistant","content":"Yes"},{"role":"user","content":"Thanks"}`

	for title, test := range map[string]struct{ path, request string }{
		"last message":    {chatPath, `{"messages":[{"role":"user","content":` + parts + `}]}`},
		"earlier message": {chatPath, `{"messages":[{"role":"user","content":` + parts + `},` + later + `]}`},
		"system prompt":   {anthropicPath, `{"system":` + parts + `,"messages":[` + later + `]}`},
		"tool result": {
			anthropicPath,
			`{"messages":[{"role":"user","content":[{"type":"tool_result","content":` + parts + `}]},` + later + `]}`,
		},
	} {
		x := newFixture(t, PipelineOptions{}).row(newExchange(1, test.path, test.request, `{}`)...)
		if !isFound(t, x, "Erika Mustermann") {
			t.Errorf("%s: not found, search_text is %q", title, x.SearchText)
		}
	}
}

func TestListOfPiecesIsJoinedOnce(t *testing.T) {
	const pieces = `["It"," was"," Mar","isol",""," Thorn","berry"]`
	const text = "It was Marisol Thornberry"
	for body, want := range map[string]string{
		pieces:                                           text,
		`{"output":` + pieces + `}`:                      text,
		`{"content":` + pieces + `}`:                     text,
		`{"a":[{"b":[` + pieces + `]}]}`:                 text,
		"{\"output\": [\n \"Eri\",\n \"ka \",\n \"M\"]}": "Erika M",
		`{"output":["\u5c71","田","さん"]}`:                 "山田さん",
		`{"output":["ada","@mail",".test"]}`:             "ada@mail.test",
		`{"labels":["cat","dog"]}`:                       "",
		`{"features":["12"," 34",5]}`:                    "",
	} {
		for _, bodies := range [][2]string{{body, `{}`}, {`{}`, body}} {
			x := newFixture(t, PipelineOptions{}).row(newExchange(1, "/predictions", bodies[0], bodies[1])...)
			if x.SearchText != want || (want != "" && !isFound(t, x, want)) {
				t.Errorf("%s: got the search_text %q, want to find %q", bodies, x.SearchText, want)
			}
		}
	}
}

func TestReadableColumns(t *testing.T) {
	const stream = `data: {"id":"c-17","choices":[{"delta":{"reasoning_content":"Hm","content":"Erika Muster"}}]}` +
		"\n\n" +
		`data: {"id":"c-17","choices":[{"delta":{"content":"mann called."},"finish_reason":"stop"}]}` + "\n\n"
	const tensor = `{"outputs":[{"name":"y","datatype":"INT32","shape":[1],"parameters":{"binary_data_size":4}}]}`
	type columns struct{ input, output, reasoning, model string }

	for name, test := range map[string]struct {
		path, request, response string
		attributes              []string
		want                    columns
	}{
		"chat stream": {
			path: chatPath, response: stream,
			request: messages(user("Hi"), assistant("Hi"), user("Who?")),
			want:    columns{input: "Who?", output: "Erika Mustermann called.", reasoning: "Hm", model: "m"},
		},
		"KServe V1": {
			path: "/v1/models/m:predict", request: `{"instances":["M\u00fcnchen"]}`, response: `{"predictions":[1]}`,
			want: columns{input: `{"instances":["München"]}`, output: `{"predictions":[1]}`, model: "m"},
		},
		"model in the path": {path: inferPath, request: `{}`, want: columns{input: `{}`, model: "m"}},
		"another model in the response": {
			path: "/v2/models/alias/infer", request: `{}`, response: `{"model_name":"m"}`,
			want: columns{input: `{}`, output: `{"model_name":"m"}`, model: "alias"},
		},
		"unknown API": {path: "/predict", response: `[1]`, want: columns{output: `[1]`}},
		"binary tensor": {
			path: inferPath, response: tensor + "\x07\x00\x00\x00",
			attributes: []string{"inferenceheaderlen", strconv.Itoa(len(tensor))},
			want: columns{
				output: `{"outputs":[{"name":"y","datatype":"INT32","shape":[1],"data":[7]}]}`, model: "m",
			},
		},
		"A2A at any path": {
			path:     "/shop",
			response: `{"result":{"message":{"messageId":"1","parts":[{"text":"Do"},{"text":"ne"}]}},"jsonrpc":"2.0"}`,
			want:     columns{output: "Done"},
		},
		"MCP at any path": {
			path: "/shop", response: `{"jsonrpc":"2.0","id":1,"result":{"content":[{"type":"text","text":"Done"}]}}`,
			attributes: []string{"mcpmethod", "tools/call"},
			want:       columns{output: "Done"},
		},
	} {
		f := newFixture(t, PipelineOptions{})
		x := f.row(newExchange(1, test.path, test.request, test.response, test.attributes...)...)
		if got := (columns{x.Input, x.Output, x.Reasoning, x.Model}); got != test.want {
			t.Errorf("%s: columns = %q, want %q", name, got, test.want)
		}
	}
}

// The messages were made by tritonclient 2.75, with typed and with raw contents.
func TestTensorsOverGRPC(t *testing.T) {
	const path = "/inference.GRPCInferenceService/ModelInfer"
	for name, test := range map[string]struct{ request, response, wantInput, wantOutput string }{
		"whole": {
			"0a04697269731a01372a190a01781204465033321a0201022a0a32083333a340000060c02a1c0a016e1205494e543634" +
				"1a01022a0d1a0b01ffffffffffffffefff012a180a0174120542595445531a01012a0942074772c3bcc39f652a120a01" +
				"621204424f4f4c1a01022a040a020100",
			"0a04697269731201311a01372a0d0a01701204465033321a0201022a0d0a016b1205494e5433321a01022a0d0a017312" +
				"0542595445531a01022a0c0a01681204465031361a01012a0d0a0175120555494e54381a010132080000803e0000c07f" +
				"3208ffffffff02000000320b02000000616201000000633202003e3201ff",
			`{"model_name":"iris","id":"7","inputs":[{"name":"x","datatype":"FP32","shape":[1,2],"data":[5.1,-3.5]},` +
				`{"name":"n","datatype":"INT64","shape":[2],"data":[1,-9007199254740993]},` +
				`{"name":"t","datatype":"BYTES","shape":[1],"data":["Grüße"]},` +
				`{"name":"b","datatype":"BOOL","shape":[2],"data":[true,false]}]}`,
			`{"model_name":"iris","id":"7",` +
				`"outputs":[{"name":"p","datatype":"FP32","shape":[1,2],"data":[0.25,"NaN"]},` +
				`{"name":"k","datatype":"INT32","shape":[2],"data":[-1,2]},` +
				`{"name":"s","datatype":"BYTES","shape":[2],"data":["ab","c"]},` +
				`{"name":"h","datatype":"FP16","shape":[1],"data":[1.5]},` +
				`{"name":"u","datatype":"UINT8","shape":[1],"data":[255]}]}`,
		},
		"truncated": {
			"0a04697269731a01372a190a0178", "0a0469",
			`{"model_name":"iris","id":"7","inputs":[{"name":"x","datatype":"","shape":null,"data":[]}]}`, "",
		},
		"invalid": {"ff", "00", "", ""},
	} {
		request, _ := hex.DecodeString(test.request)
		response, _ := hex.DecodeString(test.response)
		events := newExchange(1, path, string(request), string(response))
		for _, event := range events {
			event.SetDataContentType("application/grpc")
		}
		x := newFixture(t, PipelineOptions{}).row(events...)
		if x.Input != test.wantInput || x.Output != test.wantOutput {
			t.Errorf("%s: input = %s\noutput = %s", name, x.Input, x.Output)
		}
	}
}

func TestIdentityComesFromTheBodyIfNoAttributeHasIt(t *testing.T) {
	const traceID, spanID = "aa4148e9cc651050305149022643e945", "1123566d87cbc270"
	const otherTraceID = "bb4148e9cc651050305149022643e945"
	mcpCall := func(flags string) string {
		traceParent := "00-" + traceID + "-" + spanID + "-" + flags
		return `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"_meta":{"traceparent":"` + traceParent + `"}}}`
	}
	type identity struct{ user, session, traceID, spanID string }
	for name, test := range map[string]struct {
		path, request, response string
		attributes, redact      []string
		want                    identity
	}{
		"user":              {path: chatPath, request: `{"user":"ada"}`, want: identity{user: "ada"}},
		"safety_identifier": {path: responsesPath, request: `{"safety_identifier":"ada"}`, want: identity{user: "ada"}},
		"metadata.user_id": {
			path: anthropicPath, request: `{"metadata":{"user_id":"ada"}}`, want: identity{user: "ada"},
		},
		"redacted user": {path: chatPath, request: `{"user":"ada"}`, redact: []string{"user"}},
		"unknown API":   {path: "/predict", request: `{"user":"ada"}`},
		"userid attribute": {
			path: chatPath, request: `{"user":"ada"}`, attributes: []string{"userid", "bob"},
			want: identity{user: "bob"},
		},
		"user and session from fields": {
			path: "/predict", request: `{"u":"ada","s":"7"}`, want: identity{user: "ada", session: "7"},
			attributes: []string{"userid", "ada", "sessionid", "7", "threadid", "t", "bodyattributes", "sessionid=s&userid=u"},
		},
		"user with a session from a field": {
			path: anthropicPath, request: `{}`, want: identity{user: "d"},
			attributes: []string{"userid", `{"device_id":"d","session_id":"s"}`, "bodyattributes", "userid=metadata.user_id"},
		},
		"user and session from redacted fields": {
			path: "/predict", request: `{"caller":{"u":"ada","s":"7"}}`, redact: []string{"caller"},
			attributes: []string{"userid", "ada", "sessionid", "7", "bodyattributes", "sessionid=caller.s&userid=caller.u"},
		},
		"contextId of a request": {
			path: "/", request: `{"jsonrpc":"2.0","method":"SendMessage","params":{"message":{"contextId":"c"}}}`,
			want: identity{session: "c"},
		},
		"contextId of a response": {
			path: "/", request: `{"jsonrpc":"2.0","method":"SendMessage","params":{"message":{}}}`,
			response: `{"jsonrpc":"2.0","result":{"task":{"contextId":"c","status":{"state":"TASK_STATE_COMPLETED"}}}}`,
			want:     identity{session: "c"},
		},
		"sampled trace":   {path: "/mcp", request: mcpCall("03"), want: identity{traceID: traceID, spanID: spanID}},
		"unsampled trace": {path: "/mcp", request: mcpCall("02"), want: identity{traceID: traceID}},
		"traceparent attribute": {
			path: "/mcp", request: mcpCall("01"), want: identity{traceID: otherTraceID},
			attributes: []string{"traceparent", "00-" + otherTraceID + "-" + spanID + "-00"},
		},
		"trace ID of all zeros": {
			path: chatPath, request: `{}`,
			attributes: []string{"traceparent", "00-00000000000000000000000000000000-0000000000000000-00"},
		},
		"traceparent dropped by the Broker": {
			path: chatPath, request: `{}`, want: identity{traceID: traceID, spanID: spanID},
			attributes: []string{"clienttraceparent", "00-" + traceID + "-" + spanID + "-01"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, redacting(test.redact...))
			x := f.row(newExchange(1, test.path, test.request, test.response, test.attributes...)...)
			if got := (identity{x.UserID, x.SessionID, x.TraceID, x.SpanID}); got != test.want {
				t.Errorf("identity = %+v, want %+v", got, test.want)
			}
		})
	}
}

func TestClaimedUserDoesNotDecideTheTeam(t *testing.T) {
	x := newFixture(t, PipelineOptions{TeamBy: "userid"}).row(newExchange(1, chatPath, `{"user":"ada"}`, `{}`)...)
	if x.UserID != "ada" || x.Team("userid") != "" {
		t.Errorf("user = %q, team = %q", x.UserID, x.Team("userid"))
	}
}

func TestAttributeFromAFieldIsRedactedLikeTheBody(t *testing.T) {
	for name, test := range map[string]struct {
		field, value string
		options      redact.Options
		teamBy       string
		want         string
	}{
		"no redaction": {field: "metadata.customer", value: "ada@example.com", want: "ada@example.com"},
		"nothing to hide": {
			field: "metadata.customer", value: "<a&b>", options: redact.Options{Names: []string{"dob"}}, want: "<a&b>",
		},
		"by name": {
			field: "metadata.customer", value: "Ada L", options: redact.Options{Names: []string{"customer"}}, want: "***",
		},
		"by its parent": {
			field: "metadata.customer", value: "7", options: redact.Options{Names: []string{"metadata"}}, want: "***",
		},
		"by value": {
			field: "metadata.customer", value: "ada@example.com", options: redact.Options{Values: []string{"email"}},
			want: "<EMAIL_ADDRESS>",
		},
		"by value and name": {
			field: "metadata.phone", value: "2025550143", options: redact.Options{Values: []string{"phone"}},
			want: "<PHONE_NUMBER>",
		},
		"never the team": {field: "metadata.team", value: "risk", teamBy: "caller"},
	} {
		t.Run(name, func(t *testing.T) {
			attributes := []string{"caller", test.value, "bodyattributes", "caller=" + test.field}
			f := newFixture(t, PipelineOptions{Redact: test.options, TeamBy: test.teamBy})
			x := f.row(newExchange(1, chatPath, `{}`, `{}`, attributes...)...)
			if got := x.Metadata["caller"]; got != test.want {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}

func TestMCPCallNamesItsTool(t *testing.T) {
	const (
		request  = `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"delete_user"}}`
		response = `{"jsonrpc":"2.0","id":1,"result":{"content":[]}}`
	)
	for name, call := range map[string]turn{
		"sidecar":         turn{path: "/mcp", request: request, response: response}.with("genaitool", "delete_user"),
		"without bodies":  turn{path: "/mcp"}.with("genaitool", "delete_user"),
		"KServe's logger": {path: noPath, request: request, response: response},
	} {
		if got := newFixture(t, PipelineOptions{}).row(call.events(1)...).CalledTools; got != "delete_user" {
			t.Errorf("%s: called tools = %q, want delete_user", name, got)
		}
	}
}
