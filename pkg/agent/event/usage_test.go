/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event_test

import (
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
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
	arguments := agentconfig.Settings{UsageEvents: true, IsUnconfirmed: true, Metadata: map[string]string{"cost": "9999"}}
	settings := agentconfig.Settings{TemplateID: "t", Metadata: map[string]string{"cost": "4712"}}
	e, origin := buildUsage(event.NewBuilder(arguments, event.Pod{}))
	confirmed := event.NewBuilder(settings, event.Pod{}).Restrict(e, origin).Event

	if e.Extensions()["sidenoteunconfirmed"] != "true" || !strings.Contains(string(e.Data()), "9999") {
		t.Errorf("got %v, want the unconfirmed cost centre", e)
	}
	if confirmed.Extensions()["sidenoteunconfirmed"] != nil || !strings.Contains(string(confirmed.Data()), "4712") {
		t.Errorf("got %v, want the confirmed cost centre", confirmed)
	}
}
