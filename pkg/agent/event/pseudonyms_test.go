/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/text/encoding/unicode"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/pseudonym"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

const (
	userRule    = "redact: {pseudonyms: [userid]}\n"
	sessionRule = "redact: {pseudonyms: [sessionid]}\n"
	listed      = "sidenotepseudonyms"
)

var testKey, _ = pseudonym.ParseKey([]byte("made-up-key-of-at-least-32-bytes-0123"))

func builderWithKey(t testing.TB, settingsYAML string, key *pseudonym.Key) *event.Builder {
	t.Helper()
	settings, unknownFields, err := agentconfig.Settings{}.Override([]byte(settingsYAML))
	if err != nil || len(unknownFields) > 0 {
		t.Fatalf("%s: got %v and the unknown fields %q", settingsYAML, err, unknownFields)
	}
	settings.Payload = cmp.Or(settings.Payload, agentconfig.PayloadAll)
	settings.MaxPayloadBytes = cmp.Or(settings.MaxPayloadBytes, 1<<20)
	return event.NewBuilder(settings, event.Pod{PseudonymKey: key})
}

func exchangeWithHeaders(builder *event.Builder, target string, header http.Header) *event.Exchange {
	request := httptest.NewRequest(http.MethodPost, target, nil)
	maps.Copy(request.Header, header)
	exchange := builder.NewExchange(request, "id", time.Now())
	exchange.Sampled = true
	return exchange
}

func form(user string) string {
	return "--b\r\nContent-Disposition: form-data; name=\"user\"\r\n\r\n" + user + "\r\n--b--\r\n"
}

func inUTF16(text string) string {
	encoded, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(text)
	return encoded
}

func inFrame(message string) string {
	return "\x00\x00\x00\x00" + string(rune(len(message))) + message
}

