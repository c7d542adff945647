/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table_test

import (
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	"github.com/parquet-go/parquet-go"

	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
)

// exchangeEvents returns the request and response events of an exchange at a path.
func exchangeEvents(path, request, response string, attributes ...string) []*cloudevents.Event {
	events := []*cloudevents.Event{
		event("request", 1, noon, request, attributes...),
		event("response", 1, noon, response, attributes...),
	}
	for _, e := range events {
		e.SetSubject(path)
	}
	return events
}

// onlyExchange returns the one exchange that matches a filter.
func onlyExchange(t *testing.T, in *table.Table, filter table.Filter) *table.Exchange {
	t.Helper()
	var found []*table.Exchange
	for x, err := range in.Find(t.Context(), filter) {
		if err != nil {
			t.Fatal(err)
		}
		found = append(found, x)
	}
	if len(found) != 1 {
		t.Fatalf("found %d exchanges, want 1", len(found))
	}
	return found[0]
}

func TestNamesInEncodedBodiesAreFoundAndErased(t *testing.T) {
	const name = "Erika Mustermann"
	// The name comes after more elements and bytes than the readable columns have.
	elements := strings.Repeat("\x40\x00\x00\x00"+strings.Repeat("x", 64), 1100) + "\x10\x00\x00\x00" + name
	tensorHeader := func(field string) string {
		const format = `{%q:[{"name":"t","datatype":"BYTES","parameters":{"binary_data_size":%d}}],"note":"J\u00fcrgen"}`
		return fmt.Sprintf(format, field, len(elements))
	}
	form := "--b\r\nContent-Disposition: form-data; name=\"padding\"\r\n\r\n" + strings.Repeat("x", 70_000) +
		"\r\n--b\r\nContent-Disposition: form-data; name=\"applicant\"\r\n\r\n" + name +
		"\r\n--b\r\nContent-Disposition: form-data; name=\"f\"; filename=\"id.jpg\"\r\n\r\n\xff\xd8\r\n--b--\r\n"
	const parts = `"parts":[{"text":"It is Eri"},{"text":"ka Mustermann"}]`
	const infer = "/v2/models/m/infer"

	for title, test := range map[string]struct {
		path, request, response, search string
		jsonBytes                       int
	}{
		"request tensor":      {infer, tensorHeader("inputs") + elements, "", name, len(tensorHeader("inputs"))},
		"response tensor":     {infer, "", tensorHeader("outputs") + elements, name, len(tensorHeader("outputs"))},
		"JSON before tensors": {infer, tensorHeader("inputs") + elements, "", "Jürgen", len(tensorHeader("inputs"))},
		"form":                {"/predict", form, "\xffanother string", name, 0},
		"parts of an artifact": {
			"/", `{}`, `{"jsonrpc":"2.0","id":1,"result":{"task":{"artifacts":[{` + parts + `}]}}}`, name, 0,
		},
		"parts of a prompt": {"/v1/models/g:generateContent", `{"contents":[{` + parts + `}]}`, `{}`, name, 0},
		"JSON lines":        {"/predict", `{}`, "{\"a\":\"Eri\"}\n{\"a\":\"ka Mustermann\"}\n", name, 0},
	} {
		for _, isFlushed := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/flushed=%t", title, isFlushed), func(t *testing.T) {
				to, clock := open(t, func(o *table.Options) { o.NoSync = true })
				jsonBytes := strconv.Itoa(test.jsonBytes)
				add(t, to, exchangeEvents(test.path, test.request, test.response, "inferenceheaderlen", jsonBytes)...)
				if isFlushed {
					clock.Time = clock.Add(48 * time.Hour)
					if err := pass(t, to); err != nil {
						t.Fatal(err)
					}
					requireRows(t, to.Dir, 1)
				}
				onlyExchange(t, to, table.Filter{Text: test.search, WithoutBodies: true})
				erased, err := to.Erase(t.Context(), table.Filter{Text: test.search})
				if err != nil || erased.Exchanges != 1 {
					t.Errorf("Erase() = %+v, %v, want one exchange", erased, err)
				}
			})
		}
	}
}

