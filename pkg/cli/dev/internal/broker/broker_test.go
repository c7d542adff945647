/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package broker_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/cli/dev/internal/broker"
)

// serveBroker runs a Broker behind an HTTP server until the test ends, and returns the server's URL.
func serveBroker(t *testing.T, triggers ...broker.Trigger) string {
	b, _ := runBroker(t, triggers...)
	server := httptest.NewServer(b)
	t.Cleanup(server.Close)
	return server.URL
}

// postEvent posts an event of the type "original" in binary mode and returns the status. The given headers replace
// the event's own.
func postEvent(t *testing.T, url string, headers map[string]string) int {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader("{}"))
	if err != nil {
		t.Fatal(err)
	}
	setEventHeaders(request.Header)
	request.Header.Set("Content-Type", "application/json")
	for name, value := range headers {
		request.Header.Set(name, value)
	}

	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	return response.StatusCode
}

// TestIngressStatusCodes expects the status codes of pkg/broker/ingress/ingress_handler.go in Knative Eventing 1.23.
func TestIngressStatusCodes(t *testing.T) {
	discard := func(context.Context, *cloudevents.Event) (*cloudevents.Event, error) { return nil, nil }
	serverURL := serveBroker(t, broker.Trigger{BrokerPath: broker.Path("team", "default"), Deliver: discard})

	tests := map[string]struct {
		path    string
		headers map[string]string
		want    int
	}{
		"valid event":    {path: "/team/default", want: http.StatusAccepted},
		"trailing slash": {path: "/team/default/", want: http.StatusAccepted},
		"empty path":     {path: "/", want: http.StatusNotFound},
		"namespace only": {path: "/team", want: http.StatusBadRequest},
		"unknown Broker": {path: "/team/other", want: http.StatusNotFound},
		"extension attribute": {
			path:    "/team/default",
			headers: map[string]string{"Ce-Team": "risk"},
			want:    http.StatusAccepted,
		},
		"not a CloudEvent": {
			path:    "/team/default",
			headers: map[string]string{"Ce-Specversion": ""},
			want:    http.StatusBadRequest,
		},
		"missing type": {
			path:    "/team/default",
			headers: map[string]string{"Ce-Type": ""},
			want:    http.StatusBadRequest,
		},
		"TTL exhausted": {
			path:    "/team/default",
			headers: map[string]string{"Ce-Knativebrokerttl": "1"},
			want:    http.StatusBadRequest,
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			if got := postEvent(t, serverURL+test.path, test.headers); got != test.want {
				t.Errorf("got status %d, want %d", got, test.want)
			}
		})
	}

	t.Run("GET", func(t *testing.T) {
		response, err := http.Get(serverURL + "/team/default")
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		if response.StatusCode != http.StatusMethodNotAllowed {
			t.Errorf("got status %d, want 405", response.StatusCode)
		}
	})
}

func TestTTLEndsReplyLoop(t *testing.T) {
	const defaultTTL = 255
	allEvents := make(chan *cloudevents.Event, 1000)
	originalEvents := make(chan *cloudevents.Event, 1000)
	brokerURL := serveBroker(t,
		// This subscriber replies to every event, including its own replies.
		broker.Trigger{
			BrokerPath: brokerPath,
			Deliver: func(ctx context.Context, event *cloudevents.Event) (*cloudevents.Event, error) {
				allEvents <- event
				return replyToEvent(ctx, event)
			},
		},
		broker.Trigger{
			BrokerPath: brokerPath,
			Filter:     hasType("original"),
			Deliver: func(_ context.Context, event *cloudevents.Event) (*cloudevents.Event, error) {
				originalEvents <- event
				return nil, nil
			},
		},
	) + brokerPath

	if got := postEvent(t, brokerURL, nil); got != http.StatusAccepted {
		t.Fatalf("got status %d, want 202", got)
	}
	for i := range defaultTTL {
		extensions := (<-allEvents).Extensions()
		_, hasTTL := extensions["knativebrokerttl"]
		if hasTTL || extensions["knativearrivaltime"] == nil {
			t.Fatalf("event %d: got extensions %v, want an arrival time and no TTL", i, extensions)
		}
	}
	<-originalEvents

	// If the loop has ended, the next event that the subscriber receives is this marker.
	marker := map[string]string{"Ce-Type": "marker", "Ce-Knativebrokerttl": "2"}
	if got := postEvent(t, brokerURL, marker); got != http.StatusAccepted {
		t.Fatalf("got status %d, want 202", got)
	}
	if got := (<-allEvents).Type(); got != "marker" {
		t.Errorf("got an event of type %s after %d deliveries, want the marker", got, defaultTTL)
	}
	if got := len(originalEvents); got != 0 {
		t.Errorf("got %d events that do not match the filter, want 0", got)
	}
}