func TestPseudonymizedRequest(t *testing.T) {
	p := testKey.Pseudonym
	ada, quoted := p("ada@example.com"), func(value string) string { return strconv.Quote(p(value)) }
	agentID := func(session string) string {
		return `{"device_id":"5e","account_uuid":"","session_id":"` + session + `"}`
	}
	claudeCode := func(session string) string { return `{"metadata":{"user_id":` + strconv.Quote(agentID(session)) + `}}` }
	long := strings.Repeat("a", 9<<10)
	const letta = `{"user":"user-00000000-0000-4000-8000-000000000000"}`
	const tensors = `{"user":"ada@example.com","inputs":[{"parameters":{"binary_data_size":12}}]}`
	for name, test := range map[string]struct {
		settings, target, body string
		header                 http.Header
		change                 func(*event.Body)
		hasNoKey               bool
		want                   map[string]string
	}{
		"every field": {
			body: `{"user":"Ada@Example.com", "safety_identifier":"s", "metadata":{"user_id":7}, "us\u0065r":"b"}`,
			want: map[string]string{
				"data": `{"user":"` + ada + `", "safety_identifier":` + quoted("s") + `, "metadata":{"user_id":` + quoted("7") +
					`}, "us\u0065r":` + quoted("b") + `}`,
				listed: "data,userid", "sidenoteredacted": "",
			},
		},
		"the same text elsewhere": {
			body: `{"messages":[{"user":"ada","content":"{\"user\":\"ada\"}"}],"user":{},"a":{"user":[1]},"safety_identifier":null}`,
			want: map[string]string{listed: "", "bodybytes": ""},
		},
		"object and list": {
			settings: userRule + "fields: {mail: user.email}", body: `{"user":{"email":"ada@example.com"},"safety_identifier":[1]}`,
			want: map[string]string{
				"data": `{"user":"***","safety_identifier":"***"}`, "sidenoteredacted": "data", "mail": ada, "userid": "",
			},
		},
		"object beside an ID": {
			settings: userRule + "maxPayloadBytes: 60", body: `{"user":{"a":1},"safety_identifier":"s"}`,
			want: map[string]string{"omitted": "redaction", "userid": p("s")},
		},
		"object that the rule does not name": {
			settings: "{redact: {pseudonyms: [sessionid, who]}, fields: {who: user.id, age: user.age}}", body: `{"user":{"id":1,"age":7}}`,
			want: map[string]string{"data": `{"user":{"id":` + quoted("1") + `,"age":7}}`, "age": "7", "sidenoteredacted": ""},
		},
		"object in a form": {
			body: "user%5Bname%5D=Ada&metadata[a]=b&metadata[user_id]=b&username=c",
			want: map[string]string{
				"data":             "user%5Bname%5D=%2A%2A%2A&metadata[a]=" + p("b") + "&metadata[user_id]=" + p("b") + "&username=c",
				"sidenoteredacted": "data",
			},
		},
		"copies": {
			settings: userRule + "fields: {who: metadata.a, deep: metadata.b.c}",
			body:     `{"model":"7","metadata":{"a":"7","b":{"c":"7"},"d":7,"e":"77","session_id":"s"},"user":7}`,
			want: map[string]string{
				"data": `{"model":"7","metadata":{"a":` + quoted("7") + `,"b":{"c":"7"},"d":7,"e":"77","session_id":"s"},"user":` +
					quoted("7") + `}`,
				"who": p("7"), "deep": "7", "genairequestmodel": "7",
			},
		},
		"no copies without a user or a session": {
			settings: "{redact: {pseudonyms: [who]}, fields: {who: a}}", body: `{"a":"b","metadata":{"a":"b"},"prompt_cache_key":"b"}`,
			want: map[string]string{"data": `{"a":` + quoted("b") + `,"metadata":{"a":"b"},"prompt_cache_key":"b"}`},
		},
		"copy of an ID that is too long to keep": {
			body: `{"user":"` + long + `","metadata":{"a":"` + long + `"}}`,
			want: map[string]string{"data": `{"user":` + quoted(long) + `,"metadata":{"a":` + quoted(long) + `}}`},
		},
		"MCP's baggage": {
			settings: userRule + "sources: {userid: {baggage: user.id}}", target: "/mcp",
			body: `{"params":{"_meta":{"baggage":"a=ada, user.id = ada%40example.com;p=1,user.id=5%,user.id"}}}`,
			want: map[string]string{
				"data": `{"params":{"_meta":{"baggage":"a=ada, user.id =` + ada + `;p=1,user.id=` + p("5%") + `,user.id"}}}`,
			},
		},
		"short names": {
			settings: "{redact: {pseudonyms: [user, session]}, headers: {user: X-User}}", body: `{"user":"a"}`,
			header: http.Header{"X-User": {"b"}, "X-Session-Id": {"c"}, "Thread-Id": {"d"}},
			want:   map[string]string{"data": `{"user":` + quoted("a") + `}`, "user": p("b"), "sessionid": p("c"), "threadid": p("d")},
		},
		"number as pandas writes it": {body: `{"user":12345.0}`, want: map[string]string{"data": `{"user":` + quoted("12345") + `}`}},
		"number that a string outranks": {
			body: `{"user":1,"safety_identifier":"s"}`,
			want: map[string]string{"data": `{"user":` + quoted("s") + `,"safety_identifier":` + quoted("s") + `}`},
		},
		"coding agent": {body: claudeCode("c4"), want: map[string]string{"data": `{"metadata":{"user_id":` + quoted("5e") + `}}`}},
		"coding agent in another attribute": {
			settings: "{redact: {pseudonyms: [enduser]}, fields: {enduser: metadata.user_id}}", body: claudeCode("c4"),
			want: map[string]string{"data": `{"metadata":{"user_id":` + quoted("5e") + `}}`, "enduser": p(agentID("c4"))},
		},
		"coding agent's ID as the session": {
			settings: userRule + "fields: {sessionid: metadata.user_id}", body: claudeCode("c4"),
			want: map[string]string{"sessionid": p(agentID("c4"))},
		},
		"only its session": {
			settings: sessionRule, body: claudeCode("c4"), header: http.Header{"X-Claude-Code-Session-Id": {"c4"}},
			want: map[string]string{"data": claudeCode(p("c4")), "sessionid": p("c4"), listed: "data,sessionid"},
		},
		"threads": {
			settings: sessionRule, header: http.Header{"Thread-Id": {"t"}, "X-Parent-Session-Id": {"s"}},
			want: map[string]string{"threadid": p("t"), "parentthreadid": p("s"), listed: "parentthreadid,threadid"},
		},
		"default ID": {body: letta, want: map[string]string{"data": letta, listed: ""}},
		"never twice": {
			settings: userRule + "headers: {userid: X-User}", body: `{"user":"` + ada + `"}`, header: http.Header{"X-User": {ada}},
			hasNoKey: true, want: map[string]string{"data": `{"user":"` + ada + `"}`, "userid": ada, listed: ""},
		},
		"values and patterns": {
			settings: `{redact: {pseudonyms: [userid], values: [email, secret], patterns: ['HEX=[0-9a-f]{6}']}, fields: {userid: user}}`,
			body:     `{"user":"ada@example.com"}`,
			want:     map[string]string{"data": `{"user":"` + ada + `"}`, "userid": ada, "sidenoteredacted": ""},
		},
		"pattern beside a pseudonym": {
			settings: `redact: {patterns: ['ID=[0-9a-f]+ is \w+']}`, body: `{"a":"` + ada + ` is Ada"}`,
			want: map[string]string{"data": `{"a":"` + ada[:13] + `<ID>"}`},
		},
		"rule for the field": {
			settings: "redact: {pseudonyms: [userid], fields: [user]}", body: `{"user":"ada"}`,
			want: map[string]string{"data": `{"user":"***"}`, "sidenoteredacted": "data,userid"},
		},
		"attribute's field": {
			settings: "{redact: {pseudonyms: [customer]}, fields: {customer: instances.0.1, copy: instances.0.1, age: instances.0.0}}",
			target:   predictPath, body: `{"user":"u","instances":[[41,1007],[42,1008]]}`,
			want: map[string]string{
				"data":     `{"user":"u","instances":[[41,` + quoted("1007") + `],[42,1008]]}`,
				"customer": p("1007"), "copy": p("1007"), "age": "41", listed: "copy,customer,data",
			},
		},
		"baggage": {
			settings: userRule + "sources: {userid: {baggage: user.id}}", header: http.Header{"Baggage": {"user.id=ada%40example.com"}},
			want: map[string]string{"userid": ada, listed: "userid"},
		},
		"request ID": {
			settings: "redact: {pseudonyms: [requestid]}", header: http.Header{"X-Request-Id": {"r-1"}},
			want: map[string]string{"requestid": p("r-1")},
		},
		"fixed value": {settings: userRule + "metadata: {userid: batch}", want: map[string]string{"userid": "batch", listed: ""}},
		"without a key": {
			settings: userRule + "headers: {userid: X-User}", body: `{"user":"ada"}`, header: http.Header{"X-User": {"ada"}},
			hasNoKey: true, want: map[string]string{"data": `{"user":"***"}`, "userid": "", listed: "data,userid", "sidenoteredacted": ""},
		},
		"without data": {
			body: `{"user":"ada@example.com","messages":[`, change: func(b *event.Body) { b.Size = 2 << 20 },
			want: map[string]string{"data": "", "userid": ada, listed: "userid"},
		},
		"grown beyond the limit": {
			settings: userRule + "maxPayloadBytes: 30", body: `{"user":"ada@example.com"}`,
			want: map[string]string{"data": "", "omitted": "redaction", "userid": ada},
		},
		"no memory": {
			body: `{"user":"ada@example.com"}`, change: func(b *event.Body) { b.TryReserve = func(int64) bool { return false } },
			want: map[string]string{"data": "", "omitted": "memory", "userid": ada},
		},
		"truncated copy": {
			body: `{"user":"ada","metadata":{"a":"ad`, want: map[string]string{"data": `{"user":` + quoted("ada") + `,"metadata":{"a":"***"`},
		},
		"truncated value": {body: `{"user":"ada@exa`, want: map[string]string{"data": `{"user":"***"`}},
		"form":            {target: "/v1/audio/transcriptions", body: form("ada@example.com"), want: map[string]string{"data": form(ada)}},
		"URL-encoded":     {body: "a=1&user=ada%40example.com", want: map[string]string{"data": "a=1&user=" + ada}},
		"UTF-16":          {body: inUTF16(`{"user":"ada@example.com"}`), want: map[string]string{"data": inUTF16(`{"user":"` + ada + `"}`)}},
		"Connect": {
			body: inFrame(`{"user":"ada@example.com"}`), change: func(b *event.Body) { b.ContentType = "application/connect+json" },
			want: map[string]string{"data": inFrame(`{"user":"` + ada + `"}`)},
		},
		"binary tensors": {
			target: "/v2/models/m/infer", body: tensors + `{"user":"b"}`,
			change: func(b *event.Body) { b.InferenceHeaderLength = strconv.Itoa(len(tensors)) },
			want: map[string]string{
				"data":               strings.Replace(tensors, "ada@example.com", ada, 1) + `{"user":"b"}`,
				"inferenceheaderlen": strconv.Itoa(len(tensors) - len("ada@example.com") + len(ada)),
			},
		},
		"KServe's metadata": {
			settings: userRule + "profile: kserve\nheaders: {userid: X-User, tenant: X-Tenant}", body: "{}",
			header: http.Header{"X-User": {"ada@example.com"}, "X-Tenant": {"north"}},
			want:   map[string]string{"metadata": `{"X-Tenant":["north"]}`, "userid": ada},
		},
	} {
		t.Run(name, func(t *testing.T) {
			key := testKey
			if test.hasNoKey {
				key = nil
			}
			builder, body := builderWithKey(t, cmp.Or(test.settings, userRule), key), wholeBody(test.body)
			if test.change != nil {
				test.change(&body)
			}
			e, _ := builder.Request(exchangeWithHeaders(builder, cmp.Or(test.target, chatPath), test.header), &body)
			checkEvent(t, e, test.want)
			if string(body.Data) != test.body {
				t.Errorf("the captured body has become %s", body.Data)
			}
		})
	}
}