func TestPredictiveModelIsNamed(t *testing.T) {
	for _, test := range []struct{ path, response, want string }{
		{"/v1/models/cancer:predict", `{"predictions":[1]}`, "cancer"},
		{"/v2/models/cancer/infer", `{"outputs":[]}`, "cancer"},
		{"/v2/models/alias/infer", `{"model_name":"cancer","outputs":[]}`, "cancer"},
		{"/predict", `{"predictions":[1]}`, ""},
	} {
		to, _ := open(t, func(o *table.Options) { o.NoSync = true })
		add(t, to, exchangeEvents(test.path, `{}`, test.response)...)
		if got := onlyExchange(t, to, table.Filter{}).Model; got != test.want {
			t.Errorf("%s: model = %q, want %q", test.path, got, test.want)
		}
	}
}

func TestBinaryTensorsAreReadable(t *testing.T) {
	const header = `{"outputs":[{"name":"y","datatype":"INT32","shape":[1],"parameters":{"binary_data_size":4}}]}`
	to, _ := open(t, func(o *table.Options) { o.NoSync = true })
	jsonBytes := strconv.Itoa(len(header))
	add(t, to, exchangeEvents("/v2/models/m/infer", "", header+"\x07\x00\x00\x00", "inferenceheaderlen", jsonBytes)...)

	x := onlyExchange(t, to, table.Filter{})
	const want = `{"outputs":[{"name":"y","datatype":"INT32","shape":[1],"data":[7]}]}`
	if x.Output != want || x.Response != "" || len(x.ResponseBinary) != len(header)+4 {
		t.Errorf("output = %q, response = %q, response_binary = %q", x.Output, x.Response, x.ResponseBinary)
	}
}

func TestPartialQueryIsMarked(t *testing.T) {
	for name, test := range map[string]struct {
		attributes []string
		want       bool
	}{
		"recorded":     {[]string{"urlquery", "alt=sse"}, false},
		"not recorded": {[]string{"urlquerypartial", "true"}, true},
		"redacted":     {[]string{"urlquery", "api-version=1"}, true},
	} {
		to, _ := open(t, func(o *table.Options) { o.Redact = []string{"version"} })
		add(t, to, exchangeEvents("/predict", `{}`, `{}`, test.attributes...)...)
		if got := onlyExchange(t, to, table.Filter{}).QueryPartial; got != test.want {
			t.Errorf("%s: query_partial = %t, want %t", name, got, test.want)
		}
	}
}

func TestIdentityComesFromTheBodyIfNoAttributeHasIt(t *testing.T) {
	const chat, traceID, spanID = "/v1/chat/completions", "aa4148e9cc651050305149022643e945", "1123566d87cbc270"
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
		"user":              {path: chat, request: `{"user":"ada"}`, want: identity{user: "ada"}},
		"safety_identifier": {path: "/v1/responses", request: `{"safety_identifier":"ada"}`, want: identity{user: "ada"}},
		"metadata.user_id":  {path: "/v1/messages", request: `{"metadata":{"user_id":"ada"}}`, want: identity{user: "ada"}},
		"redacted user":     {path: chat, request: `{"user":"ada"}`, redact: []string{"user"}},
		"unknown API":       {path: "/predict", request: `{"user":"ada"}`},
		"userid attribute": {
			path: chat, request: `{"user":"ada"}`, attributes: []string{"userid", "bob"}, want: identity{user: "bob"},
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
	} {
		t.Run(name, func(t *testing.T) {
			to, _ := open(t, func(o *table.Options) { o.NoSync, o.Redact = true, test.redact })
			add(t, to, exchangeEvents(test.path, test.request, test.response, test.attributes...)...)
			x := onlyExchange(t, to, table.Filter{})
			if got := (identity{x.User, x.Session, x.TraceID, x.SpanID}); got != test.want {
				t.Errorf("identity = %+v, want %+v", got, test.want)
			}
		})
	}
}

