/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// A client must not be able to keep its answer from a Trigger by filling the metadata with its own values.
func TestRequestLeavesRoomForAttributesFromTheResponse(t *testing.T) {
	builder := builderFor(t, "sources: {permille: {responseField: score, scale: 1000}, tenant: {baggage: tenant}}")
	for size := 900; size <= 1024; size++ {
		request := httptest.NewRequest(http.MethodPost, "/predict", nil)
		request.Header.Set("Baggage", "tenant="+strings.Repeat("t", size))
		for _, name := range []string{"X-Session-Id", "Thread-Id", "X-Parent-Session-Id"} {
			request.Header.Set(name, strings.Repeat("s", 1024))
		}
		exchange := builder.NewExchange(request, "id", time.Now())
		exchange.Sampled = true
		e, _ := builder.Response(exchange, &event.Response{Status: http.StatusOK, Body: wholeBody(`{"score":0.99}`)})
		checkEvent(t, e, map[string]string{"permille": "990", "tenant": strings.Repeat("t", size)})
	}
}

func TestErrorDoesNotQuoteACredentialInAnAttribute(t *testing.T) {
	settings := agentconfig.Settings{Payload: agentconfig.PayloadAll, MaxPayloadBytes: 1 << 10}
	settings.SetSource("challenge", metadata.Source{ResponseHeader: "WWW-Authenticate"})
	settings.SetSource("reason", metadata.Source{ResponseField: "reason"})
	for _, profile := range []agentconfig.Profile{agentconfig.ProfileSidenote, agentconfig.ProfileKServe} {
		settings.Profile, settings.LogsAllResponses = profile, true
		builder := event.NewBuilder(settings, event.Pod{})
		for text, want := range map[string]string{"bad key key-4711": "", "bad key": "bad key"} {
			request := httptest.NewRequest(http.MethodPost, "/predict", nil)
			request.Header.Set("X-Api-Key", "key-4711")
			exchange := builder.NewExchange(request, "id", time.Now())
			exchange.Sampled = true
			response := &event.Response{Status: http.StatusUnauthorized, Body: wholeBody(`{"reason":"` + text + `"}`)}
			response.KeepHeaders(http.Header{"Www-Authenticate": {text}}, []string{"Www-Authenticate"})
			e, _ := builder.Response(exchange, response)
			checkEvent(t, e, map[string]string{"challenge": want, "reason": want})
		}
	}
}

// KServe's format sends an error with the status 200 as a response.
func TestErrorInAResponseDoesNotQuoteACredentialInAnAttribute(t *testing.T) {
	builder := builderFor(t, "{profile: kserve, sources: {reason: {responseField: error.message}}}")
	for text, want := range map[string]string{"bad key key-4711": "", "bad key": "bad key"} {
		request := httptest.NewRequest(http.MethodPost, "/v1/chat/completions", nil)
		request.Header.Set("X-Api-Key", "key-4711")
		exchange := builder.NewExchange(request, "id", time.Now())
		exchange.Sampled = true
		body := wholeBody(`{"error":{"message":"` + text + `"}}`)
		e, _ := builder.Response(exchange, &event.Response{Status: http.StatusOK, Body: body})
		checkEvent(t, e, map[string]string{"reason": want})
	}
}

// The decoder calls these complete, because each has one valid object.
func TestAnswerThatIsNotJSONHasNoFields(t *testing.T) {
	const answer = `{"label":"safe","choices":[{"message":{"content":"Hi"},"finish_reason":"stop"}]}`
	builder := builderFor(t, "sources: {verdict: {responseField: label}}")
	for name, body := range map[string]string{
		"malformed first line": `{"label":12abc,"x":}` + "\n" + answer,
		"truncated last line":  answer + "\n" + `{"label":"unsa`,
		"text after it":        answer + " Error",
		"malformed list":       "[" + answer + ",{bad}]",
		"UTF-16":               "\xff\xfe" + strings.Join(strings.Split(answer, ""), "\x00") + "\x00",
	} {
		t.Run(name, func(t *testing.T) {
			e, _ := builder.Response(startExchange(builder, "/predict"), &event.Response{Status: http.StatusOK, Body: wholeBody(body)})
			checkEvent(t, e, map[string]string{"verdict": "", "omittedattributes": "verdict"})
		})
	}
}

func TestKServeMetadataHasTheHeadersOfSources(t *testing.T) {
	for _, settings := range []string{"headers: {user: x-user}", "sources: {user: {header: x-user}, a: {baggage: a}}"} {
		builder := builderFor(t, "{profile: kserve, "+settings+"}")
		e, _ := builder.Request(startExchange(builder, "/predict"), new(wholeBody("{}")))
		checkEvent(t, e, map[string]string{"metadata": `{"X-User":["bob@example.com"]}`})
	}
}

func TestValueThatItsNeighborNamesIsMasked(t *testing.T) {
	builder := builderFor(t, "{redact: {fields: [salary]}, sources: {a: {field: fact.value}, b: {responseField: fact.value}}}")
	for name, want := range map[string]string{"salary": "***", "age": "51"} {
		body := `{"fact":{"name":"` + name + `","value":51}}`
		exchange := startExchange(builder, "/predict")
		builder.Request(exchange, new(wholeBody(body)))
		e, _ := builder.Response(exchange, &event.Response{Status: http.StatusOK, Body: wholeBody(body)})
		checkEvent(t, e, map[string]string{"a": want, "b": want})
	}
}
