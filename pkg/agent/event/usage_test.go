/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event_test

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// buildUsage returns the usage event of a chat whose response had no memory.
func buildUsage(b *event.Builder) (*event.Event, event.Origin) {
	x := b.NewExchange(httptest.NewRequest(http.MethodPost, "/v1/chat/completions", nil), "id", time.Now())
	response := &event.Response{Status: http.StatusOK, Body: event.Body{Size: 9, Complete: true, Omitted: event.OmittedMemory}}
	b.ReadForUsage(x, &response.Body, response)
	return b.Usage(x, response), x.Origin()
}

func TestUsageEventNamesUnreadTokens(t *testing.T) {
	e, _ := buildUsage(event.NewBuilder(agentconfig.Settings{UsageEvents: true, Payload: agentconfig.PayloadAll}, event.Pod{}))
	if got := maps.Collect(event.Attributes(e)); got["omittedattributes"] != "genaiinputtokens,genaioutputtokens" {
		t.Errorf("got %v, want the tokens in omittedattributes", got)
	}
}

func TestControllerConfirmsAWaitingUsageEvent(t *testing.T) {
	arguments := agentconfig.Settings{UsageEvents: true, Metadata: map[string]string{"cost": "9999"}}
	settings := agentconfig.Settings{TemplateID: "t", Metadata: map[string]string{"cost": "4712"}}
	e, origin := buildUsage(event.NewBuilder(arguments, event.Pod{IsUnconfirmed: true}))
	confirmed := event.NewBuilder(settings, event.Pod{}).Restrict(e, origin).Event

	if e.Extensions()["sidenoteunconfirmed"] != "true" || !strings.Contains(string(e.Data()), "9999") {
		t.Errorf("got %v, want the unconfirmed cost centre", e)
	}
	if confirmed.Extensions()["sidenoteunconfirmed"] != nil || !strings.Contains(string(confirmed.Data()), "4712") {
		t.Errorf("got %v, want the confirmed cost centre", confirmed)
	}
}

// The default masking finds this key in a body, so it must also find it in the user of a body that is not logged.
func TestUserOfAnUnloggedBodyIsMasked(t *testing.T) {
	for user, want := range map[string]string{`{"api_key":"hunter2hunter2"}`: "", "ada": "ada"} {
		b := event.NewBuilder(agentconfig.Settings{UsageEvents: true, Payload: agentconfig.PayloadAll}, event.Pod{})
		for _, hasRequestEvent := range []bool{true, false} {
			x := b.NewExchange(httptest.NewRequest(http.MethodPost, "/v1/chat/completions", nil), "id", time.Now())
			x.SamplesBodies = true
			data := fmt.Appendf(nil, `{"model":"m","user":%q}`, user)
			body := &event.Body{ContentType: "application/json", Data: data, Size: int64(len(data)), Complete: true}
			var events []*event.Event
			if hasRequestEvent {
				request, _ := b.Request(x, body)
				events = append(events, request)
			} else {
				b.ReadForUsage(x, body, nil)
			}
			response := &event.Response{Status: http.StatusOK, Body: event.Body{Complete: true}}
			b.ReadForUsage(x, &response.Body, response)

			for _, e := range append(events, b.Usage(x, response)) {
				if got := maps.Collect(event.Attributes(e))["userid"]; got != want {
					t.Errorf("%s: got the user %q, want %q", e.Type(), got, want)
				}
			}
		}
	}
}

// A rule has the same effect on the ID of an omitted body whether it comes before the exchange, or while the event waits.
func TestRulesApplyToTheUserBesideADefinedOne(t *testing.T) {
	const defined, ada = "headers: {userid: X-User}\n", "ada@example.com"
	for rule, want := range map[string][3]string{
		"":                          {ada, "", ""},
		userRule:                    {testKey.Pseudonym(ada), "userid", ""},
		"redact: {values: [email]}": {"", "", "userid"},
		"redact: {fields: [user]}":  {"", "", "userid"},
		"deniedValues: ['@']":       {},
		"payload: None":             {},
	} {
		for _, settings := range []string{defined, defined + rule} {
			b := builderWithKey(t, settings, testKey)
			x := exchangeWithHeaders(b, "/v1/chat/completions", nil)
			x.Sampled, x.SamplesBodies = false, true
			data := []byte(`{"model":"m","user":"` + ada + `"}`)
			e, _ := b.Request(x, &event.Body{ContentType: "application/json", Data: data, Size: int64(len(data)), Complete: true})
			if settings == defined {
				e = builderWithKey(t, defined+rule, testKey).Restrict(e, x.Origin()).Event
			}
			got := maps.Collect(event.Attributes(e))
			if [3]string{got["sidenotebodyuser"], got[listed], got["sidenoteredacted"]} != want || got["userid"] != "" {
				t.Errorf("%q, built with %q: got %v, want %q", rule, settings, got, want)
			}
		}
	}
}

// Many clients send the user after the messages, so only the scanner sees it in a body that is too large.
func TestCopyOfTheUserOfAnOversizedBodyGetsItsPseudonym(t *testing.T) {
	const fields, defined = "fields: {who: metadata.who, app: metadata.app}\n", "headers: {userid: X-User}\n"
	const ada = "ada@example.com"
	body := event.Body{
		ContentType: "application/json", Data: []byte(`{"messages":[`), Size: 2 << 20, Complete: true, Omitted: event.OmittedSize,
		ScannedFields: payload.FieldValues{"metadata.who": "Ada@example.com", "metadata.app": "chat", "user": ada},
		ScannedClaims: &payload.Claims{User: payload.Claim{Field: "user", Value: ada}},
	}
	for _, test := range []struct {
		settings string
		header   http.Header
	}{{fields, nil}, {fields + defined, nil}, {fields + defined, http.Header{"X-User": {"bob"}}}} {
		strict := builderWithKey(t, test.settings+userRule, testKey)
		for _, b := range []*event.Builder{strict, builderWithKey(t, test.settings, testKey)} {
			x := exchangeWithHeaders(b, "/v1/chat/completions", test.header)
			request, _ := b.Request(x, new(body))
			response, _ := b.Response(x, &event.Response{Status: http.StatusOK, Body: event.Body{Complete: true}})
			for _, e := range []*event.Event{request, response} {
				got := maps.Collect(event.Attributes(strict.Restrict(e, x.Origin()).Event))
				if got["who"] != testKey.Pseudonym(ada) || got["app"] != "chat" {
					t.Errorf("%q, built with the rule: %t: got %v, want a pseudonym only in who", test, b == strict, got)
				}
			}
		}
	}
}
