/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package conformance verifies the event contract in docs/reference/events.md. Every row of the contract's tables of
// event types and attributes has a Step.
//
// The tests in this package run the steps against local agent and queue-proxy processes, and test/e2e runs them on a
// cluster, through a Broker and a Trigger. In both cases the model must be test/test_images/model.
package conformance

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"uuid"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

const (
	predictPath = "/v1/models/m:predict"
	// predictRequest is a request body in KServe's V1 protocol.
	predictRequest = `{"instances":[[6.8,2.8,4.8,1.4]]}`
	// predictResponsePrefix is how the model's response to predictRequest starts.
	predictResponsePrefix = `{"predictions":[`
)

// T is the subset of testing.T that steps use. The feature.T of knative.dev/reconciler-test also implements it.
type T interface {
	Logf(format string, args ...any)
	Errorf(format string, args ...any)
	Fatalf(format string, args ...any)
}

// Environment is a deployed model with an agent and an event subscriber.
type Environment interface {
	// URL returns the model's base URL, without a trailing slash.
	URL() string
	// Client returns the HTTP client for requests to URL.
	Client() *http.Client
	// Received returns the events that the subscriber has received so far.
	Received() []agenttest.Event
	// Await polls check until it returns nil, and fails the test on timeout.
	Await(t T, description string, check func() error)
	// Identity returns the attributes that identify the model, which every event must carry.
	Identity() map[string]string
}

// Fixture is what a Step runs against.
type Fixture struct {
	T
	Environment
}

// Exchange describes a POST request to the model.
type Exchange struct {
	// Path may include a query. If it is empty, Path and Body default to a V1 prediction request.
	Path string
	Body string
	// Header is merged into the default headers, which are Content-Type: application/json and a unique X-Request-Id.
	Header http.Header
	// WantAbort is true if the model is expected to abort its response.
	WantAbort bool
}

// Events holds the two events of an exchange, keyed by kind: "request", and either "response" or "failure".
type Events map[string]agenttest.Event

// Call sends a request to the model, waits for the two events of the exchange, and returns them.
func (f *Fixture) Call(exchange Exchange) Events {
	return f.callAndAwait(exchange, 2)
}

func (f *Fixture) callAndAwait(exchange Exchange, eventCount int) Events {
	requestID := uuid.New().String()
	f.sendRequest(exchange, requestID)
	return f.awaitEvents(requestID, eventCount)
}

func (f *Fixture) awaitEvents(requestID string, eventCount int) Events {
	events := make(Events)
	f.Await(f.T, "the events of the exchange", func() error {
		for _, event := range f.Received() {
			if event.Attribute("requestid") == requestID {
				events[event.Kind()] = event
			}
		}
		if len(events) != eventCount {
			return fmt.Errorf("got %d events, want %d", len(events), eventCount)
		}
		return nil
	})
	return events
}

func (f *Fixture) sendRequest(exchange Exchange, requestID string) {
	if exchange.Path == "" {
		exchange.Path = predictPath
		exchange.Body = predictRequest
	}
	req, err := http.NewRequest(http.MethodPost, f.URL()+exchange.Path, strings.NewReader(exchange.Body))
	if err != nil {
		f.Fatalf("failed to create request: %v", err)
	}
	req.Header = http.Header{"Content-Type": {"application/json"}, "X-Request-Id": {requestID}}
	for name, values := range exchange.Header {
		req.Header[name] = values
	}

	resp, err := f.Client().Do(req)
	if err == nil {
		_, err = io.Copy(io.Discard, resp.Body)
		resp.Body.Close()
	}

	// If the model aborts before the ingress has forwarded anything, the ingress responds with 502.
	aborted := err != nil || resp.StatusCode == http.StatusBadGateway
	if aborted != exchange.WantAbort {
		f.Errorf("response aborted: got %t, want %t (client error: %v)", aborted, exchange.WantAbort, err)
	}
}

// Expect checks the attributes of an event. An empty value means that the attribute must be absent.
// The key "data" stands for the event's data.
func (f *Fixture) Expect(event agenttest.Event, attributes map[string]string) {
	for name, want := range attributes {
		if got := attributeValue(event, name); got != want {
			f.Errorf("%s of the %s event: got %.200q, want %.200q", name, event.Kind(), got, want)
		}
	}
}

// ExpectAll calls Expect for both events of an exchange.
func (f *Fixture) ExpectAll(events Events, attributes map[string]string) {
	for _, event := range events {
		f.Expect(event, attributes)
	}
}

// attributeValue reads an attribute as the contract tells subscribers to: it prefers the copy in encodedattributes.
func attributeValue(event agenttest.Event, name string) string {
	if encoded, err := url.ParseQuery(event.Attribute("encodedattributes")); err == nil && encoded.Has(name) {
		return encoded.Get(name)
	}
	return rawAttributeValue(event, name)
}

// rawAttributeValue reads an attribute as a Trigger's filter does: it ignores encodedattributes.
func rawAttributeValue(event agenttest.Event, name string) string {
	switch name {
	case "source":
		return event.Source()
	case "subject":
		return event.Subject()
	case "datacontenttype":
		return event.DataContentType()
	case "data":
		return string(event.Data())
	default:
		return event.Attribute(name)
	}
}