// The ID is not the claim of its request, so only the body shows that the attributes repeat it.
func TestCopyOfAnIDInABodyThatNoEventHas(t *testing.T) {
	const sources = "fields: {asked: metadata.a, other: metadata.b}\nsources: {answered: {responseField: metadata.c}}\n"
	const request = `{"user":"u","metadata":{"a":"ada","b":"x"},"prompt_cache_key":"ada"}`
	const response = `{"metadata":{"c":"bo"},"safety_identifier":"bo"}`
	want := map[string]string{"asked": testKey.Pseudonym("ada"), "answered": testKey.Pseudonym("bo"), "other": "x"}
	strict := builderWithKey(t, sources+userRule, testKey)
	for _, builder := range []*event.Builder{strict, builderWithKey(t, sources, testKey)} {
		for name, lose := range map[string]func(*event.Exchange, *event.Body){
			"unsampled": func(*event.Exchange, *event.Body) {},
			"released":  func(x *event.Exchange, body *event.Body) { builder.ReleaseRequest(x, body) },
			"too large": func(x *event.Exchange, body *event.Body) {
				scanner := x.Decoder().NewRequestScanner(body.ContentType, builder.FieldPaths()...)
				scanner.Write(body.Data)
				body.Data, body.ScannedFields = body.Data[:5], scanner.Fields(builder.FieldPaths())
			},
		} {
			t.Run(name, func(t *testing.T) {
				exchange, body := startUnsampledBodies(builder), wholeBody(request)
				lose(exchange, &body)
				builder.Request(exchange, &body)
				e := answer(builder, exchange, response)
				checkEvent(t, strict.Restrict(e, exchange.Origin()).Event, want)
			})
		}
	}
}

