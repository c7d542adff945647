/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package conformance checks the event contract: a step for each row of the tables in
// docs/reference/events.md. Its own test runs them against a process, and test/e2e through a Broker and a
// Trigger. The model behind the agent is that of test/test_images/model.
package conformance

import (
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/google/uuid"

	"github.com/sidenote-dev/sidenote/test/agenttest"
)

// T is what a step needs of a test. testing.T and reconciler-test's feature.T have it.
type T interface {
	Errorf(format string, arguments ...any)
	Fatalf(format string, arguments ...any)
}

// Environment is where an agent runs.
type Environment interface {
	// URL is the model's, without a path.
	URL() string
	Client() *http.Client
	// Received are the agent's events that the subscriber got so far.
	Received() []agenttest.Event
	// Await calls check until it gives no error.
	Await(t T, what string, check func() error)
	// Identity are attributes that every event has.
	Identity() map[string]string
}

// Exchange is a call of the model.
type Exchange struct {
	// Path is that of a prediction if it is empty.
	Path, Body string
	Header     http.Header
	// Aborts says that the model breaks off.
	Aborts bool
}

// Events are those of an exchange, by their kind.
type Events map[string]agenttest.Event

// Fixture is a place with one step's test.
type Fixture struct {
	T
	Environment
}

// Prediction is a request of the V1 protocol, and Predicted the beginning of its response.
const (
	Prediction = `{"instances":[[6.8,2.8,4.8,1.4]]}`
	Predicted  = `{"predictions":[`
)

// Call makes an exchange and returns its two events.
func (s *Fixture) Call(x Exchange) Events {
	if x.Path == "" {
		x.Path, x.Body = "/v1/models/m:predict", Prediction
	}
	request, err := http.NewRequest(http.MethodPost, s.URL()+x.Path, strings.NewReader(x.Body))
	if err != nil {
		s.Fatalf("%v", err)
	}
	id := uuid.NewString()
	request.Header = http.Header{"Content-Type": {"application/json"}, "X-Request-Id": {id}}
	for name, values := range x.Header {
		request.Header[name] = values
	}
	response, err := s.Client().Do(request)
	if err == nil {
		_, err = io.Copy(io.Discard, response.Body)
		response.Body.Close()
	}
	// An ingress that has passed nothing on yet responds itself.
	if broke := err != nil || response.StatusCode == http.StatusBadGateway; broke != x.Aborts {
		s.Errorf("the client got %v", err)
	}
	found := make(Events)
	s.Await(s.T, "two events", func() error {
		for _, e := range s.Received() {
			if e.Attribute("clientrequestid") == id {
				found[e.Kind()] = e
			}
		}
		if len(found) != 2 {
			return fmt.Errorf("there are %d", len(found))
		}
		return nil
	})
	return found
}

// Expect compares attributes of an event. An empty value means none.
func (s *Fixture) Expect(e agenttest.Event, attributes map[string]string) {
	for name, want := range attributes {
		got := e.Attribute(name)
		switch name {
		case "source":
			got = e.Source()
		case "subject":
			got = e.Subject()
		case "datacontenttype":
			got = e.DataContentType()
		case "data":
			got = string(e.Data())
		}
		if got != want {
			s.Errorf("%s of the %s is %.200q, want %.200q", name, e.Kind(), got, want)
		}
	}
}

// Rows returns the first cells of the tables in the contract, without their marks.
func Rows(contract string) (rows []string) {
	for line := range strings.Lines(contract) {
		if cells := strings.Split(line, "|"); len(cells) > 2 && strings.Contains(cells[1], "`") || strings.HasPrefix(line, "| your ") {
			rows = append(rows, strings.TrimSpace(strings.ReplaceAll(strings.Split(line, "|")[1], "`", "")))
		}
	}
	return rows
}
