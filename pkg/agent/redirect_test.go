/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"io"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

func TestSinkRedirects(t *testing.T) {
	tests := map[string]struct {
		status   int
		location string
		wantSent uint64
	}{
		"temporary":        {status: 307, location: "/final?a=b", wantSent: 1},
		"permanent":        {status: 308, location: "final?a=b", wantSent: 1},
		"to a GET":         {status: 302, location: "/final?a=b"},
		"twice":            {status: 307, location: "/again"},
		"to another port":  {status: 307, location: "http://127.0.0.1:1/final?a=b"},
		"invalid location": {status: 307, location: "/%"},
		"no location":      {status: 307},
	}
	// The sink redirects without reading a body of this size.
	body := jsonString(600 << 10)
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			var received atomic.Uint64
			sink := http.NewServeMux()
			sink.HandleFunc("/events", func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Location", test.location)
				w.WriteHeader(test.status)
			})
			sink.Handle("/again", http.RedirectHandler("/final?a=b", http.StatusTemporaryRedirect))
			sink.HandleFunc("POST /final", func(_ http.ResponseWriter, r *http.Request) {
				if data, _ := io.ReadAll(r.Body); string(data) == body && r.URL.RawQuery == "a=b" {
					received.Add(1)
				}
			})
			h := newHarness(t,
				agenttest.WithSettings("mode: request"),
				agenttest.WithArgs("--sink="+agenttest.Serve(t, sink).URL+"/events"),
			)
			h.Post("/", body)

			stats := h.WaitIdle().Events
			isCounted := stats.Sent == test.wantSent && stats.Lost["rejected"] == 1-test.wantSent
			if received.Load() != test.wantSent || !isCounted {
				t.Errorf("got %d events and the stats %+v, want %d sent", received.Load(), stats, test.wantSent)
			}
		})
	}
}