func TestPseudonymsInMalformedJSON(t *testing.T) {
	const broken = `{"messages":[{"role":"user","content":"user: a 27" screen"}]`
	for body, isOmitted := range map[string]bool{
		broken + `,"user":"ada"}`:                         true,
		broken + `,"us\u0065r" : 7}`:                      true,
		broken + `,"metadata":{"user_id":"ada"}}`:         true,
		broken + `,"order":{"ids":["ada"]}}`:              true,
		`{"order":{"ids":[["a"b"],"ada"]}}`:               true,
		`{"user":"a","metadata":{"b":"27"","c":"a"}}`:     true,
		`{"a":"b"}","metadata":{"user_id":"ada"}}`:        true,
		`{"user":"O"Brien"}`:                              true,
		`{"user":Ada Lovelace}`:                           true,
		`{"metadata":{"a":"b","user":"ada"}` + "\n":       true,
		`'{"user":"ada"}'`:                                true,
		`{“user”: “ada”}`:                                 true,
		`'Tis the user: a fool`:                           false,
		`'user': this key names the caller`:               false,
		`'"{\"user\":\"ada\"}"'`:                          true,
		`'[INST] Why is "user": 1`:                        false,
		`{'user': 'ada'}`:                                 true,
		`{a: 1, user: "ada"}`:                             true,
		`{\"user\":\"ada\"}`:                              true,
		` "{\"user\": \"ada\"}"`:                          true,
		`"{\u0022user\u0022:\u0022ada\u0022}"`:            true,
		`"\"{\\\"user\\\":\\\"ada\\\"}\""`:                true,
		"data: {\"a\":\"27\" x\",\"user\":\"ada\"}\n\n":   true,
		inUTF16(broken + `,"user":"ada"}`):                true,
		broken + `}`:                                      false,
		broken + `,"metadata":{"a":"b"},"username":"c"}`:  false,
		`{"user":"ada",` + broken[1:] + `}`:               false,
		`{"user":null,"safety_identifier":{"user":"a"},}`: false,
		`{"a":"Why is {\"user\": 1} refus`:                false,
		"{\"a\":\"\\\"user\\\":\"}\n{\"user\":\"ada\"}\n": false,
		"data: {\"a\":\"\\\"user\\\":\"}\nid: 1\n\n":      false,
		`[INST] Why is "user": 1 refused?`:                false,
		`Why is "user": 1 refused?`:                       false,
		`"Translate \"user\": into French"`:               true,
		`"Translate \"user\" into French: now"`:           false,
	} {
		builder := builderWithKey(t, "{redact: {pseudonyms: [userid, who]}, fields: {who: order.ids.1}}", testKey)
		e, reason := builder.Request(exchangeWithHeaders(builder, chatPath, nil), new(wholeBody(body)))
		if (reason == event.OmittedRedaction) != isOmitted || (len(e.Data()) == 0) != isOmitted {
			t.Errorf("%s: got %s and the reason %q, want omitted = %t", body, e.Data(), reason, isOmitted)
		}
		if strings.Contains(string(e.Data()), `"ada"`) {
			t.Errorf("%s: got %s", body, e.Data())
		}
	}
}

