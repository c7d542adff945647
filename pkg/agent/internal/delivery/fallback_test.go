/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/delivery"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

func TestStructuredFallback(t *testing.T) {
	const body = `{"instances": [NaN]}`
	kserveType := []event.Attribute{{Name: "type", Value: "org.kubeflow.serving.inference.request"}}
	nonASCII := []event.Attribute{{Name: "region", Value: "東京"}}
	tests := map[string]struct {
		attributes []event.Attribute
		// binary and structured are the sink's statuses for the event in each mode.
		binary, structured int
		isOutage           bool
		// want has a letter for each request with the event: b for binary mode, and S for structured mode.
		want string
	}{
		"accepted":           {binary: 500, structured: 202, want: "bbbS"},
		"bad request":        {binary: 500, structured: 400, want: "bbbSbb"},
		"too large":          {binary: 500, structured: 413, want: "bbbSbb"},
		"unsupported":        {binary: 500, structured: 415, want: "bbbSbb"},
		"unavailable":        {binary: 500, structured: 503, want: "bbbSbb"},
		"no 5xx":             {binary: 429, structured: 202, want: "bbbbb"},
		"outage":             {binary: 500, structured: 202, isOutage: true, want: "bbbbb"},
		"KServe's format":    {attributes: kserveType, binary: 500, structured: 202, want: "bbbbb"},
		"already structured": {attributes: nonASCII, structured: 500, want: "SSSSS"},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var mu sync.Mutex
			var got string
			mayRespond := make(chan struct{})
			sink := newFakeSink(t, httptest.NewServer)
			sink.setHandler(func(w http.ResponseWriter, r *http.Request) {
				if r.Header.Get("Ce-Id") == "other" {
					return
				}
				<-mayRespond
				mu.Lock()
				defer mu.Unlock()
				if strings.HasPrefix(r.Header.Get("Content-Type"), "application/cloudevents+json") {
					got += "S"
					w.WriteHeader(test.structured)
				} else {
					got += "b"
					w.WriteHeader(test.binary)
				}
			})
			deadLetterSink := newFakeSink(t, httptest.NewServer)
			config := newConfig(sink.URL)
			config.Delivery = agentconfig.Delivery{
				Retry:          new(4),
				BackoffDelay:   new(time.Millisecond),
				DeadLetterSink: &agentconfig.Destination{URL: deadLetterSink.URL},
			}
			sender := startSender(t, config)

			sender.Enqueue(event.New(test.attributes, "application/json", []byte(body)), event.Origin{}, sender.limiter.Reserve(1<<10))
			if !test.isOutage {
				sender.enqueue("other")
				sender.waitFor("the other event", func(stats delivery.Stats) bool { return stats.Sent == 1 })
			}
			close(mayRespond)
			stats := sender.drainAndCheckMemory()

			mu.Lock()
			defer mu.Unlock()
			if got != test.want || totalLost(stats) != 0 {
				t.Errorf("got the requests %s and the losses %v, want %s and none", got, stats.Lost, test.want)
			}
			if wasRefused := strings.Contains(test.want, "Sb"); wasRefused {
				deadLetter := deadLetterSink.singleEvent(t)
				if code := deadLetter.header.Get("Ce-Knativeerrorcode"); code != "500" || deadLetter.body != body {
					t.Errorf("got a dead letter with the code %q and the body %q, want 500 and %q", code, deadLetter.body, body)
				}
			}
		})
	}
}
