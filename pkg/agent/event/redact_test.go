/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event_test

import (
	"cmp"
	"maps"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

const (
	chatPath    = "/v1/chat/completions"
	predictPath = "/v1/models/m:predict"
	someRules   = "redact: {fields: [salary], values: [email], patterns: ['TICKET=T-[0-9]+']}\n"
)

func builderFor(t testing.TB, settingsYAML string) *event.Builder {
	t.Helper()
	settings, err := agentconfig.ParseSettings([]byte(settingsYAML))
	if err != nil {
		t.Fatal(err)
	}
	settings.Payload = cmp.Or(settings.Payload, agentconfig.PayloadAll)
	settings.MaxPayloadBytes = cmp.Or(settings.MaxPayloadBytes, 1<<20)
	return event.NewBuilder(settings, event.Pod{})
}

func wholeBody(data string) event.Body {
	return event.Body{ContentType: "application/json", Data: []byte(data), Size: int64(len(data)), Complete: true}
}

func startExchange(builder *event.Builder, target string) *event.Exchange {
	request := httptest.NewRequest(http.MethodPost, target, nil)
	request.Header.Set("X-User", "bob@example.com")
	exchange := builder.NewExchange(request, "id", time.Now())
	exchange.Sampled = true
	return exchange
}

// checkEvent compares the attributes in want, in which "data" stands for the data, and "" for an absent attribute.
func checkEvent(t *testing.T, e *event.Event, want map[string]string) {
	t.Helper()
	got := maps.Collect(event.Attributes(e))
	got["data"] = string(e.Data())
	for name, value := range want {
		if got[name] != value {
			t.Errorf("got %s %q, want %q", name, got[name], value)
		}
	}
}

func TestRedactedRequest(t *testing.T) {
	const mark = "sidenoteredacted"
	const chat = `{"model":"m","user":"ada@example.com","messages":[{"role":"user","content":"Hi"}]}`
	const tensorHeader = `{"parameters":{"api_key":"kkkk"},"inputs":[]}`
	for name, test := range map[string]struct {
		settings, target, body string
		change                 func(*event.Body)
		want                   map[string]string
	}{
		"nothing to redact": {settings: someRules, body: `{ "a":1.10 }`, want: map[string]string{"data": `{ "a":1.10 }`, mark: ""}},
		"credential":        {body: `{"password": "pppp"}`, want: map[string]string{"data": `{"password": "***"}`, mark: "data", "bodybytes": "20"}},
		"credential for KServe": {
			settings: "profile: kserve", body: `{"api_key":"kkkk"}`, want: map[string]string{"data": `{"api_key":"***"}`, mark: "data"},
		},
		"credential before tensors": {
			body: tensorHeader + "\x00\x01", change: func(b *event.Body) { b.InferenceHeaderLength = strconv.Itoa(len(tensorHeader)) },
			want: map[string]string{"inferenceheaderlen": strconv.Itoa(len(tensorHeader) - 1), mark: "data"},
		},
		"route of credentials": {
			target: "/v1/realtime/client_secrets", body: `{"a":1}`, want: map[string]string{"data": "", "omitted": "redaction"},
		},
		"rules": {
			settings: someRules, body: `{"salary":7,"note":"T-1 of ada@example.com"}`,
			want: map[string]string{"data": `{"salary":"***","note":"<TICKET> of <EMAIL_ADDRESS>"}`, mark: "data"},
		},
		"malformed": {
			settings: someRules, body: `{"salary" 7}`, want: map[string]string{"data": "", "omitted": "redaction", "bodybytes": "12"},
		},
		"grown too large": {
			settings: someRules + "maxPayloadBytes: 20", body: `["T-1","T-2","T-3"]`, want: map[string]string{"omitted": "redaction"},
		},
		"path and query": {
			settings: someRules + "payload: None", target: "/ask/ada@example.com?model=T-1", body: "{}",
			want: map[string]string{"subject": "/ask/<EMAIL_ADDRESS>", "urlquery": "", "urlquerypartial": "true", mark: "subject,urlquery"},
		},
		"model without a body": {
			settings: someRules + "payload: None", target: chatPath, body: `{"model":"ft:T-1","messages":[]}`,
			want: map[string]string{"genairequestmodel": "ft:<TICKET>", "omitted": "policy"},
		},
		"fields": {
			settings: someRules + "fields: {pay: salary, who: to, plan: plan}", body: `{"salary":7,"to":"ada@example.com","plan":"p"}`,
			want: map[string]string{"pay": "***", "who": "<EMAIL_ADDRESS>", "plan": "p", mark: "data,pay,who"},
		},
		"credential in a field": {
			settings: "fields: {key: api_key, plan: plan}", body: `{"api_key":"kkkk","plan":"p"}`,
			change: func(b *event.Body) { b.Omitted = event.OmittedSize },
			want:   map[string]string{"key": "***", "plan": "p", mark: "key"},
		},
		"user in the body": {settings: someRules, target: chatPath, body: chat, want: map[string]string{"userid": "", mark: "data,userid"}},
		"user from a field": {
			settings: someRules + "fields: {userid: user}", target: chatPath, body: chat,
			want: map[string]string{"userid": "", mark: "data,userid"},
		},
		"user of an omitted body": {
			settings: someRules, target: chatPath, body: chat, change: func(b *event.Body) { b.Omitted = event.OmittedSize },
			want: map[string]string{"userid": "", "omitted": "size", mark: "userid"},
		},
		"user from a header": {
			settings: someRules + "headers: {userid: X-User}", target: chatPath, body: chat,
			want: map[string]string{"userid": "bob@example.com", mark: "data"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			builder, body := builderFor(t, test.settings), wholeBody(test.body)
			if test.change != nil {
				test.change(&body)
			}
			e, _ := builder.Request(startExchange(builder, cmp.Or(test.target, predictPath)), &body)
			checkEvent(t, e, test.want)
			if string(body.Data) != test.body {
				t.Errorf("the captured body has become %s", body.Data)
			}
			if again, _ := builder.Redact(e, event.Origin{}); again != e {
				t.Errorf("a second redaction gave %v", again)
			}

			// An event that waited must end up the same.
			earlier := builderFor(t, strings.TrimPrefix(test.settings, someRules))
			waiting, _ := earlier.Request(startExchange(earlier, cmp.Or(test.target, predictPath)), &body)
			e, _ = builder.Redact(waiting, event.Origin{})
			checkEvent(t, e, test.want)
		})
	}
}

func TestResponseFollowsItsRedactedRequest(t *testing.T) {
	const table = `{"columns":["salary","country"],"data":[[4711,"de"]]}`
	const positions = "fields: {pay: data.0.0, country: data.0.1}"
	for name, test := range map[string]struct {
		settings, request string
		status            int
		want              map[string]string
	}{
		"attributes by position": {someRules + positions, table, 200, map[string]string{"pay": "***", "country": "de"}},
		"echo in an error":       {someRules, table, 422, map[string]string{"data": "", "omitted": "redaction"}},
		"error without a value":  {someRules, "{}", 422, map[string]string{"data": `"bad 4711"`}},
		"request not seen":       {someRules + "mode: response", "", 422, map[string]string{"omitted": "redaction"}},
		"only credentials":       {"", `{"password":"pppp"}`, 422, map[string]string{"data": "", "omitted": "redaction"}},
		"no rules, not seen":     {"mode: response", "", 422, map[string]string{"data": `"bad 4711"`}},
		"a flag is no secret":    {"", `{"has_password":"no"}`, 422, map[string]string{"data": `"bad 4711"`}},
		"credential by position": {
			positions, strings.Replace(table, `salary","country"],"data":[[4711`, `password","country"],"data":[["pppp"`, 1),
			200, map[string]string{"pay": "***", "country": "de"},
		},
		"label by position": {
			"redact: {values: [ssn]}\n" + positions, `{"columns":["ssn","country"],"data":[["219099999","de"]]}`,
			200, map[string]string{"pay": "***", "country": "de"},
		},
		"JSON in an attribute": {
			"fields: {call: a}", `{"a":"{\"password\":\"pppp\"}"}`, 200, map[string]string{"call": `{"password":"***"}`},
		},
	} {
		t.Run(name, func(t *testing.T) {
			builder := builderFor(t, test.settings)
			exchange := startExchange(builder, "/invocations")
			if test.request != "" {
				builder.Request(exchange, new(wholeBody(test.request)))
			}
			e, _ := builder.Response(exchange, &event.Response{Status: test.status, Body: wholeBody(`"bad 4711"`)})
			checkEvent(t, e, test.want)
		})
	}
}

func TestErrorDoesNotQuoteTheCredentialOfAHeader(t *testing.T) {
	const key, quoted, masked = "made/up+7d41", `{"error":{"message":"bad made/up+7d41"}}`, `{"error":{"message":"bad ***"}}`
	for name, test := range map[string]struct {
		settings, header, value, body string
		status                        int
		want                          map[string]string
	}{
		"bearer":         {"", "Authorization", "Bearer " + key, quoted, 401, map[string]string{"data": masked, "sidenoteredacted": "data"}},
		"API key":        {"", "X-Goog-Api-Key", key, quoted, 403, map[string]string{"data": masked}},
		"only responses": {"mode: response", "Api-Key", key, quoted, 401, map[string]string{"data": masked}},
		"with rules":     {someRules, "X-Api-Key", key, quoted, 401, map[string]string{"data": masked}},
		"error with 200": {"", "X-Api-Key", key, quoted, 200, map[string]string{"data": masked}},
		"escaped":        {"", "X-Api-Key", key, `"made\/up\u002B7d41 or made%2Fup%2B7d41"`, 401, map[string]string{"data": `"*** or ***"`}},
		"type of the error": {
			"payload: None", "X-Api-Key", key, `{"error":{"type":"` + key + `"}}`, 401, map[string]string{"genaierrortype": "_OTHER"},
		},
		"short key":    {"", "Authorization", "Bearer sk-abc", `"bad sk-abc"`, 401, map[string]string{"data": `"bad ***"`}},
		"placeholder":  {"", "Authorization", "Bearer token", `"bad token"`, 401, map[string]string{"data": `"bad token"`}},
		"other header": {"", "X-Tenant", key, quoted, 401, map[string]string{"data": quoted, "sidenoteredacted": ""}},
	} {
		t.Run(name, func(t *testing.T) {
			builder, request := builderFor(t, test.settings), httptest.NewRequest(http.MethodPost, chatPath, nil)
			request.Header.Set(test.header, test.value)
			exchange := builder.NewExchange(request, "id", time.Now())
			exchange.Sampled = true
			if test.settings != "mode: response" {
				builder.Request(exchange, new(wholeBody(`{"messages":[]}`)))
			}
			e, _ := builder.Response(exchange, &event.Response{Status: test.status, Body: wholeBody(test.body)})
			checkEvent(t, e, test.want)
		})
	}
}

func TestCancelledAnswerToAMaskedRequestStays(t *testing.T) {
	const frame = `data: {"object":"chat.completion.chunk","choices":[{"delta":{"content":"Hi"}}]}` + "\n\n"
	for settings, wantsData := range map[string]bool{"": true, someRules: false} {
		builder := builderFor(t, settings)
		exchange := startExchange(builder, chatPath)
		builder.Request(exchange, new(wholeBody(`{"messages":[],"api_key":"kkkk"}`)))
		body := event.Body{ContentType: "text/event-stream", Data: []byte(frame), Size: int64(len(frame))}
		e, _ := builder.Response(exchange, &event.Response{Status: http.StatusOK, Body: body, HasClientLeft: true})
		if hasData := len(e.Data()) > 0; hasData != wantsData {
			t.Errorf("%q: got %v", settings, e)
		}
	}
}

func TestSessionHeaderIsDroppedIfItMatches(t *testing.T) {
	for _, test := range []struct{ settings, value, want string }{
		{someRules, "ada@example.com", ""},
		{someRules, "chat-7", "chat-7"},
		{"redact: {fields: [session_id]}", "chat-7", ""},
		{someRules + "headers: {sessionid: X-Session-Id}", "ada@example.com", "ada@example.com"},
		{"", "ada@example.com", "ada@example.com"},
	} {
		builder := builderFor(t, test.settings)
		request := httptest.NewRequest(http.MethodPost, predictPath, nil)
		request.Header.Set("X-Session-Id", test.value)
		exchange := builder.NewExchange(request, "id", time.Now())
		exchange.Sampled = true
		e, _ := builder.Request(exchange, new(wholeBody("{}")))
		checkEvent(t, e, map[string]string{"sessionid": test.want})
		e, _ = builder.Response(exchange, &event.Response{Status: http.StatusOK, Body: wholeBody("{}")})
		checkEvent(t, e, map[string]string{"sessionid": test.want})
	}
}

func TestErrorTypeDoesNotRepeatARedactedValue(t *testing.T) {
	for _, test := range []struct{ field, errorType, want string }{
		{"salary", "bad 4711", "_OTHER"}, {"salary", "rate_limit", "rate_limit"}, {"seed", "bad 4711", "bad 4711"},
	} {
		builder := builderFor(t, someRules)
		exchange := startExchange(builder, chatPath)
		builder.Request(exchange, new(wholeBody(`{"messages":[],"`+test.field+`":4711}`)))
		body := wholeBody(`{"error":{"type":"` + test.errorType + `"}}`)
		e, _ := builder.Response(exchange, &event.Response{Status: http.StatusBadRequest, Body: body})
		checkEvent(t, e, map[string]string{"genaierrortype": test.want})
	}
}

func TestRedactionFailsClosed(t *testing.T) {
	builder := builderFor(t, someRules+"profile: kserve")
	if e, reason := builder.Request(startExchange(builder, predictPath), new(wholeBody(`{"salary" 7}`))); e != nil || reason != event.LostRedaction {
		t.Errorf("got %v and the reason %q for a malformed body in the kserve profile", e, reason)
	}
	if e, reason := builder.Request(startExchange(builder, "/v1/realtime/client_secrets"), new(wholeBody("{}"))); e != nil || reason != event.FilteredProfile {
		t.Errorf("got %v and the reason %q for a route of credentials in the kserve profile", e, reason)
	}

	builder = builderFor(t, someRules)
	for data, want := range map[string]string{`{"salary":7}`: event.OmittedMemory, `{"age":7}`: ""} {
		body := wholeBody(data)
		body.TryReserve = func(int64) bool { return false }
		e, reason := builder.Request(startExchange(builder, predictPath), &body)
		if reason != want || (want != "" && len(e.Data()) > 0) {
			t.Errorf("%s without memory: got %v and the reason %q, want %q", data, e, reason, want)
		}
	}
}

func TestPlaceholderDoesNotBecomeTheUserOfAnOversizedEvent(t *testing.T) {
	builder := builderFor(t, someRules)
	e, _ := builder.Request(startExchange(builder, chatPath), new(wholeBody(`{"user":"ada@example.com","messages":[]}`)))
	checkEvent(t, builder.Strip(e, event.OmittedSize), map[string]string{"userid": "", "sidenoteredacted": "data,userid"})
}