func TestErrorIsOmittedOnlyIfItMayQuoteAnID(t *testing.T) {
	const ada, long = `{"user":"ada"}`, `{"user":"Zoë \"Z\" de\\Vries"}`
	for _, test := range []struct {
		request, header, message, contentType string
		isOmitted                             bool
	}{
		{request: ada, message: "The context has 8192 tokens"},
		{request: ada, message: `{"user":"ada"}`},
		{request: ada, message: "ADA", isOmitted: true},
		{request: ada, message: "&#97;d%61", isOmitted: true},
		{request: ada, message: inUTF16("Not ada"), isOmitted: true},
		{request: ada, message: "YWRh", contentType: "application/grpc-web-text", isOmitted: true},
		{request: "{}", message: "YWRh", contentType: "application/grpc-web-text"},
		{request: long, message: `Zoë "Z"...`},
		{request: long, message: `ZO\u00cb \"Z\" ...`, isOmitted: true},
		{request: long, message: `...de\\\\Vries`, isOmitted: true},
		{request: long, message: "Zo%C3%AB+%22Z%22+", isOmitted: true},
		{request: `{"user":1.2345E4,"safety_identifier":"zz"}`, message: "Not 12345", isOmitted: true},
		{request: `{"prompt_cache_key":"k-1"}`, message: "Not k-1", isOmitted: true},
		{request: `{"user":{"a":"b"}}`, message: "No", isOmitted: true},
		{request: `{'user':'ada'}`, message: "No", isOmitted: true},
		{request: "{}", header: "bob", message: "No"},
		{request: "{}", header: "bob", message: "Not Bob", isOmitted: true},
		{request: "{}", header: strings.Repeat("b", 2<<10), message: "No", isOmitted: true},
	} {
		builder := builderWithKey(t, userRule+"headers: {userid: X-User}", testKey)
		exchange := exchangeWithHeaders(builder, predictPath, http.Header{"X-User": {test.header}})
		builder.Request(exchange, new(wholeBody(test.request)))
		response := event.Response{Body: wholeBody(test.message), Status: http.StatusBadRequest}
		response.ContentType = test.contentType
		if e, _ := builder.Response(exchange, &response); (len(e.Data()) == 0) != test.isOmitted {
			t.Errorf("%.200v: got %q", test, e.Data())
		}
	}
}

// A mask would make all users one, and hide the row from the count of anonymous ones.
func TestMaskDoesNotBecomeTheUser(t *testing.T) {
	builder := builderWithKey(t, "{redact: {pseudonyms: [enduser]}, fields: {enduser: user}}", nil)
	e, _ := builder.Request(exchangeWithHeaders(builder, chatPath, nil), new(wholeBody(`{"user":"ada"}`)))
	checkEvent(t, builder.Strip(e, event.OmittedSize), map[string]string{"userid": "", "enduser": ""})
}

