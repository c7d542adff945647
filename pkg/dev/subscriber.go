/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package dev

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/cloudevents/sdk-go/v2/binding"
	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	cehttp "github.com/cloudevents/sdk-go/v2/protocol/http"

	"github.com/sidenote-dev/sidenote/pkg/dev/broker"
	"github.com/sidenote-dev/sidenote/pkg/dev/manifest"
	"github.com/sidenote-dev/sidenote/pkg/loggerspec"
	"github.com/sidenote-dev/sidenote/pkg/terminal"
)

// subscriberTimeout leaves time to look around in a debugger.
const subscriberTimeout = 10 * time.Minute

// subscriptions are those of the Triggers. A subscriber that is a URL gets its events
// posted. Any other is a name on the screen.
func (p *plan) subscriptions(s *screen) (triggers []broker.Trigger) {
	for _, t := range p.triggers {
		send := func(context.Context, *cloudevents.Event) *cloudevents.Event { return nil }
		if address := postable(t.Subscriber); address != "" {
			send = s.poster(t.Name, address)
		}
		triggers = append(triggers, broker.Trigger{Broker: brokerOf(t), Passes: passes(t), Send: func(ctx context.Context, e *cloudevents.Event) *cloudevents.Event {
			reply := send(ctx, e)
			s.delivered(t.Name, e)
			return reply
		}})
	}
	for _, m := range p.models {
		if m.direct == nil {
			continue
		}
		if address := postable(*m.direct); address != "" {
			triggers = append(triggers, broker.Trigger{Broker: m.broker, Send: s.poster(m.Name, address)})
		}
	}
	return triggers
}

// delivered keeps what a subscriber got.
func (s *screen) delivered(trigger string, e *cloudevents.Event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.Once {
		s.deliveries = append(s.deliveries, delivery{trigger, e})
	}
}

// subscribersOf names the Triggers that an event passes.
func (p *plan) subscribersOf(m *model, e *cloudevents.Event) (names []string) {
	for _, t := range p.triggers {
		if brokerOf(t) == m.broker && passes(t)(e) {
			names = append(names, t.Name)
		}
	}
	return names
}

func brokerOf(t manifest.Trigger) string { return broker.Path(t.Namespace, t.Broker) }

// passes returns whether events pass all filters of a Trigger.
func passes(t manifest.Trigger) func(*cloudevents.Event) bool {
	return func(e *cloudevents.Event) bool {
		for _, filter := range t.Filters {
			if !filter.Matches(e) {
				return false
			}
		}
		return true
	}
}

// postable returns the URL of a subscriber that this machine can reach, or nothing.
func postable(to loggerspec.Destination) string {
	address, err := url.Parse(to.URI)
	if err != nil || to.Ref != nil || address.Host == "" {
		return ""
	}
	if host := address.Hostname(); strings.HasSuffix(host, ".svc") || strings.HasSuffix(host, ".svc.cluster.local") {
		return ""
	}
	return to.URI
}

// poster returns what posts events to a subscriber and reads its replies. A failure is
// shown, and the event is not sent again.
func (s *screen) poster(name, address string) func(context.Context, *cloudevents.Event) *cloudevents.Event {
	client := &http.Client{Timeout: subscriberTimeout}
	return func(ctx context.Context, e *cloudevents.Event) *cloudevents.Event {
		reply, err := post(ctx, client, address, e)
		if err != nil {
			fmt.Fprintf(s.Stderr, "%s: the subscriber doesn't take %s: %v\n", name, e.ID(), err)
		}
		return reply
	}
}

func post(ctx context.Context, client *http.Client, address string, e *cloudevents.Event) (reply *cloudevents.Event, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, address, nil)
	if err != nil {
		return nil, err
	}
	if err := cehttp.WriteRequest(ctx, binding.ToMessage(e), request); err != nil {
		return nil, err
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, 64<<20))
	switch {
	case err != nil:
		return nil, err
	case response.StatusCode/100 != 2:
		return nil, fmt.Errorf("%s: %s", response.Status, terminal.Preview(string(body)))
	case len(body) == 0 && response.Header.Get("Ce-Specversion") == "":
		return nil, nil
	}
	reply, err = binding.ToEvent(ctx, cehttp.NewMessage(response.Header, io.NopCloser(bytes.NewReader(body))))
	if err != nil {
		return nil, fmt.Errorf("the response must be empty or a CloudEvent: %w", err)
	}
	return reply, nil
}
