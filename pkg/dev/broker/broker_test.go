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

	"github.com/sidenote-dev/sidenote/pkg/dev/broker"
)

// serve runs a Broker until the test ends.
func serve(t *testing.T, triggers ...broker.Trigger) *httptest.Server {
	b := broker.New(triggers)
	server := httptest.NewServer(b)
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() { b.Run(ctx); close(ended) }()
	t.Cleanup(func() { stop(); <-ended; server.Close() })
	return server
}

// post posts an event in binary mode with other headers, and returns the status.
func post(t *testing.T, url string, headers ...string) int {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader("{}"))
	if err != nil {
		t.Fatal(err)
	}
	for _, header := range append([]string{"Ce-Specversion: 1.0", "Ce-Id: 1", "Ce-Type: t", "Ce-Source: s", "Content-Type: application/json"}, headers...) {
		name, value, _ := strings.Cut(header, ": ")
		request.Header.Set(name, value)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	return response.StatusCode
}

// TestStatuses has the statuses of Eventing 0.50, pkg/broker/ingress/ingress_handler.go.
func TestStatuses(t *testing.T) {
	server := serve(t, broker.Trigger{BrokerPath: broker.Path("team", "default"), Deliver: func(context.Context, *cloudevents.Event) (*cloudevents.Event, error) { return nil, nil }})
	for name, test := range map[string]struct {
		path, header string
		want         int
	}{
		"an event":                {"/team/default", "Ce-Team: risk", http.StatusAccepted},
		"a slash at the end":      {"/team/default/", "Ce-Team: risk", http.StatusAccepted},
		"no Broker in the path":   {"/", "Ce-Team: risk", http.StatusNotFound},
		"half of a path":          {"/team", "Ce-Team: risk", http.StatusBadRequest},
		"a Broker that isn't":     {"/team/other", "Ce-Team: risk", http.StatusNotFound},
		"no event":                {"/team/default", "Ce-Specversion: ", http.StatusBadRequest},
		"an event without a type": {"/team/default", "Ce-Type: ", http.StatusBadRequest},
		"the last reply":          {"/team/default", "Ce-Knativebrokerttl: 1", http.StatusBadRequest},
	} {
		t.Run(name, func(t *testing.T) {
			if got := post(t, server.URL+test.path, test.header); got != test.want {
				t.Errorf("status %d, want %d", got, test.want)
			}
		})
	}
	if response, err := http.Get(server.URL + "/team/default"); err != nil || response.StatusCode != http.StatusMethodNotAllowed {
		t.Errorf("GET: %v %v", response, err)
	}
}

// TestRepliesPassTheBrokerAgain has a subscriber that replies to each event, its own
// replies too: the Broker ends that.
func TestRepliesPassTheBrokerAgain(t *testing.T) {
	const path = "/team/default"
	got := make(chan *cloudevents.Event, 1000)
	other := make(chan *cloudevents.Event, 1000)
	server := serve(t,
		broker.Trigger{BrokerPath: path, Deliver: func(_ context.Context, e *cloudevents.Event) (*cloudevents.Event, error) {
			got <- e
			reply := e.Clone()
			reply.SetType("reply")
			return &reply, nil
		}},
		broker.Trigger{
			BrokerPath: path,
			Filter:     func(e *cloudevents.Event) bool { return e.Type() == "t" },
			Deliver:    func(_ context.Context, e *cloudevents.Event) (*cloudevents.Event, error) { other <- e; return nil, nil },
		})
	if status := post(t, server.URL+path); status != http.StatusAccepted {
		t.Fatal("status", status)
	}
	const rounds = 255
	for i := range rounds {
		e := <-got
		if _, found := e.Extensions()["knativebrokerttl"]; found || e.Extensions()["knativearrivaltime"] == nil {
			t.Fatalf("event %d has the extensions %v", i, e.Extensions())
		}
	}
	<-other
	if status := post(t, server.URL+path, "Ce-Type: end", "Ce-Knativebrokerttl: 2"); status != http.StatusAccepted {
		t.Fatal("status", status)
	}
	if e := <-got; e.Type() != "end" {
		t.Errorf("after %d rounds another reply came", rounds)
	}
	if len(other) > 0 {
		t.Error("a filtered event came")
	}
}
