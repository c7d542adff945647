/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"io"
	"net/http"
	"testing"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

func TestOnlyEventsAreRedacted(t *testing.T) {
	const body = `{"api_key":"k","salary":7}`
	echo := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		received, _ := io.ReadAll(r.Body)
		if string(received) != body {
			t.Errorf("the model got %s", received)
		}
		_, _ = w.Write(received)
	})
	for settings, want := range map[string]string{
		"mode: all":                  `{"api_key":"***","salary":7}`,
		"profile: kserve":            `{"api_key":"***","salary":7}`,
		"redact: {fields: [salary]}": `{"api_key":"***","salary":"***"}`,
	} {
		t.Run(settings, func(t *testing.T) {
			h := newHarness(t, agenttest.WithModel(echo), agenttest.WithSettings(settings))
			if _, got := h.Post(predictPath, body); got != body {
				t.Errorf("the client got %s", got)
			}
			for _, e := range waitForNextExchange(h.Sink, 0) {
				if string(e.Data()) != want || e.Attribute("sidenoteredacted") != "data" {
					t.Errorf("got the event %s with the data %s, want %s", describeEvent(e), e.Data(), want)
				}
			}
		})
	}
}