func TestPseudonymizedResponse(t *testing.T) {
	const withUser, refusal = `{"user":"ada"}`, `{"error":{"type":"no quota for ada","message":"ada is over quota"}}`
	const frame = "data: {\"type\":\"response.created\",\"response\":{\"id\":\"r\",\"user\":%q}}\n\n"
	const task = `{"result":{"task":{"contextId":%[1]q,"history":[{"contextId":%[1]q}]}}}`
	ada := testKey.Pseudonym("ada")
	omitted := map[string]string{"data": "", "omitted": "redaction", "genaierrortype": "_OTHER"}
	for name, test := range map[string]struct {
		settings, target, request, response string
		status                              int
		hasClientLeft                       bool
		want                                map[string]string
	}{
		"repeated user": {
			target: predictPath, request: withUser, response: withUser, want: map[string]string{"data": `{"user":"` + ada + `"}`},
		},
		"session that the server has named": {
			settings: sessionRule, target: "/message:send", request: "{}", response: fmt.Sprintf(task, "ada"),
			want: map[string]string{"data": fmt.Sprintf(task, ada), listed: "data,sessionid"},
		},
		"batch of JSON-RPC": {
			settings: sessionRule, target: "/", request: "{}", response: "[" + fmt.Sprintf(task, "ada") + "]",
			want: map[string]string{"data": "[" + fmt.Sprintf(task, ada) + "]"},
		},
		"frame after plain text": {
			target: predictPath, request: withUser, response: "data: [\"a\r\n\r\ndata: " + withUser + "\n\n",
			want: map[string]string{"data": "data: [\"a\r\n\r\ndata: {\"user\":\"" + ada + "\"}\n\n"},
		},
		"response's field": {
			settings: "{redact: {pseudonyms: [who]}, sources: {who: {responseField: a.b}}}", target: predictPath,
			request: "{}", response: `{"a":{"b":"ada"}}`,
			want: map[string]string{"data": `{"a":{"b":"` + ada + `"}}`, "who": ada},
		},
		"error":                  {request: withUser, response: refusal, status: 429, want: omitted},
		"error without request":  {response: refusal, status: 429, want: omitted},
		"error without any user": {request: "{}", response: refusal, status: 429, want: map[string]string{"data": refusal}},
		"field of an error": {
			settings: userRule + "sources: {why: {responseField: error.message}}", request: withUser, response: refusal, status: 429,
			want: map[string]string{"why": ""},
		},
		"field of an error without the ID": {
			settings: userRule + "sources: {why: {responseField: error.message}}", request: `{"user":"bob"}`, response: refusal,
			status: 429, want: map[string]string{"why": "ada is over quota", "genaierrortype": "no quota for ada", "data": refusal},
		},
		"error after redaction": {
			settings: "redact: {pseudonyms: [userid], fields: [pay]}", request: `{"user":"bob","pay":1}`, response: refusal,
			status: 429, want: omitted,
		},
		"stopped stream": {
			target: "/v1/responses", request: withUser, response: fmt.Sprintf(frame, "ada"), hasClientLeft: true,
			want: map[string]string{"data": fmt.Sprintf(frame, ada), "endedby": "client"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			builder := builderWithKey(t, cmp.Or(test.settings, userRule), testKey)
			exchange := exchangeWithHeaders(builder, cmp.Or(test.target, chatPath), nil)
			if test.request != "" {
				builder.Request(exchange, new(wholeBody(test.request)))
			}
			response := event.Response{Body: wholeBody(test.response), Status: cmp.Or(test.status, 200)}
			response.HasClientLeft, response.Complete = test.hasClientLeft, !test.hasClientLeft
			e, _ := builder.Response(exchange, &response)
			checkEvent(t, e, test.want)
		})
	}
}

// KServe's format sends a failure as a response, and has no event without a body.
func TestKServeFormatDropsAnErrorThatMayQuoteTheUser(t *testing.T) {
	for name, test := range map[string]struct {
		status     int
		grpcStatus string
		isSent     bool
	}{
		"success":      {status: 200, isSent: true},
		"gRPC success": {status: 200, grpcStatus: "0", isSent: true},
		"error":        {status: 429},
		"gRPC error":   {status: 200, grpcStatus: "8"},
		"redirect":     {status: 302},
	} {
		settings, _ := agentconfig.ParseSettings([]byte(userRule + "headers: {userid: x-user}\nprofile: kserve\npayload: All"))
		settings.MaxPayloadBytes, settings.LogsAllResponses = 1<<10, true
		builder := event.NewBuilder(settings, event.Pod{PseudonymKey: testKey})
		exchange := exchangeWithHeaders(builder, predictPath, http.Header{"X-User": {"ada"}})
		builder.Request(exchange, new(wholeBody("{}")))
		response := event.Response{Body: wholeBody("no quota for ada"), Status: test.status, GRPCStatus: test.grpcStatus}
		if e, reason := builder.Response(exchange, &response); (e != nil) != test.isSent {
			t.Errorf("%s: got an event = %t and the reason %q, want %t", name, e != nil, reason, test.isSent)
		}
	}
}

// clearMark is a part of every ID that a rule covers, and of nothing else.
const clearMark = "90817263"

// randomCall is an exchange that names its user, its session and a customer in some of the ways that clients do.
type randomCall struct {
	*rand.Rand
	target   string
	header   http.Header
	request  event.Body
	response event.Response
}

func (c *randomCall) pick(choices ...string) string {
	return choices[c.IntN(len(choices))]
}

