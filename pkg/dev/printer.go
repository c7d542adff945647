/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package dev

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	"github.com/cloudevents/sdk-go/v2/types"

	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/dev/broker"
	"github.com/sidenote-dev/sidenote/pkg/llm"
	"github.com/sidenote-dev/sidenote/pkg/metadata"
	"github.com/sidenote-dev/sidenote/pkg/terminal"
)

const (
	// maxIncompleteExchanges limits the exchanges that wait for their second event. Beyond it, the oldest one is
	// printed as it is.
	maxIncompleteExchanges = 1000
	// sampledFailureDelay is how long a failure event waits for its request event when sampling is enabled. Failures
	// are exempt from sampling, so the request event may not exist.
	sampledFailureDelay = time.Second
)

// screen shows exchanges as their events arrive at the Brokers. It is safe for
// concurrent use.
type screen struct {
	Options
	plan *plan

	mu sync.Mutex
	// halves has exchanges of which one event has come, by their correlationid.
	halves map[string]exchange
	// deliveries records what each subscriber received. It is only used with Options.Once.
	deliveries []delivery
}

// exchange has the events of a request and its response. Each may be nil.
type exchange struct {
	model             *model
	request, response *cloudevents.Event
}

// lastEvent returns the response event, or the request event if there is none.
func (x exchange) lastEvent() *cloudevents.Event {
	return cmp.Or(x.response, x.request)
}

func compareByTime(a, b exchange) int {
	return a.lastEvent().Time().Compare(b.lastEvent().Time())
}

func newScreen(o Options, p *plan) *screen {
	return &screen{Options: o, plan: p, halves: make(map[string]exchange)}
}

// subscriptions subscribe the screen to every Broker.
func (s *screen) subscriptions() (triggers []broker.Trigger) {
	for _, m := range s.plan.models {
		if !slices.ContainsFunc(triggers, func(t broker.Trigger) bool { return t.BrokerPath == m.broker }) {
			triggers = append(triggers, broker.Trigger{Name: "the terminal", BrokerPath: m.broker, Deliver: func(_ context.Context, e *cloudevents.Event) (*cloudevents.Event, error) {
				return nil, s.show(e)
			}})
		}
	}
	return triggers
}

// show shows an event as a line of JSON, or an exchange when both events have come.
func (s *screen) show(e *cloudevents.Event) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.JSON {
		line, _ := json.Marshal(e)
		_, err := fmt.Fprintf(s.Stdout, "%s\n", line)
		return err
	}
	if s.Once {
		return nil
	}
	id := attribute(e, "correlationid")
	x := s.halves[id]
	m := s.modelOf(e)
	switch _, kind, _ := strings.Cut(e.Type(), ".kubeflow.serving.inference."); kind {
	case "request":
		x.request = e
	case "response", "failure":
		x.response = e
	default: // A subscriber's reply, or a report.
		return nil
	}
	if id == "" || m == nil {
		return nil
	}
	x.model = m
	s.halves[id] = x

	mode := m.Settings.Mode
	expectsRequest := x.request == nil && mode != agentconfig.ModeResponse
	expectsResponse := x.response == nil && mode != agentconfig.ModeRequest
	isSampledFailure := m.Settings.Sampling.Percent > 0 && strings.HasSuffix(e.Type(), ".failure")
	switch {
	case !expectsRequest && !expectsResponse:
		s.printAndRemove(id)
	case len(s.halves) > maxIncompleteExchanges:
		oldest := slices.MinFunc(slices.Collect(maps.Values(s.halves)), compareByTime)
		s.printAndRemove(attribute(oldest.lastEvent(), "correlationid"))
	case isSampledFailure:
		time.AfterFunc(sampledFailureDelay, func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.printAndRemove(id)
		})
	}
	return nil
}

// printAndRemove prints an exchange unless it has been printed already. The caller must hold mu.
func (s *screen) printAndRemove(correlationID string) {
	if x, found := s.halves[correlationID]; found {
		delete(s.halves, correlationID)
		s.print(x)
	}
}

// flush prints the exchanges that are still waiting for their second event.
func (s *screen) flush() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, x := range slices.SortedFunc(maps.Values(s.halves), compareByTime) {
		s.print(x)
	}
	clear(s.halves)
}

func (s *screen) modelOf(e *cloudevents.Event) *model {
	for i := range s.plan.models {
		if m := &s.plan.models[i]; m.Service == e.Source() && m.Namespace == attribute(e, "namespace") {
			return m
		}
	}
	return nil
}

// print prints an exchange: what was asked and answered, then the facts.
func (s *screen) print(x exchange) {
	m, last := x.model, x.lastEvent()
	var text strings.Builder
	fmt.Fprintf(&text, "\n%s  %s", last.Time().Local().Format(time.TimeOnly), last.Subject())
	if status := attribute(last, "statuscode"); status != "" {
		if strings.HasPrefix(status, "2") && strings.HasSuffix(last.Type(), "failure") {
			status += ", but broken off,"
		}
		fmt.Fprintf(&text, "  %s in %s ms", status, attribute(last, "durationms"))
	}
	if len(s.plan.models) > 1 {
		fmt.Fprintf(&text, "  (%s)", m.Name)
	}
	text.WriteString("\n")
	if x.request != nil {
		s.line(&text, "question", llm.Question, x.request)
	}
	if x.response != nil {
		s.line(&text, "answer", llm.Answer, x.response)
		if name := attribute(x.response, "genairesponsemodel"); name != "" {
			fmt.Fprintf(&text, "  model     %s, %s tokens in, %s out\n", name,
				cmp.Or(attribute(x.response, "genaiinputtokens"), "?"), cmp.Or(attribute(x.response, "genaioutputtokens"), "?"))
		}
	}
	if pairs := metadataOf(last); len(pairs) > 0 {
		fmt.Fprintf(&text, "  metadata  %s\n", strings.Join(pairs, ", "))
	}
	if names := s.plan.subscribersOf(m, last); len(names) > 0 {
		fmt.Fprintf(&text, "  to        %s\n", strings.Join(names, ", "))
	}
	_, _ = io.WriteString(s.Stdout, text.String())
}

// line prints the body of an event, whole or its beginning, or how large it is where
// it is no text.
func (s *screen) line(to *strings.Builder, name string, read func(path string, body []byte) string, e *cloudevents.Event) {
	text := string(e.Data())
	if !s.Full {
		text = terminal.Preview(cmp.Or(read(e.Subject(), e.Data()), compact(e.Data())))
	}
	if !utf8.ValidString(text) || text == "" {
		text = fmt.Sprintf("(%d bytes, %s)", len(e.Data()), e.DataContentType())
	}
	if reason := attribute(e, "omitted"); reason != "" {
		text = "(left out: " + reason + ")"
	} else if len(e.Data()) == 0 {
		return
	}
	fmt.Fprintf(to, "  %-9s %s\n", name, text)
}

// metadataOf returns the attributes that the owner of a model chose.
func metadataOf(e *cloudevents.Event) (pairs []string) {
	for _, name := range slices.Sorted(maps.Keys(e.Extensions())) {
		if !metadata.IsReserved(name) {
			pairs = append(pairs, name+"="+attribute(e, name))
		}
	}
	return pairs
}

// attribute returns an extension as text, or nothing.
func attribute(e *cloudevents.Event, name string) string {
	text, _ := types.Format(e.Extensions()[name])
	return text
}
