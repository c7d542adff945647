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

	"github.com/sidenote-dev/sidenote/pkg/dev/broker"
	"github.com/sidenote-dev/sidenote/pkg/llm"
	"github.com/sidenote-dev/sidenote/pkg/metadata"
	"github.com/sidenote-dev/sidenote/pkg/terminal"
)

const (
	// maxHalves bounds the exchanges of which one event has come.
	maxHalves = 1000
	// otherHalf is how long the event of a response waits for that of its request,
	// which may have been overtaken.
	otherHalf = time.Second
)

// screen shows exchanges as their events arrive at the Brokers. It is safe for
// concurrent use.
type screen struct {
	Options
	plan *plan

	mu sync.Mutex
	// halves has exchanges of which one event has come, by their correlationid.
	halves map[string]exchange
	// seen has every event, and deliveries what each subscriber got. Only Once keeps
	// them.
	seen       []*cloudevents.Event
	deliveries []delivery
}

// exchange has the events of a request and its response. Each may be nil.
type exchange struct{ request, response *cloudevents.Event }

func newScreen(o Options, p *plan) *screen {
	return &screen{Options: o, plan: p, halves: make(map[string]exchange)}
}

// subscriptions subscribe the screen to every Broker.
func (s *screen) subscriptions() (triggers []broker.Trigger) {
	for _, m := range s.plan.models {
		if !slices.ContainsFunc(triggers, func(t broker.Trigger) bool { return t.Broker == m.broker }) {
			triggers = append(triggers, broker.Trigger{Broker: m.broker, Send: func(_ context.Context, e *cloudevents.Event) *cloudevents.Event {
				s.show(e)
				return nil
			}})
		}
	}
	return triggers
}

// show shows an event as a line of JSON, or an exchange when both events have come.
func (s *screen) show(e *cloudevents.Event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.Once {
		s.seen = append(s.seen, e)
	}
	if s.JSON {
		line, _ := json.Marshal(e)
		fmt.Fprintf(s.Stdout, "%s\n", line)
	}
	if s.Once || s.JSON {
		return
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
		return
	}
	switch {
	case id == "" || m == nil:
	case x.request != nil && x.response != nil, x.request != nil && m.Logger.Mode == "request":
		delete(s.halves, id)
		s.print(m, x)
	case len(s.halves) < maxHalves:
		s.halves[id] = x
		if x.response != nil {
			time.AfterFunc(otherHalf, func() { s.showHalf(m, id) })
		}
	}
}

// showHalf shows an exchange whose request has no event.
func (s *screen) showHalf(m *model, id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if x, waits := s.halves[id]; waits {
		delete(s.halves, id)
		s.print(m, x)
	}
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
func (s *screen) print(m *model, x exchange) {
	last := cmp.Or(x.response, x.request)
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
