/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

func newSourcesBuilder(t *testing.T) *Builder {
	t.Helper()
	settings, err := agentconfig.ParseSettings([]byte("{payload: All, usageEvents: true, sampling: {percent: 5, by: tenant}, " +
		"sources: {tenant: {baggage: tenant}, verdict: {responseField: label}}}"))
	if err != nil {
		t.Fatal(err)
	}
	return NewBuilder(settings, Pod{})
}

func TestOneMemberOfBaggageDecidesSamplingAndShedding(t *testing.T) {
	b := newSourcesBuilder(t)
	read := func(baggage string) (samplingKey string, shedGroup uint64) {
		request := httptest.NewRequest(http.MethodPost, "/predict", nil)
		request.Header.Set("Baggage", baggage)
		return b.SamplingKey(request), b.ShedGroup(b.NewExchange(request, "1", time.Now()))
	}
	key, ada := read("user=ada,tenant=north")
	_, bo := read("tenant=north,user=bo")
	_, south := read("user=ada,tenant=south")
	if key != "north" || ada != bo || ada == south {
		t.Errorf("got the key %q, the groups %d and %d for one tenant, and %d for another", key, ada, bo, south)
	}
}

func TestOnlyAValidTraceIsASamplingKey(t *testing.T) {
	const traceID = "4bf92f3577b34da6a3ce929d0e0e4736"
	settings, err := agentconfig.ParseSettings([]byte("{sampling: {percent: 5, by: trace}, headers: {trace: traceparent}}"))
	if err != nil {
		t.Fatal(err)
	}
	for header, want := range map[string]string{
		"00-" + traceID + "-00f067aa0ba902b7-01":                  traceID,
		"00-00000000000000000000000000000000-0000000000000000-00": "",
		"00-00000000000000000000000000000000-00f067aa0ba902b7-01": "",
		"undefined": "",
	} {
		request := httptest.NewRequest(http.MethodPost, "/predict", nil)
		request.Header.Set("Traceparent", header)
		if got := NewBuilder(settings, Pod{}).SamplingKey(request); got != want {
			t.Errorf("%s: got the key %q, want %q", header, got, want)
		}
	}
}

func TestTemplateOfARequestLacksAttributesFromTheResponse(t *testing.T) {
	templates := newSourcesBuilder(t).ExchangeTemplates()
	if len(templates) != 4 {
		t.Fatalf("got %d templates, want 4", len(templates))
	}
	for _, template := range templates {
		hasVerdict := slices.Contains(template.Varying, "verdict")
		if hasVerdict == (template.Kind == "request") || !slices.Contains(template.Varying, "tenant") {
			t.Errorf("%s: got %v", template.Kind, template.Varying)
		}
	}
}
