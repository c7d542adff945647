/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"testing"
	"time"

	"github.com/cloudevents/sdk-go/v2/binding"
	"github.com/cloudevents/sdk-go/v2/binding/transformer"
	"github.com/cloudevents/sdk-go/v2/protocol"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/logger/agentconfig"
)

// A protocol.Sender has to apply transformers, finish the message, and return an ACK or a NACK.
func TestClientImplementsProtocolSender(t *testing.T) {
	sink := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		status, _ := strconv.Atoi(r.Header.Get("Ce-Wantstatus"))
		w.WriteHeader(status)
	}))
	defer sink.Close()
	client := newClient(agentconfig.Destination{URL: sink.URL}, Config{}, "")

	for status, wantACK := range map[string]bool{"202": true, "400": false, "503": false} {
		isFinished := false
		message := binding.WithFinish(binding.ToMessage(event.New(nil, "", nil)), func(error) { isFinished = true })

		result := client.Send(t.Context(), message, transformer.AddExtension("wantstatus", status))
		if protocol.IsACK(result) != wantACK || protocol.IsNACK(result) == wantACK {
			t.Errorf("status %s: got ACK %t and NACK %t, want ACK %t and NACK %t",
				status, protocol.IsACK(result), protocol.IsNACK(result), wantACK, !wantACK)
		}
		if !isFinished {
			t.Errorf("status %s: got no call to Finish, want one", status)
		}
	}
}

func TestParseRetryAfter(t *testing.T) {
	const maxDelay = 20 * time.Second
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

	tests := map[string]time.Duration{
		"1":                             time.Second,
		" 5 ":                           5 * time.Second,
		"0":                             0,
		"-1":                            0,
		"soon":                          0,
		"":                              0,
		"1.5":                           0,
		"99999999999999999999":          0,
		"1000000000000000000":           maxDelay,
		"100000":                        maxDelay,
		"Thu, 01 Jan 2026 00:00:07 GMT": 7 * time.Second,
		"Thu, 01 Jan 1970 00:00:00 GMT": 0,
		"Fri, 31 Dec 9999 23:59:59 GMT": maxDelay,
	}
	for value, want := range tests {
		if got := parseRetryAfter(http.StatusServiceUnavailable, value, now, maxDelay); got != want {
			t.Errorf("Retry-After %q: got %s, want %s", value, got, want)
		}
	}

	if got := parseRetryAfter(http.StatusInternalServerError, "1", now, time.Minute); got != 0 {
		t.Errorf("status 500: got %s, want 0", got)
	}
}

func TestIsSafeForToken(t *testing.T) {
	tests := map[string]bool{
		"http://broker-ingress.knative-eventing.svc.cluster.local/a/b": true,

		"https://sink.example/": true,
		"http://b.ns.svc./":     true,
		"http://sink.example/":  false,
		"http://b.svc.example/": false,
		"http://svc/":           false,
	}
	for rawURL, want := range tests {
		sinkURL, err := url.Parse(rawURL)
		if err != nil {
			t.Fatal(err)
		}
		if got := isSafeForToken(sinkURL); got != want {
			t.Errorf("%s: got %t, want %t", rawURL, got, want)
		}
	}
}