func TestClaimedUserDoesNotDecideTheTeam(t *testing.T) {
	to, _ := open(t, func(o *table.Options) { o.TeamBy = "userid" })
	add(t, to, exchangeEvents("/v1/chat/completions", `{"user":"ada"}`, `{}`)...)
	onlyExchange(t, to, table.Filter{Where: map[string]string{"user_id": "ada"}})
	count, _, err := to.Count(t.Context(), table.Filter{Of: &table.Teams{By: "userid", Names: []string{"ada"}}})
	if err != nil || count != 0 {
		t.Errorf("the team has %d exchanges, %v", count, err)
	}
}

func TestCacheWriteTokensAreStored(t *testing.T) {
	to, clock := open(t, nil)
	add(t, to, exchangeEvents("/v1/messages", `{}`, `{}`, "genaicachewritetokens", "300")...)
	clock.Time = clock.Add(48 * time.Hour)
	if err := pass(t, to); err != nil {
		t.Fatal(err)
	}
	requireRows(t, to.Dir, 1)
	if got := onlyExchange(t, to, table.Filter{}).CacheWriteTokens; got == nil || *got != 300 {
		t.Errorf("cache_write_tokens = %v, want 300", got)
	}
}

func TestAgentResponsesAreDecodedAtAnyPath(t *testing.T) {
	for name, test := range map[string]struct {
		response   string
		attributes []string
	}{
		"A2A": {response: `{"result":{"message":{"messageId":"1","parts":[{"text":"Do"},{"text":"ne"}]}},"jsonrpc":"2.0"}`},
		"MCP": {
			response:   `{"jsonrpc":"2.0","id":1,"result":{"content":[{"type":"text","text":"Done"}]}}`,
			attributes: []string{"mcpmethod", "tools/call"},
		},
	} {
		to, _ := open(t, func(o *table.Options) { o.NoSync = true })
		add(t, to, exchangeEvents("/shop", "", test.response, test.attributes...)...)
		if got := onlyExchange(t, to, table.Filter{}).Output; got != "Done" {
			t.Errorf("%s: output = %q, want Done", name, got)
		}
	}
}

func TestUnsetFlagsAreNullAndOlderFilesAreReadable(t *testing.T) {
	to, clock := open(t, nil)
	add(t, to, exchangeEvents("/predict", `{"name":"Erika"}`, `{}`)...)
	clock.Time = clock.Add(48 * time.Hour)
	if err := pass(t, to); err != nil {
		t.Fatal(err)
	}
	files, err := filepath.Glob(filepath.Join(to.Dir, "day=*", "*.parquet"))
	if err != nil || len(files) != 1 {
		t.Fatalf("files = %q, %v, want one", files, err)
	}

	type flags struct {
		Redacted     *bool `parquet:"redacted"`
		QueryPartial *bool `parquet:"query_partial"`
	}
	rows, err := parquet.ReadFile[flags](files[0])
	if err != nil || len(rows) != 1 || rows[0] != (flags{}) {
		t.Errorf("rows = %+v, %v, want one with NULLs", rows, err)
	}

	type olderRow struct {
		Time    int64  `parquet:"time,timestamp(microsecond)"`
		Request string `parquet:"request,optional"`
	}
	if err := parquet.WriteFile(files[0], []olderRow{{Time: noon.UnixMicro(), Request: "Max"}}); err != nil {
		t.Fatal(err)
	}
	x := onlyExchange(t, to, table.Filter{Text: "Max"})
	if x.CacheWriteTokens != nil || x.Redacted || x.QueryPartial || x.SearchText != "" {
		t.Errorf("exchange = %+v, want the newer columns unset", x)
	}
}