// id returns an ID as JSON.
func (c *randomCall) id() string {
	id := strconv.Itoa(1+c.IntN(99)) + clearMark
	agent := strconv.Quote(`{"device_id":"` + id + `","account_uuid":"` + c.pick("", "a"+id) + `","session_id":"s` + id + `"}`)
	return c.pick(id, id+".0", `"`+id+`"`, `"Ada`+id+`@Example.com"`, `"\u00e9 \"`+id+`"`, agent)
}

func (c *randomCall) object(fields ...string) string {
	for _, format := range []string{
		`"user":%s`, `"us\u0065r" : %s`, `"safety_identifier":%s`, `"metadata":{"a":[1],"user_id":%s}`, `"order":{"ids":[0,%s]}`,
	} {
		if c.IntN(2) == 0 {
			fields = append(fields, fmt.Sprintf(format, c.id()))
		}
	}
	c.Shuffle(len(fields), func(i, j int) { fields[i], fields[j] = fields[j], fields[i] })
	return "{" + strings.Join(fields, ",") + "}"
}

func newRandomCall(random *rand.Rand) *randomCall {
	c := &randomCall{Rand: random, target: "/v1/responses", header: http.Header{}}
	for _, name := range []string{"X-User", "X-Session-Id", "Thread-Id", "X-Parent-Session-Id"} {
		if c.IntN(2) == 0 {
			c.header.Set(name, c.pick("é", "Ada@")+clearMark)
		}
	}
	c.header.Set("Baggage", c.pick("a=b", "a=b,user.id="+url.QueryEscape("ada@"+clearMark)+";p"))

	request := c.object(`"model":"m"`, `"input":"`+strings.Repeat("Hello ", c.IntN(100))+`"`)
	response := c.object(`"id":"r"`, `"object":"response"`, `"status":"completed"`, `"output":[]`)
	switch c.IntN(8) {
	case 0:
		message := `{"contextId":"s` + clearMark + `","messageId":"1","parts":[]}`
		c.target, request = "/message:send", `{"message":`+message+`}`
		response = `{"task":{"contextId":"s` + clearMark + `","status":{"message":` + message + `},"history":[` + message + `]}}`
	case 1:
		c.target, request = "/v1/audio/transcriptions", form("ada"+clearMark)
	case 2:
		request = inUTF16(request)
	case 3, 4:
		response = "event: response.created\ndata: {\"type\":\"response.created\",\"response\":" + response + "}\n\n" +
			"data: {\"type\":\"response.completed\",\"response\":" + response + "}\n\n"
	}
	c.request, c.response = wholeBody(request), event.Response{Body: wholeBody(response), Status: http.StatusOK}

	switch cut := 1 + c.IntN(len(response)); c.IntN(8) {
	case 0:
		c.request.Data = c.request.Data[:c.IntN(len(request))] // It is above the limit.
	case 1:
		c.response.Body = wholeBody(response[:cut])
		c.response.Complete, c.response.HasClientLeft = false, c.IntN(2) == 0
	case 2:
		if strings.Contains(request, clearMark) {
			c.response.Status = http.StatusForbidden
			c.response.Body = wholeBody(`{"error":{"type":"blocked ` + clearMark + `","message":"` + clearMark + ` is blocked"}}`)
		}
	}
	return c
}

// events returns the events of the call in the order request, response and usage, with nil for a missing one.
func (c *randomCall) events(builder *event.Builder, isSampled, skipsRequest bool) (events [3]*event.Event, _ event.Origin) {
	x, request, response := exchangeWithHeaders(builder, c.target, c.header), c.request, c.response
	x.Sampled, x.SamplesBodies = isSampled, !isSampled
	if !skipsRequest {
		events[0], _ = builder.Request(x, &request)
	}
	events[1], _ = builder.Response(x, &response)
	if x.HasUsageEvent {
		events[2] = builder.Usage(x, &response)
	}
	return events, x.Origin()
}

// derivedUser returns the user that the table derives from an event.
func derivedUser(e *event.Event) string {
	attributes := maps.Collect(event.Attributes(e))
	if user := attributes["userid"]; user != "" {
		return user
	}
	body := payload.Body{ContentType: e.DataContentType(), Data: e.Data()}
	return payload.ForPath(e.Subject()).RequestClaims(body).User.Value
}

// No event has an ID that the rule covers, in any form that delivery can give it, even if it was built before the rule.
// With a key, a request names the pseudonym of the user that it would have named.
func TestNoClearIDLeaves(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 91))
	const smallLimit = 300
	shortener := builderWithKey(t, fmt.Sprint("maxPayloadBytes: ", smallLimit), nil)
	withData, withUser := 0, 0
	for range 1000 {
		c := newRandomCall(random)
		sources := c.pick("", "headers: {userid: X-User}\n", "sources: {userid: {baggage: user.id}}\n")
		settings := sources + "fields: {customer: order.ids.1}\n" +
			c.pick("", "", "usageEvents: true\n", "profile: kserve\n") + c.pick("", "", "", "payload: None\n") +
			c.pick("", "streams: frames\n") + c.pick("", "maxPayloadBytes: 400\n")
		rule := "redact: {pseudonyms: [userid, sessionid, customer]" + c.pick("}", ", values: [email, phone, card, secret]}")
		key := []*pseudonym.Key{testKey, testKey, nil}[c.IntN(3)]
		before, builder := builderWithKey(t, settings, key), builderWithKey(t, settings+rule, key)
		isSampled, skipsRequest := c.IntN(4) > 0 || strings.Contains(settings, "kserve"), c.IntN(8) == 0

		clear, origin := c.events(before, isSampled, skipsRequest)
		built, _ := c.events(builder, isSampled, skipsRequest)
		for i := range clear {
			forms := []*event.Event{built[i]}
			if clear[i] != nil {
				if builder.Permits(clear[i], origin) {
					t.Fatalf("%s: an earlier event would be sent as it is", rule)
				}
				forms = append(forms, builder.Restrict(clear[i], origin).Event)
			}
			for _, e := range forms {
				if e != nil && event.CanShorten(e) {
					forms = append(forms, builder.Strip(e, event.OmittedSize))
				}
				if e != nil && event.CanShorten(e) && len(e.Data()) > smallLimit {
					forms = append(forms, shortener.Shorten(e, event.OmittedMemory))
				}
			}
			for form, e := range forms {
				if e == nil {
					continue
				}
				attributes, _ := json.Marshal(maps.Collect(event.Attributes(e)))
				text := string(attributes) + strings.ReplaceAll(string(e.Data()), "\x00", "")
				describe := func() string {
					return fmt.Sprintf("form %d with\n%s\nof %q\nand %q\nis %s", form, settings+rule, c.request.Data, c.response.Data, text)
				}
				if strings.Contains(text, clearMark) || strings.Contains(text, `"userid":"***"`) {
					t.Fatalf("got a clear or a masked ID: %s", describe())
				}
				if len(e.Data()) > 0 {
					withData++
				}
				if i > 0 || key == nil || clear[i] == nil || derivedUser(clear[i]) == "" {
					continue
				}
				// A configured attribute is never filled from a body that the event has lost.
				if want := key.Pseudonym(derivedUser(clear[i])); derivedUser(e) == want {
					withUser++
				} else if sources == "" || len(e.Data()) > 0 {
					t.Fatalf("got the user %q, want %q: %s", derivedUser(e), want, describe())
				}
			}
		}
	}
	if withData < 1000 || withUser < 300 {
		t.Errorf("only %d events had data, and %d a user", withData, withUser)
	}
}

// BenchmarkPseudonyms measures the time to build both events of a chat that names its user.
func BenchmarkPseudonyms(b *testing.B) {
	const answer = `{"id":"c","choices":[{"message":{"role":"assistant","content":"Hi"},"finish_reason":"stop"}]}`
	w := bodyWriter{Rand: rand.New(rand.NewPCG(1, 2)), prose: readLines(b, "../../../docs/guides/*.md")}
	for _, size := range []int{1_000, 600_000} {
		chat := w.chat(size, `"user":"ada@example.com",`, func() string { return w.excerpt(w.prose, 2) })
		for _, rule := range []string{"", "userid", "userid,sessionid"} {
			b.Run(fmt.Sprintf("%dKB/[%s]", size/1000, rule), func(b *testing.B) {
				builder, request := builderWithKey(b, "redact: {pseudonyms: ["+rule+"]}", testKey), wholeBody(chat)
				buffer := make([]byte, 0, 2*len(chat))
				request.NewBuffer = func(int) []byte { return buffer } // The sidecar has a pool.
				httpRequest := httptest.NewRequest(http.MethodPost, chatPath, nil)
				b.ReportAllocs()
				for b.Loop() {
					exchange := builder.NewExchange(httpRequest, "id", time.Time{})
					exchange.Sampled = true
					if _, reason := builder.Request(exchange, &request); reason != "" {
						b.Fatalf("the body was omitted: %s", reason)
					}
					builder.Response(exchange, &event.Response{Body: wholeBody(answer), Status: http.StatusOK})
				}
			})
		}
	}
}
